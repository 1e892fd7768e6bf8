//! The trainings of the entrants.

use super::TournamentPlanner;
use super::entrant::{Entrant, Lineage, Pace};
use super::gpu::{has_gpu, rate_factor};
use super::variant::{Origin, Variant};
use crate::build::Build;
use imgcalc_shared::dataset::Subset;
use imgcalc_shared::task::{Input, TrainTask};
use imgcalc_shared::training::{Augment, Hyper, Net, Optimizer, Precision, Tuning, TuningSteps};

/// AdamW's peak learning rates. A gentle training has one for whole nets, and one for truncated nets, which have more to learn.
const GENTLE_RATES: [f64; 2] = [2e-4, 4e-4];
const HASTY_RATE: f64 = 3.5e-4;
const THOROUGH_RATE: f64 = 1.2e-3;
/// A gentle training with fewer steps gets a lower rate, by their square root. It would not recover from the noise of the full one.
const FULL_RATE_STEPS: f64 = 600.0;
const WEIGHT_DECAY: f64 = 0.05;
/// The share of a whole net's weights that a gentle training leaves. They see the largest pictures, so they would take a third of the time.
const FROZEN: f64 = 0.02;
/// The same for a hasty training, and the share of a gentle step's time that its steps then take.
const HASTY_FROZEN: f64 = 0.2;
const HASTY_STEP_SHARE: f64 = 0.75;
/// On a CPU, a pretrained net on pictures of at least this many values gets half the batch, which then fits into the caches.
const LARGE_PICTURE_VALUES: usize = 3 * 96 * 96;
/// The largest share of the area that a crop removes, and the largest shift of a net from random weights as a share of the side.
const CROP: f64 = 0.35;
const SHIFT: f64 = 0.08;
/// The strongest augmentation that a branch may get.
const STRONGEST: Augment = Augment {
    horizontal_flip: 0.0,
    vertical_flip: 0.0,
    rotation: 0.0,
    crop: 0.7,
    translation: 0.0,
    cutout: 0.35,
    brightness: 0.15,
    contrast: 0.35,
    chroma: 0.35,
};
/// The warm-up takes this share of the steps, up to so many.
const WARMUP_SHARE: f64 = 0.08;
const WARMUP_STEPS_MAX: u32 = 100;
pub(super) const STEPS_MIN: u32 = 4;
/// The images that stay in memory, in MiB. That is 7,000 pictures of 224×224 pixels.
const WINDOW_MIB: u32 = 2_048;

#[cfg(test)]
thread_local! {
    /// Stands for a later release that has changed a constant.
    pub(crate) static OTHER_DECAY: std::cell::Cell<Option<f64>> = const { std::cell::Cell::new(None) };
}

fn weight_decay() -> f64 {
    #[cfg(test)]
    if let Some(other) = OTHER_DECAY.get() {
        return other;
    }
    WEIGHT_DECAY
}

/// How a net is trained. Which suits a pretrained one depends on how much the images resemble those that it knows.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Style {
    /// With a low rate, and with the statistics that batch normalisation has.
    Gentle,
    /// For a first answer that gets few steps: like a gentle training, but with a higher rate, more frozen layers and no crops.
    Hasty,
    /// All layers and statistics change.
    Thorough,
}

impl Style {
    pub(super) fn of(variant: &Variant) -> Style {
        if variant.has_head() {
            Style::Gentle
        } else {
            Style::Thorough
        }
    }

    /// The share of the weights that stay as they are.
    fn frozen(self) -> f64 {
        match self {
            Style::Gentle => FROZEN,
            Style::Hasty => HASTY_FROZEN,
            Style::Thorough => 0.0,
        }
    }
}

/// The time of a step that leaves this share of the weights, as a share of [`Pace::step`].
pub(super) fn step_share(frozen: f64) -> f64 {
    if frozen >= HASTY_FROZEN {
        HASTY_STEP_SHARE
    } else {
        1.0
    }
}

/// An augmentation that has gone this share of the way to [`STRONGEST`]. A detector gets only the changes of colour.
fn strengthened(augment: Augment, strength: f64, build: &Build) -> Augment {
    let raised =
        |from: f64, to: f64, applies: bool| from + strength * f64::from(applies) * (to - from).max(0.0);
    let moves = build.net.detector().is_none();
    Augment {
        crop: raised(augment.crop, STRONGEST.crop, moves),
        cutout: raised(augment.cutout, STRONGEST.cutout, moves),
        brightness: raised(augment.brightness, STRONGEST.brightness, true),
        contrast: raised(augment.contrast, STRONGEST.contrast, true),
        chroma: raised(augment.chroma, STRONGEST.chroma, build.channels == 3),
        ..augment
    }
}

