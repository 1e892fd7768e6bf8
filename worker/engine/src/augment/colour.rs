//! Brightness, contrast and chroma.
//!
//! A DCT is linear. Scaling all coefficients scales the pixels, and adding a constant to every pixel changes
//! only the constant coefficient: in a B × B block, by B times that constant. So, except for clamping to
//! 0…255, brightness d is equivalent to adding d to red, green and blue, contrast f to torchvision's
//! `adjust_contrast`, and chroma g to its `adjust_saturation`. Contrast blends an image with the mean of its
//! luma; chroma blends it with the luma itself. torchvision's luma weights match JPEG's to 3 digits. Chroma leaves
//! luma unchanged, so it can be applied before or after contrast and brightness.

use super::Layout;
use super::draw::Draw;
use crate::EngineError;
use tch::{Device, Kind, Tensor};

/// Weights of red, green and blue in JPEG's luma.
const LUMA: [f32; 3] = [0.299, 0.587, 0.114];

pub(super) struct Colour {
    layout: Layout,
    /// Luma weights of red, green and blue for a net trained on pixels; `None` if the channels are luma and
    /// chroma.
    weights: Option<Tensor>,
}

impl Colour {
    /// Returns `None` for images with neither 1 nor 3 channels.
    pub(super) fn new(layout: &Layout, device: Device) -> Result<Option<Colour>, EngineError> {
        let weights = match (layout.channels, layout.kind.block) {
            (3, 1) => Some(
                Tensor::f_from_slice(&LUMA)?
                    .f_view([1, 3, 1, 1])?
                    .f_to_device(device)?,
            ),
            (1 | 3, _) => None,
            _ => return Ok(None),
        };
        Ok(Some(Colour {
            layout: *layout,
            weights,
        }))
    }

    /// Images × numbers × 1 × 1: the shift of the brightness, the share of the mean, and then the gains. Those are one for each channel
    /// of luma and chroma, or else one for a colour itself and one for the luma.
    pub(super) fn table(&self, draws: &[Draw]) -> Result<Tensor, EngineError> {
        let kind = self.layout.kind;
        let scale = match kind.quant.keeps(kind.keep) {
            _ if self.weights.is_some() => 1.0,
            // A format without luma cannot show brightness.
            [0, ..] => 0.0,
            _ => f64::from(kind.block) / f64::from(kind.quant.step(kind.family(), 0, (0, 0)).factor),
        };
        let mut numbers = Vec::new();
        for draw in draws {
            let chroma = draw.contrast * draw.chroma;
            numbers.extend([draw.brightness * scale, 1.0 - draw.contrast]);
            match self.weights {
                Some(_) => numbers.extend([chroma, draw.contrast * (1.0 - draw.chroma)]),
                None => numbers.extend(&[draw.contrast, chroma, chroma][..self.layout.channels as usize]),
            }
        }
        let numbers = Vec::from_iter(numbers.into_iter().map(|number| number as f32));
        Ok(Tensor::f_from_slice(&numbers)?.f_view([draws.len() as i64, -1, 1, 1])?)
    }

    /// Returns new values and leaves `values` unchanged.
    pub(super) fn apply(&self, values: &Tensor, table: &Tensor) -> Result<Tensor, EngineError> {
        match &self.weights {
            Some(weights) => Colour::of_rgb(values, weights, table),
            None => self.of_luma_and_chroma(values, table),
        }
    }

    fn of_luma_and_chroma(&self, values: &Tensor, table: &Tensor) -> Result<Tensor, EngineError> {
        let (shift, rest) = (table.f_select(1, 0)?, table.f_select(1, 1)?);
        let changed = values.f_mul(&table.f_narrow(1, 2, self.layout.channels)?)?;
        let mean = self
            .constants(values)?
            .f_mean_dim([1_i64, 2].as_slice(), true, Kind::Float)?;
        let addend = mean.f_mul(&rest)?.f_add(&shift)?;
        let _ = self.constants(&changed)?.f_add_(&addend)?;
        Ok(changed)
    }

    fn of_rgb(values: &Tensor, weights: &Tensor, table: &Tensor) -> Result<Tensor, EngineError> {
        let luma = values
            .f_mul(weights)?
            .f_sum_dim_intlist([1_i64].as_slice(), true, Kind::Float)?;
        let mean = luma.f_mean_dim([2_i64, 3].as_slice(), true, Kind::Float)?;
        let [shift, means, own, lumas] = [0, 1, 2, 3].map(|at| table.f_narrow(1, at, 1));
        let addend = luma
            .f_mul(&lumas?)?
            .f_add_(&mean.f_mul(&means?)?)?
            .f_add_(&shift?)?;
        Ok(values.f_mul(&own?)?.f_add_(&addend)?)
    }

    /// The constant coefficients of luma, as a view: images × rows × columns of blocks.
    fn constants(&self, values: &Tensor) -> Result<Tensor, EngineError> {
        let side = self.layout.side;
        Ok(values
            .f_select(1, 0)?
            .f_slice(1, 0, None, side)?
            .f_slice(2, 0, None, side)?)
    }
}
