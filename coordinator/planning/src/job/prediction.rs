//! Plans a run of `imgcalc predict`: the steps of [`PredictionStep`], each from the outcomes of those before it.

mod method;
#[cfg(test)]
mod tests;

pub use method::{Faster, Method};

use super::{JobPlan, JobProgress, JobState, Lookup};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::predict::{Round, Stage, StudentKind};
use imgcalc_shared::random::Random;
use imgcalc_shared::task::{
    Activity, JobRun, Outcome, Portion, PredictionOutcome, PredictionStep, PredictionTask, RoundChoice,
    TableCount, Task,
};
use serde::{Deserialize, Serialize};
use std::num::NonZeroU32;

/// Maximum number of turns in a run. One with students takes up to about thirty.
const TURNS_MAX: u32 = 64;
/// Number of sections that one task checks.
const SECTIONS_PER_CHECK: u32 = 8;
/// Maximum number of tasks in a step that runs no net.
const DATA_TASKS_MAX: u32 = 1024;
/// Maximum number of students that one round trains.
const COURSES_MAX: u32 = 16;
/// From this number of loose images, a group first answers so many. Their time sizes the other tasks for its workers, which may have
/// one core or eight GPUs.
const TIMED_FROM: u64 = 8_192;
const TIMED_IMAGES: u64 = 512;

/// One run of a prediction.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Prediction {
    pub run: JobRun,
    pub source: String,
    /// The place of the table.
    pub out: String,
    pub method: Method,
    /// The format in which the first nets can take images from the request's columns.
    pub values: Option<Format>,
    /// An estimate of the time for one image.
    pub image_seconds: f64,
    /// The CPU time that the client has taken, or its elapsed time if that is more.
    pub setup_seconds: f64,
}

/// The table that a run has written.
#[derive(Clone, Debug, PartialEq)]
pub struct Published {
    /// Its summary, in the run's base.
    pub summary: ObjectRef,
    /// The CPU time of the run that no round has counted; 0 if there was nothing to answer.
    pub uncounted_seconds: f64,
}

/// Goes through the steps of a run. Its methods return `None` at the first step that has not succeeded.
struct Planner<'a, 'b> {
    prediction: &'a Prediction,
    ended: Lookup<'b>,
    tasks_max: u32,
    plan: JobPlan,
    rounds: Vec<Round>,
    uncounted_seconds: f64,
}

impl Prediction {
    /// A step gets at most `tasks_max` tasks, but each training has its own.
    pub fn plan(&self, ended: Lookup<'_>, tasks_max: u32) -> JobPlan {
        let mut planner = Planner::new(self, ended, tasks_max);
        planner.all_steps();
        planner.plan
    }

    /// `None` until the table exists. A run that has failed because no image could be used has one too.
    pub fn published(&self, ended: Lookup<'_>, tasks_max: u32) -> Option<Published> {
        Planner::new(self, ended, tasks_max).all_steps()
    }

    /// Whether both runs would write the same table. The request holds the nets and the limits.
    pub fn asks_same(&self, other: &Prediction) -> bool {
        self.run.base == other.run.base
            && self.run.request == other.run.request
            && self.source == other.source
            && self.out == other.out
    }
}

impl<'a, 'b> Planner<'a, 'b> {
    fn new(prediction: &'a Prediction, ended: Lookup<'b>, tasks_max: u32) -> Self {
        Planner {
            prediction,
            ended,
            tasks_max,
            plan: JobPlan {
                tasks: Vec::new(),
                state: JobState::Running,
                progress: JobProgress::default(),
            },
            rounds: Vec::new(),
            uncounted_seconds: prediction.setup_seconds,
        }
    }

