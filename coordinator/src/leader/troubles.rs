//! Problems that keep a worker from doing tasks that others can do, such as a disk that is not mounted.
//!
//! The problem lies with the worker, not the task. For a while, the worker gets none of the affected tasks, and other
//! workers do them. Then it tries one again. A restarted worker begins with a clean record.

use super::request::WorkerId;
use crate::view::{Scope, Trouble};
use imgcalc_shared::task::{Failure, FailureClass, TaskId};
use std::collections::BTreeMap;

/// How long a worker gets no tasks for a base, or none at all, after the first failure, in ms. It doubles with each
/// further failure.
const PAUSE_MS: u64 = 10_000;
const PAUSE_MS_MAX: u64 = 600_000;

/// The troubles of all workers, by name.
#[derive(Debug, Default)]
pub(super) struct Troubles(BTreeMap<String, Vec<Noted>>);

#[derive(Debug)]
struct Noted {
    process: u32,
    /// Number of failures in a row.
    times: u32,
    trouble: Trouble,
}

/// An attempt that failed or succeeded.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tried<'a> {
    pub(super) worker: &'a WorkerId,
    pub(super) task: TaskId,
    pub(super) has_model: bool,
    /// URL of the base that holds the task's data.
    pub(super) base: &'a str,
}

impl Troubles {
    /// Records a failure. `second_opinion_ms` is how long a task that failed here waits for another worker.
    pub(super) fn failed(&mut self, tried: Tried, failure: &Failure, second_opinion_ms: u64, at_ms: u64) {
        let scope = match failure.class {
            FailureClass::Preempted | FailureClass::WorkerLost | FailureClass::Numeric => return,
            FailureClass::Storage => Scope::Base(tried.base.into()),
            FailureClass::Machine => Scope::All,
            FailureClass::OutOfMemory | FailureClass::BadData | FailureClass::Application => {
                Scope::Task(tried.task)
            }
        };
        // Only models need ONNX Runtime and Python. If more is wrong, the next other task shows it.
        let only_models = scope == Scope::All && tried.has_model;
        let of_worker = self.0.entry(tried.worker.name.clone()).or_default();
        let is_over =
            |noted: &Noted| matches!(noted.trouble.scope, Scope::Task(_)) && noted.trouble.until_ms <= at_ms;
        of_worker.retain(|noted| noted.process == tried.worker.process && !is_over(noted));
        let before = of_worker
            .iter()
            .position(|noted| noted.trouble.scope == scope && noted.trouble.only_models == only_models);
        let before = before.map(|at| of_worker.remove(at));
        let times = before.as_ref().map_or(0, |before| before.times) + 1;
        let pause_ms = match scope {
            Scope::Task(_) => second_opinion_ms,
            Scope::Base(_) | Scope::All => PAUSE_MS
                .saturating_mul(1 << (times - 1).min(16))
                .min(PAUSE_MS_MAX),
        };
        let trouble = Trouble {
            scope,
            only_models,
            what: failure.to_string(),
            since_ms: before.map_or(at_ms, |before| before.trouble.since_ms),
            until_ms: at_ms + pause_ms,
        };
        let process = tried.worker.process;
        of_worker.push(Noted {
            process,
            times,
            trouble,
        });
    }

    /// Records a success, which shows that the worker can do such tasks. `reads` says whether the task needs
    /// the base at all.
    pub(super) fn completed(&mut self, tried: Tried, reads: bool) {
        for (name, of_worker) in &mut self.0 {
            let is_here = *name == tried.worker.name;
            of_worker.retain(|noted| match &noted.trouble.scope {
                Scope::Task(task) => *task != tried.task,
                Scope::Base(base) => !(is_here && reads && base == tried.base),
                Scope::All => !is_here || (noted.trouble.only_models && !tried.has_model),
            });
        }
        self.0.retain(|_, of_worker| !of_worker.is_empty());
    }

    /// Forgets the troubles of earlier processes with the same name.
    pub(super) fn restarted(&mut self, worker: &WorkerId) {
        if let Some(of_worker) = self.0.get_mut(&worker.name) {
            of_worker.retain(|noted| noted.process == worker.process);
        }
    }

