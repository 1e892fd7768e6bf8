//! Tests of a pool with a fake provider that the test controls.

use super::*;
use crate::WorkerState;
use crate::scale::{Scope, Trouble};
use std::sync::{Arc, Mutex};

/// A worker of the pool.
const OWN: &str = "a-01230000000";

#[derive(Clone, Default)]
pub(super) struct Fake(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// `None` if the provider is not responding.
    listed: Option<Vec<Listed>>,
    started: Vec<String>,
    stopped: Vec<String>,
    cannot_stop: bool,
    /// How old the last list was allowed to be.
    age: Duration,
}

impl Provider for Fake {
    fn start(&mut self, worker: &Worker) -> Result<(), ClusterError> {
        self.0.lock().unwrap().started.push(worker.name.clone());
        Ok(())
    }

    fn list(&mut self) -> Result<Vec<Listed>, ClusterError> {
        let error = ClusterError::Command {
            command: "list".into(),
            reason: "no answer".into(),
        };
        self.0.lock().unwrap().listed.clone().ok_or(error)
    }

    fn stop(&mut self, name: &str) -> Result<(), ClusterError> {
        let mut state = self.0.lock().unwrap();
        if state.cannot_stop {
            return Err(ClusterError::Command {
                command: "stop".into(),
                reason: "not allowed".into(),
            });
        }
        state.stopped.push(name.into());
        Ok(())
    }

    fn list_within(&mut self, age: Duration) -> Result<Vec<Listed>, ClusterError> {
        self.0.lock().unwrap().age = age;
        self.list()
    }

    fn withdraw(&mut self, name: &str) -> Result<(), ClusterError> {
        self.stop(name)
    }

    fn preview(&self, worker: &Worker) -> Result<String, ClusterError> {
        Ok(worker.name.clone())
    }
}

/// A pool `a` with these extra settings, and a provider on which these workers are running.
pub(super) fn pool(settings: &str, running: &[&str]) -> (Pool, Fake) {
    let spec = "name = \"a\"\nmax = 2\nthreads = 1\nhardware = \"h\"\ncommand = [\"none\"]\n";
    let spec: PoolSpec = toml::from_str(&[spec, settings].concat()).unwrap();
    let mut pool = Pool::new(spec, PathBuf::new()).unwrap();
    let place = Fake::default();
    let listed = running.iter().map(|name| Listed {
        name: (*name).into(),
        state: WorkerState::Running,
        since_ms: None,
    });
    place.0.lock().unwrap().listed = Some(listed.collect());
    pool.provider = Box::new(place.clone());
    (pool, place)
}

/// One task is waiting, and these workers are registered.
fn demand(workers: Vec<WorkerView>) -> Demand {
    let waiting = Waiting {
        suits_any_base: false,
        hardware: None,
        base: "b".into(),
        tasks: 1,
        workers: 1,
    };
    Demand {
        waiting: vec![waiting],
        workers,
        ..Demand::default()
    }
}

fn registered(troubles: Vec<Trouble>) -> WorkerView {
    WorkerView {
        troubles,
        ..WorkerView::idle(OWN)
    }
}

pub(super) fn step(pool: &mut Pool, demand: &mut Demand, seconds: u64) -> Vec<String> {
    step_after(pool, demand, Vec::new(), seconds)
}

/// Runs a check after the leader has reported the workers in `met`.
fn step_after(pool: &mut Pool, demand: &mut Demand, met: Vec<WorkerView>, seconds: u64) -> Vec<String> {
    let coordinators = Coordinators {
        addresses: "h:1".into(),
        group: "0123456789ab".into(),
    };
    Pool::count_hours(std::slice::from_mut(pool), demand, None);
    pool.step(
        demand,
        &Mutex::new(met),
        &coordinators,
        Duration::from_secs(seconds),
    )
}

#[test]
fn only_workers_of_this_pool_and_group_count() {
    let others = [
        "a-resnet",
        "a-7-4711",
        "a-0123456",
        "a-ffff0000000",
        "b-01230000000",
    ];
    for (running, started) in [(&others[..], 1), (&[OWN][..], 0)] {
        let (mut pool, place) = pool("", running);
        step(&mut pool, &mut demand(Vec::new()), 0);
        let names = place.0.lock().unwrap().started.clone();
        assert_eq!(names.len(), started);
        assert!(
            names
                .iter()
                .all(|name| pool.view.owns(name) && name.starts_with("a-0123"))
        );
    }
}

