//! Plans the steps of a conversion. [`ConversionStep`] describes them.

use super::{JobPlan, JobProgress, JobState, Lookup};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::task::{
    ConversionOutcome, ConversionRound, ConversionStep, ConversionTask, JobRun, Outcome, Portion, Task,
};
use serde::{Deserialize, Serialize};
use std::num::NonZeroU32;

/// One run of a conversion.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Conversion {
    pub run: JobRun,
    /// An absolute path, or a URL.
    pub source: String,
    /// The URL of the result.
    pub out: String,
    /// The name of the dataset there; empty for ordinary files.
    pub name: String,
}

/// Walks through the steps that have ended. Its methods return `None` where the plan stops.
struct ConversionPlanner<'a> {
    run: JobRun,
    ended: Lookup<'a>,
    tasks_max: u32,
    plan: JobPlan,
}

impl Conversion {
    /// Its plan with at most `tasks_max` tasks in a step.
    pub fn plan(&self, ended: Lookup<'_>, tasks_max: u32) -> JobPlan {
        self.walk(ended, tasks_max).0
    }

    /// The summary, once it has been written. A run that found no usable image has one too.
    pub fn summary(&self, ended: Lookup<'_>, tasks_max: u32) -> Option<ObjectRef> {
        self.walk(ended, tasks_max).1
    }

    /// Whether both would give the same result.
    pub fn asks_same(&self, other: &Conversion) -> bool {
        self.run.base == other.run.base && self.run.request == other.run.request
    }

    fn walk(&self, ended: Lookup<'_>, tasks_max: u32) -> (JobPlan, Option<ObjectRef>) {
        let plan = JobPlan {
            tasks: Vec::new(),
            state: JobState::Running,
            progress: JobProgress::default(),
        };
        let mut planner = ConversionPlanner {
            run: self.run.clone(),
            ended,
            tasks_max,
            plan,
        };
        let summary = planner.rounds().and_then(|rounds| planner.close(rounds));
        (planner.plan, summary)
    }
}

impl<'a> ConversionPlanner<'a> {
    /// Returns the numbers of the rounds that had work.
    fn rounds(&mut self) -> Option<Vec<u32>> {
        let mut rounds = Vec::new();
        loop {
            let turn = rounds.len() as u32;
            let ConversionOutcome::Planned(planned) =
                self.step("listing the source", [ConversionStep::Plan { turn }])?
            else {
                return self.fail_step();
            };
            if planned.units == 0 {
                return Some(rounds);
            }
            if rounds.contains(&planned.round) {
                return self.fail(
                    "a round has been planned twice; do all workers see the same files in --out?".into(),
                );
            }
            self.round(planned)?;
            rounds.push(planned.round);
            if !planned.is_resumed {
                return Some(rounds);
            }
        }
    }

    fn round(&mut self, planned: &ConversionRound) -> Option<()> {
        let round = planned.round;
        let earlier_images = self.plan.progress.images;
        self.plan.progress.images_total = planned.images.map(|images| images.saturating_add(earlier_images));
        let reads =
            portions(planned.units, self.tasks_max).map(|portion| ConversionStep::Read { round, portion });
        self.step("converting files of the source", reads)?;
        self.plan.progress.images_total = Some(self.plan.progress.images);
        if planned.is_mixed {
            let ConversionOutcome::Counted { parts } =
                *self.step("counting the images", [ConversionStep::Count { round }])?
            else {
                return self.fail_step();
            };
            if parts > 0 {
                let mixes =
                    portions(parts, self.tasks_max).map(|portion| ConversionStep::Mix { round, portion });
                self.step("mixing parts", mixes)?;
            }
        }
        self.step("recording the results", [ConversionStep::End { round }])?;
        Some(())
    }

    fn close(&mut self, rounds: Vec<u32>) -> Option<ObjectRef> {
        let ConversionOutcome::Closed {
            images,
            errors,
            has_images,
            summary,
        } = self.step("writing the summary", [ConversionStep::Close { rounds }])?
        else {
            return self.fail_step();
        };
        self.plan.progress.images = *images;
        self.plan.progress.images_total = Some(*images);
        self.plan.progress.errors = *errors;
        self.plan.state = if *has_images {
            JobState::Done
        } else {
            JobState::Failed("there is no usable image".into())
        };
        Some(summary.clone())
    }

