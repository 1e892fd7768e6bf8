//! One pool: what is known about its workers, and what happens to it at each check.

mod capabilities;
mod ending;
mod lives;
mod roster;

use super::spec::PoolSpec;
use crate::scale::{Demand, HoursBudget, PoolView, Waiting, WorkerView};
use crate::{ClusterError, Decision, Limits, Listed, Provider, QUEUED_MAX, Scaler, Seen, Worker};
use capabilities::Capabilities;
use imgcalc_program::{note, now_ms};
use lives::Lives;
use roster::{Roster, workers_of};
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// If no machine becomes free for this long, the next pools may serve the tasks too.
const PATIENCE: Duration = Duration::from_secs(600);
/// Default of a pool's `idle_seconds`, unless its workers take longer to start.
const IDLE_SECONDS: u32 = 300;

pub struct Pool {
    spec: PoolSpec,
    provider: Box<dyn Provider>,
    scaler: Scaler,
    roster: Roster,
    lives: Lives,
    /// Lost allocations that are still listed, each with the time at which it was last killed.
    killed: BTreeMap<String, Duration>,
    /// Registered workers that have exited according to the provider. The leader has not been told yet.
    gone: Vec<String>,
    /// Start of the period in which workers have been waiting for a machine without any of them getting one.
    queued_since: Option<Duration>,
    /// Start of the period in which the provider has been unable to list its workers.
    unlisted_since: Option<Duration>,
    /// How old the next list may be: zero if it must show what this scaler or another one has just done, and unlimited
    /// while the pool has no workers.
    list_age: Duration,
    /// The spec's `max`, minus the workers that cannot work at present or have left a machine that is still running.
    max: usize,
    /// `None` until their hardware class is known.
    capabilities: Option<Capabilities>,
    /// Whether one of its workers has ever registered.
    has_worked: bool,
    view: PoolView,
    /// The previous message, kept to avoid repeating it.
    last_message: String,
}

/// What a new worker must know about the coordinators.
#[derive(Clone)]
pub struct Coordinators {
    /// Separated by commas.
    pub addresses: String,
    /// Id of their group. Workers carry it in their names, because several groups may use the same cluster. Empty if it is
    /// not known.
    pub group: String,
}

impl Pool {
    pub fn new(spec: PoolSpec, logs: PathBuf) -> Result<Pool, ClusterError> {
        let place = spec.place(logs);
        let hardware = place.hardware_class(spec.threads, spec.devices, &spec.device_env())?;
        let hardware = hardware.or(spec.hardware.clone());
        let view = PoolView {
            name: spec.name.clone(),
            place: place.name().into(),
            hardware: hardware.clone(),
            base: spec.base(),
            threads: Some(spec.threads),
            max: spec.max,
            hours_max: spec.hours,
            price: spec.price,
            workers_per_machine: Some(spec.workers_per_machine).filter(|workers| *workers > 1),
            ..PoolView::default()
        };
        Ok(Pool {
            provider: place.provider()?,
            scaler: Scaler::default(),
            roster: Roster::default(),
            lives: Lives::default(),
            killed: BTreeMap::new(),
            gone: Vec::new(),
            queued_since: None,
            unlisted_since: None,
            list_age: Duration::ZERO,
            max: spec.max,
            capabilities: hardware.map(|hardware| Capabilities {
                hardware,
                earlier: Default::default(),
                base: None,
            }),
            has_worked: false,
            view,
            last_message: String::new(),
            spec,
        })
    }

    pub fn view(&self) -> PoolView {
        PoolView {
            census: self.lives.census(),
            ..self.view.clone()
        }
    }

    /// Records that the leader has the present [`Pool::view`].
    pub fn reported(&mut self) {
        self.lives.forget_past(|name| self.roster.awaits(name));
    }

    /// Lists the workers while no coordinator answers, because their machines are billed all the same.
    pub fn watch(&mut self, coordinators: &Coordinators) {
        if self.lives.are_open() {
            // The next check reports an error that lasts.
            let _ = self.list(true, coordinators);
        }
    }

    /// Takes the workers that exited without telling the coordinators.
    pub fn gone(&mut self) -> Vec<String> {
        std::mem::take(&mut self.gone)
    }

    /// Describes how a worker would be started, and the provider's response to that.
    pub fn preview(&self, coordinators: &Coordinators) -> Result<String, ClusterError> {
        let worker = self.worker(coordinators, Some(self.idle_seconds()));
        self.provider.preview(&worker)
    }

