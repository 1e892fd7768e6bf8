//! Tests the plan with results in any order and with failures.

pub(crate) mod budget;
mod classes;
mod confirm;
mod deploy;
pub(crate) mod design;
mod embedding;
pub(crate) mod faster;
mod forecast;
pub(crate) mod joint;
pub(crate) mod model;
mod model_setup;
mod nets;
mod recall;
mod recall_simulation;
mod refine;
mod rounds;
mod scaling;
mod sensitivity;
mod speed;
mod students;
mod supernet;
mod training;
mod trials;
pub(crate) mod virtual_time;

use super::{Planned, Readiness, Stage, plan};
use crate::build::Build;
use crate::explore::TrainedLink;
use crate::methods::chain::{Strategy, links_in_sequence};
use crate::testing::{build, ended, run};
use crate::time_budget::TimeBudget;
use imgcalc_shared::task::{Input, Start, Task, TrainTask};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

/// Checks that a build ends with the same plan and results if its ready tasks run in another order.
fn ends_the_same(build: &Build, order: &[usize]) -> Result<(), TestCaseError> {
    let (expected, expected_results) = run(build, |_| 0, |_| false);
    let mut next = order.iter().cycle();
    let (found, results) = run(build, |_| *next.next().unwrap(), |_| false);
    prop_assert_eq!(expected_results, results);
    prop_assert_eq!(expected, found);
    Ok(())
}

/// Whether a task fails. A digit of its id selects which bit of `doomed` decides this.
fn is_doomed(doomed: u64, task: &Task) -> bool {
    let digit = task.id().to_string().as_bytes()[5];
    (doomed >> (u64::from(digit) % 64)) & 1 == 1
}

/// The chain as published, which stored builds also have.
fn in_segments(segments: u16) -> Build {
    Build {
        segments,
        width: None,
        ..build()
    }
}

/// Whether a task trains a format from scratch.
fn is_root(task: &Task) -> bool {
    matches!(
        task,
        Task::Train(TrainTask {
            start: Start::Scratch,
            input: Input::Format(_),
            ..
        })
    )
}

#[test]
fn a_build_runs_to_its_end_and_predicts_every_feasible_format() {
    let build = build();
    let (done, results) = run(&build, |_| 0, |_| false);
    assert!(done.complete && done.refused.is_none());
    assert_eq!(done.findings.chain().links.len(), 14);
    assert_eq!(done.chain_expected(), 15);
    let answer = done.answer(&build);
    assert_eq!(answer.candidates.len(), 96);
    assert!(
        answer
            .candidates
            .iter()
            .all(|candidate| candidate.accuracy.is_some())
    );
    assert_eq!(
        answer
            .candidates
            .iter()
            .filter(|candidate| candidate.measured)
            .count(),
        14
    );
    assert!(
        answer
            .buckets
            .iter()
            .all(|bucket| bucket.round.is_some() == (bucket.trained > 0))
    );
    // Access profiles for 4 families; 28 input shapes: 4k×4k, 2k×4k, 4k×2k, and 2k×2k for odd k; 2 baselines.
    assert_eq!(done.progress(Stage::Profile), (4 + 28 + 2, 4 + 28 + 2));
    assert_eq!(
        done.tasks.iter().filter(|planned| is_root(&planned.task)).count(),
        2,
        "the root and the control"
    );
    assert_eq!(results.len(), done.tasks.len());
}

#[test]
fn baselines_share_trainings_and_a_net_that_reads_coefficients_has_its_own() {
    let names = [
        "jpeg-75",
        "jpeg-dct-75",
        "jpeg-dct-75-top24",
        "png/2",
        "npz/2",
        "tfrecord-75",
    ];
    let build = Build {
        baselines: names.map(|name| name.parse().unwrap()).into(),
        ..build()
    };
    let (done, _) = run(&build, |_| 0, |_| false);
    let inputs: Vec<String> = done
        .tasks
        .iter()
        .filter(|planned| planned.stage == Stage::Baseline)
        .map(|planned| planned.task.to_string())
        .collect();
    let from_scratch = ["pixels", "jpeg-dct-75", "jpeg-dct-75-top24", "raw/2"]
        .map(|input| format!("train {input} from scratch"));
    assert_eq!(inputs, from_scratch);
    let answer = done.answer(&build);
    let found = answer
        .baselines
        .iter()
        .filter(|baseline| baseline.accuracy.is_some());
    assert_eq!(found.count(), names.len());
    // One channel for each of the 64 frequencies of a grey image.
    let of_blocks = |planned: &Planned| planned.task.to_string() == "profile execute 64x4x4";
    assert!(done.tasks.iter().any(of_blocks));
    let of_selected = |planned: &Planned| planned.task.to_string() == "profile execute 24x4x4";
    assert!(done.tasks.iter().any(of_selected));
    let gated = imgcalc_shared::training::Representation::Gated { selected: 24 };
    let is_gated =
        |planned: &Planned| matches!(&planned.task, Task::Train(task) if task.hyper.representation == gated);
    assert!(done.tasks.iter().any(is_gated));
}

#[test]
fn the_expected_number_of_trainings_is_known_from_the_start() {
    let nothing = plan(&build(), &BTreeMap::new());
    assert_eq!(nothing.chain_expected(), 15);
    assert!(!nothing.complete);
}

