//! Tests trials in the plan: a new result can add trials, but never removes one that was planned.

use super::super::{Plan, Stage, plan};
use crate::build::{Amendment, Build};
use crate::explore::{SearchFacts, SearchFound, TrialFacts, TrialStatus};
use crate::methods::nets::settings::NetAlgorithm;
use crate::methods::trials::settings::HyperSearch;
use crate::search::{Algorithm, Budget, Halving, Hours};
use crate::testing::{ended, outcome, over_nets, run, run_with, searching};
use crate::time_budget::TimeBudget;
use imgcalc_shared::task::{EpochRange, Outcome, Start, Task, TaskId, TrainTask};
use proptest::prelude::{any, prop, prop_assert, prop_assert_eq, proptest};
use proptest::test_runner::Config;
use std::collections::{BTreeMap, BTreeSet};

const ALGORITHMS: [Algorithm; 7] = [
    Algorithm::Random {},
    Algorithm::Grid { steps: 3 },
    Algorithm::Asha { eta: 3 },
    Algorithm::Hyperband { eta: 3 },
    Algorithm::Bohb {
        eta: 3,
        halving: Halving::Asha,
    },
    Algorithm::Pbt {
        population: 5,
        interval: 3,
    },
    Algorithm::Bayes { eta: 3 },
];

fn found(plan: &Plan) -> &SearchFound {
    plan.findings.hyper().unwrap()
}

pub(super) fn trainings(plan: &Plan) -> impl Iterator<Item = (&Task, Option<EpochRange>, Start)> {
    let trials = plan.tasks.iter().filter(|planned| planned.stage == Stage::Trials);
    trials.map(|planned| match &planned.task {
        task @ Task::Train(TrainTask { range, start, .. }) => (task, *range, *start),
        other => panic!("{other} is not a training"),
    })
}

#[test]
fn every_search_ends_with_as_many_trials_as_its_budget_allows() {
    for algorithm in ALGORITHMS {
        let build = searching(algorithm, None);
        let (plan, _) = run(&build, |_| 0, |_| false);
        assert!(plan.complete, "{algorithm:?}");
        let found = found(&plan);
        assert!(found.facts.is_over);
        let expected = match algorithm {
            Algorithm::Grid { .. } => 9,
            Algorithm::Pbt { .. } => 5,
            _ => 12,
        };
        assert_eq!(found.facts.trials.len(), expected, "{algorithm:?}");
        let best = found.facts.best.as_ref().unwrap();
        let legs = trainings(&plan).count();
        assert!(legs >= expected, "{algorithm:?}");
        assert!(best.accuracy > 0.5);
    }
}

#[test]
fn a_leg_continues_from_the_state_at_the_end_of_the_previous_one() {
    let build = searching(Algorithm::Asha { eta: 3 }, None);
    let (plan, results) = run(&build, |_| 0, |_| false);
    let mut later = 0;
    for (task, range, start) in trainings(&plan) {
        let range = range.expect("a trial that can be stopped is trained in legs");
        match range.after {
            0 => assert_eq!(start, Start::Scratch),
            _ => {
                later += 1;
                let Start::State(before) = start else {
                    panic!("{task} starts from {start:?}");
                };
                let before = plan.tasks.iter().find(|planned| planned.id == before).unwrap();
                assert!(
                    matches!(before.task, Task::Train(TrainTask { range: Some(before), .. }) if before.until == range.after),
                    "{task}"
                );
                assert!(matches!(&results[&before.id], Outcome::Train(trained) if trained.state.is_some()));
            }
        }
    }
    assert!(later >= 2, "some trials were promoted");
}

#[test]
fn trials_that_are_never_stopped_are_whole_trainings_that_builds_can_share() {
    let build = searching(Algorithm::Random {}, None);
    let (plan, _) = run(&build, |_| 0, |_| false);
    assert!(trainings(&plan).all(|(_, range, _)| range.is_none()));
}