    /// Adds the tasks of a step. Once all have succeeded, returns the outcome of the last.
    fn step(
        &mut self,
        words: &str,
        steps: impl IntoIterator<Item = ConversionStep>,
    ) -> Option<&'a ConversionOutcome> {
        let progress = &mut self.plan.progress;
        progress.step = words.into();
        progress.step_images = 0;
        progress.step_tasks = 0;
        let mut last = None;
        let mut is_open = false;
        let mut has_failed = false;
        for step in steps {
            let task = Task::Conversion(ConversionTask {
                run: self.run.clone(),
                step,
            });
            match (self.ended)(&task).map(|ended| &ended.outcome) {
                Some(Some(outcome @ Outcome::Conversion { found })) => {
                    progress.add(outcome);
                    last = Some(found);
                }
                Some(_) => has_failed = true,
                None => is_open = true,
            }
            progress.step_tasks += 1;
            self.plan.tasks.push(task);
        }
        if has_failed {
            return self.fail_step();
        }
        last.filter(|_| !is_open)
    }

    fn fail_step<T>(&mut self) -> Option<T> {
        self.fail(format!("a task failed while {}", self.plan.progress.step))
    }

    fn fail<T>(&mut self, why: String) -> Option<T> {
        self.plan.state = JobState::Failed(why);
        None
    }
}

fn portions(units: u32, tasks_max: u32) -> impl Iterator<Item = Portion> {
    let count = NonZeroU32::new(units.min(tasks_max)).unwrap_or(NonZeroU32::MIN);
    (0..count.get()).map(move |index| Portion { index, count })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Ended;
    use imgcalc_shared::digest::Digest;
    use std::num::NonZeroU64;

    fn object() -> ObjectRef {
        ObjectRef {
            key: "key".into(),
            bytes: 0,
            digest: Digest::of(b""),
        }
    }

    /// Round 4 was left by an earlier run, and round 5 has only an unusable file.
    fn outcome(step: &ConversionStep, has_images: bool) -> ConversionOutcome {
        match *step {
            ConversionStep::Plan { turn } => ConversionOutcome::Planned(ConversionRound {
                round: 4 + turn,
                units: if turn == 0 { 300 } else { 1 },
                images: None,
                is_mixed: true,
                is_resumed: turn == 0,
            }),
            ConversionStep::Read { .. } => ConversionOutcome::Read { images: 2, errors: 1 },
            ConversionStep::Count { round } => ConversionOutcome::Counted {
                parts: if round == 4 { 3 } else { 0 },
            },
            ConversionStep::Mix { .. } | ConversionStep::End { .. } => ConversionOutcome::Done,
            ConversionStep::Close { ref rounds } => {
                assert_eq!(rounds, &[4, 5]);
                ConversionOutcome::Closed {
                    images: 9,
                    errors: 1,
                    has_images,
                    summary: object(),
                }
            }
        }
    }

    /// Returns the number of tasks in each step, and the last plan.
    fn simulate(
        tasks_max: u32,
        execute: impl Fn(&ConversionStep) -> Option<ConversionOutcome>,
    ) -> (Vec<usize>, JobPlan) {
        let run = JobRun {
            base: "s3://out".into(),
            request: object(),
            number: NonZeroU64::MIN,
        };
        let conversion = Conversion {
            run,
            source: "/in".into(),
            out: "s3://out".into(),
            name: "d".into(),
        };
        let mut results: Vec<(Task, Ended)> = Vec::new();
        let mut widths = Vec::new();
        for _ in 0..20 {
            let plan = conversion.plan(
                &|task| {
                    results
                        .iter()
                        .find(|(known, _)| known == task)
                        .map(|(_, ended)| ended)
                },
                tasks_max,
            );
            if plan.state != JobState::Running {
                return (widths, plan);
            }
            widths.push(plan.progress.step_tasks);
            for task in &plan.tasks[results.len()..] {
                let Task::Conversion(ConversionTask { step, .. }) = task else {
                    panic!("{task}")
                };
                let outcome = execute(step).map(|found| Outcome::Conversion { found });
                assert!(outcome.iter().all(|outcome| task.accepts(outcome)));
                results.push((
                    task.clone(),
                    Ended {
                        order: 0,
                        took: None,
                        outcome,
                    },
                ));
            }
        }
        panic!("it does not end");
    }

    #[test]
    fn a_resumed_round_is_followed_by_another_and_steps_may_have_more_than_255_tasks() {
        let (widths, plan) = simulate(1000, |step| Some(outcome(step, true)));
        assert_eq!(widths, [1, 300, 1, 3, 1, 1, 1, 1, 1, 1]);
        assert_eq!(
            (plan.state, plan.progress.images_total),
            (JobState::Done, Some(9))
        );
        assert_eq!(simulate(1, |step| Some(outcome(step, true))).0, [1; 10]);
    }

    #[test]
    fn an_abandoned_task_and_a_source_without_usable_images_are_failures() {
        let is_abandoned =
            |step: &ConversionStep| matches!(step, ConversionStep::Mix { portion, .. } if portion.index == 0);
        let (_, plan) = simulate(2, |step| (!is_abandoned(step)).then(|| outcome(step, true)));
        assert_eq!(
            plan.state,
            JobState::Failed("a task failed while mixing parts".into())
        );
        assert_eq!((plan.progress.images, plan.progress.errors), (4, 2));
        let (_, plan) = simulate(2, |step| Some(outcome(step, false)));
        assert_eq!(plan.state, JobState::Failed("there is no usable image".into()));
    }
}
