//! A leader, a scaler and machines that fail, in virtual time. A worker costs 1 per second.

use super::*;
use crate::leader::request::{ProgressUpdate, WorkReply, WorkerFacts};
use crate::leader::scaling::tests::worker;
use crate::leader::{LeaderError, LeaseTerms, Logbook};
use crate::ledger::{FORMAT, State, Wanted};
use crate::view::PoolView;
use imgcalc_cluster::scale::{Census, MachineLife};
use imgcalc_planning::testing::build;
use std::time::Duration;
use tokio::sync::oneshot;

const PRICE: f64 = 3600.0;
const SCALER_SECONDS: u64 = 5;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Condition {
    SettingUp,
    Running,
    Frozen,
    Ended,
}

struct Node {
    name: String,
    began_at_ms: u64,
    condition: Condition,
    /// The one of its workers that runs.
    facts: WorkerFacts,
    connection: Option<oneshot::Receiver<Result<WorkReply, LeaderError>>>,
}

struct World {
    leader: Option<Core>,
    replica: State,
    id: BuildId,
    pools: Vec<PoolView>,
    /// What the scaler remembers, unless it is dead.
    scaler: Option<BTreeMap<String, MachineLife>>,
    lost: Vec<String>,
    nodes: Vec<Node>,
    now_ms: u64,
    /// The seconds that all machines have existed.
    lived: f64,
    shown: f64,
}

fn pool(name: &str, price: Option<f64>) -> PoolView {
    PoolView {
        name: name.into(),
        price,
        ..PoolView::default()
    }
}

impl World {
    fn new(pools: Vec<PoolView>, format: u32) -> World {
        let mut world = World {
            leader: None,
            replica: State::default(),
            id: build().id(),
            pools,
            scaler: Some(BTreeMap::new()),
            lost: Vec::new(),
            nodes: Vec::new(),
            now_ms: 1_000_000,
            lived: 0.0,
            shown: 0.0,
        };
        world.elect();
        world.core().upgrade(format);
        world.run(10);
        world
    }

    /// A build on two machines that have worked for a minute.
    fn working(is_temporary: bool) -> World {
        let mut world = World::new(vec![pool("p", Some(PRICE))], FORMAT);
        world.submit();
        world.rent("p", Condition::Running, is_temporary);
        world.rent("p", Condition::Running, is_temporary);
        world.run(60);
        world
    }

    fn core(&mut self) -> &mut Core {
        self.leader.as_mut().unwrap()
    }

    fn elect(&mut self) {
        self.leader = Some(Core::new(
            self.replica.clone(),
            Logbook::new(None),
            1,
            LeaseTerms::default(),
        ));
    }

    fn submit(&mut self) {
        let now_ms = self.now_ms;
        self.id = self.core().submit(build().into(), 0, 0, now_ms).unwrap().0;
    }

    fn direct(&mut self, wanted: Wanted) {
        let (id, now_ms) = (self.id.clone(), self.now_ms);
        self.core().direct(&id, Some(wanted), None, now_ms).unwrap();
    }

    fn rent(&mut self, pool: &str, condition: Condition, is_temporary: bool) {
        let name = format!("{pool}-{:011}", self.nodes.len());
        self.nodes.push(Node {
            facts: WorkerFacts {
                machine: name.as_str().into(),
                hardware: build().hardware.as_str().into(),
                base: None,
                ..worker(&format!("{name}.0"), is_temporary)
            },
            name,
            began_at_ms: self.now_ms,
            condition,
            connection: None,
        });
    }

    fn end(&mut self, node: usize) {
        self.nodes[node].condition = Condition::Ended;
        self.nodes[node].connection = None;
    }

    /// The provider leaves ended machines out of its list.
    fn scale(&mut self) {
        let now_ms = self.now_ms;
        let Some(lives) = &mut self.scaler else {
            return;
        };
        for node in self
            .nodes
            .iter()
            .filter(|node| node.condition != Condition::Ended)
        {
            let life = lives.entry(node.name.clone()).or_insert(MachineLife {
                from_ms: node.began_at_ms,
                until_ms: now_ms,
                has_ended: false,
            });
            life.until_ms = now_ms;
        }
        let with_census = |pool: &PoolView| {
            let mut machines = lives.clone();
            machines.retain(|name, _| pool.owns(name));
            PoolView {
                census: Some(Census {
                    listed_at_ms: now_ms,
                    machines,
                }),
                ..pool.clone()
            }
        };
        if let Some(core) = &mut self.leader {
            self.lost = core
                .demand(1, self.pools.iter().map(with_census).collect(), now_ms)
                .lost;
        }
    }

