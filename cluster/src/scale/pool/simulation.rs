//! Two scalers serve one pool on a simulated cluster that delays, refuses and pre-empts workers and fails to list them.
//! The scalers stall and are killed, and the leader is replaced.

use super::*;
use crate::WorkerState;
use crate::scale::Pools;
use proptest::prelude::*;
use std::sync::Arc;

const MAX: usize = 8;
const STEP: Duration = Duration::from_secs(5);
/// Steps without faults at the end: enough for the longest pause and for all tasks.
const CALM_STEPS: usize = 600;
/// Steps after which an allocation without tasks exits.
const IDLE_STEPS: u32 = 4;

/// What happens during one step.
#[derive(Clone, Copy, Debug)]
enum Event {
    Nothing,
    Tasks(usize),
    /// No machine becomes free.
    Full,
    Refusal,
    NoList,
    /// Pre-empts one of the allocations, whether or not its workers have registered.
    Preemption(usize),
    /// This scaler does nothing for half a minute.
    Stall(usize),
    /// This scaler is killed and restarted.
    Kill(usize),
    NewLeader,
}

fn events() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => Just(Event::Nothing),
        2 => (1..5usize).prop_map(Event::Tasks),
        2 => Just(Event::Full),
        1 => Just(Event::Refusal),
        2 => Just(Event::NoList),
        2 => (0..MAX).prop_map(Event::Preemption),
        1 => (0..2usize).prop_map(Event::Stall),
        1 => (0..2usize).prop_map(Event::Kill),
        1 => Just(Event::NewLeader),
    ]
}

struct Allocation {
    listed: Listed,
    /// For each registered worker, the steps that its task still takes; 0 if it is idle.
    workers: Vec<u32>,
    idle_steps: u32,
}

impl Allocation {
    fn is_alive(&self) -> bool {
        !self.listed.state.has_ended()
    }

    fn busy(&self) -> usize {
        self.workers.iter().filter(|steps| **steps > 0).count()
    }
}

struct Cluster {
    /// Workers per allocation.
    size: usize,
    allocations: Vec<Allocation>,
    waiting: usize,
    event: Event,
}

impl Cluster {
    fn alive(&self) -> usize {
        self.size * self.allocations.iter().filter(|one| one.is_alive()).count()
    }

    fn work(&self) -> usize {
        self.waiting + self.allocations.iter().map(Allocation::busy).sum::<usize>()
    }

    fn advance(&mut self, event: Event) {
        self.event = event;
        if let Event::Tasks(count) = event {
            self.waiting += count;
        }
        let mut has_machine = !matches!(event, Event::Full);
        let alive = self.allocations.iter_mut().filter(|one| one.is_alive());
        for (at, one) in alive.enumerate() {
            if matches!(event, Event::Preemption(chosen) if chosen == at) {
                self.waiting += one.busy();
                one.workers.clear();
                one.listed.state = WorkerState::Preempted;
            } else if one.listed.state != WorkerState::Running {
                if std::mem::take(&mut has_machine) {
                    one.listed.state = WorkerState::Running;
                }
            } else if one.workers.len() < self.size {
                // The workers of an allocation register one after the other.
                one.workers.push(0);
            } else {
                for steps in &mut one.workers {
                    *steps = steps.saturating_sub(1);
                    if *steps == 0 && self.waiting > 0 {
                        (*steps, self.waiting) = (6, self.waiting - 1);
                    }
                }
                one.idle_steps = if one.busy() > 0 { 0 } else { one.idle_steps + 1 };
                if one.idle_steps > IDLE_STEPS {
                    one.workers.clear();
                    one.listed.state = WorkerState::Ended("exit status: 0".into());
                }
            }
        }
    }

    /// What the leader knows.
    fn demand(&self, taken: Vec<String>) -> Demand {
        let workers = self.allocations.iter().flat_map(|one| {
            one.workers.iter().enumerate().map(|(number, steps)| WorkerView {
                task: (*steps > 0).then(|| "a training".into()),
                ..WorkerView::idle(&format!("{}.{number}", one.listed.name))
            })
        });
        let waiting = Waiting {
            suits_any_base: false,
            hardware: None,
            base: "b".into(),
            tasks: self.waiting,
            workers: self.waiting,
        };
        Demand {
            waiting: vec![waiting],
            workers: workers.collect(),
            taken,
            ..Demand::default()
        }
    }
}

