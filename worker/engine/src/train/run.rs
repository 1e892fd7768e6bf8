//! A running training: the state that changes from step to step.

mod captured;
pub(crate) mod checkpoint;
mod step;

use super::annotated::Annotated;
use super::course::steps;
use super::gate::Gate;
use super::health::{self, Guesser};
use super::mix::Mixer;
use super::sandwich::Sandwich;
use super::{Course, Observer, Position, Trained};
use crate::augment::Augmenter;
use crate::data::{Feed, Feeds, Input, Moments, Standardisation};
use crate::net::{Definition, Network};
use crate::optimizer::Optimizer;
use crate::{EngineError, detector, device, evaluate, weights};
use captured::Launches;
use checkpoint::TrainingInputs;
use imgcalc_shared::attempt::Progress;
use imgcalc_shared::dataset::class_sizes;
use imgcalc_shared::field::ensure;
use imgcalc_shared::net::Shares;
use imgcalc_shared::task::EpochPoint;
use imgcalc_shared::training::{Measure, Net, Precision, Representation};
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};
use tch::{Device, Kind, Tensor};

/// Minimum number of progress reports per epoch of plain steps, if it has that many.
const REPORTS: u64 = 8;
/// Maximum number of steps between two reads of the loss. Each read waits for the device.
const STEPS_UNSEEN_MAX: u64 = 16;

/// Progress within the current epoch; all zero between two epochs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct PartialEpoch {
    pub(crate) step: u64,
    pub(crate) images: u64,
    pub(crate) loss_sum: f64,
}

/// A step whose loss is still on the device.
struct Unseen {
    step: u64,
    images: u64,
    loss: Tensor,
}

pub(crate) struct Run<'a> {
    /// Dropped first, so that it can wait for the kernels that use the other fields.
    launches: Launches,
    pub(crate) course: Course<'a>,
    pub(crate) identity: TrainingInputs,
    pub(crate) network: Network,
    pub(crate) optimizer: Optimizer,
    /// Steps since the optimiser's state was initialised.
    pub(crate) optimizer_steps: u64,
    pub(crate) standard: Standardisation,
    /// Trains additional nets in every step, if any share the net's weights.
    sandwich: Option<Sandwich>,
    pub(crate) input: Input,
    /// Selects channels of the input, if the representation asks for it.
    pub(super) gate: Option<Gate>,
    augmenter: Option<Augmenter>,
    /// Takes the place of `input` and `augmenter` in a training on a mix.
    mixer: Option<Mixer>,
    /// The objects in the training images, if the net is a detector.
    annotated: Option<Annotated>,
    targets: Option<crate::Targets>,
    /// What the loss adds to the logit of each class, in a tuning for balanced accuracy.
    pub(super) offsets: Option<Tensor>,
    /// Baseline that the net must beat, unless all images are identical.
    guesser: Guesser,
    images_differ: bool,
    images: u64,
    /// The steps of an epoch, and of one pass over the images. Only in a tuning do they differ.
    pub(crate) steps: u64,
    pub(crate) pass_steps: u64,
    /// All completed epochs, including those of earlier legs.
    pub(crate) curve: Vec<EpochPoint>,
    /// Top-5 accuracy after the last epoch in `curve`, if there are more than five classes.
    top5_accuracy: Option<f64>,
    /// Progress within the epoch that follows those in `curve`.
    pub(crate) present: PartialEpoch,
    unseen: Vec<Unseen>,
    images_here: u64, // since this process started or resumed the training
    steps_here: u64,
    time_here: Duration,
    /// The images and the time until a GPU's first loss was read. Those steps load kernels and capture the graph.
    warm_up: Option<(u64, Duration)>,
}

impl<'a> Run<'a> {
    pub(crate) fn new(net: &Definition, course: Course<'a>, feeds: &mut Feeds) -> Result<Self, EngineError> {
        device::set_deterministic(course.hyper.deterministic);
        let side = feeds.train.blocks().side();
        let shape = course.hyper.representation.shape(feeds.train.shape(), side);
        let network = Network::new(net, shape, feeds.classes, device::device())?;
        let identity = TrainingInputs::new(net.net(), course, feeds);
        let mut run = Run::of(network, identity, course, feeds)?;
        if course.hyper.precision == Precision::Bf16 && !device::has_bfloat16() && run.gate.is_none() {
            run.optimizer.scale_loss()?;
        }
        Ok(run)
    }

