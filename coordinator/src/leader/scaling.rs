//! What scalers ask for and report: the tasks that are waiting for workers, and the scalers' pools.

use super::core::Core;
use super::held::Held;
use super::request::WorkReply;
use super::workers::KnownWorker;
use crate::view::{Demand, ONLOOKER, PoolView, Waiting, allocation_of};
use imgcalc_cluster::{READY_AFTER, workers_for};
use imgcalc_planning::build::BuildId;
use imgcalc_planning::plan::{Stage, ready_after};
use imgcalc_planning::search::PARALLEL_MAX;
use imgcalc_shared::profile::class_serves;
use imgcalc_shared::task::TaskId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Interval between searches for workers that can shut down, in ms. Each search may derive a plan for every running build.
const RELEASE_MS: u64 = 2_000;

/// The leader does not look ahead in plans with more tasks than this, because deriving one takes too long. While such a
/// build is running, workers exit only after their own idle time.
const FORESIGHT_TASKS_MAX: usize = 2_000;
/// Each running build extends the time for which a forecast is used by this many ms, since only one is derived per turn.
const FORESIGHT_MS_PER_BUILD: u64 = 100;

impl Core {
    /// Answers a scaler that reports its pools.
    pub(super) fn demand(&mut self, scaler: u64, pools: Vec<PoolView>, now_ms: u64) -> Demand {
        let (taken, lost) = if scaler == ONLOOKER {
            Default::default()
        } else {
            let taken = self.pools.report(scaler, pools.clone(), now_ms);
            let served: Vec<&PoolView> = pools.iter().filter(|pool| !taken.contains(&pool.name)).collect();
            self.note_pools(&served, now_ms);
            (taken, self.lose_machines(&served, now_ms))
        };
        let mut workers = self.worker_views();
        workers.retain(|worker| pools.iter().any(|pool| pool.owns(&worker.name)));
        // An idle worker that cannot do a job must not keep other pools from starting workers for it.
        for worker in &mut workers {
            let troubles = self.job_troubles(&worker.name);
            worker.troubles.extend(troubles);
        }
        Demand {
            waiting: self.waiting(now_ms),
            workers,
            hours: self.hours(&pools, now_ms),
            taken,
            lost,
        }
    }

    /// For each pool, the hours that its workers have spent on tasks.
    fn hours(&self, pools: &[PoolView], now_ms: u64) -> BTreeMap<String, f64> {
        let held = self.workers.held.iter().map(|(_, held)| held);
        let running = held.flat_map(|held| {
            let workers = held.lenders.iter().chain([&held.worker.name]);
            workers.map(move |worker| (worker, Duration::from_millis(self.attempt(held).own_ms(now_ms))))
        });
        let ended = self.state.worked_ms().iter();
        let ended = ended.map(|(worker, ms)| (worker, Duration::from_millis(*ms)));
        let mut hours: BTreeMap<String, f64> = BTreeMap::new();
        for (worker, worked) in ended.chain(running) {
            if let Some(pool) = pools.iter().find(|pool| pool.owns(worker)) {
                *hours.entry(pool.name.clone()).or_default() += worked.as_secs_f64() / 3600.0;
            }
        }
        hours
    }

    /// The tasks that could start now if there were workers. Those that are waiting for other tasks do not count.
    pub(super) fn waiting(&self, now_ms: u64) -> Vec<Waiting> {
        // For each class and base, the expected duration of every task.
        let mut tasks: BTreeMap<_, Vec<Option<Duration>>> = BTreeMap::new();
        let mut seen = BTreeSet::new();
        for (id, agenda) in self.running_agendas() {
            let base = self.state.builds()[id].build.base();
            let suits_any_base = self.state.job(id).is_some();
            for planned in agenda.ready().into_iter().flatten() {
                if self.is_due(&planned.id, now_ms) && seen.insert((base, planned.id)) {
                    let of_class = tasks.entry((planned.class(), base, suits_any_base)).or_default();
                    // A training on several GPUs needs a worker for each.
                    of_class.extend(std::iter::repeat_n(
                        agenda.pace().expected(planned),
                        planned.task.gpus().into(),
                    ));
                }
            }
            let trials = self.further_trials(id);
            if trials > 0 {
                let expected = std::iter::repeat_n(agenda.pace().expected_in(Stage::Trials), trials);
                tasks
                    .entry((None, base, suits_any_base))
                    .or_default()
                    .extend(expected);
            }
        }
        let pools = self.pools.views(now_ms);
        let ready_in = pools
            .iter()
            .map(PoolView::ready_after)
            .min()
            .unwrap_or(READY_AFTER);
        let waiting = tasks
            .into_iter()
            .map(|((hardware, base, suits_any_base), tasks)| Waiting {
                hardware: hardware.map(String::from),
                base: base.into(),
                suits_any_base,
                tasks: tasks.len(),
                workers: workers_for(
                    &tasks,
                    &self.free_in(hardware, (!suits_any_base).then_some(base), now_ms),
                    ready_in,
                ),
            });
        waiting.collect()
    }

