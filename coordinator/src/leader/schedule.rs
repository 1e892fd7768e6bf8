//! Decisions that follow from time and new results: new plans, work for waiting workers, and more slots for
//! searches.

#[cfg(test)]
mod tests;

use super::agenda::Agenda;
use super::core::Core;
use super::held::Held;
use super::request::{Lease, WorkReply};
use crate::ledger::{BuildPhase, Command, Effect, Ending};
use imgcalc_planning::build::{Amendment, BuildId};
use imgcalc_planning::placement::{Busy, Last, Problem, Ready, Share, Worker, place};
use imgcalc_planning::plan::{Planned, Results};
use imgcalc_planning::search::PARALLEL_MAX;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::task::{Start, Task, TaskId, Versions};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Maximum number of plans derived per turn. One takes about 10 ms for a build with a thousand trainings, and
/// the leader must send its heartbeats to the other peers in between.
const PLANS_PER_TURN: usize = 4;

impl Core {
    pub(super) fn is_running(&self, build: &BuildId) -> bool {
        self.state
            .builds()
            .get(build)
            .is_some_and(|state| state.phase == BuildPhase::Running)
    }

    /// Whether a running build wants a task: the build it was leased for, or any other. While a plan is
    /// missing the answer is yes, because that plan may contain the task.
    pub(super) fn is_wanted(&self, task: TaskId) -> bool {
        self.agendas
            .iter()
            .any(|(id, agenda)| agenda.wants(&task) && self.is_running(id))
            || self.unplanned().any(|build| self.is_running(build))
    }

    pub(super) fn running_agendas(&self) -> impl Iterator<Item = (&BuildId, &Agenda)> {
        self.agendas
            .iter()
            .filter(|(id, _)| self.is_running(id) && !self.set_aside.contains(*id))
    }

    /// Builds that have not ended and whose plan must be derived again.
    pub(super) fn unplanned(&self) -> impl Iterator<Item = &BuildId> {
        let builds = self.state.builds().iter();
        let open = builds.filter(|(_, state)| !matches!(state.phase, BuildPhase::Ended { .. }));
        open.map(|(id, _)| id).filter(|id| !self.agendas.contains_key(id))
    }

    /// Derives missing plans, at most [`PLANS_PER_TURN`], and ends running builds that have nothing left to do.
    /// Returns the number of plans.
    pub(super) fn replan(&mut self, now_ms: u64) -> usize {
        let mut unplanned: Vec<BuildId> = self.unplanned().cloned().collect();
        // Only running builds can keep workers waiting.
        unplanned.sort_by_key(|id| !self.is_running(id));
        unplanned.truncate(PLANS_PER_TURN);
        let count = unplanned.len();
        for id in unplanned {
            self.migrate(&id);
            let Some(made) = self.state.plan(&id) else {
                self.replan_job(&id, now_ms);
                continue;
            };
            self.store_answer(&id, &made);
            if made.complete && self.is_running(&id) {
                let ending = made.refused.clone().map_or(Ending::Done, Ending::Refused);
                self.finish(&id, ending, made.tasks.len(), now_ms);
            } else {
                let agenda = Agenda::of(made, &self.state, |task| self.state.is_free(task));
                self.agendas.insert(id, agenda);
            }
        }
        #[cfg(debug_assertions)]
        self.check_agendas();
        count
    }

    /// Ends a running build that has this many tasks.
    pub(super) fn finish(&mut self, id: &BuildId, ending: Ending, tasks: usize, now_ms: u64) {
        self.settle_bill(now_ms);
        self.propose(Command::Finish {
            build: id.clone(),
            ending,
            tasks,
            at_ms: now_ms,
        });
        let phase = &self.state.builds()[id].phase;
        let words = phase
            .reason()
            .map_or(phase.to_string(), |reason| format!("{phase}: {reason}"));
        self.logbook.write(id, "coordinator", &words);
        self.logbook.end(id);
    }

