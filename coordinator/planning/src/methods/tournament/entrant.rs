//! A net on a format that competes, and what its trainings cost.

use super::noise::harm;
use super::recipe::{Style, step_share};
use super::variant::Variant;
use crate::search::MachineTime;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Input, Start, TaskId, TrainTask, Trained};
use imgcalc_shared::training::Tuning;

/// The seconds to start a training and to store its weights.
const TASK_SECONDS: f64 = 0.4;
/// What several GPUs take to join for a training, in seconds, and the share of its speed that each is expected to keep.
const TEAM_START_SECONDS: f64 = 5.0;
const TEAM_EFFICIENCY: f64 = 0.85;
/// Until it is measured, a step counts as this many forward passes.
const FORWARD_PASSES_IN_STEP: f64 = 3.0;

#[derive(Clone)]
pub(super) struct Entrant {
    pub(super) variant: Variant,
    pub(super) style: Style,
    pub(super) format: Format,
    pub(super) time_us: f64,
    pub(super) pace: Pace,
    /// Whether [`Pace::step`] has been measured.
    pub(super) has_steps: bool,
    /// [`Pace::forward`] after its first training.
    pub(super) first_forward: Option<f64>,
    /// What a step was expected to take for each image, before it had taken any.
    pub(super) guessed_step: f64,
    /// Its last training in the contest, and its last piece of the winner's training.
    pub(super) clean: Lineage,
    pub(super) last: Option<Lineage>,
    /// The formats on which it has missed the time limit.
    pub(super) too_slow_on: Vec<Format>,
    /// The share of its recipe's learning rate that it gets. It falls when a training does harm.
    pub(super) rate_share: f64,
    /// The strength of the further augmentation, 0 to 1.
    pub(super) augmentation: f64,
    /// Whether it has entered in a generation, and whether it has lost one or was too slow for it.
    pub(super) is_branch: bool,
    pub(super) has_lost: bool,
    pub(super) head_accuracy: Option<f64>,
    pub(super) rung_accuracies: Vec<f64>,
    /// Of all its trainings.
    pub(super) seconds: f64,
    pub(super) images_seen: u64,
}

/// Weights, and what has gone into them.
#[derive(Clone, Copy)]
pub(super) struct Lineage {
    pub(super) start: Start,
    pub(super) images_seen: u64,
    /// `None` before the first training.
    pub(super) accuracy: Option<f64>,
}

/// What a training is for.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Role {
    /// A head, the first answer, a rung or a generation. Its validation accuracy ranks its entrant.
    Contest,
    /// A piece of the winner's long training.
    Final,
    /// A link of the chain.
    Link,
    /// A few steps that only show how fast it trains.
    Pace,
}

/// A training that has succeeded.
pub(super) struct Training {
    pub(super) role: Role,
    pub(super) entrant: usize,
    pub(super) id: TaskId,
    pub(super) task: TrainTask,
    pub(super) accuracy: f64,
}

/// What the tasks of a net take, in seconds for each image.
#[derive(Clone, Copy)]
pub(super) struct Pace {
    pub(super) read: f64,
    pub(super) forward: f64,
    pub(super) step: f64,
    /// `None` on a CPU.
    pub(super) gpu: Option<GpuPace>,
}

#[derive(Clone, Copy)]
pub(super) struct GpuPace {
    /// The seconds that a task takes beside its images, mostly for cuDNN's search for algorithms.
    pub(super) start: f64,
    /// What a worker is expected to take to decode an image. Each of several GPUs gets all images, so that limits them together.
    pub(super) feeding: f64,
}

impl Lineage {
    pub(super) fn of(variant: &Variant) -> Lineage {
        Lineage {
            start: variant.start,
            images_seen: 0,
            accuracy: None,
        }
    }
}

impl Training {
    /// While its rate is high, a net is worse than it will be.
    pub(super) fn is_annealed(&self) -> bool {
        self.task
            .hyper
            .tuning_steps()
            .is_none_or(|piece| piece.rate_shares[1] == 0.0)
    }

