//! Objects whose images are coded one by one. Any image can be decoded without the others.
//!
//! ```text
//! ring   the model, in ring 0 only │ the length of each image │ the bits, image after image
//! ```
//!
//! A ring is cut into one chunk for each channel, in proportion to the channels' bits.

use super::{Coder, ColumnError, Footer, Header, SparseDecoding};
use crate::bits::BitWriter;
use crate::coding::{self, CodingError};
use crate::huffman::{Lists, Targets};
use crate::sealed::Fields;
use crate::sparse::Packing;
use crate::{CodecError, Layout, Places, Quantiser, contexts, huffman};
use imgcalc_shared::format::Quantisation;
use std::ops::Range;

/// The chunks of an object, and the number of bits of each image.
type Written = (Vec<Vec<u8>>, Vec<usize>);

/// The bits in which the lengths of images are counted.
fn unit(coder: Coder) -> usize {
    match coder {
        Coder::Runs | Coder::Contexts => 1,
        Coder::Huffman => 8,
    }
}

/// `None` if these images should be runs. `stored` gives the values of one, without their multipliers.
pub(super) fn write(
    coder: Coder,
    header: &Header,
    layout: Layout,
    stored: impl Fn(usize) -> Result<Vec<i16>, CodecError>,
) -> Result<Option<Written>, CodecError> {
    // Nearly all undivided values are large, and runs decode those faster.
    if header.quant.division() == Quantisation::NONE {
        return Ok(None);
    }
    let images = header.images as usize;
    let channels = usize::from(header.channels);
    let mut writers = vec![BitWriter::default(); header.keep.into()];
    let mut bytes = Vec::new();
    let lengths: Result<Vec<Vec<usize>>, CodecError> = match coder {
        Coder::Contexts if contexts::Model::suits(layout, images) => {
            let sample: Result<Vec<_>, _> = contexts::Model::sample(layout, images).map(&stored).collect();
            let model = contexts::Model::fit(layout, header.keep, header.quant, &sample?);
            model.put(&mut bytes);
            let mut encoder = contexts::Encoder::default();
            (0..images)
                .map(|image| Ok(encoder.write(&model, &stored(image)?, &mut writers)))
                .collect()
        }
        Coder::Huffman if huffman::Model::suits(layout, header.keep, images) => {
            let model = huffman::Model::fit(layout, header.keep, images, &stored)?;
            model.put(&mut bytes);
            let mut encoder = huffman::Encoder::new(&model);
            (0..images)
                .map(|image| Ok(encoder.write(&stored(image)?, &mut writers)))
                .collect()
        }
        Coder::Runs | Coder::Contexts | Coder::Huffman => return Ok(None),
    };
    let lengths = lengths?;
    let mut chunks = Vec::new();
    for (ring, writer) in writers.into_iter().enumerate() {
        let lengths = lengths.iter().map(|image| &image[ring * channels..][..channels]);
        // Ring 0 begins with the model.
        let mut bytes = std::mem::take(&mut bytes);
        for shift in [0, 16] {
            coding::put_field(
                &Vec::from_iter(
                    lengths
                        .clone()
                        .map(|own| ((own.iter().sum::<usize>() / unit(coder)) >> shift) as i16),
                ),
                &mut bytes,
            );
        }
        bytes.extend(writer.finish());
        for channel in (1..channels).rev() {
            let own = lengths.clone().map(|own| own[channel]).sum::<usize>() / 8;
            chunks.insert(ring * channels, bytes.split_off(bytes.len() - own));
        }
        chunks.insert(ring * channels, bytes);
    }
    Ok(Some((
        chunks,
        lengths.iter().map(|image| image.iter().sum()).collect(),
    )))
}

/// The buffers for decoding one image.
#[derive(Debug, Default)]
pub(super) struct ImageBuffers {
    contexts: contexts::Decoder,
    lists: Lists,
    values: Vec<i16>,
}

#[derive(Debug)]
enum Model {
    Contexts(Box<contexts::Model>),
    Huffman {
        model: huffman::Model,
        in_storage_order: Targets,
        in_planes: Targets,
    },
}

