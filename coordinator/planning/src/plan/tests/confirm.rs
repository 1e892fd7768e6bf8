//! Tests the tasks of a confirmation.

use super::{ends_the_same, is_doomed};
use crate::build::{Amendment, Build};
use crate::confirm::result::{Decision, Winner};
use crate::migration::{Release, as_of};
use crate::plan::{Plan, Planned, Stage, plan};
use crate::spec::testing::surroundings;
use crate::spec::{ConfirmSpec, Spec, Surroundings};
use crate::testing::{build, ended, outcome, run, run_with};
use imgcalc_shared::dataset::Subset;
use imgcalc_shared::task::{Answers, Bits, Input, Outcome, Task, TrainTask};
use proptest::prelude::*;

fn with_tests() -> Surroundings {
    let mut surroundings = surroundings(32);
    surroundings.dataset.splits.test = 4000;
    surroundings
}

fn amendment(build: &Build, fields: &str) -> Amendment {
    let asked: ConfirmSpec = toml::from_str(fields).unwrap();
    Amendment::Confirm(asked.resolve(build, &with_tests().dataset).unwrap())
}

fn confirmed(fields: &str) -> Build {
    let mut build = build();
    assert!(build.amend(&amendment(&build, fields)));
    build
}

/// Inputs with less than a quarter of the area lose ten points, and bytes follow the area. Files take `files` times the bytes
/// of formats.
fn in_world(build: &Build, files: f64) -> Plan {
    let accuracy = |input: Input| {
        if input.area_share(build.size) < 0.25 {
            0.8
        } else {
            0.9
        }
    };
    let bytes = |input: Input| {
        100.0 * input.area_share(build.size) * if input.family().is_some() { 1.0 } else { files }
    };
    let of_task = |task: &Task| {
        let mut outcome = outcome(task);
        match (task, &mut outcome) {
            (Task::Train(task), Outcome::Train(trained)) => trained.accuracy = accuracy(task.input),
            (Task::Evaluate(task), Outcome::Evaluate(found)) => {
                let right = (0..4000).map(|image| f64::from(image / 2) < 2000.0 * accuracy(task.input));
                let (sizes, right) = (vec![2000, 2000], Bits::of(&Vec::from_iter(right)));
                found.answers = Answers::Classes { sizes, right };
            }
            (Task::Sizes(task), Outcome::Sizes { rows }) => {
                for (storage, row) in task.storages.iter().zip(rows) {
                    (row.in_dataset, row.as_file) = (bytes(storage.input()), bytes(storage.input()));
                }
            }
            (_, Outcome::ProfileAccess { rows }) => {
                rows.iter_mut()
                    .for_each(|row| row.access.batch.bytes = bytes(Input::Format(row.format)));
            }
            _ => {}
        }
        Some(outcome)
    };
    run_with(build, |_| 0, of_task).0
}

fn trainings(plan: &Plan) -> Vec<&TrainTask> {
    let own = plan
        .tasks
        .iter()
        .filter(|planned| matches!(planned.stage, Stage::Confirm | Stage::Baseline));
    own.filter_map(|planned| {
        if let Task::Train(task) = &planned.task {
            Some(task)
        } else {
            None
        }
    })
    .collect()
}

#[test]
fn the_cheapest_that_holds_wins_whether_it_is_a_format_or_ordinary_files() {
    let build = confirmed("trainings = 10");
    for (files, winner) in [(3.0, Winner::Format), (0.5, Winner::Rival)] {
        let plan = in_world(&build, files);
        let found = plan.findings.confirmation.as_ref().unwrap();
        assert!(plan.complete && plan.counts() == (plan.tasks.len(), plan.tasks.len()));
        assert_eq!(
            (found.winner, found.comparison.decision, found.unseen),
            (winner, Decision::Holds, true)
        );
        // The chain's estimates blur the step, so the search may end one rung above it.
        assert!((25.0..1.15 * 25.0).contains(&found.format.bytes));
        assert_eq!(found.rival.as_ref().unwrap().bytes, 25.0 * files);
    }
}

