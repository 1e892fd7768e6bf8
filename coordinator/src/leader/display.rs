//! Running attempts and workers as the leader shows them.

use super::agenda::Agenda;
use super::core::Core;
use super::held::Held;
use crate::view::{Metrics, Overview, RunningAttempt, WorkerView};
use imgcalc_planning::build::BuildId;
use imgcalc_shared::attempt::Warnings;
use imgcalc_shared::task::FailureClass;
use std::collections::{BTreeMap, BTreeSet};

/// A worker that has missed this many heartbeats may be dead, so it is not shown at work. It still keeps its lease.
const MISSED_HEARTBEATS: u32 = 4;

impl Core {
    fn is_overdue(&self, heard_at_ms: u64, now_ms: u64) -> bool {
        u128::from(now_ms.saturating_sub(heard_at_ms))
            > (MISSED_HEARTBEATS * self.terms.heartbeat).as_millis()
    }

    /// The workers that hold a task of this build, and that this leader has waited for in vain.
    pub(super) fn silent_workers(&self, build: &BuildId, now_ms: u64) -> Vec<String> {
        let silent = self
            .attempts_of(build)
            .filter(|held| self.is_overdue(held.heard_at_ms, now_ms));
        silent.map(|held| held.worker.name.clone()).collect()
    }

    pub(super) fn running(&self, build: &BuildId, now_ms: u64) -> Vec<RunningAttempt> {
        let of_build = self
            .attempts_of(build)
            .filter(|held| !self.is_overdue(held.alive_at_ms, now_ms));
        let view = |held: &Held| RunningAttempt {
            what: held.what.clone(),
            worker: held.worker.name.clone(),
            progress: held.progress,
            curve: held.curve.clone(),
            reads: held.reads,
        };
        of_build.map(view).collect()
    }

    pub(super) fn warnings(&self, build: &BuildId) -> Warnings {
        let mut of_build = self.workers.held.iter().filter(|(_, held)| held.build == *build);
        Warnings {
            silent_store: of_build.find_map(|(_, held)| held.silent_store.clone()),
            cpu_fallback: self.cpu_fallbacks.get(build).cloned(),
        }
    }

    pub(super) fn overview(&self, now_ms: u64) -> Overview {
        let known = |build: &BuildId| self.agendas.get(build).map(Agenda::counts);
        let mut workers = self.worker_views();
        for worker in &mut workers {
            let own = self.workers.held.of_worker(&worker.name).map(|(_, held)| held);
            let mut attempts = own.chain(self.workers.held.borrowing_from(&worker.name));
            worker.is_silent =
                worker.task.is_some() && attempts.all(|held| self.is_overdue(held.alive_at_ms, now_ms));
        }
        let mut pools = self.pools.views(now_ms);
        for pool in &mut pools {
            // A scaler counts by the leader's previous answer, in which workers that are gone by now may have held tasks.
            let alive = workers
                .iter()
                .filter(|worker| pool.owns(&worker.name) && !worker.is_silent);
            pool.seen.busy = pool.seen.busy.min(alive.count());
        }
        Overview {
            workers,
            pools,
            term: self.term,
            ..Overview::of(&self.state, known)
        }
    }

    pub(super) fn metrics(&self, now_ms: u64) -> Metrics {
        let mut failures: BTreeMap<FailureClass, usize> = BTreeMap::new();
        let attempts = self.state.tasks().values().flat_map(|record| &record.attempts);
        for failure in attempts.filter_map(|attempt| attempt.failure.as_ref()) {
            *failures.entry(failure.class).or_default() += 1;
        }
        Metrics {
            overview: self.overview(now_ms),
            waiting: self.waiting(now_ms),
            failures,
        }
    }

    /// The registered workers, and those that hold attempts granted by an earlier leader and have not
    /// registered with this one yet.
    pub(super) fn worker_views(&self) -> Vec<WorkerView> {
        let held = &self.workers.held;
        let names: BTreeSet<&String> = self.workers.known.keys().chain(held.workers()).collect();
        let view = |name: &String| {
            let facts = self.workers.known.get(name).map(|known| &known.facts);
            let is_of_process = |held: &&Held| facts.is_none_or(|facts| held.worker == facts.id);
            let task = held.of_worker(name).map(|(_, held)| held).find(is_of_process);
            let id = facts.map(|facts| &facts.id).or(task.map(|held| &held.worker));
            let task = task.or(held.borrowing_from(name));
            let machine = facts.map(|facts| facts.machine.to_string());
            let machine = machine
                .or_else(|| Some(task?.machine.clone()))
                .unwrap_or_default();
            WorkerView {
                name: name.clone(),
                process: id.map(|id| id.process).unwrap_or_default(),
                troubles: self.exclusions.of(name, &machine),
                machine,
                hardware: facts.map(|facts| facts.hardware.to_string()),
                base: facts.and_then(|facts| Some(facts.base.as_ref()?.to_string())),
                task: task.map(|held| held.what.clone()),
                is_silent: false,
                draining: self.workers.is_draining(name),
                reads: self.workers.reads(name),
                versions: facts.map(|facts| facts.versions.clone()),
                left_out: facts.map_or(Vec::new(), |facts| self.left_out(facts)),
            }
        };
        names.into_iter().map(view).collect()
    }
}