    /// A training of the largest net together with the nets that share its weights.
    pub(crate) fn sharing(
        shares: Shares,
        course: Course<'a>,
        feeds: &mut Feeds,
    ) -> Result<Self, EngineError> {
        device::set_deterministic(course.hyper.deterministic);
        let network = Network::shared(&shares, feeds.train.shape(), feeds.classes, device::device())?;
        let identity = TrainingInputs::sharing(&shares, course, feeds);
        let run = Run::of(network, identity, course, feeds)?;
        Ok(Run {
            sandwich: Some(Sandwich::new(shares, feeds.train.shape().channels, feeds.classes)),
            ..run
        })
    }

    fn of(
        mut network: Network,
        identity: TrainingInputs,
        course: Course<'a>,
        feeds: &mut Feeds,
    ) -> Result<Self, EngineError> {
        let (hyper, device) = (course.hyper, device::device());
        let (shape, blocks) = (feeds.train.shape(), feeds.train.blocks());
        let optimizer = Optimizer::new(&mut network, hyper)?;
        let piece = hyper.tuning_steps();
        let of_targets = feeds.train.targets.as_ref().map_or(0.0, |own| own.frozen);
        network.freeze(piece.map_or(of_targets, |piece| piece.frozen))?;
        let moments = if hyper.tuning.is_some() {
            // Pictures are not standardised, so a pass over all training images would be wasted.
            let is_picture = matches!(hyper.representation, Representation::Picture(_));
            ensure(
                is_picture,
                "input",
                "coefficients",
                "the nets of a tournament read pictures",
            )?;
            Moments::of_nothing(shape, blocks)
        } else {
            feeds.train.moments(feeds.window_bytes)?
        };
        let standard = moments.standardisation();
        let (train, validation) = (feeds.train.labels(), feeds.validation.labels());
        let images = train.len() as u64;
        let pass_steps = steps(images, hyper.batch_size.into());
        let steps = piece.map_or(pass_steps, |piece| piece.steps.max(1).into());
        let annotated = Annotated::of(&network, feeds, hyper)?;
        let guesser = if annotated.is_some() || feeds.train.targets.is_some() {
            Guesser::without_labels(feeds.classes)
        } else {
            Guesser::new(train, validation, feeds.classes, hyper, steps)
        };
        let gate = match hyper.representation {
            Representation::Gated { selected } => {
                let all = steps * u64::from(hyper.epochs);
                Some(Gate::new(standard.scale.len(), selected, all)?)
            }
            _ => None,
        };
        let is_balanced =
            hyper.tuning.is_some() && hyper.measure == Measure::BalancedAccuracy && annotated.is_none();
        let offsets =
            is_balanced.then(|| Tensor::f_from_slice(&log_priors(train, feeds.classes))?.f_to_device(device));
        let mixer = |mix| Mixer::new(mix, hyper, (blocks, &standard), device);
        Ok(Run {
            mixer: feeds.train.mix.clone().map(mixer).transpose()?,
            launches: Launches::default(),
            gate,
            top5_accuracy: None,
            course,
            identity,
            optimizer,
            optimizer_steps: 0,
            network,
            sandwich: None,
            input: Input::new(&hyper.representation, &standard, blocks, shape, device)?,
            augmenter: Augmenter::new(&hyper.augment, shape, blocks, device)?,
            standard,
            annotated,
            targets: feeds.train.targets.clone(),
            offsets: offsets.transpose()?,
            guesser,
            images_differ: !moments.are_constant(),
            images,
            steps,
            pass_steps,
            curve: Vec::new(),
            present: PartialEpoch::default(),
            unseen: Vec::new(),
            images_here: 0,
            steps_here: 0,
            time_here: Duration::ZERO,
            warm_up: None,
        })
    }

    pub(crate) fn position(&self) -> Position {
        Position {
            epoch: self.curve.len() as u32,
            step: self.present.step,
        }
    }

    pub(crate) fn len(&self) -> u64 {
        self.images
    }

    /// The steps so far, in all epochs.
    fn steps_done(&self) -> u64 {
        self.curve.len() as u64 * self.steps + self.present.step
    }

