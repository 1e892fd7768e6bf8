//! The work in a task, whatever its net and hardware. Encoding AVIF can take longer than the net, so it is counted apart.

use crate::build::Build;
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
            Task::Train(task) if let Some(work) = build.method().costs().training_work(build, task) => work,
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

    pub(crate) fn of_passes(build: &Build, passes: f64, avif_images: f64) -> Work {
        Work {
            epochs: passes / f64::from(build.images.train),
            avif_pixels: avif_images * f64::from(build.size.height) * f64::from(build.size.width),
        }
    }

    /// Running a net on this many images.
    pub(crate) fn of_running(build: &Build, input: Input, images: u32) -> Work {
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
    pub(crate) fn of_training(build: &Build, input: Input) -> Work {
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
