//! Failures of the conversions that clients before version 0.5.0 add to a search. A client has named their places,
//! so a failure says nothing about the worker or the build.
//!
//! A worker that cannot reach a place gets no more tasks of that conversion, and stays free for all others. The conversion is
//! withdrawn once no worker is left for it, or at once if it would fail everywhere.

use super::core::Core;
use super::request::WorkerId;
use crate::ledger::{Attempt, BuildPhase};
use imgcalc_planning::build::{Amendment, BuildId};
use imgcalc_shared::task::{ConvertTask, Failure, FailureClass, Task};

#[derive(Debug, Default)]
pub(super) struct FailingConversions(Vec<Failing>);

#[derive(Debug)]
struct Failing {
    build: BuildId,
    /// Any of its tasks.
    task: ConvertTask,
    unable: Vec<WorkerId>,
    fails_everywhere: bool,
    why: String,
}

impl FailingConversions {
    /// Records a failure if it is that of a conversion, and returns whether it is.
    pub(super) fn note(&mut self, task: &Task, attempt: &Attempt, failure: &Failure) -> bool {
        let Task::Convert(task) = task else {
            return false;
        };
        let fails_everywhere = match failure.class {
            FailureClass::Preempted | FailureClass::WorkerLost | FailureClass::Machine => return false,
            FailureClass::Storage | FailureClass::OutOfMemory => false,
            FailureClass::BadData | FailureClass::Application | FailureClass::Numeric => true,
        };
        let mut failing = Failing {
            build: attempt.build.clone(),
            task: task.clone(),
            unable: vec![WorkerId {
                name: attempt.worker.clone(),
                process: attempt.process,
            }],
            fails_everywhere,
            why: format!("it failed on worker {}: {}", attempt.worker, failure.message),
        };
        for earlier in self.0.extract_if(.., |earlier| earlier.task.is_beside(task)) {
            failing.unable.extend(earlier.unable);
            if earlier.fails_everywhere {
                failing.fails_everywhere = true;
                failing.why = earlier.why;
            }
        }
        self.0.push(failing);
        true
    }

    /// The workers that must not get this task.
    pub(super) fn unable(&self, task: &Task) -> &[WorkerId] {
        let failing = self.0.iter().find(|failing| task.is_beside(&failing.task));
        failing.map_or(&[], |failing| &failing.unable)
    }
}

impl Core {
    pub(super) fn withdraw_conversions(&mut self, now_ms: u64) {
        for failing in std::mem::take(&mut self.exclusions.conversions.0) {
            let Some(conversion) = self.position_of(&failing) else {
                continue;
            };
            if self.is_hopeless(&failing, now_ms) {
                let why = failing.why.clone();
                // Refused only until every peer reads it, and then tried again.
                let _ = self.amend(
                    failing.build.clone(),
                    Amendment::Withdraw { conversion, why },
                    now_ms,
                );
            }
            self.exclusions.conversions.0.push(failing);
        }
    }

    /// The position of its amendment, unless it has been withdrawn or its build is over.
    fn position_of(&self, failing: &Failing) -> Option<usize> {
        let state = self.state.builds().get(&failing.build)?;
        if matches!(state.phase, BuildPhase::Ended { .. }) {
            return None;
        }
        let mut conversions = state.build.search()?.conversions();
        conversions.find_map(|(position, first)| first.is_beside(&failing.task).then_some(position))
    }

    fn is_hopeless(&self, failing: &Failing, now_ms: u64) -> bool {
        let mut tasks = self
            .agendas
            .get(&failing.build)
            .into_iter()
            .flat_map(|agenda| agenda.tasks());
        let Some(open) = tasks.find(|planned| !planned.has_ended() && planned.task.is_beside(&failing.task))
        else {
            return false;
        };
        let build = &self.state.builds()[&failing.build].build;
        let version = self.version(&failing.build, open);
        let has_worker = self.workers.known.values().any(|known| {
            let facts = &known.facts;
            !failing.unable.contains(&facts.id)
                && build.admits(facts.base.as_deref())
                && facts.versions.takes(&open.task, version)
        });
        failing.fails_everywhere || !has_worker && self.knows_all_workers(now_ms)
    }
}
