//! The reference, and the test of the best net beside it.

use super::TournamentPlanner;
use super::entrant::Training;
use super::gpu::has_gpu;
use super::rounds::Halt;
use crate::confirm::Confirm;
use crate::confirm::standings::Link;
use crate::plan::confirm::Confirming;
use crate::plan::pending::Pending;
use crate::plan::prices::{coding, encoding};
use crate::plan::{Stage, training_of_spec};
use imgcalc_shared::dataset::Subset;
use imgcalc_shared::task::{Codec, EvaluateTask, Storage, Task, TaskId, TrainTask};
use imgcalc_shared::training::{Hyper, Tuning, TuningSteps};

/// The shares of the budget for the reference: for the spec's whole training if that is enough, or else for a short one; and for its test.
const WHOLE_REFERENCE_SHARE: f64 = 0.05;
const REFERENCE_SHARE: f64 = 0.02;
const TEST_SHARE: f64 = 0.035;
/// The share that one pass of an entrant over the validation images may take.
const VALIDATION_SHARE: f64 = 0.006;
/// Whatever they cost, so many images choose, test, and train the reference.
const IMAGES_MIN: u32 = 200;
const REFERENCE_IMAGES_MIN: u32 = 64;
/// The seconds for timing the finalists and for counting their bytes.
const TIMING_SECONDS: f64 = 3.0;
const BYTES_SECONDS: f64 = 1.5;

pub(super) struct Test {
    /// The build's, with as many unseen images as the budget pays for.
    pub(super) request: Confirm,
    pub(super) reference: TrainTask,
    /// Whether the reference's training has been fitted to the measured speed of the workers.
    is_settled: bool,
    /// Whether the reference has been tested.
    is_prepared: bool,
}

impl TournamentPlanner<'_, '_> {
    /// Chooses the numbers of validation and test images, and the training of the reference.
    pub(super) fn size_tests(&mut self) {
        let build = self.draft.build;
        let granted = self.purse.granted() / self.purse.idle_factor(1);
        let pace = self.timings.reference_pace;
        let limit_us = self.timings.limit_us.min(self.timings.reference_us);
        let at_limit = if has_gpu(build) {
            pace.forward * limit_us / self.timings.reference_us
        } else {
            self.timings.cpu_pace(build, 0.0, limit_us / 2.0).forward
        };
        self.validation_images = ((VALIDATION_SHARE * granted / at_limit) as u32)
            .max(IMAGES_MIN)
            .min(build.images.validation);
        let tested = ((TEST_SHARE * granted / (pace.read + pace.forward)) as u32).max(IMAGES_MIN);
        let images = self.request.images;

        let mut reference = training_of_spec(build, build.reference().input(), self.draft.findings.batch);
        let can_win = self.timings.reference_us <= self.timings.limit_us;
        reference.images.validation =
            self.validation_images
                .min(if can_win { u32::MAX } else { REFERENCE_IMAGES_MIN });
        self.keep_to_share(&mut reference);
        self.test = Some(Test {
            request: Confirm {
                images: Subset {
                    test: images.test.min(tested),
                    validation: images.validation.min(tested),
                    ..images
                },
                // A timing on several cores has divided the decoding among them already.
                cores: if self
                    .draft
                    .build
                    .serving()
                    .is_some_and(|serving| serving.cores > 1)
                {
                    1
                } else {
                    self.request.cores
                },
                ..self.request.clone()
            },
            reference,
            is_settled: false,
            is_prepared: false,
        });
    }

    fn reference_seconds(&self, reference: &TrainTask) -> f64 {
        let pace = self.timings.reference_pace;
        let images = reference.images.validation;
        let validation = if pace.gpu.is_some() {
            pace.running(images) - pace.running(0)
        } else {
            pace.running(images)
        };
        pace.seconds(reference) + f64::from(reference.hyper.epochs) * validation
    }

    /// On a GPU, the reference's speed is only a guess. So before it is trained, it is shortened if the entrants have been slower than theirs.
    fn settle_reference(&mut self) {
        let Some(mut test) = self.test.take_if(|test| !test.is_settled) else {
            return;
        };
        let factor = self.gpu_slowness() / self.timings.gpu_slowness;
        if factor > 1.0 {
            self.timings.gpu_slowness *= factor;
            self.timings.reference_pace.forward *= factor;
            self.timings.reference_pace.step *= factor;
            self.keep_to_share(&mut test.reference);
        }
        test.is_settled = true;
        self.test = Some(test);
    }

    fn keep_to_share(&self, reference: &mut TrainTask) {
        let granted = self.purse.granted() / self.purse.idle_factor(1);
        if self.reference_seconds(reference) > WHOLE_REFERENCE_SHARE * granted {
            self.shorten(reference, REFERENCE_SHARE * granted);
        }
    }

    /// Adds the reference's training to a round that takes these seconds by the clock. It is shortened if the other workers would wait long.
    pub(super) fn train_reference_within(&mut self, seconds: f64) {
        self.settle_reference();
        let Some(mut test) = self.test.take() else { return };
        let seconds = seconds.max(WHOLE_REFERENCE_SHARE * self.purse.granted() / self.workers() as f64);
        if self.reference_seconds(&test.reference) > seconds {
            self.shorten(&mut test.reference, seconds);
        }
        self.want(None, Task::Train(test.reference.clone()), Stage::Confirm);
        self.test = Some(test);
    }

