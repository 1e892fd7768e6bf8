//! Whole builds under a budget, on two workers in virtual time.

use crate::budget::{CutScope, Limit, Spending};
use crate::build::{Amendment, Build};
use crate::plan::testing::{self, confirmation, outcome};
use crate::plan::{Ended, Plan, Planned, Prices, Readiness, Ruling, Situation, plan};
use crate::search::{Algorithm, MachineTime, NetAlgorithm};
use crate::sensitivity::Design;
use imgcalc_shared::task::{Outcome, Task, TaskId};
use std::collections::BTreeMap;

const WORKERS: usize = 2;

struct Run {
    build: Build,
    results: BTreeMap<TaskId, Ended>,
    seconds: f64,
}

impl Run {
    fn new(build: &Build) -> Run {
        Run {
            build: build.clone(),
            results: BTreeMap::new(),
            seconds: 0.0,
        }
    }

    fn spending(&self) -> Spending {
        Spending {
            limit: self.build.limit(),
            seconds: self.seconds,
            ..Spending::default()
        }
    }

    /// Raises the budget and runs to the end. A task takes up to a fifth more or less than its list price.
    fn within(&mut self, seconds: f64) -> Plan {
        let grant = self
            .spending()
            .grant(Limit::of_seconds(seconds), self.results.len() as u64);
        assert!(self.build.amend(&Amendment::Grant(grant.unwrap())));
        let id = self.build.id();
        let mut prices = Prices::of_model(0.01);
        prices.note_step(&self.build, &self.build.net, self.build.pixel_shape(), 0.01);
        let bare = self.build.clone();
        let duration = |planned: &Planned| {
            let luck = f64::from(planned.id.to_string().as_bytes()[5] % 5);
            prices.seconds(&bare, &planned.task) * (0.8 + 0.1 * luck)
        };
        let mut running: Vec<(Planned, f64)> = Vec::new();
        let mut outlook = None;
        for _ in 0..5_000 {
            let plan = plan(&self.build, &self.results);
            if plan.complete {
                assert!(self.seconds <= 1.1 * seconds, "{} of {seconds}", self.seconds);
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
            match situation.rule(&mut outlook) {
                Ruling::Defer(deferred) => ready.retain(|planned| !deferred.contains(&planned.id)),
                Ruling::Cut(cutoff) => {
                    assert!(self.build.amend(&Amendment::Cutoff(cutoff)));
                    continue;
                }
            }
            ready.truncate(WORKERS - running.len());
            running.extend(ready.into_iter().map(|planned| (planned.clone(), 0.0)));
            let step = running
                .iter()
                .map(|(planned, so_far)| duration(planned) - so_far)
                .fold(seconds / 50.0, f64::min);
            running.retain_mut(|(planned, so_far)| {
                self.seconds += step;
                *so_far += step;
                if *so_far < duration(planned) - 1e-6 {
                    return true;
                }
                let spans = vec![(0, (1e3 * *so_far) as u64)];
                let ended = Ended {
                    order: self.results.len() as u64 + 1,
                    took: Some((id.clone(), MachineTime { spans })),
                    outcome: Some(match &planned.task {
                        task @ (Task::ProfileExecute(_) | Task::ProfileTraining(_)) => {
                            prices.run(&bare, task).0
                        }
                        task => outcome(task),
                    }),
                };
                self.results.insert(planned.id, ended);
                false
            });
        }
        panic!("the build does not end");
    }

    fn assert_answer(&self, plan: &Plan) {
        assert_eq!(plan.refused, None, "{:?}", self.build.amendments);
        let answer = plan.answer(&self.build);
        assert_eq!(answer.missing, [""; 0]);
        assert_eq!(plan.counts().0, plan.counts().1);
        if self.build.confirm.is_some() {
            assert!(answer.confirmation.is_some() || answer.faster.is_some());
        } else {
            assert!(!answer.chain.is_empty() || answer.embedding.is_some());
        }
    }
}

/// A part of what the build needs gives an answer, which later results do not change. A raise then gives the whole search.
fn is_cut_short_and_continues(build: &Build, share: f64) -> Plan {
    let mut whole = Run::new(build);
    assert_eq!(whole.within(1e9).left_out(&whole.build), None);

    let mut run = Run::new(build);
    let cut = run.within(share * whole.seconds);
    run.assert_answer(&cut);
    assert!(cut.left_out(&run.build).is_some());
    assert!(
        run.seconds > 0.35 * share * whole.seconds,
        "{} of {}",
        run.seconds,
        whole.seconds
    );

    let before_raise = run.build.clone();
    let raised = run.within(1e9);
    run.assert_answer(&raised);
    assert_eq!(raised.left_out(&run.build), None);
    assert!(run.seconds < 1.5 * whole.seconds);
    let late = plan(&before_raise, &run.results).findings;
    assert_eq!(late.chain, cut.findings.chain);
    assert_eq!(late.confirmation, cut.findings.confirmation);
    cut
}

fn with_short_chain(build: Build) -> Build {
    Build {
        buckets_sampled: 2,
        formats_per_bucket: 1,
        ..build
    }
}

fn confirmed(mut build: Build) -> Build {
    build.confirm = Some(confirmation(&build));
    build
}

#[test]
fn a_chain_keeps_its_budget() {
    is_cut_short_and_continues(&confirmed(testing::build()), 0.5);
}

#[test]
fn a_design_keeps_its_budget() {
    is_cut_short_and_continues(&super::design::confirmed(), 0.9);
}

#[test]
fn an_embedding_keeps_its_budget() {
    is_cut_short_and_continues(&confirmed(testing::embedding(true)), 0.6);
}

#[test]
fn a_sensitivity_analysis_keeps_its_budget() {
    is_cut_short_and_continues(&testing::sensitivity(Design::default(), 24), 0.5);
}

#[test]
fn a_search_over_nets_keeps_its_budget() {
    let build = with_short_chain(testing::over_nets(NetAlgorithm::Random {}));
    let cut = is_cut_short_and_continues(&build, 0.85);
    let nets = cut.findings.nets.unwrap();
    assert!(nets.best.is_some() && nets.candidates.iter().all(|net| !net.failed));
}

#[test]
fn a_search_over_hyper_parameters_keeps_its_budget() {
    let build = with_short_chain(testing::searching(Algorithm::Random {}, None));
    let cut = is_cut_short_and_continues(&confirmed(build), 0.8);
    let trials = cut.findings.hyper.unwrap().facts;
    assert!(trials.is_over && trials.best.is_some());
}

#[test]
fn the_search_for_a_model_keeps_its_budget() {
    is_cut_short_and_continues(&super::model::resolved("", 200, &["x"]).unwrap(), 0.5);
}

#[test]
fn a_search_for_speed_keeps_its_budget() {
    let spec = "[faster]\nint8 = false\nepochs = 10000\nseconds = 1000\nplain = [[4, 4], [5, 8]]";
    let mut build = super::model::resolved(spec, 1000, &["x"]).unwrap();
    build
        .model
        .as_mut()
        .unwrap()
        .faster
        .as_mut()
        .unwrap()
        .model_seconds = 0.01;
    is_cut_short_and_continues(&build, 0.6);
}

#[test]
fn a_small_budget_is_refused_early_and_the_least_that_it_names_will_do() {
    let mut run = Run::new(&confirmed(testing::build()));
    let why = run.within(150.0).refused.unwrap();
    assert!(
        run.results
            .values()
            .all(|ended| !matches!(ended.outcome, Some(Outcome::Train(_))))
    );
    assert!(run.seconds < 150.0, "{}", run.seconds);
    let least = run.build.cutoff_of(CutScope::Everything).unwrap().least.unwrap();
    assert!(why.contains(&format!("--budget {least}")), "{why}");
    let plan = run.within(least.amount);
    run.assert_answer(&plan);
    assert!(run.seconds > least.amount / 2.0);
}