#[test]
fn a_search_on_a_named_format_does_not_wait_for_the_chain() {
    let trials_before_chain = |build: &Build| {
        let mut results = BTreeMap::new();
        loop {
            let derived = plan(build, &ended(&results));
            if derived.progress(Stage::Chain).1 > 0 {
                return trainings(&derived).count();
            }
            let (id, outcome) = derived
                .tasks
                .iter()
                .find(|planned| !planned.has_ended())
                .map(|planned| (planned.id, outcome(&planned.task)))
                .unwrap();
            results.insert(id, outcome);
        }
    };
    let asha = Algorithm::Asha { eta: 3 };
    assert_eq!(trials_before_chain(&searching(asha, Some("1x1-b8-k4-q50"))), 3);
    assert_eq!(trials_before_chain(&searching(asha, None)), 0);
}

#[test]
fn the_format_is_the_most_accurate_that_was_trained_and_is_fast_enough() {
    let mut build = searching(Algorithm::Random {}, None);
    let (plan, _) = run(&build, |_| 0, |_| false);
    let answer = plan.answer(&build);
    let measured = || answer.candidates.iter().filter(|candidate| candidate.measured);
    let best = measured()
        .max_by(|a, b| a.accuracy.unwrap().total_cmp(&b.accuracy.unwrap()))
        .unwrap();
    assert_eq!(found(&plan).facts.format, best.format);
    // A time budget that excludes this format.
    let times = measured().map(|candidate| candidate.time_us);
    let fastest = times.min_by(f64::total_cmp).unwrap();
    build.settings.get_mut::<HyperSearch>().unwrap().time = Some(TimeBudget::Micros(fastest));
    let (plan, _) = run(&build, |_| 0, |_| false);
    let chosen = found(&plan).facts.format;
    let chosen = answer
        .candidates
        .iter()
        .find(|candidate| candidate.format == chosen)
        .unwrap();
    assert!(chosen.measured && chosen.time_us <= fastest);
    // A budget that no format meets is refused before any training.
    build.settings.get_mut::<HyperSearch>().unwrap().time = Some(TimeBudget::Micros(0.001));
    let (plan, results) = run(&build, |_| 0, |_| false);
    let refused = plan.refused.unwrap();
    assert!(
        refused.contains("search.hyper.time = 0.001us: no format is fast enough; the fastest takes"),
        "{refused}"
    );
    assert!(
        !results
            .values()
            .any(|outcome| matches!(outcome, Outcome::Train(_)))
    );
}

#[test]
fn a_later_refinement_does_not_change_the_search() {
    let mut build = searching(Algorithm::Asha { eta: 3 }, None);
    let (before, _) = run(&build, |_| 0, |_| false);
    assert!(build.amend(&Amendment::Refine {
        bucket: 5,
        formats: None
    }));
    let (after, _) = run(&build, |_| 0, |_| false);
    assert!(after.findings.chain().links.len() > before.findings.chain().links.len());
    let formats = [&before, &after].map(|plan| found(plan).facts.format);
    assert_eq!(formats[0], formats[1]);
}

#[test]
fn a_search_ends_even_if_its_trials_fail() {
    let is_trial = |task: &Task| matches!(task, Task::Train(TrainTask { range: Some(_), .. }));
    for algorithm in [Algorithm::Asha { eta: 3 }, ALGORITHMS[5]] {
        let mut build = searching(algorithm, None);
        let (plan, _) = run(&build, |_| 0, is_trial);
        assert!(plan.complete && found(&plan).facts.best.is_none());
        // Failed trials also use up a budget of epochs.
        build.settings.get_mut::<HyperSearch>().unwrap().search.budget = Budget {
            epochs: Some(30),
            ..Budget::default()
        };
        let (plan, _) = run(&build, |_| 0, is_trial);
        assert!(plan.complete && found(&plan).facts.trials.len() <= 30);
    }
}

