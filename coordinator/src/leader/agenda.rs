//! The plan of a build, in the form from which the leader assigns work.
//!
//! A plan follows from results alone, and deriving it takes time proportional to its number of tasks. Most
//! results do not change the set of tasks: one task is done, and tasks that were waiting for it become ready. In
//! this case the agenda is updated in place, at the cost of a look-up. A result in a search over hyper-parameters advances
//! the search, which adds tasks. Other results may change the set of tasks in any way: the last result of a stage, a
//! result in a search over nets, or a late result for a quarantined task. Then [`Agenda::commit`] returns true, and the
//! plan is derived again.

#[cfg(test)]
mod tests;

use imgcalc_planning::plan::{Pace, Plan, Planned, Readiness, Results, Resumable, Stage};
use imgcalc_shared::task::TaskId;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// See the module documentation.
#[derive(Debug)]
pub(super) struct Agenda {
    /// In the order of the plan, followed by those that a search has added since.
    tasks: Vec<Planned>,
    at: BTreeMap<TaskId, usize>,
    /// For each task that has not ended: the indices of the tasks that are waiting for it.
    dependants: BTreeMap<TaskId, Vec<usize>>,
    /// For each task: how many of the tasks that it depends on have not ended.
    awaits: Vec<usize>,
    /// Profiles that are ready and not leased. They have their own queue because few workers may take one.
    profiles: BTreeSet<Urgency>,
    /// All other tasks that are ready and not leased.
    work: BTreeSet<Urgency>,
    /// Number of tasks that have not ended, by stage.
    left: BTreeMap<Stage, usize>,
    /// Number of ended tasks, and the expected total.
    counts: (usize, usize),
    /// The search over hyper-parameters, if it is running.
    trials: Option<Box<dyn Resumable>>,
    trials_unknown: usize,
    pace: Pace,
    /// Number of tasks that would soon be ready, and when this was derived, in ms since 1970.
    pub(super) foreseen: Option<(u64, usize)>,
}

/// Sorts by longest path first, then by the order of the plan. The bits of non-negative
/// floats sort as the floats do.
type Urgency = (Reverse<u64>, Stage, usize);

impl Agenda {
    /// The plan must follow from these results. `free` returns whether a task is not leased.
    pub(super) fn of(plan: Plan, results: &dyn Results, free: impl Fn(&TaskId) -> bool) -> Agenda {
        let counts = plan.counts();
        Agenda {
            trials_unknown: plan.unplanned(Stage::Trials),
            trials: plan.resumable,
            ..Agenda::of_tasks(plan.tasks, counts, results, free)
        }
    }

    /// An agenda without a search over hyper-parameters. That of a job holds only the present step, but `counts` all tasks.
    pub(super) fn of_tasks(
        tasks: Vec<Planned>,
        counts: (usize, usize),
        results: &dyn Results,
        free: impl Fn(&TaskId) -> bool,
    ) -> Agenda {
        let mut agenda = Agenda {
            at: (0..).zip(&tasks).map(|(at, planned)| (planned.id, at)).collect(),
            dependants: BTreeMap::new(),
            awaits: vec![0; tasks.len()],
            profiles: BTreeSet::new(),
            work: BTreeSet::new(),
            left: BTreeMap::new(),
            counts,
            trials: None,
            trials_unknown: 0,
            pace: Pace::default(),
            foreseen: None,
            tasks,
        };
        agenda.connect();
        for at in 0..agenda.tasks.len() {
            agenda.count(at, results, &free);
        }
        agenda
    }

    /// Counts a new task if it has not ended, and queues it if it can start.
    fn count(&mut self, at: usize, results: &dyn Results, free: impl Fn(&TaskId) -> bool) {
        if self.tasks[at].has_ended() {
            return self.learn(at, results);
        }
        let planned = &self.tasks[at];
        *self.left.entry(planned.stage).or_default() += 1;
        if planned.status == Readiness::Ready && free(&planned.id) {
            self.queue(at);
        }
    }

    /// Learns how long a task took, if it has a result.
    fn learn(&mut self, at: usize, results: &dyn Results) {
        let planned = &self.tasks[at];
        let ended = results.ended(&planned.id).filter(|ended| ended.outcome.is_some());
        if let Some((_, took)) = ended.and_then(|ended| ended.took.as_ref()) {
            self.pace.note(planned, Duration::from_millis(took.device_ms()));
        }
    }

    pub(super) fn tasks(&self) -> &[Planned] {
        &self.tasks
    }

    pub(super) fn task(&self, id: &TaskId) -> Option<&Planned> {
        self.at.get(id).map(|at| &self.tasks[*at])
    }

    /// How long its tasks take.
    pub(super) fn pace(&self) -> &Pace {
        &self.pace
    }

    /// Expected time until a task ends, given that it has been running for `so_far`; `None` if nothing is known about it.
    pub(super) fn ends_in(&self, task: &TaskId, so_far: Duration) -> Option<Duration> {
        let planned = &self.tasks[*self.at.get(task)?];
        self.pace.left(planned, so_far)
    }

    /// Number of ended tasks, and the expected total.
    pub(super) fn counts(&self) -> (usize, usize) {
        self.counts
    }