    /// Updates the GPU hours that pools have used. Together they may use `hours_max`.
    pub fn count_hours(pools: &mut [Pool], demand: &Demand, hours_max: Option<f64>) {
        for pool in &mut *pools {
            let hours = demand.hours.get(&pool.spec.name).copied().unwrap_or(0.0);
            pool.view.hours = hours * f64::from(pool.spec.devices);
        }
        let shared = hours_max.map(|hours_max| HoursBudget {
            pools: pools.iter().map(|pool| pool.spec.name.clone()).collect(),
            hours: pools.iter().map(|pool| pool.view.hours).sum(),
            hours_max,
        });
        pools
            .iter_mut()
            .for_each(|pool| pool.view.shared.clone_from(&shared));
    }

    fn is_spent(&self) -> bool {
        self.view.budgets().any(|budget| budget.hours >= budget.hours_max)
    }

    /// Number of workers in each allocation.
    fn size(&self) -> usize {
        self.spec.workers_per_machine.into()
    }

    /// Starts or withdraws workers. Subtracts from `demand` the workers that the pool provides. Returns those that must
    /// shut down because the pool's hours are used up. `met` lists the workers that the leader has reported since the
    /// previous check.
    pub fn step(
        &mut self,
        demand: &mut Demand,
        met: &Mutex<Vec<WorkerView>>,
        coordinators: &Coordinators,
        now: Duration,
    ) -> Vec<String> {
        if demand.taken.contains(&self.spec.name) {
            self.view.paused = Some("another scaler is serving it".into());
            self.say(
                "another `imgcalc scale` serves this pool; this process will take over when the other one exits".into(),
            );
            // The other scaler sees what becomes of the workers that this one has started.
            self.roster = Roster::default();
            self.lives = Lives::default();
            self.list_age = Duration::ZERO;
            return Vec::new();
        }
        if let Some((decision, listed)) = self.decide(demand, met, coordinators, now) {
            self.start(decision.start, coordinators, now);
            self.withdraw(decision.withdraw / self.size(), &listed, &demand.workers);
        }
        let workers = demand
            .workers
            .iter()
            .filter(|worker| self.view.owns(&worker.name));
        let leaving = workers.filter(|worker| self.is_spent() && !worker.draining);
        leaving.map(|worker| worker.name.clone()).collect()
    }

    /// The number of workers that the first [`Pool::step`] would start.
    pub fn would_start(&mut self, demand: &mut Demand, coordinators: &Coordinators) -> usize {
        let decided = self.decide(demand, &Mutex::default(), coordinators, Duration::ZERO);
        decided.map_or(0, |(decision, _)| decision.start.next_multiple_of(self.size()))
    }

    /// Compares the demand with the provider's list. Returns the decision and the list, unless listing fails.
    fn decide(
        &mut self,
        demand: &mut Demand,
        met: &Mutex<Vec<WorkerView>>,
        coordinators: &Coordinators,
        now: Duration,
    ) -> Option<(Decision, Vec<Listed>)> {
        let mut registered = demand.workers.clone();
        registered.retain(|worker| self.view.owns(&worker.name));
        let is_spent = self.is_spent();
        let listed = self.list(!registered.is_empty() || !demand.waiting.is_empty(), coordinators);
        // A worker may register and exit while the provider is preparing its list.
        let mut met = met.lock().unwrap_or_else(PoisonError::into_inner).clone();
        met.retain(|worker| self.view.owns(&worker.name));
        self.meet(&[registered.clone(), met].concat(), now);
        let mut listed = match listed {
            Ok(listed) => listed,
            // Its workers may still be running, so the next pools do not take over their tasks immediately.
            Err(error) => {
                self.pause(format!("its workers cannot be listed: {error}"));
                let since = *self.unlisted_since.get_or_insert(now);
                if !is_spent && now - since < PATIENCE {
                    self.take(demand, now);
                }
                return None;
            }
        };
        self.unlisted_since = None;
        if self.roster.is_empty() && listed.iter().all(|listed| listed.state.has_ended()) {
            self.list_age = Duration::MAX;
        }
        let ended = listed.iter().filter(|listed| listed.state.has_ended());
        let gone = ended.flat_map(|listed| workers_of(&listed.name, &registered));
        self.gone = gone.map(|worker| worker.name.clone()).collect();
        for (name, how) in self.roster.take_failed(&listed, now) {
            match how {
                Some(how) => self.fail(
                    format!("worker {name} ended before it reached a coordinator: {how}"),
                    now,
                ),
                // It may be waiting for a machine where the list does not reach.
                None => self.give_up(&name, "is no longer listed", now),
            }
        }
        self.view.obstacle = obstacle(&listed);
        self.kill_lost(&demand.lost, &listed, now);
        listed.retain(|listed| !self.killed.contains_key(&listed.name));
        self.view.seen = self.observe(&registered, &listed, demand, now);
        for name in self.roster.take_silent(now) {
            // If it cannot be stopped, that is tried again after another 30 minutes.
            self.give_up(&name, "did not reach a coordinator within 30 minutes", now);
        }
        if is_spent {
            self.pause("its hours are used up; its workers are handing their tasks back".into());
        } else {
            self.view.seen.needed = self.take(demand, now);
            if !self.scaler.is_paused(now) {
                self.view.paused = None;
            }
        }
        Some((self.scaler.decide(self.limits(), self.view.seen, now), listed))
    }