#[test]
fn a_failed_trial_is_never_the_best() {
    // Every trial that continues after its first pause fails. These trials were in the lead at that pause.
    let fails =
        |task: &Task| matches!(task, Task::Train(TrainTask { range: Some(range), .. }) if range.after > 0);
    let (plan, _) = run(&searching(Algorithm::Asha { eta: 3 }, None), |_| 0, fails);
    let facts = &found(&plan).facts;
    let best = facts.best.as_ref().unwrap();
    let (failed, others): (Vec<&TrialFacts>, Vec<&TrialFacts>) = facts
        .trials
        .iter()
        .partition(|trial| trial.status == TrialStatus::Failed);
    let most = |trials: Vec<&TrialFacts>| {
        let accuracies = trials.iter().filter_map(|trial| trial.accuracy);
        accuracies.max_by(f64::total_cmp).unwrap()
    };
    assert!(failed.iter().all(|trial| trial.trial != best.trial));
    assert_eq!(most(others), best.accuracy);
    assert!(most(failed) > best.accuracy);
}

#[test]
fn a_search_without_a_trial_that_learned_anything_says_so() {
    // Accuracies are between 50 and 90 %, measured on 200 images.
    for (guessing, has_best) in [(0.9, false), (0.75, true), (0.1, true)] {
        let guess = |task: &Task| {
            let mut outcome = outcome(task);
            if let Outcome::Train(trained) = &mut outcome {
                trained.guessing = guessing;
            }
            Some(outcome)
        };
        let build = Build {
            ..searching(Algorithm::Random {}, None)
        }
        .with(over_nets(NetAlgorithm::Random {}).search_nets().cloned().unwrap());
        let (plan, _) = run_with(&build, |_| 0, guess);
        assert!(plan.complete);
        assert_eq!(found(&plan).facts.best.is_some(), has_best, "{guessing}");
        assert_eq!(plan.findings.nets().unwrap().best.is_some(), has_best);
        let missing = plan.findings.missing.join("\n");
        for what in ["no trial was", "no net was"] {
            let expected = format!("{what} better than guessing, which is right for 90.0 % of");
            assert_eq!(missing.contains(&expected), !has_best, "{missing}");
        }
    }
    let (plan, _) = run(
        &searching(Algorithm::Random {}, Some("1x1-b8-k4-q50")),
        |_| 0,
        |task| matches!(task, Task::Train(_)),
    );
    assert!(
        plan.findings
            .missing
            .iter()
            .any(|missing| missing.contains("every trial failed"))
    );
}

#[test]
fn budgets_can_be_multiples_of_measured_times() {
    // Made-up times depend on the task, so a fixed time would exclude different formats if the tasks changed.
    let search = searching(Algorithm::Random {}, None);
    let (plan, results) = run(&search, |_| 0, |_| false);
    let references = plan.findings.references(&search);
    let (jpeg, fastest) = (references.jpeg_us.unwrap(), references.fastest_us.unwrap());
    let of_jpeg = format!("{}x jpeg", 1.2 * fastest / jpeg);
    let us = 1.2 * fastest;
    for time in [of_jpeg.as_str(), "1.2x fastest"] {
        let with = |time: TimeBudget| {
            let mut build = search.clone();
            build.settings.get_mut::<HyperSearch>().unwrap().time = Some(time);
            build.times = vec![time];
            build
        };
        let build = with(time.parse().unwrap());
        let (plan, _) = run(&build, |_| 0, |_| false);
        let facts = &found(&plan).facts;
        assert!((facts.time_us.unwrap() - us).abs() < 1e-9, "{time}");
        let (same, _) = run(&with(TimeBudget::Micros(us)), |_| 0, |_| false);
        assert_eq!(facts.format, found(&same).facts.format);
        let answer = plan.answer(&build);
        let first = answer.recommendations(&build.times, &[])[0];
        assert!(first.best.unwrap().time_us <= us && first.time == Some(time.parse().unwrap()));
    }
    // Without a result for the JPEG baseline, multiples of its time are undefined.
    let mut build = search.clone();
    build.times = vec!["0.5x jpeg".parse().unwrap()];
    let (plan, after) = run(&build, |_| 0, |task| matches!(task, Task::ProfileFiles(_)));
    let refused = plan.refused.unwrap();
    assert!(
        refused.contains("answer.times = 0.5x jpeg: the JPEG baseline could not be"),
        "{refused}"
    );
    assert!(after.len() < results.len());
}

