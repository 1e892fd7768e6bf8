//! The length of a training that may take a given time. Work is counted in passes: one trains on one image.

use crate::plan::Results;
use crate::plan::work::FORWARD_SHARE;
use imgcalc_shared::dataset::Subset;
use imgcalc_shared::task::{TaskId, TrainTask};

/// The passes for running a net on an image without training it.
pub(super) const FORWARD_PASSES: f64 = FORWARD_SHARE;
/// Whole epochs are preferred to more epochs on fewer images, if they use this share of the passes.
const WHOLE_SHARE: f64 = 0.85;
const IMAGES_MIN: u32 = 32;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Length {
    pub(super) epochs: u32,
    pub(super) images: Subset,
}

impl Length {
    /// The longest training on at most these images and epochs. It has at least one short epoch, whatever that costs.
    pub(super) fn within(passes: f64, images: Subset, epochs_max: u32) -> Length {
        let epochs = (passes / epoch_passes(images)).min(epochs_max.into());
        if epochs >= 1.0 && epochs.floor() >= WHOLE_SHARE * epochs {
            return Length {
                epochs: epochs as u32,
                images,
            };
        }
        Length::with_epochs(passes, images, (epochs.ceil() as u32).max(1))
    }

    /// The longest training with exactly these epochs.
    pub(super) fn with_epochs(passes: f64, images: Subset, epochs: u32) -> Length {
        let train = passes / f64::from(epochs) - FORWARD_PASSES * f64::from(images.validation);
        let train = (train.round() as u32).max(IMAGES_MIN).min(images.train);
        Length {
            epochs,
            images: Subset { train, ..images },
        }
    }

    pub(super) fn of(task: &TrainTask) -> Length {
        Length {
            epochs: task.hyper.epochs,
            images: task.images,
        }
    }

    pub(super) fn passes(self) -> f64 {
        f64::from(self.epochs) * epoch_passes(self.images)
    }

    pub(super) fn images_seen(self) -> u64 {
        u64::from(self.epochs) * u64::from(self.images.train)
    }

    /// A training with this length instead of its own.
    pub(super) fn given_to(self, task: &TrainTask) -> TrainTask {
        let mut task = task.clone();
        if self != Length::of(&task) {
            task.hyper.warmup_epochs = task.hyper.warmup_epochs.min(self.epochs / 4);
        }
        task.images = self.images;
        task.hyper.epochs = self.epochs;
        task
    }

    /// What a pass took in a training of this length. `None` if it had several attempts, whose time includes waiting.
    pub(super) fn measured_pass_seconds(self, results: &dyn Results, training: TaskId) -> Option<f64> {
        let (_, took) = results.ended(&training)?.took.as_ref()?;
        (took.spans.len() == 1 && took.device_ms() > 0).then(|| took.device_ms() as f64 / 1e3 / self.passes())
    }
}

/// An epoch ends with the validation images.
pub(super) fn epoch_passes(images: Subset) -> f64 {
    f64::from(images.train) + FORWARD_PASSES * f64::from(images.validation)
}
