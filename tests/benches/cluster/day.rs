//! A day of builds on a cluster, second by second.

use imgcalc_cluster::{READY_AFTER, workers_for};
use imgcalc_planning::build::{Amendment, Build};
use imgcalc_planning::methods::nets::settings::NetSearch;
use imgcalc_planning::methods::nets::settings::{NetAlgorithm, NetScore};
use imgcalc_planning::methods::trials::settings::HyperSearch;
use imgcalc_planning::plan::{Ended, Pace, Plan, Planned, Readiness, Stage, plan, ready_after};
use imgcalc_planning::search::{Algorithm, Budget};
use imgcalc_planning::testing::{build, outcome, over_nets, searching};
use imgcalc_shared::task::TaskId;
use imgcalc_tests::dice::Dice;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const BUILDS: usize = 12;
/// Builds are submitted within the first ten hours.
const SUBMITTED_BY: u64 = 36_000;
/// Seconds that a task takes in addition to its work, for example for start-up.
const OVERHEAD: u64 = 5;
/// Duration of one epoch on pixels, in seconds.
const EPOCH: f64 = 60.0;
/// Seconds from when a worker gets a machine until it is registered.
const START: u64 = 20;
/// Maximum wait for a free machine, in seconds.
const QUEUE: u64 = 180;

/// A worker is not told to exit until it has been idle for this many seconds.
const PATIENCE: u64 = 2;
/// The same, for a worker that has not had a task yet.
const PATIENCE_AT_FIRST: u64 = 10;
/// Seconds between checks for idle workers that can exit.
const RELEASE: u64 = 2;

/// Decides how many workers there are.
pub trait Rule {
    /// How long a worker may be idle before it exits.
    fn idle_seconds(&self) -> u64;
    /// Whether idle workers exit if they will not be needed soon.
    fn foresees(&self) -> bool {
        false
    }
    /// Returns how many workers to start, and how many queued ones to withdraw.
    fn decide(&mut self, look: Look, second: u64) -> (usize, usize);
}

/// What a rule sees.
#[derive(Clone, Copy, Debug, Default)]
pub struct Look {
    pub busy: usize,
    pub idle: usize,
    pub starting: usize,
    pub queued: usize,
    pub ready: usize,
    /// Number of workers needed for the waiting tasks, as calculated by the leader. It is 0 if [`Rule::foresees`] is false.
    pub needed: usize,
}

enum Worker {
    Queued { until: u64 },
    Starting { until: u64 },
    Idle { since: u64, worked: bool },
    Busy { until: u64, build: usize, task: TaskId },
}

struct Submitted {
    at: u64,
    build: Build,
    results: BTreeMap<TaskId, Ended>,
    plan: Plan,
    /// Tasks that were given to a worker, including those that have finished, with their start and end times in seconds.
    taken: BTreeMap<TaskId, (u64, u64)>,
    pace: Pace,
    /// When each task became ready.
    ready_at: BTreeMap<TaskId, u64>,
    ended_at: Option<u64>,
    /// Counts of results and taken tasks, the tasks that will finish soon, and what [`ready_after`] returned for them.
    foreseen: ((usize, usize, BTreeSet<TaskId>), usize),
}

pub struct Day {
    dice: Dice,
    machines: usize,
    builds: Vec<Submitted>,
}

impl Day {
    pub fn new(seed: u64, machines: usize) -> Day {
        let mut dice = Dice::new(seed);
        let kinds = [0, 1, 2, 3].iter().cycle().take(BUILDS);
        let builds = kinds.zip(0..).map(|(kind, number)| {
            let mut build = made(*kind);
            // Otherwise the builds would share their results.
            build.scratch.seed = number;
            build.name = format!("b{number}");
            Submitted {
                at: dice.below(SUBMITTED_BY),
                results: BTreeMap::new(),
                plan: plan(&build, &BTreeMap::new()),
                build,
                taken: BTreeMap::new(),
                pace: Pace::default(),
                ready_at: BTreeMap::new(),
                ended_at: None,
                foreseen: ((usize::MAX, 0, BTreeSet::new()), 0),
            }
        });
        let builds = builds.collect();
        Day {
            dice,
            machines,
            builds,
        }
    }

