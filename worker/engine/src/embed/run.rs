//! An embedding's training in progress.

pub(super) mod checkpoint;

use super::{codes, views};
use crate::device;
use crate::net::{Network, Pass};
use crate::optimizer::Optimizer;
use crate::train::{self, Observer, Position};
use crate::{Definition, EngineError};
use checkpoint::{EmbeddingInputs, PartialRound};
use imgcalc_codec::Picture;
use imgcalc_shared::attempt::Progress;
use imgcalc_shared::format::Format;
use imgcalc_shared::random::Random;
use imgcalc_shared::task::AgreementPoint;
use imgcalc_shared::training::{self, Embedding, Hyper, Net};
use std::time::{Duration, Instant};
use tch::{Device, Kind, Tensor};

/// Number of rounds in a training, each of which adds a point to the curve; fewer if there are fewer steps.
const ROUNDS: u32 = 20;
/// Maximum number of steps between two reads of the loss. Each read waits for the device.
const STEPS_UNSEEN_MAX: usize = 8;
/// Share of the steps during which the learning rate rises.
const WARM_UP: f64 = 1.0 / 15.0;
const OPTIMIZER: training::Optimizer = training::Optimizer::AdamW;
/// Decay rate of the optimiser's first moment.
const MOMENTUM: f64 = 0.9;
const WEIGHT_DECAY: f64 = 1e-4;

pub(super) struct Run<'a> {
    embedding: &'a Embedding,
    pictures: &'a [Picture],
    /// Formats used in training, by family.
    families: Vec<Vec<Format>>,
    device: Device,
    identity: EmbeddingInputs,
    pub(super) network: Network,
    pub(super) optimizer: Optimizer,
    pub(super) curve: Vec<AgreementPoint>,
    /// Progress within the current round, which is not yet in `curve`.
    present: PartialRound,
    /// Loss and share of matched images for each step whose results are still on the device.
    unseen: Vec<[Tensor; 2]>,
    steps_here: u64, // since this process started or resumed the training
    time_here: Duration,
}

impl<'a> Run<'a> {
    pub(super) fn new(
        formats: &[Format],
        embedding: &'a Embedding,
        pictures: &'a [Picture],
    ) -> Result<Self, EngineError> {
        let device = device::device();
        let (size, channels) = (pictures[0].size, pictures[0].channels);
        for &format in formats {
            views::shape(format, size, channels)?;
        }
        let net = Net::SmallResnet {
            width: embedding.width,
            blocks: vec![1, 1, 1],
        };
        let shape = views::shape(formats[0], size, channels)?;
        let mut network = Network::new(&Definition::from(&net), shape, embedding.code, device)?;
        let hyper = Hyper {
            learning_rate: embedding.learning_rate,
            momentum: MOMENTUM,
            weight_decay: WEIGHT_DECAY,
            optimizer: OPTIMIZER,
            ..Hyper::default()
        };
        Ok(Run {
            embedding,
            pictures,
            families: embedding.seen_formats(formats),
            device,
            identity: EmbeddingInputs::new(formats, embedding, pictures),
            optimizer: Optimizer::new(&mut network, &hyper)?,
            network,
            curve: Vec::new(),
            present: PartialRound::default(),
            unseen: Vec::new(),
            steps_here: 0,
            time_here: Duration::ZERO,
        })
    }

    pub(super) fn rounds(&self) -> u32 {
        ROUNDS.min(self.embedding.steps)
    }

    /// Number of steps completed after this many rounds.
    pub(super) fn end_of(&self, round: u32) -> u32 {
        let steps = u64::from(self.embedding.steps) * u64::from(round) / u64::from(self.rounds());
        steps as u32
    }

    pub(super) fn position(&self) -> Position {
        Position {
            epoch: self.curve.len() as u32,
            step: self.present.step.into(),
        }
    }

    pub(super) fn round(&mut self, observer: &mut dyn Observer) -> Result<(), EngineError> {
        let round = self.position().epoch;
        let (first, end) = (self.end_of(round), self.end_of(round + 1));
        while first + self.present.step < end {
            self.obey(observer)?;
            let begin = Instant::now();
            let numbers = self.step(first + self.present.step)?;
            self.unseen.push(numbers);
            self.present.step += 1;
            self.steps_here += 1;
            if self.unseen.len() == STEPS_UNSEEN_MAX {
                self.look()?;
            }
            self.time_here += begin.elapsed();
        }
        self.look()?;
        self.check_finite()?;
        self.curve.push(AgreementPoint {
            step: end,
            loss: self.present.loss_sum / f64::from(end - first),
            found: self.present.found_sum / f64::from(end - first),
        });
        self.present = PartialRound::default();
        observer.progress(&self.progress());
        Ok(())
    }

    pub(super) fn obey(&mut self, observer: &mut dyn Observer) -> Result<(), EngineError> {
        train::obey(observer, self.position(), || {
            if self.steps_here == 0 {
                return Ok(None);
            }
            self.look()?;
            self.check_finite()?;
            checkpoint::write(self).map(Some)
        })
    }

