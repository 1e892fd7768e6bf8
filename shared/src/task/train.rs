//! Training a net, either in full or for a range of its epochs.

use super::kind::{Facts, Kind, is_share};
use super::{Guess, Input, Outcome, Start};
use crate::dataset::{ObjectRef, Subset};
use crate::detection::{Detected, MeanPrecision};
use crate::digest::Digest;
use crate::format::Size;
use crate::training::{Hyper, Net, Precision, Tuning};
use serde::{Deserialize, Serialize};

/// Train a net.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TrainTask {
    /// Digest of the dataset's contents.
    pub dataset: Digest,
    /// Number of images used from each split.
    pub images: Subset,
    /// Input to the net: a format, pixels, or the files of a baseline.
    pub input: Input,
    /// The net to train.
    pub net: Net,
    /// Hyper-parameters of the whole training, even if the task covers only some of its epochs.
    pub hyper: Hyper,
    /// Source of the initial weights.
    pub start: Start,
    /// CPU threads. Their number is an input because floating-point sums depend on how they are split among threads.
    pub threads: u16,
    /// The epochs that this task runs; `None` means all. A training that is split into ranges ends with the
    /// same weights as an uninterrupted one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub range: Option<EpochRange>,
    /// If it is not empty, each batch of training images is stored in one of these ways first, all equally often. `input` must
    /// then be pixels, and the net must read pictures.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub mix: Vec<Input>,
    /// What a student learns from. `input` is then a prefix of their format, and `images` only counts them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lessons: Option<Box<super::Lessons>>,
    /// What the winner of a tournament learns beside the labels.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub teaching: Option<Box<super::Teaching>>,
}

/// Consecutive epochs of a training, which pauses at the end of the range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EpochRange {
    /// Epochs completed before the range.
    pub after: u32,
    /// Epochs completed at the end of the range.
    pub until: u32,
}

/// Result of a training.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Trained {
    /// The trained weights, as a safetensors file.
    pub weights: ObjectRef,
    /// Mean training loss of the last epoch.
    pub loss: f64,
    /// Accuracy on the validation images by [`Hyper::measure`], 0 to 1.
    pub accuracy: f64,
    /// The same on the test images. `None` if the task uses no test images or
    /// stops before the last epoch.
    pub test_accuracy: Option<f64>,
    /// Share of validation images whose class is among the five most probable, 0 to 1. `None` unless the net
    /// distinguishes more than five classes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub top5_accuracy: Option<f64>,
    /// Accuracy achieved by always predicting the most common class among the validation images, 0 to 1. A net that
    /// does no better has learned nothing.
    pub guessing: f64,
    /// For balanced accuracy: see [`crate::training::Measure::effective_images`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effective_images: Option<u32>,
    /// The results of a detector, whose accuracies are mean average precisions. `None` for a classifier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detected: Option<Box<Detected>>,
    /// One point per epoch that the task ran.
    pub curve: Vec<EpochPoint>,
    /// Bytes of columns or pixels read from the base. Reads from the cache are not counted.
    pub bytes_read: u64,
    /// Wall time of the successful attempt, in seconds.
    pub seconds: f64,
    /// Images per step, if the requested batch did not fit into memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub batch_halved_to: Option<u32>,
    /// Weights and optimiser state at the end of a range of epochs, from which another task can continue.
    /// `None` if the task ran the whole training.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<ObjectRef>,
    /// The seconds that the steps of a [`Tuning`] took for each image, if the successful attempt took any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image_seconds: Option<f64>,
    /// The result of [`Tuning::Mirrors`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirrors: Option<Box<Mirrors>>,
}

/// What a net loses on mirrored validation images.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Mirrors {
    /// With left and right swapped.
    pub horizontal: MirrorLoss,
    /// With top and bottom swapped.
    pub vertical: MirrorLoss,
    /// With rows and columns swapped. `None` for a detector, and for pictures that are not square.
    pub diagonal: Option<MirrorLoss>,
}

/// A loss of accuracy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MirrorLoss {
    /// From -1 to 1.
    pub loss: f64,
    /// Its standard error.
    pub error: f64,
}

/// Progress after one epoch of a training.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EpochPoint {
    /// Number of the epoch, starting at 1.
    pub epoch: u32,
    /// Mean training loss of the epoch.
    pub loss: f64,
    /// Validation accuracy after the epoch, 0 to 1.
    pub accuracy: f64,
}

impl Trained {
    /// The mean average precisions of a detector.
    pub fn map(&self) -> Option<MeanPrecision> {
        self.detected.as_ref().map(|detected| detected.map)
    }
}

impl EpochPoint {
    pub(super) fn is_possible(&self) -> bool {
        self.loss.is_finite() && is_share(self.accuracy)
    }
}

impl TrainTask {
    /// Whether it may share its GPU with others of this kind: a tournament's training of a built-in classifier on one GPU. A script
    /// draws from a generator that all threads share, and so are the settings for TF32 and for deterministic algorithms.
    pub fn can_share_gpu(&self) -> bool {
        let suits = match self.hyper.tuning {
            Some(Tuning::Steps(piece)) => piece.borrowed_gpus == 0 && self.hyper.precision == Precision::Bf16,
            Some(Tuning::Head | Tuning::Mirrors) => true,
            None => false,
        };
        suits
            && !self.hyper.deterministic
            && self.net.detector().is_none()
            && !matches!(self.net, Net::Torchscript { .. })
    }

    /// Epochs completed when the task ends.
    pub fn until(&self) -> u32 {
        self.range.map_or(self.hyper.epochs, |range| range.until)
    }