    /// Simulates the day with a rule. The results are in the order of the table's columns.
    pub fn simulate(mut self, rule: &mut dyn Rule) -> [f64; 7] {
        let (mut workers, mut waits): (Vec<Worker>, Vec<u64>) = (Vec::new(), Vec::new());
        let (mut idle, mut busy, mut submitted, mut started, mut useless) = (0, 0, 0, 0, 0);
        let mut now = 0;
        while self.builds.iter().any(|build| build.ended_at.is_none()) {
            now += 1;
            self.work(&mut workers, now, &mut waits);
            let has_idle = workers.iter().any(|worker| matches!(worker, Worker::Idle { .. }));
            let mut soon = match rule.foresees() && has_idle && now.is_multiple_of(RELEASE) {
                true => self.builds.iter_mut().map(|build| build.soon(now)).sum(),
                false => usize::MAX,
            };
            workers.retain(|worker| match worker {
                Worker::Idle { since, worked } => {
                    let is_over = now - *since > rule.idle_seconds();
                    let patience = if *worked { PATIENCE } else { PATIENCE_AT_FIRST };
                    let leaves = is_over || (soon == 0 && now - *since > patience);
                    soon = soon.saturating_sub(1);
                    useless += u64::from(!worked && leaves);
                    !leaves
                }
                _ => true,
            });
            let mut look = self.look(now, rule.foresees());
            for worker in &workers {
                match worker {
                    Worker::Queued { .. } => look.queued += 1,
                    Worker::Starting { until } => {
                        look.starting += 1;
                        started += usize::from(*until == now + START);
                    }
                    Worker::Idle { .. } => look.idle += 1,
                    Worker::Busy { .. } => look.busy += 1,
                }
            }
            idle += look.idle + look.starting;
            busy += look.busy;
            let (start, mut withdraw) = rule.decide(look, now);
            submitted += start;
            workers.extend((0..start).map(|_| Worker::Queued {
                until: now + self.dice.below(QUEUE),
            }));
            workers.retain(|worker| {
                let leaves = withdraw > 0 && matches!(worker, Worker::Queued { .. });
                withdraw -= usize::from(leaves);
                !leaves
            });
        }
        let took = |build: &Submitted| build.ended_at.unwrap_or(now) - build.at;
        let hours = |seconds: usize| seconds as f64 / 3600.0;
        let waited: u64 = waits.iter().sum();
        [
            self.builds.iter().map(took).sum::<u64>() as f64 / 3600.0,
            waited as f64 / waits.len() as f64,
            hours(idle),
            hours(busy),
            submitted as f64,
            started as f64,
            useless as f64,
        ]
    }

    fn look(&self, now: u64, foresees: bool) -> Look {
        let mut look = Look::default();
        let (mut tasks, mut free_in) = (Vec::new(), Vec::new());
        for build in self.builds.iter().filter(|build| build.runs(now)) {
            look.ready += build.ready().count();
            if foresees {
                tasks.extend(build.ready().map(|planned| build.pace.expected(planned)));
                tasks.extend(std::iter::repeat_n(
                    build.pace.expected_in(Stage::Trials),
                    build.further(),
                ));
                let running = build.running(now);
                free_in.extend(running.map(|(planned, so_far)| build.pace.left(planned, so_far)));
            }
        }
        look.needed = workers_for(&tasks, &free_in, READY_AFTER);
        look
    }

    /// Advances all workers to this second.
    fn work(&mut self, workers: &mut [Worker], now: u64, waits: &mut Vec<u64>) {
        let mut free = self.machines;
        for worker in workers.iter() {
            free -= usize::from(!matches!(worker, Worker::Queued { .. }));
        }
        for worker in workers.iter_mut() {
            match worker {
                Worker::Queued { until } if *until <= now && free > 0 => {
                    free -= 1;
                    *worker = Worker::Starting { until: now + START };
                }
                Worker::Starting { until } if *until <= now => {
                    *worker = Worker::Idle {
                        since: now,
                        worked: false,
                    };
                }
                Worker::Busy { until, build, task } if *until <= now => {
                    self.builds[*build].end(*task, now);
                    *worker = Worker::Idle {
                        since: now,
                        worked: true,
                    };
                }
                _ => {}
            }
        }
        let running = workers.len();
        for (at, build) in self.builds.iter_mut().enumerate() {
            if !build.runs(now) {
                continue;
            }
            let ready: Vec<TaskId> = build.ready().map(|planned| planned.id).collect();
            for task in &ready {
                build.ready_at.entry(*task).or_insert(now);
            }
            for task in ready {
                let idle = workers
                    .iter_mut()
                    .find(|worker| matches!(worker, Worker::Idle { .. }));
                let Some(idle) = idle else { break };
                waits.push(now - build.ready_at[&task]);
                let until = now + build.seconds(&task);
                build.taken.insert(task, (now, until));
                *idle = Worker::Busy {
                    until,
                    build: at,
                    task,
                };
            }
            let has_idle = workers.iter().any(|worker| matches!(worker, Worker::Idle { .. }));
            if has_idle && build.further() > 0 {
                build.add_slots(running);
            }
        }
    }
}

