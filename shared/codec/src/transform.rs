//! Transforms single images to coefficients of one family, and back.

use super::forward::Forward;
use super::inverse::Inverse;
use super::planes::Planes;
use super::{CodecError, Layout, Picture, Quantiser, round_coefficient};
use imgcalc_shared::format::{Family, Format, Quantisation, Size};

/// Converts pictures of one size to coefficients of one family, and back for display. Reuses its buffers.
pub struct Transform {
    planes: Planes,
    forward: Forward,
}

impl Transform {
    /// Returns an error if images of this shape cannot be stored in this family.
    pub fn new(family: Family, size: Size, channels: u16) -> Result<Transform, CodecError> {
        let layout = Layout::new(family, size, channels)?;
        Ok(Transform {
            planes: Planes::new(family.sampling, size, channels),
            forward: Forward::new(layout),
        })
    }

    /// Positions of the values that this transform returns and takes.
    pub fn layout(&self) -> Layout {
        self.forward.layout()
    }

    /// The coefficients for a keep in storage order, rounded. Columns contain them divided by a quantisation factor.
    pub fn coefficients(&mut self, picture: &Picture, keep: u16) -> Result<Vec<i16>, CodecError> {
        self.finished(picture, keep, round_coefficient)
    }

    /// The values of a format of this family in storage order: rounded and quantised coefficients.
    pub fn values(&mut self, picture: &Picture, format: Format) -> Result<Vec<i16>, CodecError> {
        if format.family() != self.layout().family() {
            return Err(CodecError::Family {
                expected: self.layout().family(),
                found: format.family(),
            });
        }
        let layout = self.layout();
        layout.format(format.keep(), format.quant())?;
        let mut values = self.coefficients(picture, format.keep())?;
        Quantiser::new(layout, format.keep(), format.quant()).apply_to_image(&mut values);
        Ok(values)
    }

    /// The coefficients for a keep in storage order, without any rounding.
    pub fn spectrum(&mut self, picture: &Picture, keep: u16) -> Result<Vec<f64>, CodecError> {
        self.finished(picture, keep, |coefficient| coefficient)
    }

    /// Reconstructs the picture for display. Rows and columns that were not stored repeat their neighbour.
    pub fn picture(&mut self, values: &[i16], keep: u16, quant: Quantisation) -> Result<Picture, CodecError> {
        Inverse::new(self.layout()).picture(values, keep, quant)
    }

    fn finished<T: Copy + Default>(
        &mut self,
        picture: &Picture,
        keep: u16,
        finish: impl Fn(f64) -> T + Copy,
    ) -> Result<Vec<T>, CodecError> {
        self.layout().format(keep, 1)?;
        self.planes.fill(picture)?;
        Ok(self.forward.coefficients(&self.planes, keep, finish))
    }
}