#[test]
fn a_larger_budget_continues_where_the_smaller_one_ended() {
    for algorithm in [Algorithm::Random {}, Algorithm::Hyperband { eta: 3 }] {
        let small = searching(algorithm, None);
        let (before, results) = run(&small, |_| 0, |_| false);
        let mut large = small.clone();
        let more = Amendment::Budget(Budget {
            trainings: Some(20),
            ..Budget::default()
        });
        assert_eq!(large.unfit(&more), None);
        assert!(large.amend(&more) && !large.amend(&more));
        assert_eq!(large.id(), small.id());
        let next = plan(&large, &ended(&results));
        assert!(next.chain_complete() && !next.complete, "{algorithm:?}");
        let (after, all) = run(&large, |_| 0, |_| false);
        let mut kept = before
            .tasks
            .iter()
            .filter(|planned| planned.stage != Stage::Confirm);
        assert!(kept.all(|planned| all.contains_key(&planned.id)), "{algorithm:?}");
        assert_eq!(found(&after).facts.trials.len(), 20);
        assert!(found(&before).facts.trials.len() < 20);
    }
}

#[test]
fn a_search_stops_when_its_hours_are_used_up_and_continues_with_more() {
    let minutes = |minutes: f64| Some(Hours::new(minutes / 60.0).unwrap());
    let build = |budget: Budget| {
        let mut build = searching(Algorithm::Asha { eta: 3 }, None);
        build.settings.get_mut::<HyperSearch>().unwrap().search.budget = budget;
        build
    };
    let none = Budget::default();
    let limits = [("wall clock", minutes(20.0), None), ("GPU", None, minutes(20.0))];
    for (what, wall_hours, gpu_hours) in limits {
        let mut build = build(Budget {
            wall_hours,
            gpu_hours,
            ..none
        });
        let (plan, _) = run(&build, |_| 0, |_| false);
        assert!(plan.complete);
        let before = found(&plan).facts.clone();
        // Each leg takes a minute, and legs run sequentially. Three are planned at a time, so two more run after the
        // budget is used up.
        let legs = |facts: &SearchFacts| facts.trials.iter().map(|trial| trial.tasks.len()).sum::<usize>();
        assert_eq!(legs(&before), 22, "{what}");
        assert_eq!(
            (before.wall_seconds, before.device_seconds),
            (22.0 * 60.0, 22.0 * 60.0)
        );
        let more = Amendment::Budget(Budget {
            wall_hours: wall_hours.and(minutes(30.0)),
            gpu_hours: gpu_hours.and(minutes(30.0)),
            ..none
        });
        assert!(build.amend(&more));
        let (plan, _) = run(&build, |_| 0, |_| false);
        assert_eq!(legs(&found(&plan).facts), 32, "{what}");
    }
}

proptest! {
    #![proptest_config(Config::with_cases(12))]

    #[test]
    fn the_last_plan_contains_every_trial_that_was_planned_before(
        picks in prop::collection::vec(any::<u16>(), 200),
        doomed in any::<u8>(),
    ) {
        for algorithm in ALGORITHMS {
            let build = searching(algorithm, Some("1x1-b8-k4-q50"));
            let fails = |task: &Task| matches!(task, Task::Train(TrainTask { range: Some(_), .. }))
                && task.id().0.to_string().as_bytes()[0] == b"0123456789abcdef"[usize::from(doomed % 16)];
            // Run the build once, planning after every result.
            let mut at = 0;
            let (plan, results) = run(&build, |_| { at += 1; picks[at % picks.len()].into() }, fails);
            prop_assert!(plan.complete);
            let known: BTreeSet<TaskId> = results.keys().copied().collect();
            for (task, _, start) in trainings(&plan) {
                prop_assert!(known.contains(&task.id()) || fails(task), "{} is done", task);
                if let Some(parent) = start.parent() {
                    prop_assert!(known.contains(&parent));
                }
            }
            // The last plan contains every training that ran.
            let wanted: BTreeSet<TaskId> = plan.tasks.iter().map(|planned| planned.id).collect();
            prop_assert_eq!(known.difference(&wanted).count(), 0);
        }
    }
}
