//! After a failure, a worker may be kept from similar tasks for a while, and a machine gets no work at all if it fails
//! tasks that succeed elsewhere. A new leader derives the excluded workers from the ledger and starts with no excluded
//! machines.

use super::held::Held;
use super::request::WorkerId;
use super::troubles::{Tried, Troubles};
use crate::ledger::{Attempt, State, TaskRecord};
use crate::view::{Scope, Trouble};
use imgcalc_planning::job::TaskRole;
use imgcalc_shared::task::{FailureClass, Task, TaskId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A machine is excluded after this many tasks have failed on it and succeeded elsewhere. A success
/// on the machine resets the count.
const STRIKES_MAX: u32 = 3;
/// How long an excluded machine gets no work, in ms.
const EXCLUDED_MS: u64 = 600_000;
/// A task that has cost a worker this many processes or runners is better tried elsewhere.
const LOST_MAX: usize = 2;

#[derive(Debug)]
pub(super) struct Exclusions {
    pub(super) troubles: Troubles,
    second_opinion_ms: u64,
    machines: Machines,
}

#[derive(Debug, Default)]
struct Machines {
    /// For each task without a result, the machines on which it failed.
    failed: BTreeMap<TaskId, BTreeSet<String>>,
    strikes: BTreeMap<String, u32>,
    until_ms: BTreeMap<String, u64>,
}

/// Whether a failure is a reason to try the task on another machine.
fn suggests_other_machine(class: FailureClass, record: &TaskRecord, worker: &str) -> bool {
    match class {
        FailureClass::Preempted => false,
        // The worker gets no such tasks for a while; other workers on the machine may have no trouble.
        FailureClass::Storage | FailureClass::Machine => false,
        FailureClass::WorkerLost => {
            let lost = record.workers_failed(class).into_iter();
            lost.filter(|name| *name == worker).count() >= LOST_MAX
        }
        FailureClass::OutOfMemory
        | FailureClass::Numeric
        | FailureClass::BadData
        | FailureClass::Application => true,
    }
}

impl Exclusions {
    /// A task that failed on a worker waits this long for another worker.
    pub(super) fn new(second_opinion: Duration) -> Exclusions {
        Exclusions {
            troubles: Troubles::default(),
            second_opinion_ms: second_opinion.as_millis() as u64,
            machines: Machines::default(),
        }
    }

    /// Records how an attempt in the ledger failed, if it did.
    pub(super) fn failed(&mut self, state: &State, task: TaskId, attempt: &Attempt) {
        let (Some(failure), Some(at_ms)) = (&attempt.failure, attempt.failed_at_ms) else {
            return;
        };
        // The failures of a job concern only that job: see `outages`.
        if TaskRole::of(&state.tasks()[&task].task).is_some() {
            return;
        }
        if suggests_other_machine(failure.class, &state.tasks()[&task], &attempt.worker) {
            self.machines.failed(task, &attempt.machine);
        }
        // A removed build leaves behind its attempts at tasks that it shared with others.
        let Some(build_state) = state.builds().get(&attempt.build) else {
            return;
        };
        let tried = Tried {
            worker: &WorkerId {
                name: attempt.worker.clone(),
                process: attempt.process,
            },
            task,
            has_model: matches!(state.tasks()[&task].task, Task::Model(_)),
            base: build_state.build.base(),
        };
        self.troubles
            .failed(tried, failure, self.second_opinion_ms, at_ms);
    }

    pub(super) fn completed(&mut self, state: &State, held: &Held, now_ms: u64) {
        self.machines.completed(held.task, &held.machine, now_ms);
        let Some(build_state) = state.builds().get(&held.build) else {
            return;
        };
        let tried = Tried {
            worker: &held.worker,
            task: held.task,
            has_model: matches!(state.tasks()[&held.task].task, Task::Model(_)),
            base: build_state.build.base(),
        };
        let reads = state.tasks()[&held.task].task.dataset().is_some();
        self.troubles.completed(tried, reads);
    }

    /// Forgets where a task failed.
    pub(super) fn forget(&mut self, task: &TaskId) {
        self.machines.failed.remove(task);
    }

    /// Whether a machine is currently excluded from work.
    pub(super) fn is_excluded(&self, machine: &str, now_ms: u64) -> bool {
        self.machines.is_excluded(machine, now_ms)
    }

    /// Everything that is wrong with a worker or its machine.
    pub(super) fn of(&self, worker: &str, machine: &str) -> Vec<Trouble> {
        let of_machine = self.machines.until_ms.get(machine).map(|until_ms| Trouble {
            scope: Scope::All,
            only_models: false,
            what: format!("{STRIKES_MAX} tasks failed on machine {machine} and succeeded elsewhere"),
            since_ms: until_ms.saturating_sub(EXCLUDED_MS),
            until_ms: *until_ms,
        });
        self.troubles.of(worker).cloned().chain(of_machine).collect()
    }

    /// Machines on which a task failed before; the scheduler prefers others.
    pub(super) fn failed_on(&self, task: &TaskId) -> impl Iterator<Item = &String> {
        self.machines.failed.get(task).into_iter().flatten()
    }
}

impl Machines {
    fn failed(&mut self, task: TaskId, machine: &str) {
        self.failed.entry(task).or_default().insert(machine.into());
    }

    /// Records a success. If the task failed before on other machines, each of them gets a strike.
    fn completed(&mut self, task: TaskId, machine: &str, now_ms: u64) {
        self.strikes.remove(machine);
        self.until_ms
            .retain(|name, until| name != machine || *until > now_ms);
        for other in self.failed.remove(&task).unwrap_or_default() {
            if other == machine {
                continue;
            }
            let strikes = self.strikes.entry(other.clone()).or_default();
            *strikes += 1;
            if *strikes >= STRIKES_MAX {
                tracing::warn!(
                    machine = other,
                    "tasks are failing on this machine but succeeding elsewhere; it will get no work for {} minutes",
                    EXCLUDED_MS / 60_000
                );
                self.strikes.remove(&other);
                self.until_ms.insert(other, now_ms + EXCLUDED_MS);
            }
        }
    }

    fn is_excluded(&self, machine: &str, now_ms: u64) -> bool {
        self.until_ms.get(machine).is_some_and(|until| *until > now_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::digest::Digest;

    fn task(number: u8) -> TaskId {
        TaskId(Digest::of(&[number]))
    }

    #[test]
    fn a_machine_that_fails_tasks_which_succeed_elsewhere_gets_no_work_for_a_while() {
        let mut machines = Machines::default();
        for number in 0..3 {
            assert!(!machines.is_excluded("bad", 0));
            machines.failed(task(number), "bad");
            machines.completed(task(number), "good", 0);
        }
        assert!(machines.is_excluded("bad", EXCLUDED_MS - 1));
        assert!(
            !machines.is_excluded("bad", EXCLUDED_MS),
            "the exclusion has ended"
        );
        assert!(!machines.is_excluded("good", 0));
    }

    #[test]
    fn a_task_that_fails_everywhere_excludes_no_machine() {
        let mut machines = Machines::default();
        for number in 0..9 {
            machines.failed(task(number), "a");
            machines.failed(task(number), "b");
        }
        assert!(!machines.is_excluded("a", 0) && !machines.is_excluded("b", 0));
    }
}