    /// Takes steps until the pass over the images or the epoch ends.
    fn pass(&mut self, feeds: &mut Feeds, observer: &mut dyn Observer) -> Result<(), EngineError> {
        let images = self.images;
        let pass_steps = self.pass_steps;
        let pass = self.steps_done() / pass_steps;
        let places = |done: u64| {
            images * (done % pass_steps) / pass_steps..images * (done % pass_steps + 1) / pass_steps
        };
        let first = places(self.steps_done()).start;
        // The order is determined by (seed, pass), so a checkpoint only needs the position in it.
        let mut batches =
            feeds
                .train
                .epoch(self.course.hyper.seed, pass as u32 + 1, feeds.window_bytes, first)?;
        // A graph's step is so short that reading the loss would take much of a small epoch.
        let reports = if self.has_fixed_shapes() { 2 } else { REPORTS };
        let every = (self.steps / reports).clamp(1, STEPS_UNSEEN_MAX);
        let mut next: Option<(Tensor, Tensor)> = None;
        while self.present.step < self.steps && self.steps_done() / pass_steps == pass {
            self.obey(observer)?;
            let start = Instant::now();
            let done = self.steps_done();
            let step = self.present.step + 1;
            let (values, labels) = next.take().map_or_else(|| batches.batch(places(done)), Ok)?;
            // The CPU encodes the next batch of a mix while the GPU does this step.
            if let Some(mixer) = &self.mixer
                && !(done + 1).is_multiple_of(pass_steps)
                && values.device().is_cuda()
            {
                let (pixels, _) = next.insert(batches.batch(places(done + 1))?);
                let count = pixels.size()[0];
                let share = self.course.team.map_or(0..count, |team| team.share(count));
                mixer.begin(
                    &pixels.f_narrow(0, share.start, share.end - share.start)?,
                    done + 1,
                )?;
            }
            let loss = self.step(&values, &labels, done)?;
            if let Some(text) = self.launches.note.take() {
                observer.note(&text);
            }
            let images = places(done).count() as u64;
            self.unseen.push(Unseen { step, images, loss });
            self.present.step = step;
            let is_due = step.is_multiple_of(every) || step == self.steps;
            if is_due {
                self.look()?;
            }
            self.images_here += images;
            self.time_here += start.elapsed();
            if is_due && step < self.steps {
                if values.device().is_cuda() {
                    self.warm_up.get_or_insert((self.images_here, self.time_here));
                }
                observer.progress(&self.progress());
            }
        }
        Ok(())
    }

    pub(crate) fn epoch(
        &mut self,
        feeds: &mut Feeds,
        observer: &mut dyn Observer,
    ) -> Result<(), EngineError> {
        let epoch = self.position().epoch + 1;
        while self.present.step < self.steps {
            self.pass(feeds, observer)?;
        }
        self.check_finite()?;
        let loss = self.mean_loss();
        let (accuracy, top5_accuracy) = self.accuracies(&mut feeds.validation, feeds.window_bytes, epoch)?;
        self.top5_accuracy = top5_accuracy;
        self.curve.push(EpochPoint {
            epoch,
            loss,
            accuracy,
        });
        self.present = PartialEpoch::default();
        observer.progress(&self.progress());
        let health = match self.images_differ {
            true => self.guesser.check(&self.curve),
            false => Ok(()),
        };
        health.map_err(|evidence| EngineError::Numeric {
            epoch,
            step: self.steps,
            evidence,
        })
    }

    /// Top-1 and top-5 accuracy of the net after this epoch.
    pub(super) fn accuracies(
        &self,
        feed: &mut Feed,
        window_bytes: u64,
        epoch: u32,
    ) -> Result<(f64, Option<f64>), EngineError> {
        let (representation, standard) = (&self.course.hyper.representation, self.standard_after(epoch)?);
        let input = Input::new(
            representation,
            &standard,
            feed.blocks(),
            feed.shape(),
            device::device(),
        )?;
        let Course { hyper, team, .. } = self.course;
        evaluate::accuracies(&self.network, &input, feed, window_bytes, hyper.measure, team)
    }

    /// The standardisation that belongs to the weights after this epoch. It includes the gate, if there is one.
    fn standard_after(&self, epoch: u32) -> Result<Standardisation, EngineError> {
        match &self.gate {
            Some(gate) => gate.folded(&self.standard, u64::from(epoch) * self.steps),
            None => Ok(self.standard.clone()),
        }
    }

    pub(crate) fn obey(&mut self, observer: &mut dyn Observer) -> Result<(), EngineError> {
        super::obey(observer, self.position(), || {
            if self.images_here == 0 {
                return Ok(None);
            }
            // The losses are read earlier than without a checkpoint, but in the same order, so their sum
            // stays bit-identical.
            self.look()?;
            self.check_finite()?;
            checkpoint::write(self).map(Some)
        })
    }