#[test]
fn all_nets_get_the_same_training_and_several_seeds_are_fresh_ones() {
    let build = confirmed("seeds = 2");
    let plan = in_world(&build, 3.0);
    let all = trainings(&plan);
    for task in &all {
        let mut equal = (*task).clone();
        (equal.input, equal.hyper.seed) = (all[0].input, all[0].hyper.seed);
        assert_eq!(&equal, all[0]);
    }
    let found = plan.findings.confirmation.as_ref().unwrap();
    for name in found
        .finalists
        .iter()
        .chain([&found.reference])
        .map(|one| one.name)
    {
        let is_its = |planned: &&Planned| matches!(&planned.task, Task::Evaluate(task) if task.input == name.input() && task.images.test > 0);
        let seed = |planned: &Planned| {
            let training = plan
                .tasks
                .iter()
                .find(|other| Some(other.id) == planned.task.parent());
            let Task::Train(task) = &training.unwrap().task else {
                panic!("{name}")
            };
            task.hyper.seed
        };
        assert_eq!(Vec::from_iter(plan.tasks.iter().filter(is_its).map(seed)), [1, 2]);
    }
    let work: f64 = all.iter().map(|task| task.input.area_share(build.size)).sum();
    assert!(work <= build.confirmation().unwrap().trainings_max() as f64);
}

#[test]
fn a_named_format_that_loses_too_much_fails_and_names_its_class() {
    let plan = in_world(&confirmed("formats = ['1x1-b8-k2-q50']"), 3.0);
    let found = plan.findings.confirmation.unwrap();
    assert_eq!(
        (found.comparison.decision, found.winner),
        (Decision::Fails, Winner::Rival)
    );
    assert!(found.comparison.difference_high < -0.09, "{found:?}");
    assert_eq!(found.comparison.worst_class.unwrap().name, "number 1");
}

#[test]
fn a_later_refinement_changes_nothing_until_the_confirmation_is_requested_again() {
    let mut build = confirmed("");
    let request = amendment(&build, "");
    let (before, results) = run(&build, |_| 0, |_| false);
    assert!(build.covers(&request) && before.findings.confirmation.is_some());
    assert!(build.amend(&Amendment::Refine {
        bucket: 1,
        formats: None
    }));
    assert_eq!(
        plan(&build, &ended(&results)).findings.confirmation,
        before.findings.confirmation
    );
    assert_eq!(
        run(&build, |_| 0, |_| false).0.findings.confirmation,
        before.findings.confirmation
    );
    assert!(build.amend(&request) && !build.amend(&request));
    assert!(build.amend(&amendment(&build, "for = 'time'")) && build.amend(&request));
}

#[test]
fn unseen_images_come_from_the_test_split_or_are_held_back() {
    let resolve = |fields: &str, surroundings: &Surroundings| {
        let text = format!("name = 'n'\nbase = 'b'\ndataset = 'd'\n{fields}");
        Spec::parse(&text).unwrap().resolve(surroundings)
    };
    let images = |fields: &str, surroundings: &Surroundings| {
        let build = resolve(fields, surroundings).unwrap();
        let request = build.confirm.unwrap();
        assert!(request.is_unseen(build.images));
        [build.images, request.images].map(|images| (images.validation_from, images.validation, images.test))
    };
    assert_eq!(images("[confirm]", &with_tests()), [(0, 200, 0), (0, 0, 4000)]);
    assert_eq!(
        images("[confirm]", &surroundings(32)),
        [(0, 100, 0), (100, 100, 0)]
    );
    let few = "[training]\nvalidation_images = 40\n[confirm]";
    assert_eq!(images(few, &surroundings(32)), [(0, 40, 0), (40, 160, 0)]);
    let error = resolve(&few.replace("40", "200"), &surroundings(32)).unwrap_err();
    assert!(error.to_string().contains("no test images"), "{error}");

    // A split that begins with one class, as release af1066c7 wrote them. The build keeps the id that it had there.
    let mut sorted = surroundings(32);
    sorted.dataset.labels = (0..1000)
        .map(|at| if (800..840).contains(&at) { 3 } else { at % 10 })
        .collect();
    assert_eq!(images(few, &sorted), [(160, 40, 0), (0, 160, 0)]);
    let [moved, first] = [&sorted, &surroundings(32)].map(|one| Build {
        width: None,
        ..resolve(&few.replace("[confirm]", ""), one).unwrap()
    });
    assert!(moved.images.validation_from >= 25 && first.images == Subset::first(800, 40, 0));
    assert_eq!(moved.id(), first.id());

    let whole = resolve("", &surroundings(32)).unwrap();
    let request = ConfirmSpec::default().resolve(&whole, &surroundings(32).dataset);
    assert!(!request.unwrap().is_unseen(whole.images));
}

