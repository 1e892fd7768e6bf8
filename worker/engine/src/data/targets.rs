//! A model's probabilities, which a student learns in place of labels.

use std::ops::Range;

use tch::{Kind, Reduction, Tensor};

use crate::{EngineError, device};

/// Those for the images of one split.
pub struct Targets {
    /// Images × classes, on the device.
    probabilities: Tensor,
    /// From where a label counts; `None` if the classes exclude each other.
    threshold: Option<f64>,
    /// Whether the net learns them as it is evaluated: with its running statistics, and without dropout.
    pub keeps_statistics: bool,
}

impl Targets {
    pub fn new(probabilities: &[f32], classes: u16, threshold: Option<f64>) -> Result<Targets, EngineError> {
        let probabilities = Tensor::f_from_slice(probabilities)?
            .f_view([-1, i64::from(classes)])?
            .f_to_device(device::device())?;
        Ok(Targets {
            probabilities,
            threshold,
            keeps_statistics: false,
        })
    }

    /// The mean cross-entropy of the images with these indices.
    pub(crate) fn loss(&self, logits: &Tensor, indices: &Tensor) -> Result<Tensor, EngineError> {
        let wanted = self.probabilities.f_index_select(0, indices)?;
        Ok(match self.threshold {
            Some(_) => {
                logits.f_binary_cross_entropy_with_logits::<&Tensor>(&wanted, None, None, Reduction::Mean)?
            }
            None => logits.f_cross_entropy_loss::<&Tensor>(&wanted, None, Reduction::Mean, -100, 0.0)?,
        })
    }

    /// The same as a sum over images and labels.
    pub(crate) fn summed_loss(&self, logits: &Tensor, indices: &Tensor) -> Result<Tensor, EngineError> {
        let terms = self.threshold.map_or(indices.numel(), |_| logits.numel());
        Ok(self.loss(logits, indices)?.f_mul_scalar(terms as f64)?)
    }

    /// How many of these images get the model's answer.
    pub(crate) fn agreeing(&self, logits: &Tensor, images: Range<usize>) -> Result<Tensor, EngineError> {
        let wanted = self
            .probabilities
            .f_narrow(0, images.start as i64, images.len() as i64)?;
        let are_equal = match self.threshold {
            Some(least) => logits
                .f_sigmoid()?
                .f_ge(least)?
                .f_eq_tensor(&wanted.f_ge(least)?)?
                .f_all_dim(1, false)?,
            None => logits
                .f_argmax(1, false)?
                .f_eq_tensor(&wanted.f_argmax(1, false)?)?,
        };
        Ok(are_equal.f_sum(Kind::Int64)?)
    }
}

impl Clone for Targets {
    fn clone(&self) -> Targets {
        Targets {
            probabilities: self.probabilities.shallow_clone(),
            ..*self
        }
    }
}