impl Submitted {
    fn runs(&self, now: u64) -> bool {
        self.at <= now && self.ended_at.is_none()
    }

    fn ready(&self) -> impl Iterator<Item = &Planned> {
        let tasks = self.plan.tasks.iter();
        tasks.filter(|planned| planned.status == Readiness::Ready && !self.taken.contains_key(&planned.id))
    }

    /// Running tasks, and how long each has been running.
    fn running(&self, now: u64) -> impl Iterator<Item = (&Planned, Duration)> {
        self.plan.tasks.iter().filter_map(move |planned| {
            let (from, until) = *self.taken.get(&planned.id)?;
            (until > now).then(|| (planned, Duration::from_secs(now - from)))
        })
    }

    /// Trials that the search would start if there were more workers, counted the same way as by the leader.
    fn further(&self) -> usize {
        let slots = self.build.search_slots().map_or(0, |slots| slots.now());
        let (done, all) = self.plan.progress(Stage::Trials);
        match slots > 0 && all - done >= slots {
            true => self.plan.unplanned(Stage::Trials),
            false => 0,
        }
    }

    fn add_slots(&mut self, workers: usize) {
        let slots = Amendment::Slots {
            slots: workers as u16,
            after: self.results.len() as u64,
        };
        if self.build.search_slots().is_some_and(|now| now.now() < workers) {
            self.build.amend(&slots);
            self.plan = plan(&self.build, &self.results);
        }
    }

    fn seconds(&self, task: &TaskId) -> u64 {
        let planned = self.plan.tasks.iter().find(|planned| planned.id == *task);
        OVERHEAD + planned.map_or(0.0, |planned| planned.cost * EPOCH) as u64
    }

    /// Number of additional workers that the build could use before new ones would be ready.
    fn soon(&mut self, now: u64) -> usize {
        if !self.runs(now) {
            return 0;
        }
        let soon = self.running(now).filter(|(planned, so_far)| {
            let ends_in = self.pace.left(planned, *so_far);
            ends_in.unwrap_or(*so_far) < READY_AFTER
        });
        let ending: BTreeSet<TaskId> = soon.map(|(planned, _)| planned.id).collect();
        let state = (self.results.len(), self.taken.len(), ending);
        if self.foreseen.0 != state {
            let ready = ready_after(&self.build, &self.results, &self.plan.tasks, &state.2);
            self.foreseen = (state, ready);
        }
        self.foreseen.1.saturating_sub(self.running(now).count())
    }

    fn end(&mut self, task: TaskId, now: u64) {
        let planned = self.plan.tasks.iter().find(|planned| planned.id == task);
        if let (Some(planned), Some((from, until))) = (planned, self.taken.get(&task)) {
            self.pace.note(planned, Duration::from_secs(until - from));
        }
        let result = planned.map(|planned| outcome(&planned.task));
        let ended = Ended {
            order: self.results.len() as u64 + 1,
            took: None,
            outcome: result,
        };
        self.results.insert(task, ended);
        self.plan = plan(&self.build, &self.results);
        self.ended_at = self.plan.complete.then_some(now);
    }
}

/// A build of one of four kinds: a chain, a chain in segments, a search over nets, or a hyper-parameter search.
fn made(kind: u8) -> Build {
    let budget = Budget {
        trainings: Some(40),
        ..Budget::default()
    };
    match kind {
        0 => build(),
        1 => Build {
            segments: 4,
            width: None,
            ..build()
        },
        2 => {
            let mut build = over_nets(NetAlgorithm::Proxies { by: NetScore::Naswot });
            if let Some(search) = build.settings.get_mut::<NetSearch>() {
                (search.budget, search.candidates, search.parallel) = (budget, 80, 8);
            }
            build
        }
        _ => {
            let mut build = searching(Algorithm::Asha { eta: 3 }, Some("1x1-b8-k4-q50"));
            if let Some(search) = build.settings.get_mut::<HyperSearch>() {
                (search.parallel, search.widens, search.search.budget) = (1, true, budget);
            }
            build
        }
    }
}