    /// Number of trials that a search may still start: see [`Plan::unplanned`].
    pub(super) fn trials_unknown(&self) -> usize {
        self.trials_unknown
    }

    /// Number of tasks in a stage that have not ended.
    pub(super) fn left(&self, stage: Stage) -> usize {
        self.left.get(&stage).copied().unwrap_or(0)
    }

    /// Whether the plan contains a task.
    pub(super) fn wants(&self, task: &TaskId) -> bool {
        self.at.contains_key(task)
    }

    /// Tasks that are ready and not leased, most urgent first: profiles, then all others.
    pub(super) fn ready(&self) -> [impl Iterator<Item = &Planned>; 2] {
        [&self.profiles, &self.work].map(|queue| queue.iter().map(|(.., at)| &self.tasks[*at]))
    }

    /// Marks a task as leased.
    pub(super) fn take(&mut self, task: &TaskId) {
        if let Some(&at) = self.at.get(task) {
            self.dequeue(at);
        }
    }

    /// Marks a task as no longer leased; it has no result.
    pub(super) fn give_back(&mut self, task: &TaskId) {
        if let Some(&at) = self.at.get(task)
            && self.tasks[at].status == Readiness::Ready
        {
            self.queue(at);
        }
    }

    /// Marks a task as done. Returns whether the plan must be derived again. `free` returns whether a task is not
    /// leased.
    #[must_use]
    pub(super) fn commit(
        &mut self,
        task: &TaskId,
        results: &dyn Results,
        free: impl Fn(&TaskId) -> bool,
    ) -> bool {
        let Some(&at) = self.at.get(task) else {
            return false;
        };
        match self.tasks[at].status {
            Readiness::Done => return false,
            // The plan leaves out tasks that depend on a quarantined one; now they are possible again.
            Readiness::Quarantined => return true,
            Readiness::Blocked | Readiness::Ready => {}
        }
        self.dequeue(at);
        self.tasks[at].status = Readiness::Done;
        self.counts.0 += 1;
        self.learn(at, results);
        for dependant in self.dependants.remove(task).unwrap_or_default() {
            self.awaits[dependant] -= 1;
            let planned = &mut self.tasks[dependant];
            if self.awaits[dependant] == 0 && planned.status == Readiness::Blocked {
                planned.status = Readiness::Ready;
                self.queue(dependant);
            }
        }
        let left = self.left.entry(self.tasks[at].stage).or_default();
        *left -= 1;
        let was_last = *left == 0;
        if self.tasks[at].stage.is_resumed() {
            !self.resume(results, free)
        } else {
            was_last || self.tasks[at].decides
        }
    }

    /// Continues the search over hyper-parameters and adds the tasks that it decides on. Returns false if the
    /// plan must be derived again instead.
    fn resume(&mut self, results: &dyn Results, free: impl Fn(&TaskId) -> bool) -> bool {
        let Some(mut trials) = self.trials.take() else {
            return false;
        };
        for planned in trials.resume(results) {
            match self.at.get(&planned.id) {
                // Another trial at the same point.
                Some(&at) if self.tasks[at].stage == Stage::Trials => continue,
                // It belongs to another stage. From now on, its result also determines how the search continues.
                Some(_) => return false,
                None => {}
            }
            // A search continues from trainings that have ended, so only columns or lost weights can be missing.
            if planned.status == Readiness::Blocked || results.is_lost(&planned.id) {
                return false;
            }
            let at = self.tasks.len();
            self.counts.1 += 1;
            self.counts.0 += usize::from(planned.has_ended());
            self.at.insert(planned.id, at);
            self.awaits.push(0);
            self.tasks.push(planned);
            self.count(at, results, &free);
        }
        self.counts.1 -= self.trials_unknown - trials.unplanned();
        self.trials_unknown = trials.unplanned();
        let goes_on = !trials.is_over();
        self.trials = Some(trials);
        goes_on
    }

    /// Records the dependencies between tasks.
    fn connect(&mut self) {
        for (at, planned) in self.tasks.iter().enumerate() {
            for need in &planned.needs {
                let needed = self.at.get(need).map(|at| &self.tasks[*at]);
                if needed.is_some_and(|needed| !needed.has_ended()) {
                    self.dependants.entry(*need).or_default().push(at);
                    self.awaits[at] += 1;
                }
            }
        }
    }

    fn queue(&mut self, at: usize) {
        let urgency = self.urgency(at);
        self.queue_of(at).insert(urgency);
    }

    fn dequeue(&mut self, at: usize) {
        let urgency = self.urgency(at);
        self.queue_of(at).remove(&urgency);
    }

    fn queue_of(&mut self, at: usize) -> &mut BTreeSet<Urgency> {
        match self.tasks[at].task.is_profile() {
            true => &mut self.profiles,
            false => &mut self.work,
        }
    }

    fn urgency(&self, at: usize) -> Urgency {
        (Reverse(self.tasks[at].path.to_bits()), self.tasks[at].stage, at)
    }

    #[cfg(any(test, debug_assertions))]
    pub(super) fn statuses(&self) -> impl Iterator<Item = (TaskId, Readiness)> {
        let mut tasks: Vec<&Planned> = self.tasks.iter().collect();
        tasks.sort_by_key(|planned| planned.stage);
        tasks.into_iter().map(|planned| (planned.id, planned.status))
    }
}