    /// The images that it may train on: the training images, and any validation images and unlabelled images that join them.
    pub fn distinct_images(&self) -> u32 {
        let joined = self
            .hyper
            .tuning_steps()
            .map_or(0, |piece| piece.validation_images);
        let unlabelled = self.unlabelled().map_or(0, |unlabelled| unlabelled.images);
        self.images
            .train
            .saturating_add(joined)
            .saturating_add(unlabelled)
    }

    /// The images that only a teacher has labelled.
    pub fn unlabelled(&self) -> Option<super::Unlabelled> {
        self.teaching.as_ref()?.unlabelled
    }

    /// The images that it trains on, counted once for each time that it does.
    pub fn images_seen(&self) -> u64 {
        match self.hyper.tuning {
            None => u64::from(self.hyper.epochs) * u64::from(self.images.train),
            Some(Tuning::Head) => self.images.train.into(),
            Some(Tuning::Mirrors) => 0,
            Some(Tuning::Steps(piece)) => {
                u64::from(piece.steps) * u64::from(self.hyper.batch_size.min(self.distinct_images()))
            }
        }
    }

    /// Whether the points of a curve are plausible, are in ascending order, and reach the last epoch of the task.
    fn is_valid_curve(&self, curve: &[EpochPoint]) -> bool {
        let mut reached = self.range.map_or(0, |range| range.after);
        let follows = |point: &EpochPoint| {
            let before = std::mem::replace(&mut reached, point.epoch);
            before < point.epoch && point.is_possible()
        };
        curve.iter().all(follows) && !curve.is_empty() && reached == self.until()
    }

    /// Whether the net is scored on test images: only at the end of a training, and only if there are test images.
    fn is_tested(&self) -> bool {
        self.images.test > 0 && self.until() == self.hyper.epochs
    }
}

impl Kind for TrainTask {
    fn facts(&self) -> Facts<'_> {
        Facts {
            dataset: Some(self.dataset),
            family: self.input.family().filter(|_| self.lessons.is_none()),
            hardware: None,
            start: self.start,
            has_checkpoints: true,
        }
    }

    fn cost(&self, size: Size) -> f64 {
        let before = self.range.map_or(0, |range| range.after);
        let inputs = if self.mix.is_empty() {
            std::slice::from_ref(&self.input)
        } else {
            &self.mix[..]
        };
        let areas: f64 = inputs.iter().map(|input| input.area_share(size)).sum();
        let epochs = match self.hyper.tuning {
            Some(_) => self.images_seen() as f64 / f64::from(self.images.train.max(1)),
            None => self.until().saturating_sub(before).into(),
        };
        epochs * areas / inputs.len() as f64
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        let Outcome::Train(trained) = outcome else {
            return false;
        };
        is_share(trained.accuracy)
            && is_share(trained.guessing)
            && trained.detected.as_deref().is_none_or(Detected::is_possible)
            && trained.top5_accuracy.is_none_or(is_share)
            && trained.loss.is_finite()
            && self.is_valid_curve(&trained.curve)
            && trained.state.is_some() == self.range.is_some()
            && trained.test_accuracy.is_some() == self.is_tested()
            && trained.test_accuracy.is_none_or(is_share)
            && trained
                .image_seconds
                .is_none_or(|seconds| seconds.is_finite() && seconds > 0.0)
            && trained.mirrors.is_some() == (self.hyper.tuning == Some(Tuning::Mirrors))
    }

    fn guess(&self, guess: &Guess) -> Outcome {
        let last = EpochPoint {
            epoch: self.until(),
            loss: 1.0,
            accuracy: guess.accuracy,
        };
        Outcome::Train(Trained {
            weights: guess.object.clone(),
            loss: last.loss,
            accuracy: last.accuracy,
            test_accuracy: self.is_tested().then_some(last.accuracy),
            top5_accuracy: None,
            guessing: 0.0,
            effective_images: None,
            detected: None,
            curve: vec![last],
            bytes_read: 1,
            seconds: 1.0,
            batch_halved_to: None,
            state: self.range.map(|_| guess.object.clone()),
            image_seconds: None,
            mirrors: (self.hyper.tuning == Some(Tuning::Mirrors)).then(Box::default),
        })
    }
}

impl std::fmt::Display for TrainTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if !self.mix.is_empty() {
            return write!(f, "train the shared net on {} formats and files", self.mix.len());
        }
        if let Some(tuning) = self.hyper.tuning {
            let net = self.net.title();
            let input = self.input;
            return match tuning {
                Tuning::Head => write!(f, "fit the head of {net} on {input}"),
                Tuning::Mirrors => write!(f, "test {net} on mirrored images"),
                Tuning::Steps(piece) => write!(f, "train {net} on {input} for {} steps", piece.steps),
            };
        }
        if let (Some(lessons), Input::Format(format)) = (&self.lessons, self.input) {
            let verb = if lessons.features.is_empty() {
                "train"
            } else {
                "fit the head of"
            };
            let percent = 100 * format.keep() / format.family().block;
            write!(
                f,
                "{verb} a student: the {}, at {percent} % of the model's sides",
                self.net.as_student()
            )?;
        } else {
            write!(f, "train {}", self.input)?;
        }
        match (self.range, self.start) {
            (Some(EpochRange { after, until }), _) if after + 1 == until => write!(f, ", epoch {until}"),
            (Some(EpochRange { after, until }), _) => write!(f, ", epochs {} to {until}", after + 1),
            (None, Start::Scratch) if self.lessons.is_none() => f.write_str(" from scratch"),
            (None, _) => Ok(()),
        }
    }
}
