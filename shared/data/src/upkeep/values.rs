//! The values of a column object, image by image.

use crate::Base;
use crate::dataset::columns;
use crate::files::local_files;
use anyhow::{Context, anyhow, ensure};
use bytes::Bytes;
use imgcalc_codec::Layout;
use imgcalc_codec::column::{Footer, OBJECT_BYTES_MAX, TAIL_BYTES};
use imgcalc_program::printable_path;
use imgcalc_shared::format::Quantisation;
use std::ops::Range;
use std::path::Path;

/// Which values to read, and how to arrange them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// Number of anti-diagonals. Defaults to all that are stored.
    pub keep: Option<u16>,
    /// Factor by which the values are divided. Defaults to the stored one.
    pub quant: Option<u16>,
    /// Range of image indices in the dataset. Defaults to all images in the object.
    pub images: Option<Range<u32>>,
    /// Whether to arrange the values in planes, as a net sees them, instead of in storage order.
    pub planes: bool,
}

/// Values of consecutive images, one image after the other.
#[derive(Clone, Debug)]
pub struct Values {
    pub layout: Layout,
    pub keep: u16,
    pub planes: bool,
    /// Index of the first image within the dataset.
    pub first: u32,
    pub values: Vec<i16>,
}

impl Values {
    /// Reads values from a column object in a file.
    pub fn of_file(path: &Path, selection: &Selection) -> anyhow::Result<Values> {
        let name = printable_path(path);
        let object = local_files::read(path, OBJECT_BYTES_MAX)?;
        crate::base::earlier::check(&name, &object)?;
        let footer = Footer::read(object.len() as u64, &object).map_err(|error| {
            let state = if error.is_newer() {
                "cannot be read"
            } else {
                "is damaged or not a column object"
            };
            anyhow!("{name} {state}: {error}")
        })?;
        Values::decode(&name, &footer, &object, selection)
    }

    /// Reads values from a column object in a base. Only its tail and the prefix needed for the keep are read.
    pub fn of_key(base: &Base, key: &str, selection: &Selection) -> anyhow::Result<Values> {
        let (footer, tail, tail_start) = columns::read_footer(base, key, base.size(key)?, TAIL_BYTES)
            .map_err(|failure| crate::base::earlier::explained(base, key, failure))?;
        let name = format!("{key} in {}", base.url());
        let prefix: Bytes = match tail_start {
            0 => tail,
            _ => {
                let keep = selection.keep.unwrap_or(footer.header().keep);
                base.get_range(key, footer.prefix(keep).with_context(|| name.clone())?)?
            }
        };
        Values::decode(&name, &footer, &prefix, selection)
    }

    /// Length of each dimension, images first.
    pub fn shape(&self) -> Vec<usize> {
        let plane = self.layout.plane(self.keep);
        let image = match self.planes {
            true => vec![
                self.layout.channels().into(),
                plane.height as usize,
                plane.width as usize,
            ],
            false => vec![self.layout.values(self.keep)],
        };
        let images = self.values.len() / image.iter().product::<usize>();
        [vec![images], image].concat()
    }

    fn decode(name: &str, footer: &Footer, prefix: &[u8], selection: &Selection) -> anyhow::Result<Values> {
        let header = footer.header();
        let keep = selection.keep.unwrap_or(header.keep);
        let quant = selection.quant.map_or(header.quant, |factor| Quantisation {
            limits: header.quant.limits,
            ..factor.into()
        });
        let stored = header.first_image..header.first_image + header.images;
        let wanted = selection.images.clone().unwrap_or(stored.clone());
        ensure!(
            !wanted.is_empty() && stored.start <= wanted.start && wanted.end <= stored.end,
            "{name} holds the images {}..{}; choose a range within these",
            stored.start,
            stored.end
        );
        let layout = footer.layout();
        let (values, image_values) = match selection.planes {
            true => (footer.planes(prefix, keep, quant), layout.plane_values(keep)),
            false => (footer.decode(prefix, keep, quant), layout.values(keep)),
        };
        let mut values = values.with_context(|| format!("{name} cannot be read"))?;
        values.truncate((wanted.end - stored.start) as usize * image_values);
        values.drain(..(wanted.start - stored.start) as usize * image_values);
        Ok(Values {
            layout,
            keep,
            planes: selection.planes,
            first: wanted.start,
            values,
        })
    }
}