    /// When the busy workers that can run tasks for this hardware class and base will be free.
    fn free_in(&self, hardware: Option<&str>, base: Option<&str>, now_ms: u64) -> Vec<Option<Duration>> {
        let suits = |held: &&Held| {
            let known = self.workers.known.get(&held.worker.name);
            !self.workers.is_draining(&held.worker.name)
                && known.is_some_and(|known| {
                    hardware.is_none_or(|wanted| class_serves(&known.facts.hardware, wanted))
                        && known
                            .facts
                            .base
                            .as_deref()
                            .zip(base)
                            .is_none_or(|(only, base)| only == base)
                })
        };
        let held = self.workers.held.iter().map(|(_, held)| held).filter(suits);
        held.map(|held| self.ends_in(held, now_ms)).collect()
    }

    /// Expected time until an attempt ends; `None` if nothing is known about such tasks.
    fn ends_in(&self, held: &Held, now_ms: u64) -> Option<Duration> {
        let agenda = self.agendas.get(&held.build)?;
        agenda.ends_in(&held.task, held.so_far(now_ms))
    }

    /// Shuts down temporary workers for which there will be no task before a new worker could replace them. Nobody knows what
    /// will be submitted, so each first stays idle for as long as its pool takes to start one.
    pub(super) fn release_idle(&mut self, now_ms: u64) {
        // The clock may also have been set back.
        if self.released_at_ms.abs_diff(now_ms) < RELEASE_MS {
            return;
        }
        let pools = self.pools.views(now_ms);
        let pool_of = |name: &str| pools.iter().find(|pool| pool.owns(name));
        let stays = |name: &str| pool_of(name).and_then(PoolView::start).unwrap_or_default();
        let (mut idle, others) = self.workers.idle(now_ms, stays);
        let horizon = idle
            .iter()
            .filter_map(|name| pool_of(name))
            .map(PoolView::ready_after)
            .max();
        // A build whose plan is missing may need them.
        if idle.is_empty() || self.unplanned().next().is_some() {
            return;
        }
        let running: Vec<BuildId> = self.running_agendas().map(|(id, _)| id.clone()).collect();
        let mut wanted: usize = 0;
        let mut builds = Vec::new();
        for id in &running {
            // Heartbeats must not wait for the plans of all builds, so the search continues in the next turn.
            let Some(more) = self.wanted_soon(id, horizon.unwrap_or(READY_AFTER), now_ms) else {
                return;
            };
            if more > 0 {
                wanted += more;
                builds.push(id);
            }
        }
        self.released_at_ms = now_ms;
        let others = others
            .iter()
            .filter(|name| self.can_help(name, &builds, now_ms))
            .count();
        idle.sort_by_cached_key(|name| !self.can_help(name, &builds, now_ms));
        let mut spare: BTreeSet<String> = idle.into_iter().skip(wanted.saturating_sub(others)).collect();
        // An allocation is paid for until its last worker has left, so its workers leave together or not at all.
        let staying = self.workers.known.keys().filter(|name| !spare.contains(*name));
        let staying: BTreeSet<&str> = staying.map(|name| allocation_of(name)).collect();
        spare.retain(|name| !staying.contains(allocation_of(name)));
        for name in &spare {
            if let Some(question) = self.workers.take_question(name) {
                let _ = question.reply.send(Ok(WorkReply::Drain));
            }
        }
    }