    fn work(&mut self) {
        let now_ms = self.now_ms;
        let Some(core) = &mut self.leader else {
            return;
        };
        for node in self
            .nodes
            .iter_mut()
            .filter(|node| node.condition == Condition::Running)
        {
            let id = &node.facts.id;
            if !core.workers.is_registered(id) {
                core.register(node.facts.clone(), oneshot::channel().0, now_ms);
            }
            let Some((token, held)) = core.workers.held.of_process(id).next() else {
                let (reply, answer) = oneshot::channel();
                core.ask_for_work(id, Duration::from_secs(20), now_ms, reply, now_ms);
                node.connection = Some(answer);
                continue;
            };
            let update = ProgressUpdate {
                worker: id.clone(),
                task: held.task,
                token,
                progress: None,
                reads: Default::default(),
                log: String::new(),
                warnings: Default::default(),
            };
            if core.progress(update, now_ms).stop.is_some() {
                core.leave(id, now_ms);
            }
        }
        core.advance(now_ms);
        for logged in core.take().commands {
            self.replica
                .replay(&serde_json::from_value(serde_json::json!(logged)).unwrap());
        }
    }

    fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.now_ms += 1_000;
            self.lived += self
                .nodes
                .iter()
                .filter(|node| node.condition != Condition::Ended)
                .count() as f64;
            if self.now_ms.is_multiple_of(1_000 * SCALER_SECONDS) {
                self.scale();
            }
            self.work();
            let shown = self.replica.spending(&self.id).money.unwrap_or(0.0);
            assert!(shown >= self.shown);
            self.shown = shown;
        }
    }

    /// Ends all machines, and compares the bill with this amount.
    #[track_caller]
    fn assert_costs(&mut self, expected: f64, tolerance: f64) {
        (0..self.nodes.len()).for_each(|node| self.end(node));
        self.run(20);
        assert!(
            (self.shown - expected).abs() <= tolerance,
            "{} for {expected}",
            self.shown
        );
        assert!(
            self.replica
                .fleet()
                .pools
                .values()
                .all(|pool| pool.machines.is_empty())
        );
    }

    /// Each machine may be off by the time between two signs of life.
    #[track_caller]
    fn assert_true_bill(&mut self) {
        self.assert_costs(self.lived, 1.5 * self.nodes.len() as f64);
    }

    fn at_work(&mut self) -> usize {
        let (id, now_ms) = (self.id.clone(), self.now_ms);
        self.core().running(&id, now_ms).len()
    }
}

#[test]
fn workers_that_died_with_everything_else_cost_nothing_and_lose_their_tasks_at_the_first_list() {
    let mut world = World::working(true);
    assert_eq!(world.at_work(), 2);
    (world.leader, world.scaler) = (None, None);
    (0..2).for_each(|node| world.end(node));
    world.run(20);
    world.elect();
    world.run(20);
    assert_eq!(world.at_work(), 0);
    assert_eq!(world.core().workers.held.iter().count(), 2);
    world.scaler = Some(BTreeMap::new());
    world.run(SCALER_SECONDS);
    assert_eq!(world.core().workers.held.iter().count(), 0);
    world.assert_true_bill();
}

#[test]
fn machines_count_while_there_is_no_leader() {
    for has_scaler in [true, false] {
        let mut world = World::working(true);
        world.leader = None;
        world.scaler.take_if(|_| !has_scaler);
        world.run(300);
        if has_scaler {
            world.end(0);
        }
        world.run(3_000);
        world.elect();
        world.run(20);
        world.scaler.get_or_insert_default();
        world.assert_true_bill();
    }
}

