//! A model's probabilities, which a student learns in place of labels.

use std::ops::Range;

use tch::{Kind, Reduction, Tensor};

use crate::detector::numbers;
use crate::{EngineError, device};

/// Those for the images of one split.
pub struct Targets {
    /// Images × classes, on the device.
    probabilities: Tensor,
    /// From where a label counts; `None` if the classes exclude each other.
    threshold: Option<f64>,
    /// Whether the net learns them as it is evaluated: with its running statistics, and without dropout.
    pub keeps_statistics: bool,
    /// The share of its weights, from its input on, that do not learn.
    pub frozen: f64,
    /// That of the distillation (Hinton, Vinyals and Dean, 2015), if the classes exclude each other.
    pub temperature: f64,
    /// What the loss then adds to the logit of each class.
    offsets: Tensor,
}

impl Targets {
    pub fn new(probabilities: &[f32], classes: u16, threshold: Option<f64>) -> Result<Targets, EngineError> {
        let probabilities = Tensor::f_from_slice(probabilities)?
            .f_view([-1, i64::from(classes)])?
            .f_to_device(device::device())?;
        Ok(Targets {
            offsets: Tensor::f_zeros([i64::from(classes)], (Kind::Float, device::device()))?,
            probabilities,
            threshold,
            keeps_statistics: false,
            frozen: 0.0,
            temperature: 1.0,
        })
    }

    /// Makes the net answer as if all classes were equally common, with odds that rise by at most this factor. This is logit
    /// adjustment (Menon et al., 2021).
    pub fn balance(&mut self, factor: f64) -> Result<(), EngineError> {
        let shares = self.probabilities.f_mean_dim(0, false, Kind::Float)?;
        self.offsets = shares
            .f_div(&shares.f_max()?)?
            .f_clamp_min(1.0 / factor)?
            .f_log()?;
        Ok(())
    }

    /// The mean cross-entropy of the images with these indices.
    pub(crate) fn loss(&self, logits: &Tensor, indices: &Tensor) -> Result<Tensor, EngineError> {
        let wanted = self.probabilities.f_index_select(0, indices)?;
        Ok(match self.threshold {
            Some(_) => {
                logits.f_binary_cross_entropy_with_logits::<&Tensor>(&wanted, None, None, Reduction::Mean)?
            }
            None => {
                let softened = wanted.f_pow_tensor_scalar(1.0 / self.temperature)?;
                let wanted = softened.f_div(&softened.f_sum_dim_intlist(1, true, Kind::Float)?)?;
                logits
                    .f_add(&self.offsets)?
                    .f_div_scalar(self.temperature)?
                    .f_cross_entropy_loss::<&Tensor>(&wanted, None, Reduction::Mean, -100, 0.0)?
            }
        })
    }

    /// The probabilities of so many of the first images.
    pub(crate) fn first(&self, images: i64) -> Result<Vec<f32>, EngineError> {
        numbers(&self.probabilities.f_narrow(0, 0, images)?)
    }

    /// What the loss adds to the logit of each class.
    pub(crate) fn offsets(&self) -> Result<Vec<f32>, EngineError> {
        numbers(&self.offsets)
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
            offsets: self.offsets.shallow_clone(),
            ..*self
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether the loss of the first image is least at logits with these odds.
    fn is_least_at(targets: &Targets, odds: [f32; 3]) -> bool {
        let logits = Tensor::from_slice(&odds)
            .log()
            .view([1, 3])
            .set_requires_grad(true);
        targets
            .loss(&logits, &Tensor::from_slice(&[0_i64]))
            .unwrap()
            .backward();
        logits.grad().abs().max().double_value(&[]) < 1e-6
    }

    #[test]
    fn a_temperature_keeps_the_scale_and_balance_favours_rare_classes_up_to_its_factor() {
        // The classes have 76, 19 and 5 % of both images together.
        let mut targets = Targets::new(&[0.6, 0.3, 0.1, 0.92, 0.08, 0.0], 3, None).unwrap();
        targets.temperature = 2.0;
        assert!(is_least_at(&targets, [6.0, 3.0, 1.0]));
        targets.balance(8.0).unwrap();
        assert!(is_least_at(&targets, [6.0, 4.0 * 3.0, 8.0 * 1.0]));
        assert!(!is_least_at(&targets, [6.0, 3.0, 1.0]));
    }
}
