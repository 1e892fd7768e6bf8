//! Transforms images for several families in one go. Used to create columns.

use super::forward::Forward;
use super::planes::Planes;
use super::{CodecError, Layout, Picture, round_coefficient};
use imgcalc_shared::format::{Family, Size};

/// Converts pictures of one size to the coefficients of several families. Shared steps are computed only once.
pub struct Transforms {
    /// One per sampling.
    planes: Vec<Planes>,
    families: Vec<(Forward, u16)>,
}

impl Transforms {
    /// Creates a transform for each family and its keep. Returns an error if images of this shape cannot be
    /// stored in one of them.
    pub fn new(families: &[(Family, u16)], size: Size, channels: u16) -> Result<Transforms, CodecError> {
        let mut planes: Vec<Planes> = Vec::new();
        let mut forwards = Vec::with_capacity(families.len());
        for &(family, keep) in families {
            let layout = Layout::new(family, size, channels)?;
            layout.format(keep, 1)?;
            if planes.iter().all(|planes| planes.sampling() != family.sampling) {
                planes.push(Planes::new(family.sampling, size, channels));
            }
            forwards.push((Forward::new(layout), keep));
        }
        Ok(Transforms {
            planes,
            families: forwards,
        })
    }

    /// For each family in the given order, the coefficients of a picture for its keep in storage order,
    /// rounded. Columns contain them divided by a quantisation factor.
    pub fn coefficients(&mut self, picture: &Picture) -> Result<Vec<Vec<i16>>, CodecError> {
        let mut all = vec![Vec::new(); self.families.len()];
        for planes in &mut self.planes {
            planes.fill(picture)?;
            for ((forward, keep), values) in self.families.iter_mut().zip(&mut all) {
                if forward.layout().family().sampling == planes.sampling() {
                    *values = forward.coefficients(planes, *keep, round_coefficient);
                }
            }
        }
        Ok(all)
    }
}