    pub(super) fn has_seen_validation(&self) -> bool {
        self.task
            .hyper
            .tuning_steps()
            .is_some_and(|piece| piece.validation_images > 0)
    }
}

fn step_share_of(task: &TrainTask) -> f64 {
    task.hyper
        .tuning_steps()
        .map_or(1.0, |piece| step_share(piece.frozen))
}

impl Pace {
    /// From the times of reading an image and of a forward pass.
    pub(super) fn guessed(read: f64, forward: f64) -> Pace {
        Pace {
            read,
            forward,
            step: FORWARD_PASSES_IN_STEP * forward,
            gpu: None,
        }
    }

    /// On so many GPUs, by the clock.
    pub(super) fn on(self, gpus: u16) -> Pace {
        let Some(gpu) = self.gpu.filter(|_| gpus > 1) else {
            return self;
        };
        Pace {
            step: gpu.feeding.max(self.step / (TEAM_EFFICIENCY * f64::from(gpus))),
            gpu: Some(GpuPace {
                start: gpu.start + TEAM_START_SECONDS,
                ..gpu
            }),
            ..self
        }
    }

    /// Of a task that only runs the net.
    pub(super) fn running(self, images: u32) -> f64 {
        self.gpu.map_or(TASK_SECONDS, |gpu| gpu.start) + f64::from(images) * (self.read + self.forward)
    }

    /// The images that a training can see in this time, if it has so many training and validation images.
    pub(super) fn images_within(self, seconds: f64, train: u32, validation: u32) -> f64 {
        let seconds = seconds - self.running(validation);
        let unrepeated = seconds / (self.step + self.read);
        if unrepeated <= f64::from(train) {
            return unrepeated.max(0.0);
        }
        (seconds - f64::from(train) * self.read) / self.step
    }

    pub(super) fn seconds(self, task: &TrainTask) -> f64 {
        match task.hyper.tuning {
            Some(Tuning::Head) => self.running(task.images.total()),
            Some(Tuning::Mirrors) => self.running(4 * task.images.validation),
            Some(Tuning::Steps(_)) | None => {
                let read = f64::from(task.distinct_images()) * self.read;
                self.running(task.images.validation)
                    + read
                    + task.images_seen() as f64 * self.step * step_share_of(task)
            }
        }
    }

    /// Corrects it by what a task has taken. After several attempts, only the speed of the last one's steps is known.
    fn learn(&mut self, task: &TrainTask, trained: &Trained, took: Option<&MachineTime>) {
        if let Some(took) = took.filter(|took| took.lent_ms > 0) {
            let gpus = took.device_ms() as f64 / (took.device_ms() - took.lent_ms).max(1) as f64;
            let step = trained.image_seconds.map(|step| step * gpus * TEAM_EFFICIENCY);
            self.step = step.map_or(self.step, |step| step / step_share_of(task));
            return;
        }
        let seconds = took
            .filter(|took| took.spans.len() == 1)
            .map(|took| took.device_ms() as f64 / 1e3);
        let scaled = |pace: &mut Pace, real: f64, expected: f64| {
            // Short tasks say little, so both sides keep the fixed time that they have anyway.
            let mut factor = real.max(TASK_SECONDS) / expected;
            if let Some(GpuPace { start, .. }) = &mut pace.gpu {
                // The start and the images each explain the error as far as they are large.
                let of_images = (expected - *start).max(f64::MIN_POSITIVE);
                let share = of_images.powi(2) / (of_images.powi(2) + start.powi(2));
                *start = (*start + (1.0 - share) * (real - expected)).max(TASK_SECONDS);
                factor = (1.0 + share * (real - expected) / of_images).max(0.1);
            }
            pace.read *= factor;
            pace.forward *= factor;
            factor
        };
        match (trained.image_seconds, seconds) {
            (Some(step), Some(seconds)) => {
                self.step = step / step_share_of(task);
                let of_steps = task.images_seen() as f64 * step;
                scaled(self, seconds - of_steps, self.seconds(task) - of_steps);
            }
            (Some(step), None) => self.step = step / step_share_of(task),
            (None, Some(seconds)) => self.step *= scaled(self, seconds, self.seconds(task)),
            (None, None) => {}
        }
    }
}