    /// Adds up the losses that are still on the device, synchronising only once, and checks the latest gradient.
    fn look(&mut self) -> Result<(), EngineError> {
        let unseen = std::mem::take(&mut self.unseen);
        if unseen.is_empty() {
            return Ok(());
        }
        let mut numbers: Vec<Tensor> = unseen.iter().map(|one| one.loss.shallow_clone()).collect();
        numbers.push(self.optimizer.gradient_norm()?);
        let numbers = Tensor::f_stack(&numbers, 0)?.f_to_kind(Kind::Double)?;
        let mut numbers = Vec::<f64>::try_from(numbers.f_to_device(Device::Cpu)?)?;
        // With a scaled loss, an overflow only skips its step.
        let norm = numbers
            .pop()
            .filter(|norm| norm.is_finite() || !self.optimizer.scales_loss());
        let last = unseen.len() - 1;
        for (at, (one, loss)) in unseen.into_iter().zip(numbers).enumerate() {
            let norm = norm.filter(|_| at == last);
            health::of_step(loss, norm, self.guesser.loss)
                .map_err(|evidence| self.numeric(one.step, evidence))?;
            self.present.loss_sum += loss * one.images as f64;
            self.present.images += one.images;
        }
        Ok(())
    }

    fn check_finite(&self) -> Result<(), EngineError> {
        if self.optimizer.is_finite(&self.network)? {
            return Ok(());
        }
        let evidence = "a weight is no longer finite; try a lower learning rate or a warm-up";
        Err(self.numeric(self.present.step, evidence.into()))
    }

    fn numeric(&self, step: u64, evidence: String) -> EngineError {
        let epoch = self.position().epoch + 1;
        EngineError::Numeric {
            epoch,
            step,
            evidence,
        }
    }

    fn mean_loss(&self) -> f64 {
        self.present.loss_sum / self.present.images as f64
    }

    pub(crate) fn progress(&self) -> Progress {
        let (Position { epoch, step }, last) = (self.position(), self.curve.last());
        Progress {
            epoch,
            epochs: self.course.hyper.epochs,
            step,
            steps: self.steps,
            loss: match last {
                Some(last) if step == 0 => last.loss,
                _ => self.mean_loss(),
            },
            // Validation uses plain pixels, which say little about a net for a mix.
            accuracy: last.filter(|_| self.mixer.is_none()).map(|last| last.accuracy),
            images_per_second: self.images_here as f64 / self.time_here.as_secs_f64().max(1e-9),
        }
    }

    pub(super) fn finish(mut self, net: &Net, feeds: &mut Feeds) -> Result<Trained, EngineError> {
        let last = self
            .curve
            .last()
            .copied()
            .ok_or_else(|| EngineError::BadData("no epoch has run".into()))?;
        let window_bytes = feeds.window_bytes;
        // The choice of how to continue must not depend on the test images, so only a complete training is
        // tested.
        let test = feeds.test.as_mut().filter(|_| self.course.ends_training());
        let test = test.map(|feed| self.accuracies(feed, window_bytes, last.epoch));
        let detected = detector::evaluate(&self.network, &self.input, &mut feeds.validation, window_bytes)?;
        let state = self.course.leg.map(|_| checkpoint::write(&self));
        let (warm_up_images, warm_up_time) = self.warm_up.unwrap_or_default();
        let timed_images = self.images_here - warm_up_images;
        let image_seconds = (self.time_here - warm_up_time).as_secs_f64().max(1e-9) / timed_images as f64;
        Ok(Trained {
            weights: weights::write(
                net,
                feeds.classes,
                &self.network,
                &self.standard_after(last.epoch)?,
                self.course.hyper.representation,
            )?,
            state: state.transpose()?,
            loss: last.loss,
            accuracy: last.accuracy,
            top5_accuracy: self.top5_accuracy,
            test_accuracy: test.transpose()?.map(|(accuracy, _)| accuracy),
            detected,
            parameters: self.network.parameters(),
            image_seconds: (self.course.hyper.tuning.is_some() && timed_images > 0)
                .then(|| self.launches.image_seconds_alone().unwrap_or(image_seconds)),
            curve: self.curve.split_off(self.course.after() as usize),
        })
    }
}

/// The logarithm of each class's size, relative to the largest. A class without images gets 0, so that nothing favours it.
fn log_priors(labels: &[u16], classes: u16) -> Vec<f32> {
    let mut sizes = class_sizes(labels);
    sizes.resize(classes.into(), 0);
    let largest = sizes.iter().copied().max().unwrap_or(1) as f32;
    let prior = |size: u32| {
        if size == 0 {
            0.0
        } else {
            (size as f32 / largest).ln()
        }
    };
    sizes.into_iter().map(prior).collect()
}
