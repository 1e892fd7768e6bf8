//! The tasks that every search for students has: lessons, trainings and exports.

use std::ops::Range;

use imgcalc_shared::dataset::{ObjectRef, Subset};
use imgcalc_shared::format::{Format, Quantisation};
use imgcalc_shared::profile::Timing;
use imgcalc_shared::task::{
    FasterStep, Input, Lesson, Lessons, Outcome, Start, StepsTask, Task, TaskId, TrainTask,
};
use imgcalc_shared::training::{Net, Precision};

use crate::methods::model::runs::Runner;
use crate::methods::model::{DEAD_ZONE, ModelSetup};
pub(crate) use crate::methods::students::recipe::{BATCH, FACTOR};
use crate::methods::students::{Faster, Student, TriedStudent, recipe};
use crate::plan::pending::{Pending, all, both};

pub(super) const LESSON_IMAGES: u32 = 256;

/// A student after its last leg.
#[derive(Clone)]
pub(crate) struct Trial {
    pub(crate) student: Student,
    /// The training that made these weights.
    pub(crate) task: TaskId,
    pub(super) weights: ObjectRef,
    /// See [`TriedStudent`].
    pub(crate) agreement: f64,
    pub(super) epochs: u32,
}

#[derive(Default)]
pub(crate) struct Trials {
    pub(crate) finished: Vec<Trial>,
    /// Finished ones that were not chosen, each with the µs of its net.
    pub(crate) untested: Vec<(Trial, f64)>,
    pub(crate) stopped: Vec<Trial>,
    /// The trainings of those among the finished that compete only because their tuned net does.
    pub(crate) spare_heads: Vec<TaskId>,
    pub(crate) left_out: Vec<String>,
    /// Those that they have learned from.
    pub(crate) images: u32,
    /// Whether other work has disturbed a time on a GPU.
    pub(crate) is_disturbed: bool,
    /// See [`crate::methods::students::Earlier::speedup`].
    pub(crate) speedup: f64,
    /// Whether they spend so little of their time on decoding that converted files cannot pay.
    pub(crate) hardly_decode: bool,
}

pub(crate) fn flat(setup: &ModelSetup, keep: u16, factor: u16) -> Result<Format, Pending> {
    let format = setup.family().format(
        keep,
        Quantisation {
            dead_zone: DEAD_ZONE,
            ..factor.into()
        },
    );
    format.map_err(|why| Pending::Missing(format!("a format for students ({why})")))
}

/// The search goes on without what was abandoned.
pub(crate) fn optional<T>(
    step: Result<T, Pending>,
    left_out: &mut Vec<String>,
) -> Result<Option<T>, Pending> {
    if step.as_ref().is_err_and(Pending::is_cut) {
        return Ok(None);
    }
    if let Err(Pending::Missing(what)) = step {
        left_out.push(format!("{what}, which failed; `imgcalc logs` shows why"));
        return Ok(None);
    }
    step.map(Some)
}

pub(crate) fn learned_images(runner: &Runner) -> u32 {
    runner
        .setup
        .learned_images(runner.confirming.draft.build.images.train)
}

/// After each epoch, students are scored on up to `scored` of the images for choosing.
pub(crate) fn lessons(
    runner: &mut Runner,
    faster: &Faster,
    step: fn(Format) -> FasterStep,
    scored: u32,
) -> Result<Lessons, Pending> {
    let setup = runner.setup;
    let keep = faster.students.iter().map(|one| one.keep).max().unwrap_or(1);
    let step = step(flat(setup, keep, FACTOR)?);
    let first_chosen = setup
        .first_tested
        .saturating_sub(runner.confirming.draft.build.images.train);
    let learned = 0..learned_images(runner);
    let (train, validation) = both(
        teach(runner, &step, learned),
        teach(
            runner,
            &step,
            first_chosen..setup.first_tested.min(first_chosen.saturating_add(scored)),
        ),
    )?;
    Ok(recipe::lessons(setup, train, validation))
}