impl Entrant {
    pub(super) fn new(variant: Variant, format: Format, time_us: f64, pace: Pace) -> Entrant {
        Entrant {
            clean: Lineage::of(&variant),
            style: Style::of(&variant),
            variant,
            format,
            time_us,
            pace,
            has_steps: false,
            first_forward: None,
            guessed_step: pace.step,
            last: None,
            too_slow_on: Vec::new(),
            rate_share: 1.0,
            augmentation: 0.0,
            is_branch: false,
            has_lost: false,
            head_accuracy: None,
            rung_accuracies: Vec::new(),
            seconds: 0.0,
            images_seen: 0,
        }
    }

    /// Another entrant that goes on from its weights in the contest.
    pub(super) fn branch(&self) -> Entrant {
        Entrant {
            is_branch: true,
            last: None,
            head_accuracy: None,
            rung_accuracies: Vec::new(),
            seconds: 0.0,
            images_seen: self.clean.images_seen,
            ..self.clone()
        }
    }

    /// Gives it pictures with this many times the area.
    pub(super) fn resize(&mut self, format: Format, area: f64) {
        self.format = format;
        self.time_us *= area;
        self.pace = Pace {
            read: area * self.pace.read,
            forward: area * self.pace.forward,
            step: area * self.pace.step,
            ..self.pace
        };
        self.guessed_step *= area;
        self.has_steps = false;
        self.first_forward = None;
    }

    pub(super) fn is_too_slow_on(&self, input: Input) -> bool {
        input
            .stored_format()
            .is_some_and(|format| self.too_slow_on.contains(&format))
    }

    /// The weights that have had the most training.
    pub(super) fn furthest(&self) -> Lineage {
        let last = self.last.filter(|last| last.images_seen > self.clean.images_seen);
        last.unwrap_or(self.clean)
    }

    /// Records a training. One that has done harm is not continued, and the next one gets a lower rate.
    pub(super) fn learn(&mut self, training: &Training, trained: &Trained, took: Option<&MachineTime>) {
        const RATE_AFTER_HARM: f64 = 0.35;
        let task = &training.task;
        self.seconds += took.map_or(0.0, |took| took.device_ms() as f64 / 1e3);
        if training.role == Role::Link || task.hyper.tuning == Some(Tuning::Mirrors) {
            return;
        }
        let is_head = task.hyper.tuning == Some(Tuning::Head);
        // It only ranks a net that goes on from its fine-tuned weights.
        if is_head && self.clean.images_seen > 0 {
            self.head_accuracy = Some(trained.accuracy);
            return;
        }
        self.pace.learn(task, trained, took);
        self.has_steps |= trained.image_seconds.is_some();
        if training.role == Role::Pace {
            return;
        }
        self.first_forward.get_or_insert(self.pace.forward);
        let images = if is_head { 0 } else { task.images_seen() };
        self.images_seen += images;
        let before = if training.role == Role::Final {
            self.furthest()
        } else {
            self.clean
        };
        let after = Lineage {
            start: Start::Weights(training.id),
            images_seen: before.images_seen + images,
            accuracy: Some(trained.accuracy),
        };
        if is_head {
            self.head_accuracy = after.accuracy;
        } else if training.role == Role::Contest {
            self.rung_accuracies.push(trained.accuracy);
        }
        let bar = self.clean.accuracy.map_or(0.0, |accuracy| {
            let harm = harm(accuracy, task.images.validation);
            if training.is_annealed() {
                accuracy - harm
            } else {
                (accuracy + trained.guessing) / 2.0 - harm
            }
        });
        if trained.accuracy < bar {
            self.rate_share *= RATE_AFTER_HARM;
        } else if training.role == Role::Final {
            self.last = Some(after);
        } else {
            self.clean = after;
        }
    }
}
