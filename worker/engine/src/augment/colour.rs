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
use crate::transfer::Upload;
use tch::{Device, Kind, Tensor};

/// Weights of red, green and blue in JPEG's luma.
const LUMA: [f32; 3] = [0.299, 0.587, 0.114];

pub(super) struct Colour {
    layout: Layout,
    /// Luma weights of red, green and blue for a net trained on pixels; `None` if the channels are luma and
    /// chroma.
    weights: Option<Tensor>,
    device: Device,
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
            device,
        }))
    }

    /// Returns new values and leaves `values` unchanged.
    pub(super) fn apply(&self, values: &Tensor, draws: &[Draw]) -> Result<Tensor, EngineError> {
        match &self.weights {
            Some(weights) => self.of_rgb(values, weights, draws),
            None => self.of_luma_and_chroma(values, draws),
        }
    }

    fn of_luma_and_chroma(&self, values: &Tensor, draws: &[Draw]) -> Result<Tensor, EngineError> {
        let gains = draws.iter().flat_map(|draw| {
            let chroma = draw.contrast * draw.chroma;
            [draw.contrast, chroma, chroma]
                .into_iter()
                .take(self.layout.channels as usize)
        });
        let changed = values.f_mul(&self.upload(self.layout.channels, gains)?)?;
        let mean = self
            .constants(values)?
            .f_mean_dim([1_i64, 2].as_slice(), true, Kind::Float)?;
        let rest = self.upload(1, draws.iter().map(|draw| 1.0 - draw.contrast))?;
        let kind = self.layout.kind;
        let scale = match kind.quant.keeps(kind.keep) {
            // A format without luma cannot show brightness.
            [0, ..] => 0.0,
            _ => f64::from(kind.block) / f64::from(kind.quant.step(kind.family(), 0, (0, 0)).factor),
        };
        let shift = self.upload(1, draws.iter().map(|draw| draw.brightness * scale))?;
        let addend = mean.f_mul(&rest.f_view([-1, 1, 1])?)?;
        let addend = addend.f_add(&shift.f_view([-1, 1, 1])?)?;
        let _ = self.constants(&changed)?.f_add_(&addend)?;
        Ok(changed)
    }

    fn of_rgb(&self, values: &Tensor, weights: &Tensor, draws: &[Draw]) -> Result<Tensor, EngineError> {
        let luma = values
            .f_mul(weights)?
            .f_sum_dim_intlist([1_i64].as_slice(), true, Kind::Float)?;
        let mean = luma.f_mean_dim([2_i64, 3].as_slice(), true, Kind::Float)?;
        let own = self.upload(1, draws.iter().map(|draw| draw.contrast * draw.chroma))?;
        let lumas = self.upload(1, draws.iter().map(|draw| draw.contrast * (1.0 - draw.chroma)))?;
        let means = self.upload(1, draws.iter().map(|draw| 1.0 - draw.contrast))?;
        let shift = self.upload(1, draws.iter().map(|draw| draw.brightness))?;
        let addend = luma.f_mul(&lumas)?.f_add_(&mean.f_mul(&means)?)?.f_add_(&shift)?;
        Ok(values.f_mul(&own)?.f_add_(&addend)?)
    }

    /// The constant coefficients of luma, as a view: images × rows × columns of blocks.
    fn constants(&self, values: &Tensor) -> Result<Tensor, EngineError> {
        let side = self.layout.side;
        Ok(values
            .f_select(1, 0)?
            .f_slice(1, 0, None, side)?
            .f_slice(2, 0, None, side)?)
    }

    /// Uploads `each` numbers per image, as images × each × 1 × 1.
    fn upload(&self, each: i64, numbers: impl Iterator<Item = f64>) -> Result<Tensor, EngineError> {
        let numbers: Vec<f32> = numbers.map(|number| number as f32).collect();
        Ok(Tensor::f_from_slice(&numbers)?
            .f_view([-1, each, 1, 1])?
            .upload(self.device)?)
    }
}