/// What it takes to decode single images from a prefix whose checksums hold.
#[derive(Debug)]
pub struct CodedImages {
    model: Model,
    quantiser: Quantiser,
    layout: Layout,
    places: Places,
    /// For each ring, where each image starts in the prefix, and then the end. They count in the coder's [`unit()`].
    starts: Vec<Vec<usize>>,
}

impl Footer {
    /// Verifies a prefix. `None` if the object holds runs, whose images can only be decoded together.
    pub fn coded_images(
        &self,
        prefix: &[u8],
        keep: u16,
        quant: Quantisation,
    ) -> Result<Option<CodedImages>, ColumnError> {
        (self.coder != Coder::Runs)
            .then(|| CodedImages::open(self, prefix, keep, quant))
            .transpose()
    }
}

impl CodedImages {
    pub(super) fn open(
        footer: &Footer,
        prefix: &[u8],
        keep: u16,
        quant: Quantisation,
    ) -> Result<CodedImages, ColumnError> {
        let header = &footer.header;
        let quantiser = footer.quantiser(keep, quant)?;
        footer.verified(prefix, keep)?;
        let mut fields =
            Fields(&prefix[footer.chunks[0].bytes.start as usize..footer.prefix(1)?.end as usize]);
        let layout = footer.layout;
        let model = if footer.coder == Coder::Huffman {
            huffman::Model::take(&mut fields, layout, header.keep).map(|model| Model::Huffman {
                model,
                in_storage_order: Targets::in_storage_order(layout, keep, header.quant),
                in_planes: Targets::in_planes(layout, keep, header.quant),
            })
        } else {
            contexts::Model::take(&mut fields, layout, header.keep, header.quant)
                .map(|model| Model::Contexts(model.into()))
        };
        let model = model.map_err(|fault| ColumnError::of_chunk(0, 0, fault))?;
        let mut start = footer.prefix(1)?.end as usize - fields.0.len();
        let mut starts = Vec::new();
        for ring in 0..keep {
            let end = footer.prefix(ring + 1)?.end as usize;
            starts.push(
                starts_in(
                    Fields(&prefix[start..end]),
                    end,
                    header.images as usize,
                    8 / unit(footer.coder),
                )
                .map_err(|fault| ColumnError::of_chunk(ring, 0, fault))?,
            );
            start = end;
        }
        Ok(CodedImages {
            model,
            quantiser,
            layout,
            places: Places::new(layout, keep),
            starts,
        })
    }

    /// Appends the [entries](crate::sparse) of one image. `prefix` is the one that this was made from.
    pub fn entries(
        &self,
        prefix: &[u8],
        image: usize,
        entries: &mut Vec<u32>,
        buffers: &mut SparseDecoding,
    ) -> Result<(), ColumnError> {
        let buffers = &mut buffers.image;
        let packing = Packing::new(self.layout, self.keep());
        let rings = self.rings(image)?;
        let read = match &self.model {
            _ if !self.quantiser.is_idle() => {
                return self.with_values(prefix, image, buffers, |values| {
                    (0..)
                        .zip(values)
                        .for_each(|(position, &value)| packing.push(entries, position, value));
                });
            }
            Model::Contexts(model) => buffers.contexts.read_rings(model, prefix, rings).map(|()| {
                let (positions, values) = buffers.contexts.found();
                packing.extend(entries, positions.iter().copied().zip(values.iter().copied()));
            }),
            Model::Huffman {
                model,
                in_storage_order,
                ..
            } => model.read(
                prefix,
                rings,
                in_storage_order,
                &mut buffers.lists,
                (packing, entries),
            ),
        };
        read.map_err(|_| ColumnError::Image(image))
    }

    /// Writes the planes of one image to `out`, which must hold zeros.
    ///
    /// # Panics
    /// If `out` is too short.
    pub fn planes_into(
        &self,
        prefix: &[u8],
        image: usize,
        out: &mut [i16],
        buffers: &mut SparseDecoding,
    ) -> Result<(), ColumnError> {
        self.planes(prefix, image, out, &mut buffers.image)
    }

