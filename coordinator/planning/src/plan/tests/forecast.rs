//! Estimates against a made-up machine whose times follow other rules than the list prices.

use crate::methods::nets::settings::NetSearch;
use std::collections::BTreeMap;

use imgcalc_shared::net::facts;
use imgcalc_shared::task::{Input, Outcome, Task, TaskId};
use imgcalc_shared::training::{InputShape, Net};

use crate::build::Build;
use crate::methods::nets::settings::NetAlgorithm;
use crate::plan::rehearsal::{end, guess, took};
use crate::plan::{Ended, Forecast, PartDone, Plan, Prices, Readiness, Stage, plan};
use crate::search::Algorithm;
use crate::testing::{build, over_nets, searching};

fn forward_seconds(net: &Net, shape: InputShape) -> f64 {
    1e-4 + facts(net, shape, 10).unwrap().flops as f64 / 5e9
}

/// A training step takes `slowness` forward passes, and every task a second more.
fn machine(build: &Build, task: &Task, slowness: f64) -> (Outcome, f64) {
    let mut outcome = guess(build, task);
    let mut seconds = 1.0;
    match (task, &mut outcome) {
        (Task::ProfileExecute(task), Outcome::ProfileExecute(profile)) => {
            profile.batch.median_us = 1e6 * forward_seconds(&task.net, task.shape);
        }
        (Task::Train(task), _) => {
            let shape = if let Input::Format(format) = task.input {
                build.shape(format)
            } else {
                build.pixel_shape()
            };
            let epochs = task.until() - task.range.map_or(0, |range| range.after);
            seconds += slowness * f64::from(epochs * task.images.train) * forward_seconds(&task.net, shape);
        }
        _ => {}
    }
    (outcome, seconds)
}

/// Runs a build on one worker, and returns its seconds. `look` gets each plan, with the results and the seconds so far.
fn run(build: &Build, slowness: f64, mut look: impl FnMut(&Plan, &BTreeMap<TaskId, Ended>, f64)) -> f64 {
    let mut results = BTreeMap::new();
    let mut spent = 0.0;
    loop {
        let plan = plan(build, &results);
        look(&plan, &results, spent);
        let Some(next) = plan
            .tasks
            .iter()
            .find(|planned| planned.status == Readiness::Ready)
        else {
            return spent;
        };
        let (outcome, seconds) = machine(build, &next.task, slowness);
        end(
            &mut results,
            next.id,
            outcome,
            Some(took(&build.id(), spent, seconds)),
        );
        spent += seconds;
    }
}

/// Most of its time goes to stages that are planned late.
fn with_all_searches() -> Build {
    let mut build = over_nets(NetAlgorithm::Random {});
    build.settings.put(
        searching(Algorithm::Asha { eta: 3 }, None)
            .search_hyper()
            .cloned(),
    );
    build.net = Net::Plain { width: 8 };
    build.settings.get_mut::<NetSearch>().unwrap().epochs = 20;
    build
}

#[test]
fn after_a_tenth_of_a_build_its_total_is_known_within_a_factor_of_two() {
    for (build, slowness) in [(build(), 2.0), (with_all_searches(), 12.0)] {
        let mut estimates = Vec::new();
        let real = run(&build, slowness, |plan, results, spent| {
            let forecast = Forecast::of(&build, plan, results);
            assert_eq!(forecast.is_some(), plan.findings.chain().buckets.is_some());
            estimates.extend(forecast.map(|forecast| (spent, spent + forecast.total_seconds())));
        });
        assert_eq!(estimates.last(), Some(&(real, real)));
        for (spent, total) in estimates.into_iter().filter(|(spent, _)| *spent > real / 10.0) {
            assert!(
                (0.5..2.0).contains(&(total / real)),
                "{total} instead of {real}, after {spent}"
            );
        }
    }
}

#[test]
fn one_timing_prices_all_stages_before_a_build_starts() {
    let build = with_all_searches();
    let mut prices = Prices::default();
    let shape = build.pixel_shape();
    prices.note_step(
        &build,
        &build.net,
        shape,
        3.0 * forward_seconds(&build.net, shape),
    );
    let ratio = Forecast::before(&build, prices).total_seconds() / run(&build, 3.0, |_, _, _| {});
    assert!((0.5..2.0).contains(&ratio), "{ratio}");
}

#[test]
fn a_running_training_corrects_the_estimate() {
    let build = build();
    let mut totals = None;
    let real = run(&build, 20.0, |plan, results, _| {
        let root = plan.tasks.iter().find(|planned| planned.stage == Stage::Chain);
        if let Some(root) = root.filter(|_| totals.is_none()) {
            let seconds = machine(&build, &root.task, 20.0).1 / 10.0;
            let running = [(root.id, PartDone { share: 0.1, seconds })].into();
            let both = [
                Forecast::of(&build, plan, results),
                Forecast::with_running(&build, plan, results, &running),
            ];
            totals = Some(both.map(|forecast| forecast.unwrap().total_seconds()));
        }
    });
    let [listed, corrected] = totals.unwrap().map(|seconds| seconds / real);
    assert!(
        listed < 0.3 && (0.5..1.5).contains(&corrected),
        "{listed}, {corrected}"
    );
}