#[test]
fn an_equal_request_replaces_a_stored_confirmation_only_if_its_reference_is_wrong() {
    let mut build = build();
    let dataset = with_tests().dataset;
    build.confirm = ConfirmSpec::default().resolve(&build, &dataset).ok();
    build = as_of(Release::V0_4, build);
    for is_wrong in [false, true] {
        let request = ConfirmSpec::default().resolve_after(&build, &dataset, is_wrong);
        assert_eq!(build.covers(&Amendment::Confirm(request.unwrap())), !is_wrong);
    }
}

#[test]
fn settings_out_of_range_are_refused_with_their_names() {
    for (fields, start) in [
        ("lose = 1", "confirm.lose = 100 %"),
        ("lose = '0%'", "confirm.lose = 0 %"),
        ("lose = 'one'", "confirm.lose = \"one\""),
        ("seeds = 11", "confirm.seeds = 11"),
        ("trainings = 0", "confirm.trainings = 0"),
        ("images = 0", "confirm.images = 0"),
        ("link_gbit = nan", "confirm.link_gbit = NaN"),
    ] {
        let error = Spec::parse(&format!(
            "name = 'n'\nbase = 'b'\ndataset = 'd'\n[confirm]\n{fields}"
        ));
        assert!(
            error.as_ref().unwrap_err().to_string().starts_with(start),
            "{error:?}"
        );
    }
}

#[test]
fn the_source_is_the_reference_only_if_the_net_gets_it_at_its_size() {
    for (side, source, is_jpeg, expected) in [
        (64, Some(64), true, ("jpeg-source", false)),
        (224, Some(400), true, ("jpeg-source", false)),
        (64, Some(64), false, ("png", false)),
        (16, Some(64), true, ("png", true)),
        (64, None, true, ("png", true)),
    ] {
        let mut dataset = surroundings(side).dataset;
        dataset.has_jpeg_files = is_jpeg;
        dataset.source.size = source.map(|side| surroundings(side).dataset.size);
        dataset.source.bytes = 5000;
        let terms = ConfirmSpec::default()
            .resolve(&build(), &dataset)
            .unwrap()
            .terms
            .unwrap();
        assert_eq!((terms.reference.to_string().as_str(), terms.is_scaled), expected);
        assert_eq!(terms.source_bytes, (!terms.is_scaled).then_some(5.0));
    }
}

#[test]
fn one_sequence_begins_nearly_lossless_and_bytes_decide_between_times_that_overlap() {
    let mut found = in_world(&confirmed(""), 3.0).findings.confirmation.unwrap();
    assert_eq!(
        (found.order[0].to_string().as_str(), found.order.len()),
        ("jpeg-98", found.finalists.len())
    );
    let mut rival = found.rival.unwrap();
    let speed = &mut found.format.speed;
    (speed.speedup_low, speed.speedup, speed.speedup_high) = (4.8, 6.0, 9.6);
    for (low, is_cheaper) in [(4.3, false), (9.7, true)] {
        (
            rival.speed.speedup_low,
            rival.speed.speedup,
            rival.speed.speedup_high,
        ) = (low, 10.0, 12.6);
        assert_eq!(
            rival.is_cheaper_than(&found.format, crate::confirm::Goal::Time, true),
            is_cheaper
        );
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(6))]

    #[test]
    fn the_order_of_results_does_not_matter(order in prop::collection::vec(0_usize..50, 1..20)) {
        ends_the_same(&confirmed("for = 'time'"), &order)?;
    }

    #[test]
    fn whatever_fails_the_build_ends_with_a_confirmation_or_says_what_is_missing(a: u64, b: u64, c: u64) {
        let (plan, _) = run(&confirmed("seeds = 2"), |_| 0, |task| is_doomed(a & b & c, task));
        prop_assert!(plan.complete);
        let is_missing = plan.findings.missing.iter().any(|what| what.starts_with("the confirmation"));
        prop_assert!(plan.refused.is_some() || is_missing != plan.findings.confirmation.is_some());
    }
}