    fn all_steps(&mut self) -> Option<Published> {
        let &PredictionOutcome::Divided { ranges } =
            self.single("opening the table", PredictionStep::Open)?
        else {
            return self.unexpected();
        };
        self.divided("listing the source", ranges.min(DATA_TASKS_MAX), |portion| {
            PredictionStep::List { portion }
        })?;
        let mut has_answered = false;
        for turn in 0..TURNS_MAX {
            let (count, listing) = self.count(turn)?;
            if !count.is_complete() {
                let choice = if count.has_required_round {
                    RoundChoice::Required
                } else {
                    self.choose(turn, listing, count)
                };
                has_answered |= self.round(turn, choice)? != Activity::Census;
                continue;
            }
            let written = self.divided("writing the table", count.parts.min(DATA_TASKS_MAX), |portion| {
                PredictionStep::Write { turn, portion }
            })?;
            if !written.contains(&&PredictionOutcome::Damaged) {
                return self.publish(turn, has_answered);
            }
        }
        self.fail(format!(
            "the table is not complete after {TURNS_MAX} rounds; check that nothing else changes {}, and the same command continues",
            self.prediction.run.base
        ))
    }

    /// Returns the state of the table, and the digest of the source's listing.
    fn count(&mut self, turn: u32) -> Option<(TableCount, Digest)> {
        let PredictionOutcome::Collected {
            sections,
            rounds,
            listing,
        } = self.single("collecting answers", PredictionStep::Collect { turn })?
        else {
            return self.unexpected();
        };
        self.rounds.extend_from_slice(rounds);
        let trust = self.prediction.method.trust(&self.rounds, *listing);
        let checks = sections.div_ceil(SECTIONS_PER_CHECK).min(DATA_TASKS_MAX);
        self.divided("looking for images without an answer", checks, |portion| {
            PredictionStep::Check {
                turn,
                trust: trust.clone(),
                portion,
            }
        })?;
        let &PredictionOutcome::Counted(count) =
            self.single("counting answers", PredictionStep::Count { turn, trust })?
        else {
            return self.unexpected();
        };
        let progress = &mut self.plan.progress;
        progress.images = count.rows;
        progress.errors = count.errors;
        progress.images_total =
            (count.open_shards == 0).then_some(count.rows.saturating_add(count.open_images));
        Some((count, *listing))
    }

    fn choose(&mut self, turn: u32, listing: Digest, count: TableCount) -> RoundChoice {
        let prediction = self.prediction;
        let next = prediction.method.next(&self.rounds, listing, count.open_images);
        let timed = self.rounds.iter().rev().map(|round| &round.findings);
        let timed = timed
            .into_iter()
            .find(|findings| findings.crew.workers > 0 && findings.answered > 0);
        let needs_timing = timed.is_none()
            && turn == 0
            && self.tasks_max > 1
            && count.open_shards == 0
            && count.open_images >= TIMED_FROM;
        let (images, values) = match &next.stage {
            Stage::Package if needs_timing && prediction.values.is_none() => (TIMED_IMAGES, None),
            Stage::Package => (u64::MAX, prediction.values),
            Stage::Cascade(gate) if gate.kind == StudentKind::Net => {
                (u64::MAX, prediction.values.and(Some(gate.format)))
            }
            Stage::Model { .. } | Stage::Cascade(_) => (u64::MAX, None),
            Stage::Teach { .. }
            | Stage::TeachUnsure(..)
            | Stage::Learn(_)
            | Stage::See(_)
            | Stage::Ask { .. }
            | Stage::Compare(_)
            | Stage::Prove(_) => (next.images, None),
        };
        let image_seconds = timed.map_or(prediction.image_seconds, |findings| {
            let measured = (findings.model.seconds + findings.student.seconds) / findings.answered as f64;
            let seconds = if next.seconds > 0.0 {
                next.seconds
            } else {
                measured
            };
            seconds * f64::from(findings.crew.workers) / f64::from(findings.crew.width.max(1))
        });
        RoundChoice::Planned {
            stage: next.stage,
            images,
            seed: Random::new(prediction.run.number.get(), &format!("turn {turn}")).next(),
            image_seconds,
            values,
            setup_seconds: std::mem::take(&mut self.uncounted_seconds),
        }
    }

