//! The work in a task, whatever its net and hardware. Encoding AVIF can take longer than the net, so it is counted apart.

use crate::build::Build;
use crate::confirm::Confirm;
use crate::methods::model::{PROBED_IMAGES, SCREENED_IMAGES};
use crate::methods::students::{LEGS, TRANSFER_SHARE, TRIAL_SHARE};
use imgcalc_shared::task::{Codec, Input, ModelStep, Task};

/// Running a net takes about this share of the time of training it.
pub(crate) const FORWARD_SHARE: f64 = 0.3;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Work {
    /// In epochs on the pixels of all the build's training images. For a model, an epoch is one pass over them.
    pub epochs: f64,
    /// The pixels that are encoded as AVIF.
    pub avif_pixels: f64,
}

impl Work {
    /// Profiles and columns count as nothing.
    pub fn of(build: &Build, task: &Task) -> Work {
        let epochs = task.cost(build.size);
        match task {
            // A leg's number is its seed.
            Task::Train(task) if let Some(faster) = build.faster().filter(|own| own.is_measured) => {
                let seconds = LEGS
                    .get(task.hyper.seed as usize)
                    .map_or(0.0, |(share, _)| share * faster.seconds);
                Work::of_passes(build, seconds / faster.model_seconds, 0.0)
            }
            Task::Train(task) if let Some(faster) = build.faster() => {
                let learned = build
                    .model
                    .as_ref()
                    .map_or(1, |setup| setup.learned_images(build.images.train));
                let share = task.range.map_or(TRANSFER_SHARE, |range| {
                    if range.after == 0 {
                        TRIAL_SHARE
                    } else {
                        let epochs = f64::from(range.until - range.after) / f64::from(task.hyper.epochs);
                        epochs * f64::from(task.images.train) / f64::from(learned)
                    }
                });
                Work::of_passes(build, share * faster.seconds / faster.model_seconds, 0.0)
            }
            Task::Train(task) => {
                let passes = f64::from(task.images.train) + FORWARD_SHARE * f64::from(task.images.validation);
                Work {
                    epochs: epochs * passes / f64::from(build.images.train),
                    ..Work::of_running(build, task.input, task.images.total())
                }
            }
            Task::Evaluate(task) => Work::of_running(build, task.input, task.images.total()),
            Task::Score(task) => Work::of_running(
                build,
                task.input,
                task.shared.images.validation + task.shared.calibration,
            ),
            Task::Model(task) => {
                let mut work = Work::of_passes(build, task.passes() as f64, 0.0);
                if let ModelStep::Compare { storages, .. } = &task.step {
                    work.avif_pixels = storages
                        .iter()
                        .map(|storage| {
                            Work::of_running(build, storage.input(), task.images.len() as u32).avif_pixels
                        })
                        .sum();
                }
                work
            }
            Task::Table(_) | Task::Embed(_) | Task::Supernet(_) => Work {
                epochs,
                avif_pixels: 0.0,
            },
            _ => Work::default(),
        }
    }

    /// The usual work of a model's whole confirmation.
    pub fn of_model(build: &Build, request: &Confirm) -> Work {
        let choice = request.search_images.total();
        if let Some(faster) = build.faster() {
            return Work::of_passes(
                build,
                Work::runs_for_speed(build, request) + faster.training_seconds() / faster.model_seconds,
                0.0,
            );
        }
        let has_avif = request.terms.is_some_and(|terms| terms.has_avif);
        let has_whole_files = build.model.as_ref().is_some_and(|setup| setup.model.whole_files);
        let mut work = Work::default();
        // The images of each step, the passes over them, and how many of those are AVIF of full size.
        for (images, passes, avif) in [
            (PROBED_IMAGES.min(choice), 50.0, 0.0),
            (SCREENED_IMAGES.min(choice), 104.0, 16.0),
            (choice, 23.0, 7.0),
            (choice * u32::from(has_whole_files), 9.0, 5.0),
            (request.images.total(), 12.0, 4.0),
        ] {
            work.add(
                images.into(),
                Work::of_passes(build, passes, avif * f64::from(has_avif)),
            );
        }
        work
    }

    /// About how often a search for a faster model runs it on an image.
    pub fn runs_for_speed(build: &Build, request: &Confirm) -> f64 {
        let taught = build
            .model
            .as_ref()
            .filter(|setup| setup.faster.as_ref().is_some_and(|own| !own.students.is_empty()))
            .map_or(0, |setup| setup.first_tested);
        f64::from(taught)
            + 4.0 * f64::from(request.search_images.total())
            + 3.0 * f64::from(request.images.total())
    }

    fn of_passes(build: &Build, passes: f64, avif_images: f64) -> Work {
        Work {
            epochs: passes / f64::from(build.images.train),
            avif_pixels: avif_images * f64::from(build.size.height) * f64::from(build.size.width),
        }
    }

    /// Running a net on this many images.
    pub(super) fn of_running(build: &Build, input: Input, images: u32) -> Work {
        let whole_images = f64::from(images) * input.area_share(build.size);
        let pixels = whole_images * f64::from(build.size.height) * f64::from(build.size.width);
        Work {
            epochs: FORWARD_SHARE * whole_images / f64::from(build.images.train),
            avif_pixels: if input.codec().is_some_and(Codec::is_avif) {
                pixels
            } else {
                0.0
            },
        }
    }

    /// A training of a confirmation.
    pub(super) fn of_training(build: &Build, input: Input) -> Work {
        let once = Work::of_running(build, input, build.confirm_images());
        Work {
            epochs: once.epochs / FORWARD_SHARE * f64::from(build.confirm_epochs()),
            ..once
        }
    }

    /// Adds `times` times another.
    pub fn add(&mut self, times: f64, other: Work) {
        self.epochs += times * other.epochs;
        self.avif_pixels += times * other.avif_pixels;
    }
}