/// A part of a training.
#[derive(Clone, Copy)]
pub(super) struct Piece {
    pub(super) from: Lineage,
    /// Of all its GPUs together.
    pub(super) seconds: f64,
    pub(super) images_max: f64,
    pub(super) rate_shares: [f64; 2],
    pub(super) validation_images: u32,
    pub(super) gpus: u16,
}

impl TournamentPlanner<'_, '_> {
    /// With the unlabelled ones that have been labelled.
    pub(super) fn training_images(&self) -> u32 {
        self.draft.build.images.train + self.taught_images()
    }

    /// The images in the winner's epochs.
    pub(super) fn images_max(&self) -> f64 {
        f64::from(self.joint.epochs) * f64::from(self.training_images())
    }

    /// A task that continues from these weights, on the first training images.
    pub(super) fn tuning(&self, entrant: &Entrant, from: Lineage, tuning: Tuning, train: u32) -> TrainTask {
        let build = self.draft.build;
        let spec = build.hyper(false, self.draft.findings.batch);
        TrainTask {
            dataset: build.dataset,
            images: Subset {
                train: train.max(2).min(build.images.train),
                validation: self.validation_images,
                test: 0,
                ..build.images
            },
            input: Input::Format(entrant.format),
            net: entrant.variant.net.clone(),
            hyper: Hyper {
                epochs: 1,
                warmup_epochs: 0,
                augment: Augment::default(),
                // It would outweigh the adjustment for a rare class.
                label_smoothing: if spec.measure.is_plain() {
                    spec.label_smoothing
                } else {
                    0.0
                },
                representation: entrant.variant.representation,
                window_mib: spec.window_mib.or(Some(WINDOW_MIB)),
                tuning: Some(tuning),
                ..spec
            },
            start: from.start,
            threads: build.threads,
            range: None,
            mix: Vec::new(),
            lessons: None,
            teaching: None,
        }
    }

    /// For its net as it was before any training.
    pub(super) fn head(&self, entrant: &Entrant, images: u32) -> TrainTask {
        self.tuning(entrant, Lineage::of(&entrant.variant), Tuning::Head, images)
    }

    /// A whole training, whose rate falls to 0. It never sees a mirrored image, so that the winner can be tested for those.
    pub(super) fn rung(&self, entrant: &Entrant, seconds: f64, images_max: f64) -> TrainTask {
        self.rung_on(entrant, 1, seconds, images_max)
    }

    pub(super) fn rung_on(&self, entrant: &Entrant, gpus: u16, seconds: f64, images_max: f64) -> TrainTask {
        let piece = Piece {
            from: entrant.clean,
            seconds,
            images_max,
            rate_shares: [1.0, 0.0],
            validation_images: 0,
            gpus,
        };
        self.piece(entrant, piece, Augment::default())
    }

    /// Of a training on one worker.
    pub(super) fn batch(&self, entrant: &Entrant) -> u32 {
        let build = self.draft.build;
        let of_spec = build.hyper(false, self.draft.findings.batch).batch_size;
        if self.has_gpu_recipe() {
            return self.gpu_batch(entrant, of_spec).max(2);
        }
        let is_large = build.shape(entrant.format).values() >= LARGE_PICTURE_VALUES;
        let halves = entrant.variant.has_head() && is_large && !has_gpu(build);
        (of_spec >> u32::from(halves)).max(2)
    }

    /// One with the harmless flips and turns, and with the teacher's answers.
    pub(super) fn taught_piece(&self, entrant: &Entrant, piece: Piece) -> TrainTask {
        let mut task = self.piece_with(
            entrant,
            piece,
            self.mirroring.unwrap_or_default(),
            self.taught_images(),
        );
        // Otherwise each piece would begin with the same ones, and the images that join them would tilt the mixture.
        task.images.train = self.draft.build.images.train;
        task.teaching = self.teaching.clone().map(Box::new);
        task
    }

