//! Trains the small nets of `imgcalc predict --faster`. Lessons, weights and packages are kept with the table, not in a build's base.

use super::steady::Steady;
use super::{Attempt, Cadence, Context, Observer, steps, student, tidy, train};
use anyhow::{Context as _, bail};
use imgcalc_data::Base;
use imgcalc_shared::package::Package;
use imgcalc_shared::predict::Learned;
use imgcalc_shared::task::{Input, Outcome, StepsTask, Task, TrainTask};
use imgcalc_shared::training::Precision;
use imgcalc_worker::stages::predict::{Training, try_student};
use imgcalc_worker::stages::recorded::Times;
use std::time::Duration;

/// The prefix of the keys of packages.
const STUDENTS: &str = "students";
/// An epoch also augments its images, and ends with a score.
const EPOCH_OVERHEAD: f64 = 1.2;
/// A training is short, and its epochs depend on a measurement. So it is begun again, and not resumed.
const NEVER: Cadence = Cadence {
    min: Duration::MAX,
    max: Duration::MAX,
};

pub(super) fn learn(training: Training, observer: &mut dyn Observer) -> anyhow::Result<Learned> {
    let Training {
        base,
        model,
        course,
        place,
        token,
    } = training;
    let mut task = course.task.clone();
    let (Input::Format(format), Some(mut lessons)) = (task.input, task.lessons.take()) else {
        bail!("a student needs lessons in a format");
    };
    let package = student::package(
        model,
        task.dataset,
        lessons.classes,
        Task::Train(task.clone()).id(),
        format,
    );
    let validation = lessons.validation.clone();
    // The score after each epoch decides nothing here.
    lessons.validation.truncate(1);
    let images: u32 = lessons.train.iter().map(|lesson| lesson.images).sum();
    let epoch = EPOCH_OVERHEAD * f64::from(images) * step_seconds(base, &task, &package, observer)?;
    task.hyper.epochs = ((course.seconds / epoch).round() as u32).clamp(1, task.hyper.epochs);
    if task.hyper.epochs == 1 {
        task.hyper.warmup_epochs = 0;
    }
    task.lessons = Some(lessons);
    let id = Task::Train(task.clone()).id();
    let attempt = Attempt {
        token,
        weights: course.weights.as_ref(),
    };
    let outcome = train::run(
        &task,
        id,
        attempt,
        &mut Context::new(base.clone(), task.threads, NEVER),
        observer,
    )?;
    let weights = outcome
        .trained()
        .context("a training gives weights")?
        .weights
        .clone();
    tidy(base, id, token)?;
    let file = student::export(base, &package, &task.net, &weights)?;
    let (guesses, net_seconds) = try_student(base, &file, model, &validation)?;
    Ok(Learned {
        course: place,
        weights,
        student: base.put_content(STUDENTS, file)?,
        net_seconds,
        guesses,
    })
}

/// What a step takes for an image on one thread, or on the GPU.
fn step_seconds(
    base: &Base,
    task: &TrainTask,
    package: &Package,
    observer: &dyn Observer,
) -> anyhow::Result<f64> {
    if let Some(times) = Times::recorded()? {
        return Ok(1e-6 * times.step_us(&task.net, package.shape())?);
    }
    let timed = StepsTask {
        net: task.net.clone(),
        shape: package.shape(),
        classes: package.classes.len() as u32,
        precision: Precision::F32,
        batches: vec![task.hyper.batch_size],
        threads: 1,
        hardware: String::new(),
        cpu_time: true,
    };
    let mut steady = Steady::default();
    steady.limit = Duration::ZERO;
    let Outcome::ProfileTraining { rows } = steps::run(base, &timed, &mut steady, observer)? else {
        bail!("the steps were not timed");
    };
    Ok(1e-6 * rows[0].step.median_us)
}
