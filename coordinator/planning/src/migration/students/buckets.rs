//! The trainings of students in builds from before version 0.4.0. All get equal time, so a net that is cheap to run sees more epochs.
//!
//! ```text
//! profiles ─▶ buckets ─▶ a short leg for each ─▶ the best, against a higher rate ─▶ the rest of its budget ─▶ a smaller keep
//! ```
//!
//! On a large pool, every student tries the higher rate in advance. The answer is the same on any pool.

use imgcalc_shared::task::{EpochRange, ExecuteTask, FasterStep, Lessons, Outcome, Start, Task, TrainTask};

use crate::bucket::equal_parts;
use crate::methods::model::runs::Runner;
use crate::methods::students::search::tasks;
use crate::methods::students::search::tasks::{BATCH, Clock, FACTOR, Trial, Trials, flat, optional};
use crate::methods::students::{Faster, Student};
use crate::plan::pending::{Pending, all, both};
use imgcalc_shared::profile::Timing;

/// Students are divided into so many buckets of inference time. The best of each uses its whole budget.
const BUCKETS: usize = 4;
/// The others stop after this share of theirs.
const TRIAL_SHARE: f64 = 0.125;
/// The share for a student that starts from the weights of one with larger pictures.
const TRANSFER_SHARE: f64 = 0.3;
/// Maximum number of images to be scored on after each epoch.
const SCORED_MAX: u32 = 768;
/// The best student of a bucket also tries this multiple of its learning rate.
const HIGHER_RATE: f64 = 2.5;

struct Search<'r, 'c, 'd, 'a> {
    runner: &'r mut Runner<'c, 'd, 'a>,
    lessons: Lessons,
    trials: Trials,
}

/// A student after its first leg, and the epochs that fit into its whole budget.
type Started = (Trial, u32);

pub(super) fn search(runner: &mut Runner, faster: &Faster) -> Result<Trials, Pending> {
    let mut trials = Trials {
        images: tasks::learned_images(runner),
        ..Trials::default()
    };
    let profiles = all(faster
        .students
        .iter()
        .map(|one| optional(profile(runner, one), &mut trials.left_out)));
    let (profiles, lessons) = both(
        profiles,
        tasks::lessons(runner, faster, FasterStep::Teach, SCORED_MAX),
    )?;
    let mut ranked: Vec<_> = faster
        .students
        .iter()
        .zip(profiles)
        .filter_map(|(one, times)| Some((one, times?)))
        .collect();
    ranked.sort_by(|(_, [a, _]), (_, [b, _])| a.median_us.total_cmp(&b.median_us));
    let ranked: Vec<(&Student, u32)> = ranked
        .into_iter()
        .map(|(one, [_, step])| {
            (
                one,
                faster
                    .epochs_within(step.median_us, trials.images)
                    .min(faster.epochs)
                    .max(2),
            )
        })
        .collect();
    let mut search = Search {
        runner,
        lessons,
        trials,
    };
    // The slowest first: if their least number of epochs exceeds the budget, they take longest.
    all(equal_parts(ranked.len(), BUCKETS)
        .into_iter()
        .rev()
        .map(|bucket| search.bucket(&ranked[bucket], &ranked)))?;
    Ok(search.trials)
}

/// The times for an image in inference, and in training.
fn profile(runner: &mut Runner, student: &Student) -> Result<[Timing; 2], Pending> {
    let build = runner.confirming.draft.build;
    let setup = runner.setup;
    let shape = build.shape(flat(setup, student.keep, FACTOR)?);
    let execute = |class: &str| {
        Task::ProfileExecute(ExecuteTask {
            net: student.net.clone(),
            shape,
            classes: setup.width,
            batch: BATCH,
            hardware: class.into(),
            cpu_time: false,
        })
    };
    let (Outcome::ProfileExecute(execute), step) = both(
        runner.steering_time(execute),
        tasks::step_time(runner, student, Clock::Wall),
    )?
    else {
        return Err(Pending::Waits);
    };
    Ok([execute.batch, step])
}

impl Search<'_, '_, '_, '_> {
    /// Students are given with the epochs of their budgets.
    fn bucket(&mut self, members: &[(&Student, u32)], ranked: &[(&Student, u32)]) -> Result<(), Pending> {
        let is_wide = self.runner.confirming.draft.build.workers() >= 2 * ranked.len();
        let Some((best, epochs)) = self.most_promising(members, is_wide)? else {
            return Ok(());
        };
        let rest = EpochRange {
            after: trial_epochs(epochs),
            until: epochs,
        };
        let Some(whole) = self.train(&best.student, epochs, Some(rest), Start::State(best.task))? else {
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
    ) -> Result<Option<Started>, Pending> {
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
        let Some((best, epochs)) = self.best(both(legs, ahead)?.0) else {
            return Ok(None);
        };
        let other = self.first_leg(&bolder(&best.student), epochs)?;
        Ok(self.best(vec![other, Some((best, epochs))]))
    }

    /// Passes the weights on to the same net with the next smaller pictures, if that is among the students.
    fn transfer(&mut self, from: &Trial, ranked: &[(&Student, u32)]) -> Result<Option<Trial>, Pending> {
        let smaller = ranked
            .iter()
            .filter(|(one, _)| one.net == from.student.net && one.keep < from.student.keep);
        let Some(&(student, epochs)) = smaller.max_by_key(|(one, _)| one.keep) else {
            return Ok(None);
        };
        let epochs = (TRANSFER_SHARE * f64::from(epochs)).ceil() as u32;
        self.train(student, epochs, None, Start::Weights(from.task))
    }

    /// Its rate falls to zero, as in a whole training. While the rate is high, the accuracy varies by tens of points.
    fn first_leg(&mut self, student: &Student, epochs: u32) -> Result<Option<Started>, Pending> {
        let until = trial_epochs(epochs);
        let tried = self.train(
            student,
            until,
            Some(EpochRange { after: 0, until }),
            Start::Scratch,
        )?;
        Ok(tried.map(|trial| (trial, epochs)))
    }

    /// Stops the others.
    fn best(&mut self, tried: Vec<Option<Started>>) -> Option<Started> {
        let mut tried: Vec<Started> = tried.into_iter().flatten().collect();
        tried.sort_by(|a, b| a.0.agreement.total_cmp(&b.0.agreement));
        let best = tried.pop();
        self.trials
            .stopped
            .extend(tried.into_iter().map(|(trial, _)| trial));
        best
    }

    fn train(
        &mut self,
        student: &Student,
        epochs: u32,
        range: Option<EpochRange>,
        start: Start,
    ) -> Result<Option<Trial>, Pending> {
        let task = TrainTask {
            range,
            ..tasks::training(self.runner, &self.lessons, student, epochs, start)?
        };
        optional(
            tasks::train(self.runner, student, task),
            &mut self.trials.left_out,
        )
    }
}

fn trial_epochs(epochs: u32) -> u32 {
    ((TRIAL_SHARE * f64::from(epochs)).round() as u32).max(1)
}