    /// Runs the next step, after `done` completed steps. Returns its loss and the share of matched images. Random draws
    /// are determined by the step number, so a checkpoint contains no random state.
    fn step(&mut self, done: u32) -> Result<[Tensor; 2], EngineError> {
        let mut random = Random::new(self.embedding.seed, &format!("embedding step {done}"));
        let formats = self.draw(&mut random);
        let batch = (self.embedding.batch_size as usize).min(self.pictures.len());
        let order = random.permutation(self.pictures.len());
        let pictures: Vec<&Picture> = order[..batch]
            .iter()
            .map(|&at| &self.pictures[at as usize])
            .collect();
        let mut codes = Vec::with_capacity(2);
        for format in formats {
            let view = views::view(&pictures, format, self.embedding.pictures, self.device)?;
            codes.push(codes::normalised(
                &self.network.forward(&view, Pass::Train(&mut random))?,
            )?);
        }
        let (loss, found) = codes::compare(&codes[0], &codes[1], self.embedding.temperature)?;
        self.optimizer.clear()?;
        loss.f_backward()?;
        self.optimizer.step(self.rate(done), u64::from(done) + 1)?;
        Ok([loss.f_detach()?, found])
    }

    /// Two different formats, from any two families or from the same one.
    fn draw(&self, random: &mut Random) -> [Format; 2] {
        let mut one = || {
            let family = &self.families[random.below(self.families.len() as u64) as usize];
            family[random.below(family.len() as u64) as usize]
        };
        let first = one();
        loop {
            let second = one();
            if second != first {
                return [first, second];
            }
        }
    }

    /// A linear warm-up, multiplied by a cosine decay to 0.
    fn rate(&self, done: u32) -> f64 {
        let (done, steps) = (f64::from(done), f64::from(self.embedding.steps));
        let risen = ((done + 1.0) / (WARM_UP * steps).max(1.0)).min(1.0);
        self.embedding.learning_rate * risen * 0.5 * (1.0 + (std::f64::consts::PI * done / steps).cos())
    }

    /// Adds up the numbers that are still on the device, with a single synchronisation and always in the same order.
    fn look(&mut self) -> Result<(), EngineError> {
        let Some(last) = self.unseen.len().checked_sub(1) else {
            return Ok(());
        };
        let numbers: Vec<Tensor> = self.unseen.drain(..).flatten().collect();
        let numbers = Tensor::f_stack(&numbers, 0)?.f_to_kind(Kind::Double)?;
        let numbers = Vec::<f64>::try_from(numbers.f_to_device(Device::Cpu)?)?;
        let (pairs, _) = numbers.as_chunks::<2>();
        for (at, [loss, found]) in pairs.iter().enumerate() {
            if !loss.is_finite() {
                let step = u64::from(self.present.step) - (last - at) as u64;
                return Err(self.numeric(step, format!("the loss is {loss}; try a lower learning rate")));
            }
            self.present.loss_sum += loss;
            self.present.found_sum += found;
        }
        Ok(())
    }

    fn check_finite(&self) -> Result<(), EngineError> {
        if self.optimizer.is_finite(&self.network)? {
            return Ok(());
        }
        let evidence = "a weight is no longer finite; try a lower learning rate";
        Err(self.numeric(self.present.step.into(), evidence.into()))
    }

    fn numeric(&self, step: u64, evidence: String) -> EngineError {
        EngineError::Numeric {
            epoch: self.position().epoch + 1,
            step,
            evidence,
        }
    }

    /// Whether the final share of matched images is at most twice the chance level.
    pub(super) fn cannot_tell_images_apart(&self) -> bool {
        let batch = (self.embedding.batch_size as usize).min(self.pictures.len());
        self.curve
            .last()
            .is_some_and(|point| point.found <= 2.0 / batch as f64)
    }

    /// Reports rounds as epochs.
    pub(super) fn progress(&self) -> Progress {
        let Position { epoch, step } = self.position();
        let batch = (self.embedding.batch_size as usize).min(self.pictures.len()) as u64;
        Progress {
            epoch,
            epochs: self.rounds(),
            step,
            steps: (self.embedding.steps / self.rounds()).into(),
            loss: self.curve.last().map_or(0.0, |point| point.loss),
            accuracy: None,
            images_per_second: (2 * batch * self.steps_here) as f64 / self.time_here.as_secs_f64().max(1e-9),
        }
    }

    /// The codes of the probes in a format, one after the other.
    pub(super) fn codes(&self, format: Format, probes: &[Picture]) -> Result<Vec<f32>, EngineError> {
        let count = probes.len().div_ceil(self.embedding.batch_size as usize);
        // Batch sizes differ by at most one, because normalisation layers use the statistics of the batch.
        let bound = |nth: usize| nth * probes.len() / count;
        let codes = tch::no_grad(|| -> Result<Tensor, EngineError> {
            let mut codes = Vec::with_capacity(count);
            for nth in 0..count {
                let batch: Vec<&Picture> = probes[bound(nth)..bound(nth + 1)].iter().collect();
                let view = views::view(&batch, format, self.embedding.pictures, self.device)?;
                let mut nothing_drawn = Random::new(0, "probes");
                codes.push(self.network.forward(&view, Pass::Train(&mut nothing_drawn))?);
            }
            codes::normalised(&Tensor::f_cat(&codes, 0)?)
        })?;
        Ok(Vec::<f32>::try_from(
            codes.f_reshape([-1])?.f_to_device(Device::Cpu)?,
        )?)
    }
}
