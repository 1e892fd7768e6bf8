//! Retries tasks and removes builds. Both depend on the plans of other builds.

use super::core::{Core, no_build};
use super::request::LeaderError;
use crate::ledger::{BuildPhase, Command, Effect};
use crate::view::Removal;
use imgcalc_planning::build::{Build, BuildId};
use imgcalc_planning::plan::{Plan, Planned, Readiness, Stage};
use imgcalc_shared::task::{Task, TaskId};

impl Core {
    /// Gives quarantined tasks of a build a new failure budget: those whose ids start with `task`, or all except format
    /// measurements once trainings have begun. If there are none, but the plan has grown since the build ended, the build
    /// continues. Returns the number of tasks that can be attempted again.
    pub(super) fn retry(
        &mut self,
        build: &BuildId,
        task: Option<&str>,
        now_ms: u64,
    ) -> Result<usize, LeaderError> {
        let Some(state) = self.state.builds().get(build) else {
            return Err(no_build(build));
        };
        let Some((search, plan)) = state.build.search().zip(self.state.plan(build)) else {
            return self.retry_job(build, task, now_ms);
        };
        let is_given_up = |planned: &&Planned| planned.status == Readiness::Quarantined;
        let given_up: Vec<&Planned> = plan.tasks.iter().filter(is_given_up).collect();
        let is_meant = |planned: &&&Planned| match task {
            Some(start) => planned.id.to_string().starts_with(start),
            None => !disturbs(planned, search, &plan),
        };
        let tasks: Vec<TaskId> = given_up.iter().filter(is_meant).map(|task| task.id).collect();
        let has_ended = matches!(state.phase, BuildPhase::Ended { .. });
        if tasks.is_empty() && task.is_none_or(str::is_empty) && has_ended && !plan.complete {
            self.propose_all(Command::Retry {
                tasks,
                builds: vec![build.clone()],
                at_ms: now_ms,
            });
            self.logbook.write(build, "coordinator", "continues");
            return Ok(plan.tasks.iter().filter(|planned| !planned.has_ended()).count());
        }
        if tasks.is_empty() {
            return Err(LeaderError::Refused(match task {
                None if !given_up.is_empty() => format!(
                    "build {build} has abandoned only measurements of formats ({}); with their times, other formats may be chosen \
                     and trained; retry one anyway with `imgcalc retry {build} --task ID`",
                    given_up.len()
                ),
                None => format!("build {build} has no abandoned task, so there is nothing to retry"),
                Some(task) => {
                    format!("build {build} has no abandoned task whose id starts with {task:?}")
                }
            }));
        }
        for task in &tasks {
            self.not_before_ms.remove(task);
        }
        let builds = self.ended_without(&tasks);
        let effects = self.propose_all(Command::Retry {
            tasks,
            builds,
            at_ms: now_ms,
        });
        if let [Effect::Refused { reason }] = &effects[..] {
            return Err(LeaderError::Refused(reason.clone()));
        }
        let retried = |effect: &&Effect| matches!(effect, Effect::Retried { .. });
        let count = effects.iter().filter(retried).count();
        let words = format!("abandoned tasks to be retried: {count}");
        self.logbook.write(build, "coordinator", &words);
        Ok(count)
    }

    /// Removes builds, with the results that no other build uses. Workers that are still working on them are told to
    /// stop at their next report.
    pub(super) fn remove(
        &mut self,
        builds: &[BuildId],
        dry_run: bool,
        now_ms: u64,
    ) -> Result<Removal, LeaderError> {
        let removal = Removal::of(&self.state, builds).map_err(LeaderError::Refused)?;
        if dry_run {
            return Ok(removal);
        }
        let effect = self.propose(Command::Remove {
            builds: removal.builds.clone(),
            tasks: removal.tasks.clone(),
            at_ms: now_ms,
        });
        if let Effect::Refused { reason } = effect {
            return Err(LeaderError::Refused(reason));
        }
        for task in &removal.tasks {
            self.forget(task);
        }
        for build in builds {
            self.logbook.remove(build);
        }
        Ok(removal)
    }

    /// Drops what is known about a task that is no longer in the ledger.
    pub(super) fn forget(&mut self, task: &TaskId) {
        let held: Vec<u64> = self.workers.held.of_task(task).collect();
        for token in held {
            self.take_held(token);
        }
        self.not_before_ms.remove(task);
        self.exclusions.forget(task);
    }

    /// Whether a task uses the dataset of a build, or no dataset at all.
    fn matches_dataset(&self, task: TaskId, build: &Build) -> bool {
        let record = self.state.tasks().get(&task);
        let dataset = record.and_then(|record| record.task.dataset());
        dataset.is_none_or(|dataset| dataset == build.dataset)
    }

    /// Ended builds whose plans contain one of these tasks. The tasks may have been leased for another build.
    fn ended_without(&self, tasks: &[TaskId]) -> Vec<BuildId> {
        let over = self.state.searches().filter(|(id, build)| {
            matches!(self.state.builds()[*id].phase, BuildPhase::Ended { .. })
                && tasks.iter().any(|task| self.matches_dataset(*task, build))
                && self
                    .state
                    .plan(id)
                    .is_some_and(|plan| plan.tasks.iter().any(|planned| tasks.contains(&planned.id)))
        });
        over.map(|(id, _)| id.clone()).collect()
    }
}

/// Whether this quarantined task measures formats, and trainings have begun without those measurements. If it does
/// succeed, all buckets are recomputed, and other formats may be trained.
fn disturbs(quarantined: &Planned, build: &Build, plan: &Plan) -> bool {
    let measures_formats = match &quarantined.task {
        Task::ProfileFiles(_) => false,
        Task::ProfileExecute(task) => {
            let mut formats = plan.feasible.iter();
            formats.any(|format| build.shape(*format) == task.shape)
        }
        Task::Columns(_)
        | Task::ProfileAccess(_)
        | Task::ProfileTraining(_)
        | Task::Proxies(_)
        | Task::Supernet(_)
        | Task::Train(_)
        | Task::Embed(_)
        | Task::Evaluate(_)
        | Task::Teach(_)
        | Task::Sizes(_)
        | Task::Model(_)
        | Task::Convert(_)
        | Task::Prediction(_)
        | Task::Conversion(_)
        | Task::Score(_)
        | Task::Table(_)
        | Task::ProfileAlternating(_) => quarantined.stage == Stage::Profile,
    };
    measures_formats && !plan.findings.chain().links.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_planning::testing;

    #[test]
    fn only_profiles_of_formats_make_finished_trainings_start_again() {
        let build = testing::build();
        let disturbs = |fails: &dyn Fn(&Task) -> bool| {
            let (plan, _) = testing::run(&build, |_| 0, fails);
            let is_given_up = |planned: &&Planned| planned.status == Readiness::Quarantined;
            disturbs(plan.tasks.iter().find(is_given_up).unwrap(), &build, &plan)
        };
        let of_family = testing::tasks(&build).remove(0);
        assert!(disturbs(&|task: &Task| *task == of_family));
        assert!(!disturbs(&|task: &Task| matches!(task, Task::ProfileFiles(_))));
    }
}
