//! The hyper-parameters of a training, and the part of it to run.

use crate::data::Feeds;
use crate::{EngineError, Team};
use imgcalc_shared::field::{ensure, within};
use imgcalc_shared::task::EpochRange;
use imgcalc_shared::training::Hyper;

/// A training, or a leg of it. The schedule, warm-up, image order and random draws are determined by the position
/// in the whole training.
#[derive(Clone, Copy, Debug)]
pub struct Course<'a> {
    pub hyper: &'a Hyper,
    /// Epochs to run; `None` for all.
    pub leg: Option<EpochRange>,
    /// The processes on several devices that share the work; `None` for a single process.
    pub team: Option<&'a Team>,
}

impl<'a> From<&'a Hyper> for Course<'a> {
    fn from(hyper: &'a Hyper) -> Self {
        Course {
            hyper,
            leg: None,
            team: None,
        }
    }
}

impl Course<'_> {
    pub(crate) fn after(&self) -> u32 {
        self.leg.map_or(0, |leg| leg.after)
    }

    pub(crate) fn until(&self) -> u32 {
        self.leg.map_or(self.hyper.epochs, |leg| leg.until)
    }

    pub(crate) fn ends_training(&self) -> bool {
        self.until() == self.hyper.epochs
    }

    /// Checks that a training on these images is possible.
    pub(crate) fn check(&self, feeds: &Feeds) -> Result<(), EngineError> {
        feeds.check()?;
        let Hyper {
            learning_rate,
            momentum,
            weight_decay,
            label_smoothing,
            batch_size,
            epochs,
            warmup_epochs,
            ..
        } = *self.hyper;
        for (field, value) in [("learning_rate", learning_rate), ("weight_decay", weight_decay)] {
            let allowed = "must be finite and at least 0";
            ensure(value.is_finite() && value >= 0.0, field, value, allowed)?;
        }
        for (field, value) in [("momentum", momentum), ("label_smoothing", label_smoothing)] {
            let allowed = "must be at least 0 and below 1";
            ensure((0.0..1.0).contains(&value), field, value, allowed)?;
        }
        within("epochs", epochs, 1..=Hyper::EPOCHS_MAX)?;
        let allowed = format!("must be less than the training's {epochs} epochs");
        ensure(warmup_epochs < epochs, "warmup_epochs", warmup_epochs, allowed)?;
        within("batch_size", batch_size, 1..=u32::MAX)?;
        let images = feeds.train.len() as u64;
        let smallest = (images / steps(images, batch_size.into())).min(batch_size.into());
        let devices = self.team.map_or(1, Team::size);
        let allowed = format!(
            "batch normalisation needs at least two images per batch on each device, but the smallest batch has {smallest} of the {images} images"
        );
        let has_two = smallest >= 2 * u64::from(devices);
        ensure(has_two, "batch_size", batch_size, allowed)?;
        let (after, until) = (self.after(), self.until());
        let allowed = format!("must be within the {epochs} epochs of the training");
        let holds = after < until && until <= epochs;
        ensure(holds, "epochs", format!("{after} to {until}"), allowed)?;
        Ok(())
    }
}

/// Number of steps per epoch. An epoch covers all images in batches whose sizes differ by at most one: a
/// short last batch would have too few images for normalisation.
pub(crate) fn steps(images: u64, batch_size: u64) -> u64 {
    images.div_ceil(batch_size).min(images / 2).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_hold_every_image_once_and_at_least_two_images() {
        for (images, batch_size) in [
            (2, 64),
            (3, 2),
            (5, 4),
            (9, 4),
            (64, 64),
            (65, 64),
            (129, 64),
            (5000, 64),
        ] {
            let steps = steps(images, batch_size);
            let sizes: Vec<u64> = (1..=steps)
                .map(|s| images * s / steps - images * (s - 1) / steps)
                .collect();
            assert_eq!(sizes.iter().sum::<u64>(), images);
            assert!(
                sizes.iter().all(|&size| (2..=batch_size.max(3)).contains(&size)),
                "{images} {batch_size}: {sizes:?}"
            );
        }
    }
}