    fn round(&mut self, turn: u32, choice: RoundChoice) -> Option<Activity> {
        let draw = PredictionStep::Draw {
            turn,
            round: choice.into(),
        };
        let &PredictionOutcome::Drawn {
            units,
            courses,
            activity,
            ..
        } = self.single("choosing images", draw)?
        else {
            return self.unexpected();
        };
        let courses = (0..courses.min(COURSES_MAX)).map(|course| PredictionStep::Learn { turn, course });
        let answers = self
            .portions(units)
            .map(|portion| PredictionStep::Answer { turn, portion });
        self.step(activity.in_words(), courses.chain(answers))?;
        if matches!(activity, Activity::See | Activity::Ask) {
            self.step("fitting the student", [PredictionStep::Fit { turn }])?;
        }
        Some(activity)
    }

    fn publish(&mut self, turn: u32, has_answered: bool) -> Option<Published> {
        let PredictionOutcome::Published {
            rows,
            errors,
            summary,
        } = self.single("finishing the table", PredictionStep::Publish { turn })?
        else {
            return self.unexpected();
        };
        let progress = &mut self.plan.progress;
        progress.images = *rows;
        progress.errors = *errors;
        progress.images_total = Some(*rows);
        self.plan.state = if errors < rows {
            JobState::Done
        } else {
            JobState::Failed("no image could be used".into())
        };
        Some(Published {
            summary: summary.clone(),
            uncounted_seconds: if has_answered { self.uncounted_seconds } else { 0.0 },
        })
    }

    fn single(&mut self, words: &str, step: PredictionStep) -> Option<&'b PredictionOutcome> {
        self.step(words, [step])?.pop()
    }

    /// A step whose units are shared among its tasks.
    fn divided(
        &mut self,
        words: &str,
        units: u32,
        step: impl Fn(Portion) -> PredictionStep,
    ) -> Option<Vec<&'b PredictionOutcome>> {
        if units == 0 {
            return Some(Vec::new());
        }
        self.step(words, self.portions(units).map(step))
    }

    fn portions(&self, units: u32) -> impl Iterator<Item = Portion> + use<> {
        let count = NonZeroU32::new(units.min(self.tasks_max));
        count
            .into_iter()
            .flat_map(|count| (0..count.get()).map(move |index| Portion { index, count }))
    }

    /// Plans the tasks of a step, and returns their outcomes once all have ended. Only trainings and fits may fail.
    fn step(
        &mut self,
        words: &str,
        steps: impl IntoIterator<Item = PredictionStep>,
    ) -> Option<Vec<&'b PredictionOutcome>> {
        let progress = &mut self.plan.progress;
        progress.step = words.into();
        progress.step_images = 0;
        progress.step_tasks = 0;
        let mut outcomes = Vec::new();
        let mut is_running = false;
        let mut has_failed = false;
        for step in steps {
            let may_fail = matches!(step, PredictionStep::Learn { .. } | PredictionStep::Fit { .. });
            let task = Task::Prediction(PredictionTask {
                run: self.prediction.run.clone(),
                step,
            });
            match (self.ended)(&task).map(|ended| &ended.outcome) {
                None => is_running = true,
                Some(Some(Outcome::Prediction { found, seconds })) => {
                    self.uncounted_seconds += seconds;
                    outcomes.push(found);
                }
                Some(_) => has_failed |= !may_fail,
            }
            progress.step_tasks += 1;
            self.plan.tasks.push(task);
        }
        for outcome in &outcomes {
            if let PredictionOutcome::Answered { rows, errors } = outcome {
                progress.step_images = progress.step_images.saturating_add(*rows);
                progress.errors = progress.errors.saturating_add(*errors);
            }
        }
        // A continued round reports its earlier rows again.
        progress.images = progress
            .images
            .saturating_add(progress.step_images)
            .min(progress.images_total.unwrap_or(u64::MAX));
        if has_failed {
            return self.fail(format!("{words} has failed"));
        }
        (!is_running).then_some(outcomes)
    }

    fn unexpected<T>(&mut self) -> Option<T> {
        self.fail(format!(
            "{} has given the outcome of another step",
            self.plan.progress.step
        ))
    }

    fn fail<T>(&mut self, reason: String) -> Option<T> {
        self.plan.state = JobState::Failed(reason);
        None
    }
}