    /// Number of additional workers that a build can use before a new one would be ready. Returns `None` if a plan had to be
    /// derived to find out; the next call then has the answer.
    fn wanted_soon(&mut self, id: &BuildId, ready_in: Duration, now_ms: u64) -> Option<usize> {
        let agenda = &self.agendas[id];
        let Some(build) = self.state.search(id) else {
            return Some(
                agenda
                    .left(Stage::Job)
                    .saturating_sub(self.workers.held.count_of(id)),
            );
        };
        if agenda.tasks().len() > FORESIGHT_TASKS_MAX {
            return Some(self.workers.known.len());
        }
        let held = self.workers.held.iter().map(|(_, held)| held);
        let running: Vec<&Held> = held.filter(|held| agenda.wants(&held.task)).collect();
        // A task about which nothing is known may take as long again as it already has.
        let ends_soon = |held: &&&Held| {
            let ends_in = self.ends_in(held, now_ms);
            ends_in.unwrap_or(held.so_far(now_ms)) < ready_in
        };
        let ending: BTreeSet<TaskId> = running.iter().filter(ends_soon).map(|held| held.task).collect();
        if let Some((at_ms, ready)) = agenda.foreseen
            && at_ms.abs_diff(now_ms) < RELEASE_MS.max(FORESIGHT_MS_PER_BUILD * self.agendas.len() as u64)
        {
            // Each busy worker is either running one of these tasks or will take one.
            return Some(ready.saturating_sub(running.len()));
        }
        let ready = ready_after(build, &self.state, agenda.tasks(), &ending);
        self.agendas.get_mut(id)?.foreseen = Some((now_ms, ready));
        None
    }

    /// Whether a worker is currently allowed to take the tasks of one of these builds.
    fn can_help(&self, worker: &str, builds: &[&BuildId], now_ms: u64) -> bool {
        let Some(KnownWorker { facts, .. }) = self.workers.known.get(worker) else {
            return false;
        };
        let troubles = self.exclusions.of(worker, &facts.machine);
        builds.iter().any(|id| {
            let build = &self.state.builds()[*id].build;
            build.admits(facts.base.as_deref())
                && !self.outages.keeps_from(id, &facts.id, now_ms)
                && !troubles
                    .iter()
                    .any(|trouble| trouble.keeps_from_base(build.base(), now_ms))
        })
    }

    /// Number of trials that a search would start if there were workers for them.
    fn further_trials(&self, id: &BuildId) -> usize {
        let Some(slots) = self.full_search(id) else {
            return 0;
        };
        let search = self.state.search(id).and_then(|build| build.hyper_search());
        let trials = match search.and_then(|search| search.search.budget.trainings) {
            Some(_) => self.agendas[id].trials_unknown(),
            // A budget in epochs or hours does not determine the number of trials, so workers are added one by one.
            None => 1,
        };
        trials.min(usize::from(PARALLEL_MAX).saturating_sub(slots))
    }