#[test]
fn a_new_worker_may_be_missing_from_the_list_for_a_minute() {
    let (mut pool, place) = pool("", &[]);
    for seconds in [0, 5, 64] {
        step(&mut pool, &mut demand(Vec::new()), seconds);
        assert_eq!(place.0.lock().unwrap().started.len(), 1);
        assert_eq!(pool.view.paused, None);
    }
    step(&mut pool, &mut demand(Vec::new()), 65);
    let paused = pool.view.paused.unwrap();
    assert!(paused.contains("no longer listed"), "{paused}");
    let place = place.0.lock().unwrap();
    assert_eq!(place.stopped, place.started);
}

fn queued(names: &[&str]) -> Option<Vec<Listed>> {
    let listed = names.iter().map(|name| Listed {
        name: (*name).into(),
        state: WorkerState::Queued(String::new()),
        since_ms: None,
    });
    Some(listed.collect())
}

#[test]
fn lists_are_new_after_a_change_and_not_needed_while_a_pool_is_idle() {
    let (mut pool, place) = pool("", &[]);
    let mut age = |mut demand: Demand| {
        step(&mut pool, &mut demand, 0);
        let mut place = place.0.lock().unwrap();
        place.listed = queued(&place.started.iter().map(String::as_str).collect::<Vec<_>>());
        place.age.as_secs()
    };
    let (idle, waiting) = (Demand::default, || demand(Vec::new()));
    assert_eq!([age(idle()), age(idle()), age(idle())], [0, u64::MAX, u64::MAX]);
    // The first of these checks starts a worker.
    assert_eq!(
        [age(waiting()), age(waiting()), age(waiting()), age(idle())],
        [30, 0, 30, 30]
    );
    age(Demand {
        taken: vec!["a".into()],
        ..idle()
    });
    assert_eq!(age(waiting()), 0);
}

#[test]
fn a_failed_withdrawal_is_reported_and_a_registered_worker_is_never_withdrawn() {
    let (mut pool, place) = pool("", &[]);
    let other = "a-01230000001";
    place.0.lock().unwrap().listed = queued(&[other, OWN]);
    for (seconds, cannot_stop) in [(0, false), (15, true), (20, false)] {
        place.0.lock().unwrap().cannot_stop = cannot_stop;
        let mut demand = demand(vec![registered(Vec::new())]);
        demand.waiting.clear();
        step(&mut pool, &mut demand, seconds);
        let is_reported = pool.view.note().is_some_and(|note| note.contains("not allowed"));
        assert_eq!(is_reported, cannot_stop);
    }
    assert_eq!(place.0.lock().unwrap().stopped, [other]);
}

#[test]
fn a_worker_that_registered_and_ended_between_two_checks_is_no_failure() {
    for (is_met, fails) in [(false, true), (true, false)] {
        let (mut pool, place) = pool("", &[]);
        step(&mut pool, &mut demand(Vec::new()), 0);
        let name = place.0.lock().unwrap().started[0].clone();
        let ended = Listed {
            name: name.clone(),
            state: WorkerState::Ended("exit status: 0".into()),
            since_ms: None,
        };
        place.0.lock().unwrap().listed = Some(vec![ended]);
        let worker = WorkerView {
            name,
            ..registered(Vec::new())
        };
        let met = is_met.then_some(worker).into_iter().collect();
        step_after(&mut pool, &mut demand(Vec::new()), met, 5);
        assert_eq!(pool.view.paused.is_some(), fails);
    }
}

#[test]
fn while_workers_cannot_be_listed_their_tasks_wait_and_their_hours_are_limited() {
    let (mut pool, place) = pool("hours = 2", &[]);
    place.0.lock().unwrap().listed = None;
    for (seconds, hours, left, leaving) in [(0, 1.0, 0, 0), (600, 1.0, 1, 0), (605, 2.0, 1, 1)] {
        let mut demand = demand(vec![registered(Vec::new())]);
        demand.hours.insert("a".into(), hours);
        assert_eq!(step(&mut pool, &mut demand, seconds).len(), leaving);
        assert_eq!(demand.waiting[0].workers, left);
    }
}

#[test]
fn a_worker_that_never_registers_is_stopped() {
    let (mut pool, place) = pool("", &[OWN]);
    for (seconds, stopped) in [(0, 0), (1799, 0), (1800, 1), (1805, 1)] {
        step(&mut pool, &mut demand(Vec::new()), seconds);
        assert_eq!(place.0.lock().unwrap().stopped.len(), stopped);
    }
}

#[test]
fn a_lost_worker_is_replaced_as_soon_as_it_has_been_stopped() {
    let (mut pool, place) = pool("", &[OWN]);
    pool.spec.max = 1;
    for (seconds, cannot_stop, stopped, started) in [
        (0, true, 0, 0),
        (5, false, 1, 1),
        (10, false, 1, 1),
        (65, false, 2, 1),
    ] {
        place.0.lock().unwrap().cannot_stop = cannot_stop;
        let mut demand = Demand {
            lost: vec![OWN.into()],
            ..demand(Vec::new())
        };
        step(&mut pool, &mut demand, seconds);
        let place = place.0.lock().unwrap();
        assert_eq!((place.stopped.len(), place.started.len()), (stopped, started));
        assert_eq!(pool.view.obstacle.is_some(), cannot_stop);
    }
}

