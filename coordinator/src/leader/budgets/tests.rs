//! A leader with two workers, in virtual time.

use super::*;
use crate::leader::request::{ProgressUpdate, WorkerFacts};
use crate::leader::scaling::tests::{core_with, worker};
use crate::leader::{LeaseTerms, Logbook};
use crate::ledger::State;
use crate::view::PoolView;
use imgcalc_planning::budget::Spending;
use imgcalc_planning::confirm::Confirm;
use imgcalc_planning::plan::Work;
use imgcalc_planning::testing::{build, confirmation, outcome};
use imgcalc_shared::task::{Failure, FailureClass, Task, TaskId};
use std::time::Duration;
use tokio::sync::oneshot;

const STEP_MS: u64 = 2_000;
/// The price at which a worker costs 1 per second.
const PRICE: f64 = 3600.0;

struct Group {
    core: Core,
    /// What a follower has.
    replica: State,
    build: Build,
    id: BuildId,
    workers: Vec<WorkerFacts>,
    pools: Vec<PoolView>,
    now_ms: u64,
    /// The real time on tasks, and the number of attempts that were told to stop.
    seconds: f64,
    stopped: usize,
    shown: Spending,
    /// The seconds of each task that its checkpoints hold.
    saved: BTreeMap<TaskId, f64>,
}

impl Group {
    fn new(price: Option<f64>) -> Group {
        let mut build = build();
        build.confirm = Some(confirmation(&build));
        let facts = |number| WorkerFacts {
            machine: format!("m{number}").into(),
            hardware: build.hardware.as_str().into(),
            base: None,
            ..worker(&format!("p-{number:011}"), false)
        };
        let pool = PoolView {
            name: "p".into(),
            price,
            ..PoolView::default()
        };
        let mut group = Group {
            core: core_with(Vec::new()),
            replica: State::default(),
            id: build.id(),
            workers: (0..2).map(facts).collect(),
            build,
            pools: vec![pool],
            now_ms: 0,
            seconds: 0.0,
            stopped: 0,
            saved: BTreeMap::new(),
            shown: Spending::default(),
        };
        group.step();
        group
    }

    fn submit(&mut self, budget: &str) -> Result<(), LeaderError> {
        self.build.budget = Some(budget.parse::<Limit>().unwrap().into());
        let (id, _) = self.core.submit(self.build.clone().into(), 0, 0, self.now_ms)?;
        assert_eq!(id, self.id);
        Ok(())
    }

    fn work(&mut self, facts: &WorkerFacts) {
        let Some((token, held)) = self.core.workers.held.of_process(&facts.id).next() else {
            return;
        };
        self.seconds += STEP_MS as f64 / 1e3;
        let id = held.task;
        let task = &self.core.state.tasks()[&id].task;
        let saved = self.saved.entry(id).or_default();
        *saved += STEP_MS as f64 / 1e3;
        if *saved >= 10.0 * Work::of(&self.build, task).epochs {
            self.core.complete(id, token, outcome(task).into(), self.now_ms);
            return;
        }
        let update = ProgressUpdate {
            worker: facts.id.clone(),
            task: id,
            token,
            progress: None,
            reads: Default::default(),
            log: String::new(),
            warnings: Default::default(),
        };
        if let Some(why) = self.core.progress(update, self.now_ms).stop {
            self.stopped += 1;
            self.core
                .fail(id, token, Failure::new(FailureClass::Preempted, why), self.now_ms);
        }
    }

    fn step(&mut self) {
        self.now_ms += STEP_MS;
        self.core.demand(1, self.pools.clone(), self.now_ms);
        let mut answers = Vec::new();
        for facts in self.workers.clone() {
            if !self.core.workers.is_registered(&facts.id) {
                self.core
                    .register(facts.clone(), oneshot::channel().0, self.now_ms);
            }
            self.work(&facts);
            if self.core.workers.held.of_process(&facts.id).next().is_none() {
                let (reply, answer) = oneshot::channel();
                self.core
                    .ask_for_work(&facts.id, Duration::from_secs(1), self.now_ms, reply, self.now_ms);
                answers.push(answer);
            }
        }
        self.core.advance(self.now_ms);
        for logged in self.core.take().commands {
            self.replica
                .replay(&serde_json::from_value(serde_json::json!(logged)).unwrap());
        }
        let shown = self.core.recorded_spending(&self.id);
        assert!(shown.seconds >= self.shown.seconds && shown.money >= self.shown.money);
        self.shown = shown;
    }

    fn run_until(&mut self, is_reached: impl Fn(&Group) -> bool) {
        for _ in 0..5_000 {
            if is_reached(self) {
                return;
            }
            self.step();
        }
        panic!("not reached: {:?}", self.core.state.builds()[&self.id]);
    }

    fn finish(&mut self) -> String {
        self.run_until(|group| !group.core.is_running(&group.id));
        self.step();
        println!("worked {} s: {:?}", self.seconds, self.stored().amendments);
        self.replica.check();
        assert!(self.replica == self.core.state);
        self.replica.builds()[&self.id].phase.to_string()
    }

    fn change_leader(&mut self) {
        self.core = Core::new(self.replica.clone(), Logbook::new(None), 2, LeaseTerms::default());
    }

    fn stored(&self) -> &Build {
        self.core.state.search(&self.id).unwrap()
    }

