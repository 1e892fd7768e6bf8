//! Gives a worker further trainings to run beside the one that placement has chosen for it. Small nets leave most of a GPU idle.

use super::core::Core;
use super::request::Lease;
use imgcalc_planning::plan::Planned;
use imgcalc_shared::task::{FailureClass, Task, TaskId};

impl Core {
    /// Whether it suits, and is not suspected of ending its runner. After any failure but a pre-emption, a task runs alone.
    fn can_share_gpu(&self, task: &Task, id: &TaskId) -> bool {
        let attempts = self
            .state
            .tasks()
            .get(id)
            .into_iter()
            .flat_map(|record| &record.attempts);
        let mut failures = attempts.filter_map(|attempt| attempt.failure.as_ref());
        matches!(task, Task::Train(task) if task.can_share_gpu())
            && failures.all(|failure| failure.class == FailureClass::Preempted)
    }

    /// The worker gets its even share of the build's ready trainings, so that some are left for the workers that will ask next.
    pub(super) fn fill_seats(&mut self, worker: &str, first: &mut Lease, now_ms: u64) {
        let facts = &self.workers.known[worker].facts;
        let is_readable = self.state.format() >= crate::ledger::FORMAT;
        if facts.seats < 2 || !is_readable || !self.can_share_gpu(&first.task, &first.id) {
            return;
        }
        let suits = |planned: &&Planned| {
            self.can_share_gpu(&planned.task, &planned.id)
                && self.is_due(&planned.id, now_ms)
                && self.runs(&facts.versions, &first.build, planned)
                && planned.class().is_none_or(|class| *class == *facts.hardware)
        };
        let queues = self
            .agendas
            .get(&first.build)
            .into_iter()
            .flat_map(|agenda| agenda.ready());
        let ready = Vec::from_iter(queues.flatten().filter(suits));
        let workers = self
            .workers
            .known
            .iter()
            .filter(|(name, known)| known.facts.seats > 1 && !self.workers.is_draining(name));
        let further = (ready.len() / workers.count().max(1)).min(facts.seats - 1);
        for task in Vec::from_iter(ready[..further].iter().map(|planned| planned.task.clone())) {
            let beside = first
                .beside
                .iter()
                .map(|lease| lease.id)
                .chain([first.id])
                .collect();
            first
                .beside
                .extend(self.grant(first.build.clone(), task, worker, (&[], beside), now_ms));
        }
    }
}