    fn list(&mut self, has_work: bool, coordinators: &Coordinators) -> Result<Vec<Listed>, ClusterError> {
        let usual = self.spec.list_interval();
        let age = std::mem::replace(&mut self.list_age, usual);
        let is_needed = has_work || self.limits().min > 0;
        self.list_within(if is_needed { age.min(usual) } else { age }, coordinators)
    }

    /// The allocations of this pool and group, from a list that is no older than `age`.
    fn list_within(
        &mut self,
        age: Duration,
        coordinators: &Coordinators,
    ) -> Result<Vec<Listed>, ClusterError> {
        let asked_at_ms = now_ms();
        let mut listed = self.provider.list_within(age)?;
        // Others may use the same provider, even for a pool of the same name.
        let prefix = self.prefix(coordinators);
        listed.retain(|listed| self.view.owns(&listed.name) && listed.name.starts_with(&prefix));
        let age = self.provider.list_age();
        let at_ms = age.map_or(asked_at_ms, |age| now_ms().saturating_sub(age.as_millis() as u64));
        self.lives.observe(&listed, at_ms);
        Ok(listed)
    }

    /// Learns from the workers that have registered.
    fn meet(&mut self, registered: &[WorkerView], now: Duration) {
        let known = registered.iter().find_map(Capabilities::of);
        if let Some(known) = known {
            self.has_worked = true;
            self.view.base.clone_from(&known.base);
            self.capabilities = Some(known.after(self.capabilities.take()));
        }
        self.view.hardware = self.capabilities.as_ref().map(|known| known.hardware.clone());
        if self.roster.meet(registered, now) {
            self.view.start_seconds = self.roster.start().map(|start| start.as_secs_f64());
            self.scaler.succeeded();
            self.queued_since = None;
        }
    }

    fn observe(
        &mut self,
        registered: &[WorkerView],
        listed: &[Listed],
        demand: &Demand,
        now: Duration,
    ) -> Seen {
        let now_ms = now_ms();
        let waiting = demand.waiting.iter();
        let waiting = waiting.filter(|waiting| waiting.workers > 0 && self.suits(waiting));
        let bases: Vec<&str> = waiting.map(|waiting| waiting.base.as_str()).collect();
        let is_fit = |worker: &&WorkerView| worker.task.is_some() || worker.can_work(&bases, now_ms);
        let busy = registered.iter().filter(|worker| worker.task.is_some()).count();
        let fit = registered.iter().filter(is_fit).count();
        let (seen, departed) = self.roster.count(registered, listed, self.size(), now);
        self.max = self.spec.max.saturating_sub(registered.len() - fit + departed);
        let seen = Seen {
            busy,
            idle: fit - busy,
            ..seen
        };
        self.queued_since = match seen.queued {
            0 => None,
            _ => self.queued_since.or(Some(now)),
        };
        seen
    }

    /// Number of workers that waiting tasks need from this pool. Later pools do not provide these workers as well, unless
    /// this pool has been waiting for machines for a long time or has stopped starting workers because earlier ones
    /// failed.
    fn take(&self, demand: &mut Demand, now: Duration) -> usize {
        let seen = self.view.seen;
        let is_stuck = self.queued_since.is_some_and(|since| now - since >= PATIENCE);
        let served = match is_stuck || self.scaler.is_paused(now) {
            true => seen.idle + seen.starting,
            false => usize::MAX,
        };
        let (mut needed, most) = (0, self.max.saturating_sub(seen.busy));
        for waiting in demand.waiting.iter_mut().filter(|waiting| self.suits(waiting)) {
            let workers = waiting.workers.min(most - needed);
            waiting.workers -= workers.min(served.saturating_sub(needed));
            needed += workers;
        }
        needed
    }