    /// Whether a worker must not get this task at present.
    pub(super) fn keep_from(
        &self,
        worker: &str,
        task: &TaskId,
        base: &str,
        has_model: bool,
        now_ms: u64,
    ) -> bool {
        let mut troubles = self.of(worker);
        troubles.any(|trouble| now_ms < trouble.until_ms && trouble.concerns(task, base, has_model))
    }

    /// The troubles of a worker.
    pub(super) fn of(&self, worker: &str) -> impl Iterator<Item = &Trouble> {
        let of_worker = self.0.get(worker).into_iter().flatten();
        of_worker.map(|noted| &noted.trouble)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::digest::Digest;

    fn id(process: u32) -> WorkerId {
        let name = "w".to_string();
        WorkerId { name, process }
    }

    fn task(number: u8) -> TaskId {
        TaskId(Digest::of(&[number]))
    }

    #[test]
    fn a_failure_keeps_the_worker_from_what_it_concerns_until_the_pause_ends_or_a_success_or_a_restart() {
        use FailureClass::*;
        let none = [false; 3];
        // Whether the worker is kept from the same task, another task on the same base, and a task on another base.
        let cases = [
            (Preempted, none),
            (WorkerLost, none),
            (Numeric, none),
            (OutOfMemory, [true, false, false]),
            (BadData, [true, false, false]),
            (Application, [true, false, false]),
            (Storage, [true, true, false]),
            (Machine, [true, true, true]),
        ];
        for (class, expected) in cases {
            let worker = id(1);
            let tried = Tried {
                worker: &worker,
                task: task(1),
                has_model: false,
                base: "one",
            };
            let failed = || {
                let mut troubles = Troubles::default();
                troubles.failed(tried, &Failure::new(class, "why"), PAUSE_MS, 0);
                troubles
            };
            let kept = |troubles: &Troubles, now_ms| {
                [(1, "one"), (2, "one"), (3, "two")]
                    .map(|(number, base)| troubles.keep_from("w", &task(number), base, false, now_ms))
            };
            let mut troubles = failed();
            assert_eq!(kept(&troubles, PAUSE_MS - 1), expected, "{class}");
            assert_eq!(kept(&troubles, PAUSE_MS), none, "{class}: it may try again");
            assert!(!troubles.keep_from("other", &task(1), "one", false, 0));
            troubles.restarted(&worker);
            assert_eq!(
                kept(&troubles, 0),
                expected,
                "{class}: the same process registers again"
            );
            troubles.restarted(&id(2));
            assert_eq!(kept(&troubles, 0), none, "{class}: a new process");
            let mut troubles = failed();
            troubles.completed(tried, true);
            assert_eq!(kept(&troubles, 0), none, "{class}: a success");
        }
    }

    #[test]
    fn a_worker_that_cannot_run_a_model_still_gets_other_tasks() {
        let worker = id(1);
        let tried = |has_model| Tried {
            worker: &worker,
            task: task(1),
            has_model,
            base: "one",
        };
        let kept = |troubles: &Troubles| {
            [true, false].map(|has_model| troubles.keep_from("w", &task(2), "two", has_model, 0))
        };
        let mut troubles = Troubles::default();
        troubles.failed(tried(true), &Failure::machine("no runtime"), 0, 0);
        assert!(!troubles.of("w").any(|trouble| trouble.keeps_from_all(0)));
        troubles.completed(tried(false), true);
        assert_eq!(kept(&troubles), [true, false]);
        troubles.completed(tried(true), true);
        assert_eq!(kept(&troubles), [false, false]);
    }

    #[test]
    fn pauses_grow_and_the_first_failure_is_remembered() {
        let (worker, mut troubles, mut now_ms) = (id(1), Troubles::default(), 5);
        let tried = Tried {
            worker: &worker,
            task: task(1),
            has_model: false,
            base: "one",
        };
        let mut pauses = Vec::new();
        for _ in 0..9 {
            troubles.failed(tried, &Failure::storage("not mounted"), 0, now_ms);
            let trouble = troubles.of("w").next().unwrap();
            assert_eq!(trouble.since_ms, 5);
            pauses.push(trouble.until_ms - now_ms);
            now_ms = trouble.until_ms;
        }
        assert_eq!(pauses[..3], [PAUSE_MS, 2 * PAUSE_MS, 4 * PAUSE_MS]);
        assert_eq!(pauses[8], PAUSE_MS_MAX);
    }
}
