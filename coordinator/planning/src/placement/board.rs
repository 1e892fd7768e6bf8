//! The state of one placement: machines, shares and claims, updated with every assignment.

use super::{Busy, GpuDemand, Last, Placed, Problem, Ready, Share, Worker};
use imgcalc_shared::format::Family;
use imgcalc_shared::profile::class_serves;
use imgcalc_shared::task::TaskId;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap, HashSet};

pub(super) struct Board<'a> {
    problem: &'a Problem,
    shares: Vec<Share>,
    machines: Vec<Machine>,
    /// Index of the machine of each worker.
    machine_of: Vec<usize>,
    /// See [`Worker::devices`].
    devices: Vec<(bool, u16)>,
    /// Workers that can still get a task.
    free: Vec<usize>,
    /// Whether each worker has a task, or has lent its GPU.
    is_taken: Vec<bool>,
    claims: Claims,
    /// Workers that are about to ask for work, keyed by build and the task they have just finished.
    returning: BTreeMap<(usize, TaskId), usize>,
    pub(super) assignments: Vec<Placed>,
}

#[derive(Clone, Copy, Default)]
struct Machine {
    workers: usize,
    running: usize,
    profiling: bool,
    /// Reserved for profiles.
    reserved: bool,
}

/// How much of what a task needs is still loaded in a worker. Later levels are preferred.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Warmth {
    Cold,
    /// A runner of the same build.
    Runner,
    /// The columns.
    Columns,
    /// The weights to start from.
    Weights,
}

/// Number of unassigned tasks that would reuse what a worker has loaded, by the kind of reuse.
#[derive(Default)]
struct Claims {
    parents: BTreeMap<(usize, TaskId), usize>,
    families: BTreeMap<(usize, Family), usize>,
    builds: BTreeMap<usize, usize>,
}

