//! Branches, and the end of a search that has stopped improving.

use super::{Run, lineage, trainings};
use crate::confirm::standings::EarlyEnd;
use crate::methods::tournament::testing::QUARTER;
use imgcalc_shared::task::{Outcome, Task, TrainTask};
use imgcalc_shared::training::WholeNet;

const AMPLE: f64 = 300_000.0;

fn beyond_epochs(budget: f64, change: fn(&Task, Outcome) -> Option<Outcome>) -> Run {
    let mut run = Run::new(
        &format!("{QUARTER}\nsearch.joint.beyond_epochs = true"),
        &WholeNet::SHELF[1..3],
        budget,
    );
    run.change = change;
    run
}

/// Gives each training that takes steps this accuracy.
fn scored(task: &Task, mut outcome: Outcome, accuracy: impl Fn(&TrainTask) -> f64) -> Option<Outcome> {
    if let (Task::Train(task), Outcome::Train(trained)) = (task, &mut outcome) {
        trained.accuracy = task.hyper.tuning_steps().map_or(0.6, |_| accuracy(task));
    }
    Some(outcome)
}

fn is_strongly_augmented(task: &TrainTask) -> bool {
    task.hyper.augment.contrast > 0.0
}

#[test]
fn a_branch_wins_only_by_more_than_the_noise_and_on_equal_training() {
    // The standard error is 1.3 points.
    let lucky: fn(&Task, Outcome) -> Option<Outcome> = |task, outcome| {
        scored(task, outcome, |task| {
            if is_strongly_augmented(task) { 0.815 } else { 0.8 }
        })
    };
    let better: fn(&Task, Outcome) -> Option<Outcome> = |task, outcome| {
        scored(task, outcome, |task| {
            if is_strongly_augmented(task) { 0.83 } else { 0.8 }
        })
    };
    for (change, has_won) in [(lucky, false), (better, true)] {
        let plan = beyond_epochs(AMPLE, change).finish();
        assert_eq!(is_strongly_augmented(lineage(&plan)[0].1), has_won);
        let standings = plan.findings.standings().unwrap();
        assert_eq!(standings.entrants[0].branch.is_some(), has_won);

        let (_, branch) = trainings(&plan)
            .find(|(_, task)| is_strongly_augmented(task))
            .unwrap();
        let siblings = Vec::from_iter(trainings(&plan).filter(|(_, task)| {
            task.start == branch.start && task.images_seen() > 0 && task.hyper.augment.horizontal_flip > 0.0
        }));
        assert!(siblings.iter().any(|(_, task)| !is_strongly_augmented(task)));
        assert!(
            siblings
                .iter()
                .all(|(_, task)| task.images_seen() == branch.images_seen())
        );
    }
}

#[test]
fn a_net_of_another_depth_catches_up_with_the_winner_and_can_replace_it() {
    // Truncated nets are worse in short trainings, and better in long ones.
    let mut run = beyond_epochs(AMPLE, |task, outcome| {
        scored(task, outcome, |task| match WholeNet::of(&task.net) {
            Some(_) => 0.8,
            None if task.images_seen() > 60_000
                || task
                    .hyper
                    .tuning_steps()
                    .is_some_and(|piece| piece.validation_images > 0) =>
            {
                0.9
            }
            None => 0.7,
        })
    });
    let plan = run.finish();
    let best = plan.findings.best_so_far.as_ref().unwrap();
    assert!(
        WholeNet::of(&best.net).is_none() && best.time_us <= 1.08 * best.time_us_max,
        "{best:?}"
    );
    let entrants = &plan.findings.standings().unwrap().entrants;
    let first_winner = entrants
        .iter()
        .filter(|one| one.branch.is_none())
        .max_by_key(|one| one.images_seen)
        .unwrap();
    let (_, rival) = trainings(&plan)
        .find(|(_, task)| task.net == best.net && task.images_seen() > 60_000)
        .unwrap();
    let before: u64 = lineage(&plan)
        .iter()
        .skip_while(|(_, task)| *task != rival)
        .filter(|(_, task)| task.hyper.tuning_steps().is_some())
        .map(|(_, task)| task.images_seen())
        .sum();
    assert!(
        before.abs_diff(first_winner.images_seen) < 100,
        "{before} and {first_winner:?}"
    );
}

#[test]
fn a_search_goes_beyond_its_epochs_while_it_improves_and_otherwise_says_what_it_left() {
    let mut improving = beyond_epochs(AMPLE, |task, outcome| {
        scored(task, outcome, |task| {
            0.3 + 0.03 * (task.hyper.seed as f64 + task.images_seen() as f64).ln()
        })
    });
    let plan = improving.finish();
    let standings = plan.findings.standings().unwrap();
    assert!(improving.seconds > 0.8 * AMPLE, "{} s", improving.seconds);
    assert!(standings.entrants[0].images_seen > 10 * 40 * 8_000);

    let flat: fn(&Task, Outcome) -> Option<Outcome> = |task, outcome| scored(task, outcome, |_| 0.8);
    let perfect: fn(&Task, Outcome) -> Option<Outcome> = |task, outcome| scored(task, outcome, |_| 1.0);
    let nearly: fn(&Task, Outcome) -> Option<Outcome> = |task, outcome| scored(task, outcome, |_| 0.995);
    for (change, reason) in [
        (flat, EarlyEnd::NoGain),
        (perfect, EarlyEnd::NoErrors),
        (nearly, EarlyEnd::TooFewErrors),
    ] {
        let mut run = beyond_epochs(AMPLE, change);
        let plan = run.finish();
        let unspent = plan.findings.standings().unwrap().unspent.unwrap();
        assert_eq!(unspent.reason, reason);
        assert!(
            run.seconds < 0.3 * AMPLE && (unspent.amount.amount + run.seconds - AMPLE).abs() < 3_600.0,
            "{unspent:?}"
        );
        assert!(plan.findings.confirmation.is_some());
    }
}

#[test]
fn a_budget_that_the_epochs_can_use_gets_no_branch() {
    let mut run = beyond_epochs(3_600.0, |task, outcome| scored(task, outcome, |_| 0.8));
    let plan = run.finish();
    let standings = plan.findings.standings().unwrap();
    assert!(standings.entrants.iter().all(|one| one.branch.is_none()));
    assert!(standings.unspent.is_none() && run.seconds > 0.9 * 3_600.0);
}

#[test]
fn without_beyond_epochs_branches_stay_within_them() {
    let mut run = Run::usual(AMPLE);
    run.change = |task, outcome| {
        scored(task, outcome, |task| {
            0.3 + 0.03 * (task.images_seen() as f64).ln()
        })
    };
    let plan = run.finish();
    let standings = plan.findings.standings().unwrap();
    assert!(standings.entrants.iter().any(|one| one.branch.is_some()));
    assert!(standings.entrants[0].images_seen <= 41 * 8_000);
    assert_eq!(standings.unspent.unwrap().reason, EarlyEnd::Epochs);
}