fn teach(runner: &mut Runner, step: &FasterStep, images: Range<u32>) -> Result<Vec<Lesson>, Pending> {
    all(images.clone().step_by(LESSON_IMAGES as usize).map(|first| {
        let Outcome::Lesson(lesson) = runner.for_speed(
            step.clone(),
            first..images.end.min(first.saturating_add(LESSON_IMAGES)),
        )?
        else {
            return Err(Pending::Waits);
        };
        Ok(lesson.clone())
    }))
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Clock {
    Cpu,
    Wall,
}

/// For an image in training.
pub(crate) fn step_time(runner: &mut Runner, student: &Student, clock: Clock) -> Result<Timing, Pending> {
    let build = runner.confirming.draft.build;
    let setup = runner.setup;
    let shape = build.shape(flat(setup, student.keep, FACTOR)?);
    let steps = |class: &str| {
        Task::ProfileTraining(StepsTask {
            net: student.net.clone(),
            shape,
            classes: setup.student_outputs().into(),
            precision: Precision::F32,
            batches: vec![batch(setup, student)],
            threads: build.threads,
            hardware: class.into(),
            cpu_time: clock == Clock::Cpu,
        })
    };
    let Outcome::ProfileTraining { rows } = runner.steering_time(steps)? else {
        return Err(Pending::Waits);
    };
    Ok(rows[0].step)
}

pub(crate) fn training(
    runner: &Runner,
    lessons: &Lessons,
    student: &Student,
    epochs: u32,
    start: Start,
) -> Result<TrainTask, Pending> {
    let build = runner.confirming.draft.build;
    let format = flat(runner.setup, student.keep, FACTOR)?;
    Ok(TrainTask {
        dataset: build.dataset,
        images: Subset::first(
            learned_images(runner),
            lessons.validation.iter().map(|lesson| lesson.images).sum(),
            0,
        ),
        input: Input::Format(format),
        net: student.net.clone(),
        hyper: student.hyper(lessons, format, build.size, batch(runner.setup, student), epochs),
        start,
        threads: build.threads,
        range: None,
        mix: Vec::new(),
        teaching: None,
        lessons: Some(lessons.clone().into()),
    })
}

pub(crate) fn train(runner: &mut Runner, student: &Student, task: TrainTask) -> Result<Trial, Pending> {
    let epochs = task.until();
    let (task, outcome) = runner.want(Task::Train(task))?;
    let trained = outcome.trained().ok_or(Pending::Waits)?;
    Ok(Trial {
        student: student.clone(),
        task,
        weights: trained.weights.clone(),
        agreement: trained.accuracy,
        epochs,
    })
}

/// The package of a student that reads a format with this factor.
pub(super) fn export(runner: &mut Runner, trial: &Trial, factor: u16) -> Result<ObjectRef, Pending> {
    let step = FasterStep::Export {
        net: trial.student.net.clone(),
        classes: runner.setup.student_outputs(),
        training: trial.task,
        weights: trial.weights.clone(),
        format: flat(runner.setup, trial.student.keep, factor)?,
    };
    let Outcome::Exported { file } = runner.for_speed(step, 0..0)? else {
        return Err(Pending::Waits);
    };
    Ok(file.clone())
}

/// The steps of a small net are mostly overhead, so it takes fewer if enough remain.
fn batch(setup: &ModelSetup, student: &Student) -> u32 {
    let is_small = matches!(student.net, Net::Plain { width: ..=16 });
    if is_small && setup.first_tested >= 100 * BATCH {
        2 * BATCH
    } else {
        BATCH
    }
}

impl Trial {
    /// It reads a prefix of `format`.
    pub(super) fn facts(&self, setup: &ModelSetup, format: Format, net_us: Option<f64>) -> TriedStudent {
        let format = format.prefix(self.student.keep).unwrap_or(format);
        TriedStudent {
            name: self.student.name(format.plane(setup.model.stored_size())),
            format,
            learning_rate: self.student.leg_rate(),
            epochs: self.epochs,
            agreement: self.agreement,
            net_us,
        }
    }
}