#[test]
fn a_message_that_has_waited_for_a_frozen_leader_is_no_sign_of_life() {
    let mut world = World::working(true);
    let frozen = world.leader.take();
    world.run(10);
    world.end(0);
    world.run(30);
    world.leader = frozen;
    let late = world.scaler.take();
    for _ in 0..20 {
        let (dead, now_ms) = (world.nodes[0].facts.id.clone(), world.now_ms);
        world.core().heard(&dead, now_ms);
        world.run(1);
    }
    world.scaler = late;
    world.run(SCALER_SECONDS);
    world.assert_true_bill();
}

#[test]
fn without_a_scaler_machines_count_at_the_last_price_through_a_pause_and_a_new_leader() {
    for is_temporary in [true, false] {
        let mut world = World::working(is_temporary);
        world.scaler = None;
        world.run(30);
        world.direct(Wanted::Pause);
        world.run(30);
        world.elect();
        world.end(0);
        world.run(30);
        world.direct(Wanted::Run);
        world.run(30);
        assert!(world.shown > 0.98 * world.lived - 1.0, "{}", world.shown);
        world.scaler = Some(BTreeMap::new());
        world.assert_true_bill();
    }
}

#[test]
fn a_frozen_worker_is_billed_is_not_shown_at_work_and_is_lost_with_its_lease() {
    let mut world = World::working(true);
    world.nodes[0].condition = Condition::Frozen;
    world.run(115);
    assert_eq!((world.at_work(), world.lost.len()), (1, 0));
    world.run(10);
    assert_eq!(world.lost, [world.nodes[0].name.clone()]);
    world.assert_true_bill();
}

#[test]
fn a_new_leader_loses_no_machine_for_the_time_in_which_nobody_listened() {
    let mut world = World::working(true);
    world.nodes[0].condition = Condition::Frozen;
    world.leader = None;
    world.run(500);
    world.elect();
    world.run(110);
    assert_eq!(world.lost.len(), 0);
    world.run(20);
    assert_eq!(world.lost.len(), 1);
}

#[test]
fn a_machine_counts_from_its_set_up_before_the_build_until_its_end_after_the_build() {
    let mut world = World::new(vec![pool("p", Some(PRICE))], FORMAT);
    world.rent("p", Condition::SettingUp, true);
    world.run(900);
    assert_eq!(world.lost.len(), 0);
    world.nodes[0].condition = Condition::Running;
    world.run(2);
    world.submit();
    world.run(60);
    world.direct(Wanted::Cancel);
    world.run(60);
    world.assert_true_bill();
}

#[test]
fn a_standing_machine_counts_only_while_the_build_runs_and_at_the_start_of_a_pause() {
    let mut world = World::new(vec![pool("p", Some(PRICE))], FORMAT);
    world.rent("p", Condition::Running, false);
    world.run(100);
    world.elect();
    world.submit();
    world.run(100);
    world.direct(Wanted::Pause);
    world.run(1_000);
    world.elect();
    world.direct(Wanted::Run);
    world.run(100);
    world.direct(Wanted::Cancel);
    world.run(100);
    world.assert_costs(200.0 + SHORT_PAUSE_MS as f64 / 1e3, 3.0);
}

#[test]
fn a_machine_counts_whole_and_a_missing_price_is_the_highest() {
    let whole = PoolView {
        workers_per_machine: Some(8),
        ..pool("whole", Some(PRICE / 2.0))
    };
    let pools = vec![
        whole,
        pool("dear", Some(PRICE)),
        pool("unknown", None),
        pool("free", Some(0.0)),
    ];
    let mut world = World::new(pools, FORMAT);
    world.submit();
    for pool in ["whole", "unknown", "free"] {
        world.rent(pool, Condition::Running, true);
    }
    world.run(100);
    world.assert_costs(400.0 + 100.0, 6.0);
}

#[test]
fn builds_share_idle_workers() {
    let mut world = World::new(vec![pool("p", Some(PRICE))], FORMAT);
    let mut other = build();
    other.name = "other".into();
    let now_ms = world.now_ms;
    world.core().submit(other.into(), 0, 0, now_ms).unwrap();
    world.submit();
    world.rent("p", Condition::SettingUp, true);
    world.run(100);
    world.assert_costs(50.0, 1.0);
}