    /// Number of slots in a search, if all of them are in use and it may get more.
    pub(super) fn full_search(&self, id: &BuildId) -> Option<usize> {
        let build = self.state.search(id)?;
        let widens = build.search_hyper().is_some_and(|search| search.widens);
        let slots = build.search_slots().filter(|_| widens)?.now();
        // A search with fewer unfinished tasks than slots is waiting for something else.
        (self.agendas[id].left(Stage::Trials) >= slots).then_some(slots)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::leader::LeaseTerms;
    use crate::leader::logbook::Logbook;
    use crate::leader::request::{Request, WorkerFacts, WorkerId};
    use crate::leader::workers::Workers;
    use crate::leader::workers::{IDLE_MS_MIN, REGISTERED_MS_MIN};
    use crate::ledger::State;
    use imgcalc_planning::build::Build;
    use imgcalc_planning::testing::build;
    use tokio::sync::oneshot;

    pub(in crate::leader) fn worker(name: &str, temporary: bool) -> WorkerFacts {
        WorkerFacts {
            id: WorkerId {
                name: name.into(),
                process: 1,
            },
            machine: "h".into(),
            // The builds are measured on another hardware class.
            hardware: "other".into(),
            base: Some("elsewhere".into()),
            temporary,
            versions: imgcalc_shared::task::Versions::current().clone(),
            gpu: None,
            seats: 1,
        }
    }

    pub(in crate::leader) fn core_with(builds: Vec<Build>) -> Core {
        let mut core = Core::new(State::default(), Logbook::new(None), 1, LeaseTerms::default());
        core.upgrade(crate::ledger::FORMAT);
        for build in builds {
            let (reply, _) = oneshot::channel();
            let submit = Request::Submit {
                build: Box::new(build),
                priority: 0,
                tokens_after: 0,
                reply,
            };
            core.handle(submit, 0);
        }
        core
    }

    /// When the first of these workers is told to shut down, in ms; `None` if that does not happen within a minute.
    fn ends_at_ms(workers: Vec<WorkerFacts>, builds: Vec<Build>) -> Option<u64> {
        ends_in_pools(workers, builds, &[])
    }

    fn ends_in_pools(workers: Vec<WorkerFacts>, builds: Vec<Build>, pools: &[PoolView]) -> Option<u64> {
        let mut core = core_with(builds);
        let mut answers = Vec::new();
        for worker in workers {
            let id = worker.id.clone();
            let (reply, _) = oneshot::channel();
            core.handle(Request::Register { worker, reply }, 0);
            let (reply, answer) = oneshot::channel();
            let ask = Request::Lease {
                worker: id,
                wait: Duration::from_secs(60),
                sequence: 1,
                reply,
            };
            core.handle(ask, 0);
            answers.push(answer);
        }
        (0..59_000).step_by(500).find(|&now_ms| {
            core.demand(1, pools.into(), now_ms);
            core.advance(now_ms);
            let mut answers = answers.iter_mut().map(|answer| answer.try_recv());
            answers.any(|answer| matches!(answer, Ok(Ok(WorkReply::Drain))))
        })
    }

    #[test]
    fn a_temporary_worker_ends_when_nothing_is_left_for_it() {
        let ends_at_ms = |temporary, builds| ends_at_ms(vec![worker("a-1", temporary)], builds);
        assert_eq!(ends_at_ms(false, Vec::new()), None);
        assert_eq!(ends_at_ms(true, Vec::new()), Some(REGISTERED_MS_MIN));
        // Tasks are waiting, so the worker may be needed.
        assert_eq!(ends_at_ms(true, vec![build()]), None);
    }

    #[test]
    fn an_idle_worker_stays_for_as_long_as_its_pool_takes_to_start_one() {
        for (start_seconds, expected) in [
            (1.0, Some(REGISTERED_MS_MIN)),
            (40.0, Some(40_000)),
            (900.0, None),
        ] {
            let pool = PoolView {
                name: "a".into(),
                start_seconds: Some(start_seconds),
                ..PoolView::default()
            };
            assert_eq!(
                ends_in_pools(vec![worker("a-0123456789a", true)], Vec::new(), &[pool]),
                expected
            );
        }
    }

    #[test]
    fn idle_workers_that_cannot_reach_the_base_replace_no_others() {
        let far = (0..64).map(|number| worker(&format!("far-{number}"), false));
        // Initially, these workers outnumber the tasks.
        let near = (0..12).map(|number| WorkerFacts {
            base: None,
            ..worker(&format!("near-{number}"), true)
        });
        assert_eq!(ends_at_ms(far.chain(near).collect(), vec![build()]), None);
    }

    #[test]
    fn a_worker_is_idle_only_since_its_last_task() {
        let mut workers = Workers::default();
        workers.register(worker("a-1", true), 0);
        let ask = |workers: &mut Workers, now_ms| {
            let (reply, _) = oneshot::channel();
            workers.ask("a-1", reply, 0, [now_ms, now_ms]);
        };
        ask(&mut workers, 0);
        workers.take_question("a-1");
        workers.serve("a-1", &build().id(), 1);
        let end = 2 * REGISTERED_MS_MIN;
        ask(&mut workers, end);
        let names = vec!["a-1".to_string()];
        assert_eq!(
            workers.idle(end + IDLE_MS_MIN - 1, |_| Duration::ZERO),
            (Vec::new(), names.clone())
        );
        assert_eq!(
            workers.idle(end + IDLE_MS_MIN, |_| Duration::ZERO),
            (names, Vec::new())
        );
    }

    #[test]
    fn workers_that_share_an_allocation_leave_together() {
        let ends_at_ms = |names: [&str; 2]| {
            let workers = vec![worker(names[0], true), worker(names[1], false)];
            ends_at_ms(workers, Vec::new())
        };
        assert_eq!(ends_at_ms(["a-1.0", "a-2.1"]), Some(REGISTERED_MS_MIN));
        assert_eq!(ends_at_ms(["a-1.0", "a-1.1"]), None);
    }
}
