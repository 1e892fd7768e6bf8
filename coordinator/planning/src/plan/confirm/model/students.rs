//! The trainings of students. All get equal time, so a net that is cheap to run sees more epochs.
//!
//! ```text
//! profiles ─▶ buckets ─▶ a short leg for each ─▶ the best, against a higher rate ─▶ the rest of its budget ─▶ a smaller keep
//! ```
//!
//! On a large pool, every student tries the higher rate in advance. The answer is the same on any pool.

use std::ops::Range;

use imgcalc_shared::dataset::Subset;
use imgcalc_shared::format::{Format, Quantisation};
use imgcalc_shared::model::Answer;
use imgcalc_shared::profile::Timing;
use imgcalc_shared::task::{
    EpochRange, ExecuteTask, FasterStep, Input, Lesson, Lessons, Outcome, Start, StepsTask, Task, TaskId,
    TrainTask, Trained,
};
use imgcalc_shared::training::{Augment, Hyper, Net, Optimizer, Precision, Representation};

use super::super::{Pending, all, both};
use super::runs::Runner;
use crate::bucket::equal_parts;
use crate::confirm::faster::{BUCKETS, Faster, Student, TRANSFER_SHARE, TRIAL_SHARE, TriedStudent};
use crate::confirm::model::{DEAD_ZONE, ModelSetup};

/// The factor of the lessons. At the lowest frequencies, a student hardly notices another.
const FACTOR: u16 = 8;
const LESSON_IMAGES: u32 = 256;
/// Maximum number of images to be scored on after each epoch.
const SCORED_MAX: u32 = 768;
const BATCH: u32 = 32;
/// An epoch also augments its images, and ends with a score.
const EPOCH_OVERHEAD: f64 = 1.2;
/// Images are flipped or turned only if the model keeps this share of its answers then.
const INVARIANCE_MIN: f64 = 0.88;
/// The best student of a bucket also tries this multiple of its learning rate.
const HIGHER_RATE: f64 = 2.5;

/// A student after its last leg.
#[derive(Clone)]
pub(super) struct Trial<'a> {
    pub(super) student: Student,
    pub(super) task: TaskId,
    pub(super) trained: &'a Trained,
    /// Those that fit into its whole budget.
    epochs: u32,
}

#[derive(Default)]
pub(super) struct Trials<'a> {
    pub(super) finished: Vec<Trial<'a>>,
    pub(super) stopped: Vec<Trial<'a>>,
    pub(super) left_out: Vec<String>,
    pub(super) images: u32,
    /// Whether other work has disturbed a profile.
    pub(super) is_disturbed: bool,
}

struct Search<'r, 'c, 'd, 'a> {
    runner: &'r mut Runner<'c, 'd, 'a>,
    lessons: Lessons,
    trials: Trials<'a>,
}

pub(super) fn flat(setup: &ModelSetup, keep: u16, factor: u16) -> Result<Format, Pending> {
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
pub(super) fn optional<T>(
    step: Result<T, Pending>,
    left_out: &mut Vec<String>,
) -> Result<Option<T>, Pending> {
    if let Err(Pending::Missing(what)) = step {
        left_out.push(format!("{what}, which failed; `imgcalc logs` shows why"));
        return Ok(None);
    }
    step.map(Some)
}

pub(super) fn search<'a>(runner: &mut Runner<'_, '_, 'a>, faster: &Faster) -> Result<Trials<'a>, Pending> {
    let setup = runner.setup;
    let Some(keep) = faster.students.iter().map(|one| one.keep).max() else {
        return Ok(Trials::default());
    };
    let format = flat(setup, keep, FACTOR)?;
    let step = if faster.is_measured {
        FasterStep::TeachScaled(format)
    } else {
        FasterStep::Teach(format)
    };
    let first_chosen = setup
        .first_tested
        .saturating_sub(runner.confirming.draft.build.images.train);
    let mut trials = Trials {
        images: setup.learned_images(runner.confirming.draft.build.images.train),
        ..Trials::default()
    };
    let profiles = all(faster
        .students
        .iter()
        .map(|one| optional(profile(runner, faster, one), &mut trials.left_out)));
    let taught = both(
        teach(runner, &step, 0..trials.images),
        teach(
            runner,
            &step,
            first_chosen..setup.first_tested.min(first_chosen.saturating_add(SCORED_MAX)),
        ),
    );
    let (profiles, (train, validation)) = both(profiles, taught)?;
    let mut ranked: Vec<_> = faster
        .students
        .iter()
        .zip(profiles)
        .filter_map(|(one, times)| Some((one, times?)))
        .collect();
    trials.is_disturbed = ranked
        .iter()
        .flat_map(|(_, times)| times)
        .any(Timing::is_doubtful);
    ranked.sort_by(|(_, [a, _]), (_, [b, _])| a.median_us.total_cmp(&b.median_us));
    let epochs = |step_us: f64| {
        ((1e6 * faster.seconds / (EPOCH_OVERHEAD * step_us * f64::from(trials.images))) as u32)
            .min(faster.epochs)
            .max(2)
    };
    let ranked: Vec<(&Student, u32)> = ranked
        .into_iter()
        .map(|(one, [_, step])| (one, epochs(step.median_us)))
        .collect();
    let threshold = (setup.model.answer() == Answer::Labels).then_some(setup.model.threshold);
    let mut search = Search {
        runner,
        lessons: Lessons {
            train,
            validation,
            classes: setup.width as u16,
            threshold,
            mean_of: Vec::new(),
        },
        trials,
    };
    // The slowest first: if their least number of epochs exceeds the budget, they take longest.
    all(equal_parts(ranked.len(), BUCKETS)
        .into_iter()
        .rev()
        .map(|bucket| search.bucket(&ranked[bucket], &ranked)))?;
    Ok(search.trials)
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

