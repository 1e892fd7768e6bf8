//! Runs whole builds on two made-up workers in virtual time, under the rulings of their budgets.

use crate::budget::{Limit, Spending};
use crate::build::{Amendment, Build};
use crate::plan::{Ended, Plan, Planned, Prices, Readiness, Ruling, Situation, Stage, plan};
use crate::search::MachineTime;
use crate::testing::outcome;
use imgcalc_shared::task::{Outcome, Task, TaskId};
use std::collections::BTreeMap;

const WORKERS: usize = 2;

#[derive(Clone)]
pub(crate) struct Run {
    pub(crate) build: Build,
    pub(crate) results: BTreeMap<TaskId, Ended>,
    /// The worker seconds so far.
    pub(crate) seconds: f64,
    /// The outcome of any task that times no net; `None` if it fails.
    pub(crate) outcome: fn(&Task) -> Option<Outcome>,
}

impl Run {
    pub(crate) fn new(build: &Build) -> Run {
        Run {
            build: build.clone(),
            results: BTreeMap::new(),
            seconds: 0.0,
            outcome: |task| Some(outcome(task)),
        }
    }

    pub(crate) fn prices(&self) -> Prices {
        let mut prices = Prices::of_model(0.01);
        prices.note_step(&self.build, &self.build.net, self.build.pixel_shape(), 0.01);
        prices
    }

    fn spending(&self) -> Spending {
        Spending {
            limit: self.build.limit(),
            seconds: self.seconds,
            ..Spending::default()
        }
    }

    /// Gives the build a budget, or raises it.
    pub(crate) fn grant(&mut self, seconds: f64) {
        let grant = self
            .spending()
            .grant(Limit::of_seconds(seconds), self.results.len() as u64);
        assert!(self.build.amend(&Amendment::Grant(grant.unwrap())));
    }

    /// Raises the budget and runs to the end.
    pub(crate) fn within(&mut self, seconds: f64) -> Plan {
        self.grant(seconds);
        self.finish(|_, _| {})
    }

    /// Runs to the end. `look` gets each plan. A task takes up to a fifth more or less than its list price.
    pub(crate) fn finish(&mut self, mut look: impl FnMut(&Run, &Plan)) -> Plan {
        let id = self.build.id();
        let budget = self.build.limit().map_or(f64::INFINITY, |limit| limit.amount);
        let prices = self.prices();
        let bare = self.build.clone();
        let duration = |planned: &Planned| {
            let luck = f64::from(planned.id.to_string().as_bytes()[5] % 5);
            prices.seconds(&bare, &planned.task) * (0.8 + 0.1 * luck)
        };
        let mut running: Vec<(Planned, f64)> = Vec::new();
        let mut outlook = None;
        for _ in 0..5_000 {
            let plan = plan(&self.build, &self.results);
            look(self, &plan);
            if plan.complete {
                // Final trainings are outside the budget.
                let finals = plan.tasks.iter().filter(|planned| planned.stage == Stage::Final);
                let took = finals.filter_map(|planned| self.results.get(&planned.id)?.took_for(&id));
                let seconds = self.seconds - took.map(|took| took.device_ms() as f64 / 1e3).sum::<f64>();
                assert!(seconds <= 1.1 * budget, "{seconds} of {budget}");
                return plan;
            }
            running.retain(|(started, _)| plan.tasks.iter().any(|planned| planned.id == started.id));
            let mut ready = Vec::from_iter(plan.tasks.iter().filter(|planned| {
                planned.status == Readiness::Ready
                    && running.iter().all(|(started, _)| started.id != planned.id)
            }));
            ready.sort_by(|a, b| b.path.total_cmp(&a.path));
            let situation = Situation {
                build: &self.build,
                results: &self.results,
                order: self.results.len() as u64,
                spending: self.spending(),
                running: running
                    .iter()
                    .map(|(planned, so_far)| (planned, *so_far))
                    .collect(),
                ready: ready.clone(),
                interrupted_seconds: 0.0,
                stop_seconds: 0.0,
            };
            match budget.is_finite().then(|| situation.rule(&mut outlook)) {
                Some(Ruling::Defer(deferred)) => ready.retain(|planned| !deferred.contains(&planned.id)),
                Some(Ruling::Cut(cutoff)) => {
                    assert!(self.build.amend(&Amendment::Cutoff(cutoff)));
                    continue;
                }
                None => {}
            }
            ready.truncate(WORKERS - running.len());
            running.extend(ready.into_iter().map(|planned| (planned.clone(), 0.0)));
            assert!(!running.is_empty(), "the build is stuck");
            let step = running
                .iter()
                .map(|(planned, so_far)| duration(planned) - so_far)
                .fold(budget / 50.0, f64::min);
            running.retain_mut(|(planned, so_far)| {
                self.seconds += step;
                *so_far += step;
                if *so_far < duration(planned) - 1e-6 {
                    return true;
                }
                let spans = vec![(0, (1e3 * *so_far) as u64)];
                let ended = Ended {
                    order: self.results.len() as u64 + 1,
                    took: Some((
                        id.clone(),
                        MachineTime {
                            spans,
                            lent_ms: 0,
                            shared_ms: 0,
                        },
                    )),
                    outcome: match &planned.task {
                        task @ (Task::ProfileExecute(_)
                        | Task::ProfileTraining(_)
                        | Task::ProfileAlternating(_)) => Some(prices.run(&bare, task).0),
                        task => (self.outcome)(task),
                    },
                };
                self.results.insert(planned.id, ended);
                false
            });
        }
        panic!("the build does not end");
    }

    pub(crate) fn assert_answer(&self, plan: &Plan) {
        assert_eq!(plan.refused, None, "{:?}", self.build.amendments);
        let answer = plan.answer(&self.build);
        assert_eq!(answer.missing, [""; 0]);
        assert!(plan.tasks.iter().all(Planned::has_ended));
        if self.build.confirm.is_some() {
            assert!(
                answer.confirmation.is_some() || answer.faster.is_some(),
                "{:?}",
                self.build.amendments
            );
        } else {
            assert!(!answer.chain.is_empty() || answer.embedding.is_some());
        }
    }
}
