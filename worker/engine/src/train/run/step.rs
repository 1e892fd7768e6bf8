//! One step of a training.

use super::Run;
use crate::device::{Autocast, Tf32, has_bfloat16};
use crate::net::Pass;
use crate::net::noise::{Choice, Listing, Noise};
use crate::{EngineError, schedule};
use imgcalc_shared::random::Random;
use imgcalc_shared::training::Precision;
use std::ops::Range;
use tch::{Kind, Tensor};

/// A team checks that all its processes have had enough memory in this many steps. The first one needs less than the others.
const CHECKED_STEPS: u64 = 2;

impl Run<'_> {
    /// Runs one step on the whole batch or on this process's share of it. `done` is the number of earlier steps
    /// across all epochs. Returns the loss of the whole batch, which stays on the device.
    pub(crate) fn step(
        &mut self,
        values: &Tensor,
        labels: &Tensor,
        done: u64,
    ) -> Result<Tensor, EngineError> {
        self.optimizer_steps += 1;
        if self.has_fixed_shapes() {
            self.step_of_fixed_shape(values, labels, done)
        } else {
            self.plain_step(values, labels, done, &mut Vec::new())
        }
    }

    /// Random draws are determined by the step number, so a checkpoint contains no random state.
    pub(super) fn random(&self, purpose: &str, done: u64) -> Random {
        Random::new(self.course.hyper.seed, &format!("{purpose} of step {done}"))
    }

    pub(super) fn rate(&self, done: u64) -> f64 {
        let rate = schedule::rate(self.course.hyper, done, self.steps);
        // A graph reads it from a tensor of floats, and a plain step must give the same.
        if self.has_fixed_shapes() {
            f64::from(rate as f32)
        } else {
            rate
        }
    }

    /// Draws, uploads and launches kernels as it goes. `choices` gets those of the net's pass.
    pub(super) fn plain_step(
        &mut self,
        values: &Tensor,
        labels: &Tensor,
        done: u64,
        choices: &mut Vec<Choice>,
    ) -> Result<Tensor, EngineError> {
        let team = self.course.team;
        let images = values.size()[0];
        let share = team.map_or(0..images, |team| team.share(images));
        let weight = (share.end - share.start) as f64 / images as f64;
        let loss = self.backward(values, labels, share, done, choices);
        let loss = match team {
            Some(team) if self.steps_here < CHECKED_STEPS => team.agree(loss)?,
            _ => loss?,
        };
        self.steps_here += 1;
        if let Some(team) = team {
            let mut all = self.optimizer.gradients()?;
            all.extend([&loss, &self.network.statistics].map(Tensor::shallow_clone));
            if let Some(gate) = &self.gate {
                all.extend(gate.gradient()?);
            }
            team.average(&all, weight)?;
        }
        if let Some(gate) = &mut self.gate {
            gate.learn()?;
        }
        self.optimizer.step(self.rate(done), self.optimizer_steps)?;
        Ok(loss)
    }

    /// Computes the gradients for a share of the batch, and returns its loss.
    fn backward(
        &mut self,
        values: &Tensor,
        labels: &Tensor,
        share: Range<i64>,
        done: u64,
        choices: &mut Vec<Choice>,
    ) -> Result<Tensor, EngineError> {
        let _fast = self.tf32();
        let (first, len) = (share.start, share.end - share.start);
        let (values, labels) = (values.f_narrow(0, first, len)?, &labels.f_narrow(0, first, len)?);
        let (mut input, statistics) =
            self.prepare(&values, first, done, &mut self.random("augmentation", done))?;
        let mut of_gate = self.random("gate", done);
        if let Some(gate) = &mut self.gate {
            input = gate.apply(&input, first, done, &mut of_gate)?;
        }
        let dropout = match first {
            0 => "dropout".into(),
            _ => format!("dropout from image {first}"),
        };
        let logits = self.logits(&input, &mut Listing(self.random(&dropout, done), choices))?;
        let loss = match self.network.detector.as_ref().zip(self.annotated.as_ref()) {
            None => self.loss_of_classes(&logits, labels)?,
            Some((detector, annotated)) => {
                let truth = annotated.batch(
                    labels,
                    first,
                    self.augmenter.as_ref(),
                    self.random("augmentation", done),
                )?;
                detector.loss(
                    &logits,
                    &truth,
                    &mut self.random(&format!("examples from image {first}"), done),
                )?
            }
        };
        self.optimizer.backward(&loss)?;
        if let Some(sandwich) = &self.sandwich {
            let _narrow = self.autocast();
            sandwich.backward(&self.network, &input, &logits, &mut self.random("shares", done))?;
        }
        if let Some(before) = statistics {
            self.network.statistics.f_copy_(&before)?;
        }
        Ok(loss.f_detach()?)
    }

    pub(super) fn logits(&self, input: &Tensor, noise: &mut dyn Noise) -> Result<Tensor, EngineError> {
        let of_piece = self
            .course
            .hyper
            .tuning_steps()
            .is_some_and(|piece| piece.keeps_statistics);
        let keeps_statistics = of_piece || self.targets.as_ref().is_some_and(|own| own.keeps_statistics);
        let pass = if keeps_statistics {
            Pass::Evaluate
        } else {
            Pass::Train(noise)
        };
        let logits = {
            let _narrow = self.autocast();
            self.network.forward(input, pass)?
        };
        let logits = logits.f_to_kind(Kind::Float)?;
        Ok(match &self.offsets {
            Some(offsets) => logits.f_add(offsets)?,
            None => logits,
        })
    }

    pub(super) fn loss_of_classes(&self, logits: &Tensor, labels: &Tensor) -> Result<Tensor, EngineError> {
        let smoothing = self.course.hyper.label_smoothing;
        match &self.targets {
            Some(targets) => targets.loss(logits, labels),
            None => Ok(logits.f_cross_entropy_loss::<&Tensor>(
                labels,
                None,
                tch::Reduction::Mean,
                -100,
                smoothing,
            )?),
        }
    }

    /// The setting holds for all threads, so trainings in 16 bits, which may run side by side, leave it alone.
    pub(super) fn tf32(&self) -> Option<Tf32> {
        (self.course.hyper.precision != Precision::Bf16)
            .then(Tf32::allow)
            .flatten()
    }

    /// `None` in 32 bits. Float16 needs a scaled loss, which a gate and the nets of a sandwich do not have.
    fn autocast(&self) -> Option<Autocast> {
        let is_float16 = self.optimizer.scales_loss();
        let is_narrow = self.course.hyper.precision == Precision::Bf16 && (is_float16 || has_bfloat16());
        is_narrow.then(|| Autocast::enter(is_float16))
    }

    /// The net's input for a batch. If the step must not change the running statistics, also a copy of them: the
    /// statistics of several picture sizes together would suit none, so they follow only the largest.
    fn prepare(
        &self,
        values: &Tensor,
        first: i64,
        done: u64,
        random: &mut Random,
    ) -> Result<(Tensor, Option<Tensor>), EngineError> {
        if let Some(mixer) = &self.mixer {
            let mixed = mixer.batch(values, first, done, random)?;
            return Ok((
                mixed.input,
                (!mixed.is_largest).then(|| self.network.statistics.copy()),
            ));
        }
        let mut values = values.f_to_kind(Kind::Float)?;
        if let Some(augmenter) = &self.augmenter {
            values = augmenter.apply(values, first, random)?;
        }
        Ok((self.input.prepare(values)?, None))
    }
}