    /// A pretrained classifier only gets a fitted head.
    fn shorten(&self, reference: &mut TrainTask, seconds: f64) {
        let pace = self.timings.reference_pace;
        let images = reference.images;
        let has_head = self.tournament.is_net_pretrained && reference.net.detector().is_none();
        let (tuning, train) = if has_head {
            let affordable = (seconds - pace.running(images.validation)) / (pace.read + pace.forward);
            (Tuning::Head, (affordable as u32).max(REFERENCE_IMAGES_MIN))
        } else {
            let seen = (pace.images_within(seconds, images.train, images.validation) as u32)
                .max(REFERENCE_IMAGES_MIN / 2);
            let steps = seen.div_ceil(reference.hyper.batch_size);
            let piece = TuningSteps {
                steps,
                warmup_steps: steps.div_ceil(10),
                rate_shares: [1.0, 0.0],
                frozen: 0.0,
                keeps_statistics: false,
                validation_images: 0,
                borrowed_gpus: 0,
            };
            (Tuning::Steps(piece), seen)
        };
        reference.images.train = train.min(images.train);
        reference.hyper = Hyper {
            epochs: 1,
            warmup_epochs: 0,
            tuning: Some(tuning),
            label_smoothing: 0.0,
            ..reference.hyper.clone()
        };
    }

    /// Adds the reference's training and test to the round. Returns the id of the training.
    pub(super) fn want_reference(&mut self) -> Option<TaskId> {
        self.settle_reference();
        let build = self.draft.build;
        let test = self.test.as_ref()?;
        let request = test.request.clone();
        let training = self.want(None, Task::Train(test.reference.clone()), Stage::Confirm);
        if training.outcome.is_some() {
            let storage = Storage::Files(build.reference());
            let tested = Confirming::new(self.draft, &request).run_net(
                storage,
                build.net.clone(),
                training.id,
                request.images,
                true,
            );
            let is_open = matches!(tested, Err(Pending::Waits));
            self.round.is_open |= is_open;
            self.test.as_mut()?.is_prepared = !is_open;
        }
        Some(training.id)
    }

    /// The nets for ordinary files that the chain has chosen, the best first. WebP and AVIF count only if they beat JPEG.
    pub(super) fn rivals(&self) -> Vec<&Training> {
        let chosen = self.chain().into_iter().flat_map(|chain| chain.chosen());
        let mut files = Vec::from_iter(chosen.filter(|link| link.name.format().is_none()));
        let is_jpeg = |link: &&Link| link.name.input().codec().is_some_and(Codec::is_fast);
        let best = files.first().map(|link| link.task);
        files.retain(|link| is_jpeg(link) || Some(link.task) == best);
        files
            .into_iter()
            .filter_map(|link| self.training(link.task))
            .collect()
    }

    /// Tests those as the confirmation would, but in a round of their own, which the budget may cut off.
    pub(super) fn test_rivals(&mut self) -> Result<(), Halt> {
        let build = self.draft.build;
        let images = self.test.as_ref().ok_or(Halt::Refused)?.request.images;
        let test = |rival: &Training| EvaluateTask {
            dataset: build.dataset,
            images,
            input: rival.task.input,
            net: rival.task.net.clone(),
            weights: rival.id,
            threads: build.threads,
            names: false,
            groups: None,
            confusions: rival.task.net.detector().is_none(),
        };
        for task in Vec::from_iter(self.rivals().into_iter().map(test)) {
            let rival = task.weights;
            if self
                .want(None, Task::Evaluate(task), Stage::Nets)
                .outcome
                .is_some()
            {
                self.tested_rivals.push(rival);
            }
        }
        self.end_round()
    }

    /// What the test of the best net alone would still take.
    pub(super) fn seconds_for_last_test(&self) -> f64 {
        let build = self.draft.build;
        let Some((test, (best, _))) = self.test.as_ref().zip(self.best()) else {
            return 0.0;
        };
        let images = test.request.images.total();
        let reference = self.timings.reference_pace;
        let columns = f64::from(images) * encoding(build, best.task.input.area_share(build.size));
        // The last timing has three rows, and the check had two.
        let timing = TIMING_SECONDS.max(1.5 * self.check_seconds / self.purse.idle_factor(1));
        let mut fixed = timing + BYTES_SECONDS + columns;
        if !test.is_prepared {
            fixed += reference.seconds(&test.reference) + reference.running(images);
        }
        self.entrants[best.entrant].pace.running(images) + self.slowness() * fixed
    }

    /// The same with the JPEG files, and with the workers that are paid for waiting.
    pub(super) fn seconds_for_tests(&self) -> f64 {
        let build = self.draft.build;
        let Some((test, (best, _))) = self.test.as_ref().zip(self.best()) else {
            return 0.0;
        };
        let images = test.request.images.total();
        let pace = self.entrants[best.entrant].pace;
        let files = f64::from(images) * coding(build, best.task.input.area_share(build.size));
        self.purse.idle_factor(1) * (self.seconds_for_last_test() + pace.running(images) + files)
    }
}
