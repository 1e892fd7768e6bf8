//! A gate that learns which channels of coefficients a net needs (Xu et al., "Learning in the Frequency Domain", 2020).
//!
//! Each channel is open with a learned probability. During the first third of a training, every image gets its own draw
//! of open channels, and each open channel is penalised. From then on, only the channels with the highest probabilities
//! are open, so the net ends as one that reads these channels alone.

use crate::data::Standardisation;
use crate::net::Values;
use crate::transfer::Upload;
use crate::{EngineError, container, device};
use imgcalc_shared::random::Random;
use tch::{Device, Kind, Tensor};

/// Name of the logits in a checkpoint.
const LOGITS: &str = "gate.logits";
/// At first, a channel is open for 88 % of the images.
const LOGIT_FIRST: f32 = 2.0;
/// Loss that is added if as many channels are open as are to be selected.
const PENALTY: f64 = 0.1;
/// Learning rate of the logits. Their gradients are small, and they have only a part of the training to spread out.
const RATE: f64 = 10.0;

pub(super) struct Gate {
    /// Log-odds that each channel is open.
    logits: Tensor,
    selected: usize,
    /// Number of steps during which the gate learns.
    steps: u64,
    /// 1 for each selected channel and 0 for the others, once the gate has stopped learning.
    fixed: Option<Tensor>,
}

impl Gate {
    /// A gate that selects some of `channels` channels, in a training with this many steps in all.
    pub(super) fn new(channels: usize, selected: u16, steps: u64) -> Result<Gate, EngineError> {
        Ok(Gate {
            logits: upload(&vec![LOGIT_FIRST; channels])?,
            selected: selected.into(),
            steps: steps.div_ceil(3),
            fixed: None,
        })
    }

    /// Closes channels in the images of a batch that start at `first`. `done` is the number of earlier steps.
    pub(super) fn apply(
        &mut self,
        input: &Tensor,
        first: i64,
        done: u64,
        random: &mut Random,
    ) -> Result<Tensor, EngineError> {
        let (images, channels) = (input.size()[0], self.logits.size()[0]);
        if done >= self.steps {
            let fixed = match self.fixed.take() {
                Some(fixed) => fixed,
                None => upload(&self.factors(done)?)?.f_view([1, channels, 1, 1])?,
            };
            return Ok(input.f_mul(self.fixed.insert(fixed))?);
        }
        // The earlier images get their draws too, so that the result does not depend on how a team divides the batch.
        let draws = (0..(first + images) * channels).map(|_| (random.symmetric(0.5) + 0.5) as f32);
        let draws = upload(&draws.collect::<Vec<_>>())?.f_view([-1, channels])?;
        // With two categories, the Gumbel-softmax is the sigmoid of the logit plus logistic noise. The net sees 0 or 1,
        // and the gradient is that of the sigmoid (Jang et al., "Categorical Reparameterization with Gumbel-Softmax",
        // 2017, section 2.2).
        let noise = draws.f_narrow(0, first, images)?.f_logit(1e-6)?;
        let soft = noise.f_add(&self.logits.f_requires_grad_(true)?)?.f_sigmoid()?;
        let hard = soft.f_gt(0.5)?.f_to_kind(Kind::Float)?;
        let open = hard.f_add(&soft.f_sub(&soft.f_detach()?)?)?;
        Ok(input.f_mul(&open.f_view([images, channels, 1, 1])?)?)
    }

    /// The gradient of the loss after a backward pass; `None` once the gate has stopped learning.
    pub(super) fn gradient(&self) -> Result<Option<Tensor>, EngineError> {
        Ok(Some(self.logits.f_grad()?).filter(Tensor::defined))
    }

    /// Takes a step of gradient descent on the loss plus the penalty for the expected number of open channels.
    pub(super) fn learn(&mut self) -> Result<(), EngineError> {
        let Some(gradient) = self.gradient()? else {
            return Ok(());
        };
        let logits = self.logits.f_detach()?;
        let slope = logits.f_sigmoid()?.f_mul(&logits.f_neg()?.f_sigmoid()?)?;
        let gradient = gradient.f_add(&slope.f_mul_scalar(PENALTY / self.selected as f64)?)?;
        self.logits = logits.f_sub(&gradient.f_mul_scalar(RATE)?)?;
        Ok(())
    }

    /// A standardisation that has the effect of the gate after `done` steps.
    pub(super) fn folded(
        &self,
        standard: &Standardisation,
        done: u64,
    ) -> Result<Standardisation, EngineError> {
        let scales = standard.scale.iter().zip(self.factors(done)?);
        Ok(Standardisation {
            scale: scales.map(|(scale, factor)| scale * factor).collect(),
            ..standard.clone()
        })
    }

    /// The mean factor of each channel after `done` steps: its probability at first, and later 0 or 1.
    fn factors(&self, done: u64) -> Result<Vec<f32>, EngineError> {
        if done < self.steps {
            return download(&self.logits.f_sigmoid()?);
        }
        let mut factors = vec![0.0; self.logits.numel()];
        for channel in self.chosen()? {
            factors[channel] = 1.0;
        }
        Ok(factors)
    }

    /// The channels with the highest probabilities, the highest first.
    pub(super) fn chosen(&self) -> Result<Vec<usize>, EngineError> {
        let logits = download(&self.logits)?;
        let mut channels: Vec<usize> = (0..logits.len()).collect();
        channels.sort_by(|&a, &b| logits[b].total_cmp(&logits[a]));
        channels.truncate(self.selected);
        Ok(channels)
    }

    /// Adds the gate's state to the values of a checkpoint.
    pub(super) fn put(&self, values: &mut Values) -> Result<(), EngineError> {
        values.insert(LOGITS.into(), (self.logits.size(), download(&self.logits)?));
        Ok(())
    }

    /// Takes the gate's state out of the values of a checkpoint, and checks that it fits.
    pub(super) fn take(&self, values: &mut Values) -> Result<Values, String> {
        let own = Values::from_iter(values.remove_entry(LOGITS));
        let size = self.logits.size();
        container::check(&own, std::iter::once((LOGITS.to_string(), size.as_slice())))?;
        Ok(own)
    }

    /// Restores the state from values that [`Gate::take`] has accepted.
    pub(super) fn fill(&mut self, values: &Values) -> Result<(), EngineError> {
        self.logits = upload(&values[LOGITS].1)?;
        self.fixed = None;
        Ok(())
    }
}

fn upload(numbers: &[f32]) -> Result<Tensor, EngineError> {
    Ok(Tensor::f_from_slice(numbers)?.upload(device::device())?)
}

fn download(numbers: &Tensor) -> Result<Vec<f32>, EngineError> {
    Ok(Vec::try_from(numbers.f_detach()?.f_to_device(Device::Cpu)?)?)
}