    /// Whether its workers can do the tasks, as far as that is known.
    fn suits(&self, waiting: &Waiting) -> bool {
        self.capabilities
            .as_ref()
            .is_none_or(|known| known.suits(waiting))
    }

    fn limits(&self) -> Limits {
        // A build cannot be submitted until the hardware class that it will be measured on is known.
        let min = match self.capabilities {
            Some(_) => self.spec.min,
            None => self.spec.min.max(1),
        };
        let max = if self.is_spent() { 0 } else { self.max };
        Limits {
            min: min.min(max),
            max,
            queued: QUEUED_MAX * self.size(),
            group: self.size(),
        }
    }

    fn start(&mut self, count: usize, coordinators: &Coordinators, now: Duration) {
        let seen = self.view.seen;
        if count > 0 {
            self.list_age = Duration::ZERO;
            self.say(match (&self.capabilities, seen.needed) {
                (None, 0) => "starting a worker to find out its hardware class".into(),
                (_, needed) => format!("workers needed for waiting tasks: {needed}; new workers: {count}"),
            });
        }
        let existing = seen.busy + seen.idle + seen.starting + seen.queued;
        for nth in (existing..existing + count).step_by(self.size()) {
            let idle_seconds = (nth >= self.spec.min).then_some(self.idle_seconds());
            let worker = self.worker(coordinators, idle_seconds);
            let asked_at_ms = now_ms();
            if let Err(error) = self.provider.start(&worker) {
                self.scaler.refused(now);
                self.view.failed += 1;
                return self.pause(format!("a worker cannot be started: {error}"));
            }
            self.lives.asked(worker.name.clone(), asked_at_ms);
            self.roster.started(worker.name, now);
        }
    }

    /// Cancels this many queued allocations.
    fn withdraw(&mut self, count: usize, listed: &[Listed], registered: &[WorkerView]) {
        // Slurm and Kubernetes list the front of the queue first. A suspended job may hold a task.
        let queued = listed.iter().rev().filter(|Listed { name, state, .. }| {
            state.waits_for().is_some() && workers_of(name, registered).next().is_none()
        });
        for Listed { name, .. } in queued.take(count) {
            self.roster.forget(name);
            if let Err(error) = self.provider.withdraw(name) {
                // The next check finds it again.
                let why = format!("worker {name} cannot be withdrawn: {error}");
                self.view.obstacle = Some(why.clone());
                return self.say(why);
            }
            self.list_age = Duration::ZERO;
        }
    }

    /// Stops an allocation and counts it as failed. `why` follows its name.
    fn give_up(&mut self, name: &str, why: &str, now: Duration) {
        self.list_age = Duration::ZERO;
        let end = match self.provider.stop(name) {
            Ok(()) => "so it was stopped".into(),
            Err(error) => format!("and cannot be stopped: {error}"),
        };
        self.fail(format!("worker {name} {why}, {end}"), now);
    }

    fn fail(&mut self, why: String, now: Duration) {
        self.scaler.failed(now);
        self.view.failed += 1;
        let end = match self.scaler.is_stopped() {
            true => "; no more will be started until the scaler is restarted",
            false => "",
        };
        self.pause(why + end);
    }

    fn idle_seconds(&self) -> u32 {
        let start = self.view.start().unwrap_or_default().as_secs() as u32;
        self.spec.idle_seconds.unwrap_or(IDLE_SECONDS.max(start))
    }

    /// Prefix of its workers' names.
    fn prefix(&self, coordinators: &Coordinators) -> String {
        format!("{}-{:0<4.4}", self.spec.name, coordinators.group)
    }

    /// A new worker. Without `idle_seconds`, it keeps running when it has nothing to do.
    fn worker(&self, coordinators: &Coordinators, idle_seconds: Option<u32>) -> Worker {
        let random = RandomState::new().hash_one(0) as u32 >> 4;
        let name = format!("{}{random:07x}", self.prefix(coordinators));
        self.spec
            .worker(name, coordinators.addresses.clone(), idle_seconds)
    }

    fn pause(&mut self, why: String) {
        self.view.paused = Some(why.clone());
        self.say(why);
    }

    fn say(&mut self, words: String) {
        if words != self.last_message {
            note!("{}: {words}", self.spec.name);
            self.last_message = words;
        }
    }
}

/// Why workers are not getting a machine, as reported by the provider.
fn obstacle(listed: &[Listed]) -> Option<String> {
    let mut reasons = listed.iter().filter_map(|listed| listed.state.waits_for());
    reasons
        .find(|why| !why.is_empty())
        .map(|why| format!("queued: {why}"))
}

#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;