#[test]
fn a_worker_that_cannot_work_is_replaced() {
    let base = |url: &str| Scope::Base(url.into());
    // The waiting task needs base b.
    for (scopes, started) in [
        (vec![], 0),
        (vec![Scope::All], 1),
        (vec![base("other")], 0),
        (vec![base("other"), base("b")], 1),
    ] {
        let troubles = scopes.into_iter().map(|scope| Trouble {
            scope,
            only_models: false,
            what: "no GPU or no disk".into(),
            since_ms: 0,
            until_ms: u64::MAX,
        });
        let (mut pool, place) = pool("min = 1", &[OWN]);
        step(&mut pool, &mut demand(vec![registered(troubles.collect())]), 0);
        assert_eq!(place.0.lock().unwrap().started.len(), started);
    }
}

#[test]
fn a_later_pool_gets_only_what_the_first_one_does_not_deliver() {
    let (mut cheap, cheap_place) = pool("", &[]);
    let (mut dear, dear_place) = pool("", &[]);
    let mut started = |tasks: usize, seconds: u64| {
        let mut demand = demand(Vec::new());
        demand.waiting[0].workers = tasks;
        [(&mut cheap, &cheap_place), (&mut dear, &dear_place)].map(|(pool, place)| {
            step(pool, &mut demand, seconds);
            let mut place = place.0.lock().unwrap();
            let queued = place.started.iter().map(|name| Listed {
                name: name.clone(),
                state: WorkerState::Queued(String::new()),
                since_ms: None,
            });
            place.listed = Some(queued.collect());
            place.started.len()
        })
    };
    assert_eq!(started(2, 0), [2, 0]);
    // The first pool is at its maximum.
    assert_eq!(started(3, 5), [2, 1]);
    assert_eq!(started(3, 604), [2, 1]);
    // It has had no machine for 10 minutes.
    assert_eq!(started(3, 605), [2, 2]);
}

#[test]
fn hours_count_every_gpu_and_a_shared_budget_stops_all_pools() {
    let mut pools = [pool("devices = 4", &[]).0, pool("", &[]).0];
    pools[1].spec.name = "b".into();
    for (hours, is_spent) in [(1.9, false), (2.0, true)] {
        let demand = Demand {
            hours: [("a".into(), hours), ("b".into(), 2.0)].into(),
            ..Demand::default()
        };
        Pool::count_hours(&mut pools, &demand, Some(10.0));
        assert_eq!(pools.each_ref().map(Pool::is_spent), [is_spent; 2]);
    }
}

#[test]
fn a_worker_that_has_left_its_machine_is_replaced() {
    let (mut pool, place) = pool("workers_per_machine = 2", &[OWN]);
    pool.spec.max = 4;
    let busy = WorkerView {
        task: Some("a training".into()),
        ..WorkerView::idle(&format!("{OWN}.0"))
    };
    // At first, the other worker may still be starting.
    for (seconds, started) in [(0, 0), (59, 0), (60, 1)] {
        step(&mut pool, &mut demand(vec![busy.clone()]), seconds);
        assert_eq!(place.0.lock().unwrap().started.len(), started);
    }
}

#[test]
fn at_the_end_listed_and_unlisted_workers_are_stopped_once_and_no_others() {
    let (mut pool, place) = pool("min = 2", &[OWN, "a-ffff0000000", "a-0123-mine"]);
    step(&mut pool, &mut demand(Vec::new()), 0);
    let coordinators = Coordinators {
        addresses: String::new(),
        group: "0123".into(),
    };
    let mut stopped = Default::default();
    for (cannot_stop, left) in [(true, None), (false, Some(2)), (false, Some(1))] {
        place.0.lock().unwrap().cannot_stop = cannot_stop;
        assert_eq!(pool.stop_all(&coordinators, &mut stopped).ok(), left);
    }
    let state = place.0.lock().unwrap();
    assert_eq!(state.stopped, [OWN, state.started[0].as_str()]);
}

#[test]
fn a_pool_whose_first_two_workers_fail_is_a_dead_end() {
    let (mut pool, _) = pool("", &[]);
    pool.capabilities = None;
    for seconds in [0, 5, 65, 70, 75, 135] {
        assert_eq!(pool.dead_end(), None);
        step(&mut pool, &mut demand(Vec::new()), seconds);
    }
    assert!(pool.dead_end().unwrap().contains("no longer listed"));
}