struct Shared(Arc<Mutex<Cluster>>);

fn failure() -> ClusterError {
    ClusterError::Command {
        command: "cluster".into(),
        reason: "simulated".into(),
    }
}

impl Provider for Shared {
    fn start(&mut self, worker: &Worker) -> Result<(), ClusterError> {
        let mut cluster = self.0.lock().unwrap();
        assert!(cluster.alive() < cluster.work(), "more workers than work");
        assert!(cluster.alive() < MAX, "more workers than allowed");
        if matches!(cluster.event, Event::Refusal) {
            return Err(failure());
        }
        cluster.allocations.push(Allocation {
            listed: Listed {
                name: worker.name.clone(),
                state: WorkerState::Queued(String::new()),
                since_ms: None,
            },
            workers: Vec::new(),
            idle_steps: 0,
        });
        Ok(())
    }

    fn list(&mut self) -> Result<Vec<Listed>, ClusterError> {
        let cluster = self.0.lock().unwrap();
        match cluster.event {
            Event::NoList => Err(failure()),
            _ => Ok(cluster.allocations.iter().map(|one| one.listed.clone()).collect()),
        }
    }

    fn stop(&mut self, name: &str) -> Result<(), ClusterError> {
        panic!("{name} was stopped, although nothing is wrong with it");
    }

    fn withdraw(&mut self, name: &str) -> Result<(), ClusterError> {
        let allocations = &mut self.0.lock().unwrap().allocations;
        let one = allocations.iter_mut().find(|one| one.listed.name == name);
        let state = &mut one.expect("it was listed").listed.state;
        assert!(matches!(state, WorkerState::Queued(_)), "{name} was not queued");
        *state = WorkerState::Ended("withdrawn".into());
        Ok(())
    }

    fn preview(&self, worker: &Worker) -> Result<String, ClusterError> {
        Ok(worker.name.clone())
    }
}

proptest! {
    #[test]
    fn whatever_goes_wrong_all_tasks_get_workers_and_there_are_never_more_workers_than_work(
        size in prop::sample::select(&[1usize, 2, 4][..]),
        events in prop::collection::vec(events(), 20..150),
    ) {
        let cluster = Arc::new(Mutex::new(Cluster {
            size,
            allocations: Vec::new(),
            waiting: 0,
            event: Event::Nothing,
        }));
        let mut ids = 0;
        // Its id, its pool, and the time until which it is stalled.
        let mut scaler = || {
            let (mut pool, _) = tests::pool("", &[]);
            (pool.spec.max, pool.spec.workers_per_machine) = (MAX, size as u16);
            pool.provider = Box::new(Shared(Arc::clone(&cluster)));
            ids += 1;
            (ids, pool, Duration::ZERO)
        };
        let mut scalers = [scaler(), scaler()];
        let (mut leader, mut now) = (Pools::default(), Duration::ZERO);
        for event in events.into_iter().chain([Event::Nothing; CALM_STEPS]) {
            now += STEP;
            cluster.lock().unwrap().advance(event);
            match event {
                Event::Stall(at) => scalers[at].2 = now + 6 * STEP,
                Event::Kill(at) => scalers[at] = scaler(),
                Event::NewLeader => leader = Pools::default(),
                _ => {}
            }
            for (id, pool, _) in scalers.iter_mut().filter(|(.., stalled_until)| *stalled_until <= now) {
                let taken = leader.report(*id, vec![pool.view()], now.as_millis() as u64);
                let mut demand = cluster.lock().unwrap().demand(taken);
                tests::step(pool, &mut demand, now.as_secs());
                prop_assert!(!pool.scaler.is_stopped(), "{:?}", pool.view.paused);
            }
        }
        let cluster = cluster.lock().unwrap();
        prop_assert_eq!((cluster.work(), cluster.alive()), (0, 0));
    }
}
