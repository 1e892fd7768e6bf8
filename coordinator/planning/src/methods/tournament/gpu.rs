//! What differs on a GPU. Launching a step's kernels takes as long for a few images as for hundreds, so batches are large, and no
//! timing of a package shows how fast a net trains.

use super::TournamentPlanner;
use super::entrant::{Entrant, GpuPace, Pace, Role};
use super::recipe::Piece;
use super::rounds::Halt;
use crate::build::{Build, plain_class};
use crate::plan::prices::decoding;
use imgcalc_shared::profile::{class_devices, class_has_gpu};
use imgcalc_shared::training::{Augment, Hyper};

/// The images that one GPU gets in a step, unless the dataset is small or the pictures are large; and the most for a whole training.
const BATCHES: [u32; 2] = [256, 512];
const TEAM_BATCH_MAX: u32 = 2_048;
/// A batch on one GPU has at most as many values as 256 pictures of 224×224 pixels. It is halved if it does not fit.
const BATCH_VALUES_MAX: f64 = (256 * 3 * 224 * 224) as f64;
/// A batch grows beyond the least while the training keeps the first number of steps. It shrinks to keep the second.
const STEPS: [f64; 2] = [2_000.0, 300.0];
/// The learning rate grows with the square root of the batch, up to this factor.
const RATE_FACTOR_MAX: f64 = 4.0;
/// Until they are measured: the operations of a second in a forward pass, the seconds to launch a step, and to start a task.
const OPERATIONS_PER_SECOND: f64 = 5e12;
const LAUNCH_SECONDS: f64 = 0.008;
const START_SECONDS: f64 = 2.0;
/// The steps and the validation images of a training that only measures the speed.
const PACE_STEPS: u32 = 16;
const PACE_VALIDATION_IMAGES: u32 = 16;
/// Several GPUs share a training only if it then lasts this many times what they take to start.
const TEAM_START_FACTOR: f64 = 3.0;
/// Each of them must also keep this share of its speed, which it does not if they wait for the decoding.
const TEAM_EFFICIENCY_MIN: f64 = 0.5;

pub(crate) fn has_gpu(build: &Build) -> bool {
    class_has_gpu(&build.hardware)
}

/// A first guess for a net with so many operations, on pictures with this share of the images' area.
pub(super) fn guessed_pace(build: &Build, operations: f64, area: f64) -> Pace {
    let read = decoding(build, area) / f64::from(build.threads.max(1));
    let pace = Pace::guessed(read, operations / OPERATIONS_PER_SECOND);
    Pace {
        gpu: Some(GpuPace {
            start: START_SECONDS,
            feeding: read,
        }),
        ..launched_in(pace, BATCHES[0])
    }
}

/// The same pace, but no faster than batches of this size can be launched.
pub(super) fn launched_in(pace: Pace, batch: u32) -> Pace {
    Pace {
        step: pace.step.max(LAUNCH_SECONDS / f64::from(batch)),
        ..pace
    }
}

/// What a learning rate is multiplied by if its batch grows from `usual` to `batch`.
pub(super) fn rate_factor(usual: u32, batch: u32) -> f64 {
    (f64::from(batch) / f64::from(usual))
        .sqrt()
        .clamp(1.0, RATE_FACTOR_MAX)
}

fn power_of_two_below(number: f64) -> u32 {
    1 << (number as u32).max(1).ilog2()
}

impl TournamentPlanner<'_, '_> {
    /// Whether trainings use large batches and 16 bits.
    pub(super) fn has_gpu_recipe(&self) -> bool {
        has_gpu(self.draft.build) && !self.joint.keep_batches
    }

    /// The batch of one worker, which is at least the spec's. A detector learns from many objects in each image, so it keeps that.
    pub(super) fn gpu_batch(&self, entrant: &Entrant, of_spec: u32) -> u32 {
        let build = self.draft.build;
        if entrant.variant.net.detector().is_some() {
            return of_spec;
        }
        let devices = f64::from(class_devices(plain_class(&build.hardware)));
        let [least, most] = BATCHES.map(f64::from);
        let fitting = devices * BATCH_VALUES_MAX / build.shape(entrant.format).values() as f64;
        let batch = (self.images_max() / STEPS[0])
            .clamp(least, (devices * most).min(TEAM_BATCH_MAX.into()))
            .min(self.images_max() / STEPS[1])
            .min(fitting)
            .min(self.training_images().into());
        power_of_two_below(batch).max(of_spec)
    }

    /// The whole batch of a training that sees so many images on so many GPUs.
    pub(super) fn team_batch(&self, entrant: &Entrant, gpus: u16, images: f64) -> u32 {
        let own = self.batch(entrant);
        if !self.has_gpu_recipe() {
            return own;
        }
        let most = TEAM_BATCH_MAX
            .min(own * u32::from(gpus))
            .min(self.training_images());
        power_of_two_below(images / STEPS[0]).min(most).max(own)
    }

    /// Whether so many GPUs can share a training of these worker seconds. Each needs enough images, and more work than launching takes.
    pub(super) fn can_share(&self, entrant: &Entrant, gpus: u16, seconds: f64) -> bool {
        let share = self.team_batch(entrant, gpus, seconds / entrant.pace.step) / u32::from(gpus);
        let is_busy = share >= self.batch(entrant) || f64::from(share) * entrant.pace.step >= LAUNCH_SECONDS;
        let speedup = entrant.pace.step / entrant.pace.on(gpus).step;
        gpus <= self.node_gpus()
            && speedup >= TEAM_EFFICIENCY_MIN * f64::from(gpus)
            && share >= Hyper::GPU_IMAGES_MIN
            && is_busy
            && seconds / f64::from(gpus) >= TEAM_START_FACTOR * entrant.pace.on(gpus).running(0)
    }

    /// The most GPUs that can share such a training.
    pub(super) fn team_for(&self, entrant: &Entrant, seconds: f64) -> u16 {
        let mut teams = 2..=self.node_gpus();
        teams
            .rfind(|&gpus| self.can_share(entrant, gpus, seconds))
            .unwrap_or(1)
    }

    /// How many times as long as guessed the steps of every entrant have taken on a GPU, at least 1.
    pub(super) fn gpu_slowness(&self) -> f64 {
        let measured = self
            .entrants
            .iter()
            .filter(|entrant| entrant.has_steps && entrant.pace.gpu.is_some());
        let factors = measured.map(|entrant| {
            let launching = LAUNCH_SECONDS / f64::from(self.batch(entrant));
            entrant.pace.step / entrant.guessed_step.max(launching)
        });
        factors.reduce(f64::min).unwrap_or(1.0).max(1.0)
    }

    /// Lets each of these entrants whose speed is unknown take a few steps, in a round of their own. Their weights are not used.
    pub(super) fn measure_paces(&mut self, places: &[usize]) -> Result<(), Halt> {
        if !has_gpu(self.draft.build) {
            return Ok(());
        }
        let unmeasured = places.iter().filter(|&&at| !self.entrants[at].has_steps);
        let tasks = unmeasured.map(|&at| {
            let entrant = &self.entrants[at];
            let piece = Piece {
                from: entrant.clean,
                seconds: f64::INFINITY,
                images_max: f64::from(PACE_STEPS * self.batch(entrant)),
                rate_shares: [0.1, 0.0],
                validation_images: 0,
                gpus: 1,
            };
            let mut task = self.piece(entrant, piece, Augment::default());
            task.images.validation = task.images.validation.min(PACE_VALIDATION_IMAGES);
            (at, task)
        });
        self.train_as(Role::Pace, tasks.collect());
        self.end_round()
    }
}