impl<'a> Board<'a> {
    pub(super) fn of(problem: &'a Problem) -> Board<'a> {
        let mut names: HashMap<&str, usize> = HashMap::new();
        let mut machines: Vec<Machine> = Vec::new();
        let mut machine_of = Vec::with_capacity(problem.workers.len());
        for worker in &problem.workers {
            let at = *names.entry(&worker.machine).or_insert(machines.len());
            if at == machines.len() {
                machines.push(Machine::default());
            }
            machines[at].workers += 1;
            machines[at].running += usize::from(worker.busy.is_some());
            machines[at].profiling |= worker.busy == Some(Busy::Profile);
            machine_of.push(at);
        }
        let workers = || problem.workers.iter().enumerate();
        let is_free = |worker: &Worker| worker.waiting && !worker.closed && worker.busy.is_none();
        let is_returning =
            |worker: &Worker| worker.returning && !worker.waiting && !worker.closed && worker.busy.is_none();
        let mut claims = Claims::default();
        for task in &problem.tasks {
            claims.count(task, |count| *count += 1);
        }
        Board {
            problem,
            shares: problem.builds.clone(),
            machines,
            machine_of,
            devices: problem.workers.iter().map(Worker::devices).collect(),
            free: workers()
                .filter(|(_, worker)| is_free(worker))
                .map(|(at, _)| at)
                .collect(),
            is_taken: workers().map(|(_, worker)| worker.busy.is_some()).collect(),
            claims,
            returning: workers()
                .filter(|(_, worker)| is_returning(worker))
                .filter_map(|(at, worker)| worker.last.map(|last| ((last.build, last.task), at)))
                .collect(),
            assignments: Vec::new(),
        }
    }

    pub(super) fn has_free(&self) -> bool {
        !self.free.is_empty()
    }

    /// Sort key of a build: the smallest is served next.
    pub(super) fn turn(&self, build: usize) -> (usize, u64, usize) {
        (self.shares[build].held, self.shares[build].served, build)
    }

    /// Reserves one machine for the waiting profiles of each hardware class and base, unless a suitable machine is
    /// already profiling or reserved.
    ///
    /// No new work starts on the chosen machine, so it stays the one with the fewest running tasks. The next
    /// round picks it again, or another machine that is no busier, so the profile does get its turn.
    pub(super) fn reserve_machines(&mut self, tasks: &[usize]) {
        let mut seen: HashSet<(Option<&str>, Option<&str>)> = HashSet::new();
        for &task in tasks.iter().filter(|task| self.problem.tasks[**task].exclusive) {
            // Profiles of one class and base fit the same workers, except those with excluded or failed pairs.
            let Ready { hardware, base, .. } = &self.problem.tasks[task];
            if !self.is_particular(task) && !seen.insert((hardware.as_deref(), base.as_deref())) {
                continue;
            }
            let fitting = (0..self.problem.workers.len()).filter(|worker| self.fits(task, *worker));
            let machines: Vec<usize> = fitting.map(|worker| self.machine_of[worker]).collect();
            let served =
                |machine: &usize| self.machines[*machine].profiling || self.machines[*machine].reserved;
            if machines.iter().any(served) {
                continue;
            }
            let least = |machine: &&usize| {
                (
                    self.machines[**machine].running,
                    self.machines[**machine].workers,
                    **machine,
                )
            };
            if let Some(&machine) = machines.iter().min_by_key(least) {
                self.machines[machine].reserved = true;
            }
        }
    }

    /// Assigns a task to the best worker that is available now. Returns false if there is none.
    pub(super) fn assign(&mut self, index: usize) -> bool {
        let task = &self.problem.tasks[index];
        self.claims.count(task, |count| *count -= 1);
        let spared = (task.gpus == GpuDemand::Spare)
            .then(|| self.largest_free())
            .flatten();
        let returning = task
            .parent
            .and_then(|parent| self.returning.get(&(task.build, parent)));
        let returning = returning.filter(|worker| self.fits(index, **worker));
        let beats_waiting = |worker: usize| {
            returning.is_none_or(|other| {
                task.gpus == GpuDemand::Most && self.devices[worker] > self.devices[*other]
            })
        };
        let allowed = self
            .free
            .iter()
            .copied()
            .filter(|&worker| beats_waiting(worker) && self.allows(index, worker));
        // The fewest GPUs missing, and then the fewest left over.
        let fit = |worker: usize| {
            let idle = self.lenders(index, worker).len();
            (task.borrowed_gpus.saturating_sub(idle), idle)
        };
        let best = allowed
            .filter(|&worker| !self.problem.workers[worker].is_new || fit(worker).0 == 0)
            .min_by_key(|&worker| (fit(worker), self.preference(task, worker, spared)));
        let Some(worker) = best else {
            self.claims.count(task, |count| *count += 1);
            return false;
        };
        let mut lenders = self.lenders(index, worker);
        lenders.truncate(task.borrowed_gpus);
        for &taken in lenders.iter().chain([&worker]) {
            self.is_taken[taken] = true;
        }
        self.returning.retain(|_, other| !self.is_taken[*other]);
        let machine = &mut self.machines[self.machine_of[worker]];
        machine.running += 1 + lenders.len();
        machine.profiling |= task.exclusive;
        let served = self.shares.iter().map(|share| share.served).max().unwrap_or(0) + 1;
        let share = &mut self.shares[task.build];
        share.held += 1;
        share.served = served;
        self.free.retain(|free| !self.is_taken[*free]);
        self.assignments.push(Placed {
            task: index,
            worker,
            lenders,
        });
        true
    }

    /// One worker for each idle GPU that this worker could borrow for a task. They need not be asking for work.
    fn lenders(&self, task: usize, worker: usize) -> Vec<usize> {
        let workers = &self.problem.workers;
        let own = workers[worker].gpu.as_ref();
        let Some(own) = own.filter(|_| self.problem.tasks[task].borrowed_gpus > 0) else {
            return Vec::new();
        };
        let group = (0..workers.len()).filter_map(|other| {
            let gpu = workers[other].gpu.as_ref()?;
            (self.machine_of[other] == self.machine_of[worker] && gpu.group == own.group)
                .then_some((other, &gpu.name))
        });
        let in_use = group
            .clone()
            .filter(|&(other, _)| other == worker || self.is_taken[other]);
        let mut names: HashSet<_> = in_use.map(|(_, name)| name).collect();
        let suits =
            |other: usize| workers[other].hardware == workers[worker].hardware && self.could_run(task, other);
        group
            .filter(|&(other, name)| suits(other) && names.insert(name))
            .map(|(other, _)| other)
            .collect()
    }

    /// The free worker that has several GPUs, and more than any other.
    fn largest_free(&self) -> Option<usize> {
        let largest = *self.free.iter().max_by_key(|worker| self.devices[**worker])?;
        let equals = self
            .free
            .iter()
            .filter(|worker| self.devices[**worker] == self.devices[largest]);
        (equals.count() == 1 && self.devices[largest].1 > 1).then_some(largest)
    }

    /// Sort key of a worker for a task: the smallest is best.
    fn preference(&self, task: &Ready, worker: usize, spared: Option<usize>) -> impl Ord + use<> {
        let machine = self.machines[self.machine_of[worker]];
        let last = &self.problem.workers[worker].last;
        let held = last.map_or(Warmth::Cold, |last| Warmth::of(task, &last));
        let claimed = last.map_or(Warmth::Cold, |last| self.claims.on(&last));
        // A profile blocks its machine. Prefer a machine that is already reserved, then one with few workers.
        let silenced = (
            task.exclusive && !machine.reserved,
            if task.exclusive { machine.workers } else { 0 },
        );
        let (has_gpu, count) = self.devices[worker];
        let unsuited = match task.gpus {
            GpuDemand::One => (false, count),
            GpuDemand::Most | GpuDemand::Spare => (!has_gpu, u16::MAX - count),
        };
        (
            silenced,
            spared == Some(worker),
            unsuited,
            Reverse(held),
            claimed,
            worker,
        )
    }

    /// Whether a task may go to a worker at all, now or later.
    fn fits(&self, task: usize, worker: usize) -> bool {
        let pair = (task, worker);
        self.could_run(task, worker)
            && (!self.problem.failed.contains(&pair)
                || (0..self.problem.workers.len()).all(|other| {
                    self.problem.failed.contains(&(task, other)) || !self.could_run(task, other)
                }))
    }

    /// Whether a task has excluded or failed pairs.
    fn is_particular(&self, task: usize) -> bool {
        let pairs = (task, 0)..=(task, usize::MAX);
        self.problem.failed.range(pairs.clone()).next().is_some()
            || self.problem.excluded.range(pairs).next().is_some()
    }

    fn could_run(&self, index: usize, at: usize) -> bool {
        let (task, worker) = (&self.problem.tasks[index], &self.problem.workers[at]);
        let on_hardware = task
            .hardware
            .as_ref()
            .is_none_or(|class| class_serves(&worker.hardware, class));
        let on_base = worker.base.is_none() || task.base.is_none() || worker.base == task.base;
        !worker.closed && on_hardware && on_base && !self.problem.excluded.contains(&(index, at))
    }

    /// Whether a task may go to a worker now.
    fn allows(&self, task: usize, worker: usize) -> bool {
        let machine = self.machines[self.machine_of[worker]];
        let quiet = if self.problem.tasks[task].exclusive {
            machine.running == 0
        } else {
            !machine.profiling && !machine.reserved
        };
        quiet && self.fits(task, worker)
    }
}

impl Warmth {
    fn of(task: &Ready, last: &Last) -> Warmth {
        if last.build != task.build {
            Warmth::Cold
        } else if task.parent == Some(last.task) {
            Warmth::Weights
        } else if last.family.is_some() && task.family == last.family {
            Warmth::Columns
        } else {
            Warmth::Runner
        }
    }
}

impl Claims {
    fn count(&mut self, task: &Ready, change: impl Fn(&mut usize)) {
        if task.exclusive {
            return;
        }
        if let Some(parent) = task.parent {
            change(self.parents.entry((task.build, parent)).or_default());
        }
        if let Some(family) = task.family {
            change(self.families.entry((task.build, family)).or_default());
        }
        change(self.builds.entry(task.build).or_default());
    }

    /// The most that any unassigned task could reuse on a worker that finished `last`.
    fn on(&self, last: &Last) -> Warmth {
        let has_any = |count: Option<&usize>| count.is_some_and(|count| *count > 0);
        let family = last.family.map(|family| (last.build, family));
        if has_any(self.parents.get(&(last.build, last.task))) {
            Warmth::Weights
        } else if has_any(family.and_then(|family| self.families.get(&family))) {
            Warmth::Columns
        } else if has_any(self.builds.get(&last.build)) {
            Warmth::Runner
        } else {
            Warmth::Cold
        }
    }
}