/// The times for an image in inference, and in training.
fn profile(runner: &mut Runner, faster: &Faster, student: &Student) -> Result<[Timing; 2], Pending> {
    let build = runner.confirming.draft.build;
    let shape = build.shape(flat(runner.setup, student.keep, FACTOR)?);
    let classes = runner.setup.width;
    let execute = Task::ProfileExecute(ExecuteTask {
        net: student.net.clone(),
        shape,
        classes,
        batch: BATCH,
        hardware: build.hardware.clone(),
        cpu_time: faster.is_measured,
    });
    let steps = Task::ProfileTraining(StepsTask {
        net: student.net.clone(),
        shape,
        classes,
        precision: Precision::F32,
        batches: vec![batch(runner.setup, student)],
        threads: build.threads,
        hardware: build.hardware.clone(),
        cpu_time: faster.is_measured,
    });
    let ((_, Outcome::ProfileExecute(execute)), (_, Outcome::ProfileTraining { rows })) =
        both(runner.want(execute), runner.want(steps))?
    else {
        return Err(Pending::Waits);
    };
    Ok([execute.batch, rows[0].step])
}

impl<'a> Search<'_, '_, '_, 'a> {
    /// Students are given with the epochs of their budgets.
    fn bucket(&mut self, members: &[(&Student, u32)], ranked: &[(&Student, u32)]) -> Result<(), Pending> {
        let is_wide = self.runner.confirming.draft.build.workers() >= 2 * ranked.len();
        let Some(best) = self.most_promising(members, is_wide)? else {
            return Ok(());
        };
        let rest = EpochRange {
            after: trial_epochs(best.epochs),
            until: best.epochs,
        };
        let task = self.task(&best.student, best.epochs, Some(rest), Start::State(best.task))?;
        let Some(whole) = self.train(&best.student, task)? else {
            return Ok(());
        };
        let smaller = self.transfer(&whole, ranked)?;
        self.trials.finished.extend(smaller.into_iter().chain([whole]));
        Ok(())
    }

    fn most_promising(
        &mut self,
        members: &[(&Student, u32)],
        is_wide: bool,
    ) -> Result<Option<Trial<'a>>, Pending> {
        let bolder = |student: &Student| Student {
            learning_rate: HIGHER_RATE * student.learning_rate,
            ..student.clone()
        };
        let legs = all(members
            .iter()
            .map(|&(student, epochs)| self.first_leg(student, epochs)));
        let ahead = all(members
            .iter()
            .filter(|_| is_wide)
            .map(|&(student, epochs)| self.first_leg(&bolder(student), epochs)));
        let Some(best) = self.best(both(legs, ahead)?.0) else {
            return Ok(None);
        };
        let other = self.first_leg(&bolder(&best.student), best.epochs)?;
        Ok(self.best(vec![other, Some(best)]))
    }

    /// Passes the weights on to the same net with the next smaller pictures, if that is among the students.
    fn transfer(&mut self, from: &Trial, ranked: &[(&Student, u32)]) -> Result<Option<Trial<'a>>, Pending> {
        let smaller = ranked
            .iter()
            .filter(|(one, _)| one.net == from.student.net && one.keep < from.student.keep);
        let Some(&(student, epochs)) = smaller.max_by_key(|(one, _)| one.keep) else {
            return Ok(None);
        };
        let epochs = (TRANSFER_SHARE * f64::from(epochs)).ceil() as u32;
        let task = self.task(student, epochs, None, Start::Weights(from.task))?;
        self.train(student, task)
    }

    /// Its rate falls to zero, as in a whole training. While the rate is high, the accuracy varies by tens of points.
    fn first_leg(&mut self, student: &Student, epochs: u32) -> Result<Option<Trial<'a>>, Pending> {
        let until = trial_epochs(epochs);
        let task = self.task(
            student,
            until,
            Some(EpochRange { after: 0, until }),
            Start::Scratch,
        )?;
        let tried = self.train(student, task)?;
        Ok(tried.map(|trial| Trial { epochs, ..trial }))
    }

    /// Stops the others.
    fn best(&mut self, tried: Vec<Option<Trial<'a>>>) -> Option<Trial<'a>> {
        let mut tried: Vec<Trial> = tried.into_iter().flatten().collect();
        tried.sort_by(|a, b| a.trained.accuracy.total_cmp(&b.trained.accuracy));
        let best = tried.pop();
        self.trials.stopped.extend(tried);
        best
    }

    fn task(
        &self,
        student: &Student,
        epochs: u32,
        range: Option<EpochRange>,
        start: Start,
    ) -> Result<TrainTask, Pending> {
        let build = self.runner.confirming.draft.build;
        let format = flat(self.runner.setup, student.keep, FACTOR)?;
        let invariance = self.lessons.train.first().and_then(|first| first.invariance);
        let [across, down, turned] = invariance
            .unwrap_or_default()
            .map(|share| f64::from(share >= INVARIANCE_MIN));
        let augment = Augment {
            horizontal_flip: 0.5 * across,
            vertical_flip: 0.5 * down,
            rotation: 0.75 * turned * down,
            translation: 0.08,
            ..Augment::default()
        };
        Ok(TrainTask {
            dataset: build.dataset,
            images: Subset::first(
                self.trials.images,
                self.lessons.validation.iter().map(|lesson| lesson.images).sum(),
                0,
            ),
            input: Input::Format(format),
            net: student.net.clone(),
            hyper: Hyper {
                learning_rate: student.learning_rate,
                weight_decay: 0.05,
                batch_size: batch(self.runner.setup, student),
                epochs,
                optimizer: Optimizer::AdamW,
                warmup_epochs: u32::from(epochs >= 4),
                augment: augment.in_format(format, build.size),
                representation: Representation::Picture(student.normalisation),
                ..Hyper::default()
            },
            start,
            threads: build.threads,
            range,
            mix: Vec::new(),
            lessons: Some(self.lessons.clone().into()),
        })
    }

    fn train(&mut self, student: &Student, task: TrainTask) -> Result<Option<Trial<'a>>, Pending> {
        let epochs = task.hyper.epochs;
        let ended = self.runner.want(Task::Train(task));
        let ended = optional(ended, &mut self.trials.left_out)?;
        Ok(ended.and_then(|(task, outcome)| {
            Some(Trial {
                student: student.clone(),
                task,
                trained: outcome.trained()?,
                epochs,
            })
        }))
    }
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

fn trial_epochs(epochs: u32) -> u32 {
    ((TRIAL_SHARE * f64::from(epochs)).round() as u32).max(1)
}

impl Trial<'_> {
    /// It reads a prefix of `format`.
    pub(super) fn facts(&self, setup: &ModelSetup, format: Format, net_us: Option<f64>) -> TriedStudent {
        let format = format.prefix(self.student.keep).unwrap_or(format);
        TriedStudent {
            name: self.student.name(format.plane(setup.model.stored_size())),
            format,
            learning_rate: self.student.learning_rate,
            epochs: self.trained.curve.last().map_or(0, |point| point.epoch),
            agreement: self.trained.accuracy,
            net_us,
        }
    }
}