    /// `mirroring` has the flips and turns.
    pub(super) fn piece(&self, entrant: &Entrant, piece: Piece, mirroring: Augment) -> TrainTask {
        self.piece_with(entrant, piece, mirroring, 0)
    }

    fn piece_with(&self, entrant: &Entrant, piece: Piece, mirroring: Augment, unlabelled: u32) -> TrainTask {
        let build = self.draft.build;
        let variant = &entrant.variant;
        let frozen = entrant.style.frozen();
        let available = build.images.train + piece.validation_images + unlabelled;
        let pace = Pace {
            step: step_share(frozen) * entrant.pace.step,
            ..entrant.pace
        };
        let images = pace
            .on(piece.gpus)
            .images_within(
                piece.seconds / f64::from(piece.gpus),
                available,
                self.validation_images,
            )
            .min(piece.images_max);
        let [first_share, last_share] = piece.rate_shares;
        let batch = self.team_batch(entrant, piece.gpus, images / (first_share - last_share));
        let steps = ((images / f64::from(batch.min(available))) as u32).max(STEPS_MIN);
        let tuning = Tuning::Steps(TuningSteps {
            steps,
            warmup_steps: ((WARMUP_SHARE * f64::from(steps)).ceil() as u32).min(WARMUP_STEPS_MAX),
            rate_shares: piece.rate_shares,
            frozen,
            keeps_statistics: entrant.style != Style::Thorough,
            validation_images: piece.validation_images,
            borrowed_gpus: piece.gpus - 1,
        });
        let mut task = self.tuning(entrant, piece.from, tuning, steps.saturating_mul(batch));
        let hyper = &mut task.hyper;
        let usual_batch = std::mem::replace(&mut hyper.batch_size, batch);
        // Another order of the images.
        hyper.seed = hyper.seed.wrapping_add(piece.from.images_seen);
        hyper.augment = self.augment(entrant, mirroring);
        let is_script = matches!(variant.net, Net::Torchscript { .. });
        let keeps_rate = variant.net == build.net && variant.origin == Origin::Random
            || variant.is_pretrained() && !variant.has_head();
        if !keeps_rate {
            let rate = match entrant.style {
                _ if !variant.is_pretrained() => self.joint.learning_rate,
                Style::Gentle => {
                    let whole_steps = f64::from(steps) / (first_share - last_share);
                    GENTLE_RATES[usize::from(variant.is_truncated())]
                        * (whole_steps / FULL_RATE_STEPS).sqrt().min(1.0)
                }
                Style::Hasty => HASTY_RATE,
                Style::Thorough => THOROUGH_RATE,
            };
            hyper.learning_rate = if is_script {
                rate.min(hyper.learning_rate)
            } else {
                rate
            };
            hyper.optimizer = Optimizer::AdamW;
            hyper.weight_decay = weight_decay();
        }
        hyper.learning_rate *= entrant.rate_share;
        if self.has_gpu_recipe() {
            hyper.learning_rate *= rate_factor(usual_batch, batch);
            hyper.precision = Precision::Bf16;
            hyper.batch_auto = true;
        }
        task
    }

    /// The spec's augmentation with crops and shifts, unless it has its own. The boxes of a detector follow neither.
    fn augment(&self, entrant: &Entrant, mirroring: Augment) -> Augment {
        let build = self.draft.build;
        let spec = Augment {
            horizontal_flip: mirroring.horizontal_flip,
            vertical_flip: mirroring.vertical_flip,
            rotation: mirroring.rotation,
            ..build.scratch.augment
        };
        let moves = spec.crop > 0.0 || spec.translation > 0.0 || build.net.detector().is_some();
        let moved = Augment {
            crop: CROP,
            translation: if entrant.variant.is_pretrained() {
                0.0
            } else {
                SHIFT
            },
            ..spec
        };
        let unturned = |augment: Augment| Augment {
            rotation: 0.0,
            ..augment
        };
        let preferred = if moves || entrant.style == Style::Hasty {
            spec
        } else {
            moved
        };
        let stronger = strengthened(preferred, entrant.augmentation, build);
        let choices = [
            stronger,
            unturned(stronger),
            preferred,
            unturned(preferred),
            unturned(spec),
        ]
        .map(|augment| augment.in_format(entrant.format, build.size));
        let is_possible =
            |augment: &Augment| augment.check(entrant.format, build.size, build.channels).is_ok();
        choices.into_iter().find(is_possible).unwrap_or_default()
    }
}
