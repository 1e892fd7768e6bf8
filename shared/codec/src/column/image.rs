//! Single images of an object, which stay coded until their reader has a place for the values.

use super::coded::ImageBuffers;
use super::{CodedImages, ColumnError, Footer};
use crate::{CodecError, Layout, Places};
use imgcalc_shared::format::Quantisation;
use std::cell::RefCell;
use std::fmt;
use std::sync::Arc;

thread_local! {
    static BUFFERS: RefCell<ImageBuffers> = RefCell::default();
}

/// One image of a verified prefix. A clone shares the prefix.
#[derive(Clone)]
pub struct ColumnImage {
    group: Arc<Group>,
    /// Its place in [`Group::images`].
    place: usize,
}

struct Group {
    layout: Layout,
    keep: u16,
    images: Images,
}

enum Images {
    Coded(Box<CodedImages>, Box<dyn AsRef<[u8]> + Send + Sync>),
    /// Runs can only be decoded together.
    Decoded(Vec<Vec<i16>>, Places),
}

impl Footer {
    /// Verifies a prefix, and returns the images at these places, which must rise. Images that the object lacks are left out.
    pub fn images(
        &self,
        prefix: impl AsRef<[u8]> + Send + Sync + 'static,
        keep: u16,
        quant: Quantisation,
        places: &[u32],
    ) -> Result<Vec<ColumnImage>, ColumnError> {
        let layout = self.layout;
        let mut places = Vec::from_iter(places.iter().copied().filter(|&place| place < self.header.images));
        let images = match self.coded_images(prefix.as_ref(), keep, quant)? {
            Some(coded) => Images::Coded(coded.into(), Box::new(prefix)),
            None => {
                let values = self.decode_some(prefix.as_ref(), keep, quant, &places)?;
                places = (0..values.len() as u32).collect();
                Images::Decoded(values, Places::new(layout, keep))
            }
        };
        let group = Arc::new(Group { layout, keep, images });
        let image = |place: u32| ColumnImage {
            group: group.clone(),
            place: place as usize,
        };
        Ok(places.into_iter().map(image).collect())
    }
}

impl ColumnImage {
    /// The number of rings that were read.
    pub fn keep(&self) -> u16 {
        self.group.keep
    }

    /// The number of values in its [planes](ColumnImage::planes).
    pub fn plane_values(&self) -> usize {
        self.group.layout.plane_values(self.keep())
    }

    /// The memory that it shares with the other images of its prefix, in bytes.
    pub fn shared_bytes(&self) -> usize {
        match &self.group.images {
            Images::Coded(_, prefix) => (**prefix).as_ref().len(),
            Images::Decoded(images, _) => images.iter().map(|values| size_of_val(&values[..])).sum(),
        }
    }

    /// In storage order.
    pub fn values(&self) -> Result<Vec<i16>, ColumnError> {
        match &self.group.images {
            Images::Coded(coded, prefix) => {
                let mut values = vec![0; self.group.layout.values(self.keep())];
                BUFFERS.with_borrow_mut(|buffers| {
                    coded.values((**prefix).as_ref(), self.place, &mut values, buffers)
                })?;
                Ok(values)
            }
            Images::Decoded(images, _) => Ok(images[self.place].clone()),
        }
    }

    /// Writes the planes that a net sees to `out`, which must hold zeros.
    pub fn planes(&self, out: &mut [i16]) -> Result<(), ColumnError> {
        let Group { layout, keep, images } = &*self.group;
        let expected = self.plane_values();
        if out.len() != expected {
            return Err(CodecError::Count {
                expected,
                found: out.len(),
            }
            .into());
        }
        match images {
            Images::Coded(coded, prefix) => {
                BUFFERS.with_borrow_mut(|buffers| coded.planes((**prefix).as_ref(), self.place, out, buffers))
            }
            Images::Decoded(images, places) => {
                places.fill(&layout.split(&images[self.place], *keep), out);
                Ok(())
            }
        }
    }
}

impl PartialEq for ColumnImage {
    fn eq(&self, other: &ColumnImage) -> bool {
        Arc::ptr_eq(&self.group, &other.group) && self.place == other.place
    }
}

impl fmt::Debug for ColumnImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "image {} of a column object", self.place)
    }
}