#[test]
fn every_link_waits_for_its_parents_weights() {
    let build = build();
    let (done, results) = run(&build, |_| 0, |_| false);
    for planned in &done.tasks {
        if let Task::Train(TrainTask {
            start: Start::Weights(parent),
            ..
        }) = &planned.task
        {
            assert!(results.contains_key(parent));
        }
    }
    let (without_root, _) = run(&build, |_| 0, is_root);
    assert!(without_root.complete, "a build whose root failed still finishes");
    assert!(!without_root.findings.missing.is_empty());
}

#[test]
fn from_scratch_every_format_is_a_root_and_waits_for_nothing() {
    let build = Build {
        strategy: Strategy::Scratch,
        buckets: 1,
        buckets_sampled: 1,
        formats_per_bucket: 96,
        ..build()
    };
    let (done, _) = run(&build, |_| 0, |_| false);
    assert_eq!(done.findings.chain().links.len(), 96);
    assert!(
        done.findings
            .chain()
            .links
            .iter()
            .all(|link| link.link.parent.is_none())
    );
}

#[test]
fn a_build_without_times_names_what_failed_and_how_to_try_again() {
    let (refused, _) = run(&build(), |_| 0, |task| matches!(task, Task::ProfileAccess(_)));
    let reason = refused.refused.unwrap();
    for words in ["profile access", " more", "imgcalc retry"] {
        assert!(reason.contains(words), "no {words:?} in {reason}");
    }
}

#[test]
fn a_budget_that_nothing_fits_is_refused_before_any_training() {
    let build = Build {
        times: vec![TimeBudget::Micros(0.5)],
        ..build()
    };
    let (refused, results) = run(&build, |_| 0, |task| matches!(task, Task::Train(_)));
    assert!(refused.complete && refused.refused.unwrap().contains("answer.times = 0.5us"));
    assert_eq!(results.len(), 34);
}

#[test]
fn segments_shorten_the_sequence_but_keep_the_number_of_trainings() {
    let cut = |segments| {
        let build = in_segments(segments);
        let (done, _) = run(&build, |_| 0, |_| false);
        assert!(done.complete);
        assert_eq!(done.findings.chain().links.len(), 15);
        let scratch = |link: &&TrainedLink| link.link.parent.is_none();
        assert_eq!(
            done.findings.chain().links.iter().filter(scratch).count(),
            1,
            "one root"
        );
        done.critical_path(&build)
    };
    // Five buckets of three formats: the first round has two buckets, the others one.
    let most = |segments| links_in_sequence(6, segments, true) + 3 * links_in_sequence(3, segments, false);
    let found = [1, 2, 3].map(cut);
    for (path, segments) in found.iter().zip(1..) {
        assert!(
            path.trainings <= most(segments),
            "{path:?} with {segments} segments"
        );
        assert!(path.trainings >= 4, "the four rounds run one after another");
    }
    assert_eq!(most(1), 15);
    assert_eq!(found[2].trainings, most(3));
    assert!(found[0].trainings > found[1].trainings && found[1].trainings > found[2].trainings);
    assert!(found[0].cost > found[2].cost);
}

#[test]
fn a_path_includes_everything_that_waits_for_the_task() {
    let build = in_segments(2);
    let nothing = plan(&build, &BTreeMap::new());
    let profiles = nothing
        .tasks
        .iter()
        .filter(|planned| planned.stage == Stage::Profile);
    let least = profiles.map(|planned| planned.path).fold(f64::INFINITY, f64::min);
    assert!(
        least > nothing.tasks.last().unwrap().cost,
        "the chain is longer than the baseline"
    );

    // With only the profiles finished, the first round is known.
    let (_, mut results) = run(&build, |_| 0, |_| false);
    let ids = nothing
        .tasks
        .iter()
        .filter(|planned| planned.stage == Stage::Profile);
    let profiled: BTreeSet<_> = ids.map(|planned| planned.id).collect();
    results.retain(|id, _| profiled.contains(id));
    let first = plan(&build, &ended(&results));
    let path = |id| first.tasks.iter().find(|planned| planned.id == id).unwrap().path;
    let mut links = 0;
    for planned in &first.tasks {
        let Task::Train(TrainTask { start, input, .. }) = &planned.task else {
            continue;
        };
        assert_eq!(planned.cost, planned.task.cost(build.size));
        let Input::Format(format) = input else {
            assert_eq!(planned.path, planned.cost, "nothing waits for a baseline");
            continue;
        };
        assert!(
            planned.path > planned.cost,
            "later rounds wait for this entire round"
        );
        if let Start::Weights(parent) = start {
            links += 1;
            assert!(path(*parent) > planned.path);
        }
        let of_family = |other: &&Planned| match &other.task {
            columns @ Task::Columns(_) => columns.family() == Some(format.family()),
            _ => false,
        };
        let columns = first.tasks.iter().find(of_family).unwrap();
        assert!(columns.path >= columns.cost + planned.path);
    }
    assert_eq!(links, 5);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn the_trainings_of_a_build_do_not_depend_on_the_order_of_results(
        order in prop::collection::vec(0..64usize, 64),
        segments in 1..5u16,
    ) {
        ends_the_same(&if segments == 4 { build() } else { in_segments(segments) }, &order)?;
    }

    #[test]
    fn a_build_with_failures_ends_and_names_what_is_missing(doomed in any::<u64>(), segments in 1..5u16) {
        let build = if segments > 2 { build() } else { in_segments(segments) };
        let (found, _) = run(&build, |_| 0, |task| is_doomed(doomed, task));
        prop_assert!(found.complete);
        let given_up = found.tasks.iter().filter(|planned| planned.status == Readiness::Quarantined).count();
        prop_assert!(given_up == 0 || found.refused.is_some() || !found.findings.missing.is_empty());
    }
}