    pub(super) fn keep(&self) -> u16 {
        self.starts.len() as u16
    }

    /// Writes the values of one image in storage order.
    pub(super) fn values(
        &self,
        prefix: &[u8],
        image: usize,
        out: &mut [i16],
        buffers: &mut ImageBuffers,
    ) -> Result<(), ColumnError> {
        let rings = self.rings(image)?;
        let read = match &self.model {
            Model::Contexts(model) => {
                let decoder = &mut buffers.contexts;
                decoder
                    .read_rings(model, prefix, rings)
                    .map(|()| decoder.fill(out))
            }
            Model::Huffman {
                model,
                in_storage_order,
                ..
            } => {
                out.fill(0);
                model.read(prefix, rings, in_storage_order, &mut buffers.lists, &mut *out)
            }
        };
        read.map_err(|_| ColumnError::Image(image))?;
        if !self.quantiser.is_idle() {
            self.quantiser.apply_to_image(out);
        }
        Ok(())
    }

    /// The same as the planes that a net sees. `out` must hold zeros.
    pub(super) fn planes(
        &self,
        prefix: &[u8],
        image: usize,
        out: &mut [i16],
        buffers: &mut ImageBuffers,
    ) -> Result<(), ColumnError> {
        match &self.model {
            Model::Huffman { model, in_planes, .. } if self.quantiser.is_idle() => model
                .read(
                    prefix,
                    self.rings(image)?,
                    in_planes,
                    &mut buffers.lists,
                    &mut *out,
                )
                .map_err(|_| ColumnError::Image(image)),
            Model::Huffman { .. } | Model::Contexts(_) => {
                self.with_values(prefix, image, buffers, |values| {
                    self.places.fill(&self.layout.split(values, self.keep()), out);
                })
            }
        }
    }

    fn with_values(
        &self,
        prefix: &[u8],
        image: usize,
        buffers: &mut ImageBuffers,
        take: impl FnOnce(&[i16]),
    ) -> Result<(), ColumnError> {
        let mut values = std::mem::take(&mut buffers.values);
        values.resize(self.layout.values(self.keep()), 0);
        self.values(prefix, image, &mut values, buffers)?;
        take(&values);
        buffers.values = values;
        Ok(())
    }

    /// Decodes every image.
    pub(super) fn check(&self, prefix: &[u8]) -> Result<(), ColumnError> {
        let mut buffers = SparseDecoding::default();
        let mut entries = Vec::new();
        (0..self.starts[0].len() - 1).try_for_each(|image| {
            entries.clear();
            self.entries(prefix, image, &mut entries, &mut buffers)
        })
    }

    /// Where each of an image's rings is.
    fn rings(
        &self,
        image: usize,
    ) -> Result<impl ExactSizeIterator<Item = Range<usize>> + Clone, ColumnError> {
        let images = self.starts[0].len() - 1;
        if image >= images {
            return Err(ColumnError::Range {
                end: (image as u32).saturating_add(1),
                images: images as u32,
            });
        }
        Ok(self
            .starts
            .iter()
            .map(move |starts| starts[image]..starts[image + 1]))
    }
}

/// `ring` ends at byte `end` of the prefix, and a byte has so many `units`.
fn starts_in(mut ring: Fields, end: usize, images: usize, units: usize) -> Result<Vec<usize>, CodingError> {
    let low = coding::take_field(&mut ring, images)?;
    let high = coding::take_field(&mut ring, images)?;
    let mut starts = vec![units * (end - ring.0.len())];
    for (image, (low, high)) in low.into_iter().zip(high).enumerate() {
        starts.push(
            starts[image]
                .saturating_add(usize::from(high.cast_unsigned()) << 16 | usize::from(low.cast_unsigned())),
        );
    }
    (starts[images].div_ceil(units) == end)
        .then_some(starts)
        .ok_or(CodingError::Damaged)
}