    /// Asks for a confirmation of only the sparsest format.
    fn confirm(&mut self, seeds: u16) -> Result<bool, LeaderError> {
        let request = Confirm {
            formats: self
                .build
                .space
                .split(self.build.size)
                .0
                .pop()
                .into_iter()
                .collect(),
            trainings: 0,
            seeds,
            ..confirmation(&self.build)
        };
        self.core
            .amend(self.id.clone(), Amendment::Confirm(request), self.now_ms)
    }
}

#[test]
fn a_budget_holds_through_kills_and_a_raise_continues() {
    let mut group = Group::new(None);
    group.submit("15min").unwrap();
    group.run_until(|group| group.seconds > 150.0);
    // A worker dies without a word, and another one comes.
    group.workers[0].id.name = "other".into();
    group.run_until(|group| group.seconds > 450.0);
    group.change_leader();
    group.run_until(|group| group.seconds > 500.0);
    // Everything is off for a day.
    group.now_ms += 86_400_000;
    group.workers.iter_mut().for_each(|facts| facts.id.name.push('x'));
    group.change_leader();
    assert_eq!(group.finish(), "done");
    assert!((600.0..990.0).contains(&group.seconds), "{}", group.seconds);
    assert!(
        (group.shown.seconds - group.seconds).abs() < 20.0,
        "{:?}",
        group.shown
    );
    let cut = plan(group.stored(), &group.replica);
    assert!(cut.findings.confirmation.is_some() && cut.left_out(group.stored()).is_some());

    let refusal = group.confirm(8).unwrap_err().to_string();
    assert!(refusal.contains("the least that would do"), "{refusal}");
    group.submit("10min").unwrap();
    assert!(!group.core.is_running(&group.id));
    assert!(
        group
            .submit("9USD")
            .unwrap_err()
            .to_string()
            .contains("same unit")
    );

    group.submit("10h").unwrap();
    assert_eq!(group.finish(), "done");
    assert_eq!(
        plan(group.stored(), &group.replica).left_out(group.stored()),
        None
    );
    assert_eq!(group.stored().looks(), 2);
}

#[test]
fn money_includes_idle_workers() {
    let refusal = Group::new(None).submit("9USD").unwrap_err().to_string();
    assert!(refusal.contains("no pool has a price"), "{refusal}");
    let mut group = Group::new(Some(PRICE));
    // No task is for its class.
    group.workers.push(worker("p-0000000000a", false));
    group.submit("1500USD").unwrap();
    group.run_until(|group| group.seconds > 300.0);
    group.change_leader();
    assert_eq!(group.finish(), "done");
    let bill = 3.0 * group.now_ms as f64 / 1e3;
    assert!((1000.0..1650.0).contains(&bill), "{bill}");
    assert!((group.shown.spent() - bill).abs() < 25.0, "{:?}", group.shown);
}

#[test]
fn money_for_a_whole_machine_buys_the_test_too() {
    let mut group = Group::new(Some(PRICE));
    group.pools[0].workers_per_machine = Some(8);
    for (number, facts) in group.workers.iter_mut().enumerate() {
        facts.id.name = format!("p-0000000000a.{number}");
    }
    group.step();
    group.submit("4000USD").unwrap();
    assert_eq!(group.finish(), "done");
    let bill = 8.0 * group.now_ms as f64 / 1e3;
    assert!((2500.0..4200.0).contains(&bill), "{bill}");
    assert!((group.shown.spent() - bill).abs() < 80.0, "{:?}", group.shown);
}

#[test]
fn a_spent_budget_stops_everything_until_it_is_raised() {
    let mut group = Group::new(None);
    group.submit("100s").unwrap();
    assert_eq!(group.finish(), "refused");
    assert!(group.seconds <= 110.0, "{}", group.seconds);
    let raise = Amendment::Grant(Limit::of_seconds(700.0).into());
    group.core.amend(group.id.clone(), raise, group.now_ms).unwrap();
    assert_eq!(group.finish(), "done");
    assert_eq!(group.stored().looks(), 1);
}

#[test]
fn the_training_of_a_replaced_confirmation_stops_and_still_counts() {
    let mut group = Group::new(None);
    group
        .core
        .submit(group.build.clone().into(), 0, 0, group.now_ms)
        .unwrap();
    group.run_until(|group| {
        group.core.workers.held.iter().any(|(_, held)| {
            let planned = group.core.agendas[&group.id].task(&held.task).unwrap();
            planned.stage == Stage::Confirm
                && matches!(&planned.task, Task::Train(task) if task.input.codec().is_some())
        })
    });
    group.confirm(1).unwrap();
    assert_eq!(group.finish(), "done");
    assert!(group.stopped > 0);
    assert_eq!(group.shown.seconds, group.seconds);
}

#[test]
fn only_a_build_that_came_to_its_test_counts_as_a_look_for_the_next() {
    for (budget, ending, looks) in [("100s", "refused", 0), ("2000s", "done", 1)] {
        let mut group = Group::new(None);
        group.submit(budget).unwrap();
        assert_eq!(group.finish(), ending);
        group.build.name = "next".into();
        group.id = group.build.id();
        group.submit(budget).unwrap();
        let view = crate::view::BuildView::of(&group.core.state, &group.id, Vec::new()).unwrap();
        assert_eq!(view.other_looks, looks, "{budget}");
    }
}