    /// Checks that updated agendas equal freshly derived plans.
    #[cfg(debug_assertions)]
    fn check_agendas(&self) {
        let few = self.state.tasks().len() < 64 && !self.is_idle();
        for (id, agenda) in self.agendas.iter().filter(|_| few) {
            let Some(made) = self.state.plan(id) else {
                continue;
            };
            let planned = made.tasks.iter().map(|planned| (planned.id, planned.status));
            assert!(
                agenda.statuses().eq(planned),
                "the agenda of {id} differs from its plan"
            );
        }
    }

    /// Whether a task may start, or has to wait because it failed a moment ago or its budget cannot pay for it.
    pub(super) fn is_due(&self, task: &TaskId, now_ms: u64) -> bool {
        self.not_before_ms.get(task).is_none_or(|at| *at <= now_ms) && !self.deferred.contains(task)
    }

    /// The distinct versions that these workers run, each with the positions of its workers.
    fn releases<'a>(&self, workers: impl IntoIterator<Item = &'a String>) -> Vec<(&Versions, Vec<usize>)> {
        let mut releases: Vec<(&Versions, Vec<usize>)> = Vec::new();
        for (at, name) in workers.into_iter().enumerate() {
            let versions = &self.workers.known[name].facts.versions;
            match releases.iter_mut().find(|(other, _)| *other == versions) {
                Some((_, positions)) => positions.push(at),
                None => releases.push((versions, vec![at])),
            }
        }
        releases
    }

    /// Whether a release runs the version that a task of a build has.
    pub(super) fn runs(&self, versions: &Versions, build: &BuildId, planned: &Planned) -> bool {
        versions.takes(&planned.task, self.version(build, planned))
    }

    /// Ready tasks by build, enough for these workers. The builds are in order of priority, then of
    /// submission. A task that several builds with the same base want is assigned to the first of them.
    fn ready(&self, workers: &BTreeSet<String>, now_ms: u64) -> Vec<(BuildId, Vec<&Planned>)> {
        let mut builds: Vec<&BuildId> = self.running_agendas().map(|(id, _)| id).collect();
        builds.sort_by_key(|id| {
            let state = &self.state.builds()[*id];
            (Reverse(state.priority), state.submitted_at_ms)
        });
        // A worker may be able to use only one of the bases, so a task counts once for each.
        let mut seen = BTreeSet::new();
        let releases = self.releases(workers);
        let mut of_build = |build: &BuildId| {
            if self.state.job(build).is_some() {
                return self.ready_of_job(build, workers, now_ms);
            }
            let base = self.state.builds()[build].build.base();
            let mut tasks = Vec::new();
            for queue in self.agendas[build].ready() {
                let mut left = workers.len();
                for planned in queue {
                    if left == 0 {
                        break;
                    }
                    let able = releases
                        .iter()
                        .filter(|(versions, _)| self.runs(versions, build, planned))
                        .count();
                    if able > 0 && self.is_due(&planned.id, now_ms) && seen.insert((base, planned.id)) {
                        tasks.push(planned);
                        // A task that may not suit every worker does not count.
                        let has_failed = self.exclusions.failed_on(&planned.id).next().is_some();
                        left -= usize::from(able == releases.len() && !has_failed);
                    }
                }
            }
            tasks
        };
        builds
            .into_iter()
            .map(|build| (build.clone(), of_build(build)))
            .collect()
    }

    pub(super) fn assign(&mut self, now_ms: u64) {
        if !self.workers.any_waits() {
            return;
        }
        let candidates = self.workers.candidates(now_ms);
        let ready = self.ready(&candidates, now_ms);
        let at_hand = || ready.iter().flat_map(|(_, tasks)| tasks);
        if at_hand().next().is_none() {
            return;
        }
        // A profile needs the quietest machine, and a failed task needs a machine on which it has not
        // failed: consider all workers.
        let failed = |task: &TaskId| self.exclusions.failed_on(task).next().is_some();
        let choosy = at_hand().any(|planned| planned.task.is_profile() || failed(&planned.id));
        let names: Vec<&String> = match choosy {
            true => self.workers.known.keys().collect(),
            false => self.workers.neighbours(&candidates).into_iter().collect(),
        };
        let (problem, tasks) = self.problem(&ready, &names, now_ms);
        let granted: Vec<_> = place(&problem)
            .into_iter()
            .map(|placed| {
                let (build, task) = tasks[placed.task];
                let lenders = Vec::from_iter(placed.lenders.iter().map(|&at| names[at].clone()));
                (build.clone(), task.clone(), names[placed.worker].clone(), lenders)
            })
            .collect();
        let mut leases = Vec::new();
        for (build, task, worker, lenders) in granted {
            let lease = self.grant(build, task, &worker, (&lenders, Vec::new()), now_ms);
            leases.extend(lease.map(|lease| (worker, lenders, lease)));
        }
        for (worker, lenders, mut lease) in leases {
            self.fill_seats(&worker, &mut lease, now_ms);
            if let Some(question) = self.workers.take_question(&worker) {
                self.reply(question.reply, Ok(WorkReply::Lease(Box::new(lease))));
            }
            for lender in &lenders {
                if let Some(question) = self.workers.take_question(lender) {
                    self.reply(question.reply, Ok(WorkReply::Lending));
                }
            }
        }
    }

    /// The placement problem, and the tasks by their index in it.
    fn problem<'a>(
        &self,
        ready: &'a [(BuildId, Vec<&'a Planned>)],
        names: &[&String],
        now_ms: u64,
    ) -> (Problem, Vec<(&'a BuildId, &'a Task)>) {
        let mut problem = Problem::default();
        let mut tasks = Vec::new();
        // A thousand workers and their tasks make millions of pairs, too many to check one by one in every turn.
        let releases = self.releases(names.iter().copied());
        let troubles = &self.exclusions.troubles;
        let has_trouble = |at: &usize| troubles.of(names[*at]).next().is_some();
        let troubled: Vec<usize> = (0..names.len()).filter(has_trouble).collect();
        for (index, (build, of_build)) in ready.iter().enumerate() {
            let state = &self.state.builds()[build];
            problem.builds.push(Share {
                priority: state.priority,
                held: self.workers.held.count_of(build),
                served: self.workers.served(build),
            });
            let base: Arc<str> = state.build.base().into();
            let is_kept_away = |at: &usize| {
                self.outages
                    .keeps_from(build, &self.workers.known[names[*at]].facts.id, now_ms)
            };
            let kept_away: Vec<usize> = if self.outages.concern(build) {
                (0..names.len()).filter(is_kept_away).collect()
            } else {
                Vec::new()
            };
            for planned in of_build {
                let task = problem.tasks.len();
                for machine in self.exclusions.failed_on(&planned.id) {
                    let is_on_machine =
                        |name: &&String| self.workers.known[*name].facts.machine[..] == **machine;
                    let workers = names.iter().enumerate().filter(|(_, name)| is_on_machine(name));
                    problem.failed.extend(workers.map(|(at, _)| (task, at)));
                }
                let unable = releases
                    .iter()
                    .filter(|(versions, _)| !self.runs(versions, build, planned))
                    .flat_map(|(_, positions)| positions);
                let has_model = matches!(planned.task, Task::Model(_));
                let kept = troubled
                    .iter()
                    .filter(|at| troubles.keep_from(names[**at], &planned.id, &base, has_model, now_ms));
                problem
                    .excluded
                    .extend(unable.chain(kept).chain(&kept_away).map(|at| (task, *at)));
                problem.tasks.push(Ready::of(planned, index, &base));
                tasks.push((build, &planned.task));
            }
        }
        let index: BTreeMap<&BuildId, usize> = ready.iter().map(|(id, _)| id).zip(0..).collect();
        problem.workers = names
            .iter()
            .map(|name| self.worker(name, &index, now_ms))
            .chain(self.unregistered())
            .collect();
        (problem, tasks)
    }

    /// Processes that hold attempts but have not registered with this leader. They get no tasks, but keep their
    /// machines busy.
    fn unregistered(&self) -> impl Iterator<Item = Worker> {
        let held = self.workers.held.iter().map(|(_, held)| held);
        let unregistered = held.filter(|held| !self.workers.is_registered(&held.worker));
        unregistered.map(|held| Worker {
            machine: held.machine.as_str().into(),
            closed: true,
            busy: Some(Busy::of(held.profile)),
            ..Worker::default()
        })
    }

    fn worker(&self, name: &str, index: &BTreeMap<&BuildId, usize>, now_ms: u64) -> Worker {
        let known = &self.workers.known[name];
        let busy = self.workers.held.of_process(&known.facts.id).next();
        let busy = busy
            .map(|(_, held)| held)
            .or(self.workers.held.borrowing_from(name));
        let busy = busy.map(|held| Busy::of(held.profile));
        // The last task matters only for an idle worker.
        let last = known.finished.as_ref().filter(|_| busy.is_none());
        let last = last.and_then(|finished| {
            Some(Last {
                task: finished.task,
                build: *index.get(&finished.build)?,
                family: finished.family,
            })
        });
        Worker {
            machine: known.facts.machine.clone(),
            hardware: known.facts.hardware.clone(),
            base: known.facts.base.clone(),
            waiting: known.asking.is_some(),
            returning: known.returns(now_ms),
            closed: self.workers.is_draining(name)
                || self.exclusions.is_excluded(&known.facts.machine, now_ms),
            busy,
            last,
            gpu: known.facts.gpu.clone(),
            is_new: known.is_new(now_ms),
        }
    }

    /// Raises the number of slots in a search to the number of workers if workers are idle while all its slots are in
    /// use. Returns whether any search got more.
    pub(super) fn add_slots(&mut self, now_ms: u64) -> bool {
        if !self.workers.any_waits() {
            return false;
        }
        let works = |name: &&String| {
            let mut troubles = self.exclusions.troubles.of(name);
            !self.workers.is_draining(name) && !troubles.any(|trouble| trouble.keeps_from_all(now_ms))
        };
        let open = self.workers.known.keys().filter(works).count();
        let workers = u16::try_from(open).unwrap_or(u16::MAX).min(PARALLEL_MAX);
        let narrow = |id: &&BuildId| self.full_search(id).is_some_and(|slots| slots < workers.into());
        let running = self.running_agendas().map(|(id, _)| id);
        let narrow: Vec<BuildId> = running.filter(narrow).cloned().collect();
        for id in &narrow {
            let slots = Amendment::Slots {
                slots: workers,
                after: 0,
            };
            // Never refused: the build is running and has fewer slots than that.
            let _ = self.amend(id.clone(), slots, now_ms);
        }
        !narrow.is_empty()
    }

    /// Leases a task to a worker, with the GPUs of `lenders`, or `beside` tasks that it has just got.
    pub(super) fn grant(
        &mut self,
        build: BuildId,
        task: Task,
        worker: &str,
        (lenders, beside): (&[String], Vec<TaskId>),
        now_ms: u64,
    ) -> Option<Lease> {
        let known = self.workers.known.get(worker)?;
        let command = Command::Lease {
            task: Box::new(task.clone()),
            build: build.clone(),
            worker: worker.into(),
            process: known.facts.id.process,
            machine: known.facts.machine.to_string(),
            sequence: known.asking.as_ref().map_or(0, |question| question.sequence),
            lenders: lenders.into(),
            beside,
            at_ms: now_ms,
        };
        let Effect::Leased { task: id, token } = self.propose(command) else {
            return None;
        };
        let base = self.state.builds()[&build].build.base().into();
        let gpu_of = |lender: &String| {
            Some(
                self.workers
                    .known
                    .get(lender)?
                    .facts
                    .gpu
                    .as_ref()?
                    .name
                    .to_string(),
            )
        };
        let lease = Lease {
            lent_gpus: lenders.iter().filter_map(gpu_of).collect(),
            beside: Vec::new(),
            id,
            weights: self.first_weights(&task),
            task,
            token,
            base,
            build,
        };
        self.workers.serve(worker, &lease.build, token);
        if let Some((token, held)) = Held::of(id, &self.state.tasks()[&id], now_ms) {
            self.workers.held.insert(token, held);
        }
        Some(lease)
    }

    fn first_weights(&self, task: &Task) -> Option<ObjectRef> {
        let parent = self.state.trained(&task.parent()?)?;
        match task.start() {
            Start::State(_) => parent.state.clone(),
            Start::Weights(_) | Start::Scratch | Start::File(_) => Some(parent.weights.clone()),
        }
    }
}
