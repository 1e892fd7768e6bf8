//! What the winner learns from beside the labels: a teacher, unlabelled images, and an earlier winner.

use super::{Run, lineage, never_diverging, trainings};
use crate::methods::tournament::settings::Previous;
use crate::methods::tournament::settings::Tournament;
use crate::plan::Plan;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::net::WeightsFacts;
use imgcalc_shared::task::{Outcome, Start, Task, TeachStep, TeachTask, Unlabelled};
use imgcalc_shared::training::{Normalisation, Representation, Tuning, WholeNet};

/// The teacher alone gets the first accuracy, and together with the winner the second. The rungs end near 0.83.
fn taught(task: &Task, mut outcome: Outcome, accuracies: [f64; 2]) -> Option<Outcome> {
    if let (
        Task::Teach(TeachTask {
            step: TeachStep::Label { unlabelled, .. },
            ..
        }),
        Outcome::Taught(taught),
    ) = (task, &mut outcome)
    {
        taught.accuracy = accuracies[usize::from(*unlabelled > 0)];
    }
    never_diverging(task, outcome)
}

/// Thorough trainings get the first accuracy, and all others the second.
fn by_style(task: &Task, mut outcome: Outcome, thorough: f64, other: f64) -> Option<Outcome> {
    if let (Task::Train(task), Outcome::Train(trained)) = (task, &mut outcome) {
        let is_thorough = task
            .hyper
            .tuning_steps()
            .is_some_and(|piece| !piece.keeps_statistics);
        trained.accuracy = if is_thorough { thorough } else { other };
    }
    Some(outcome)
}

fn with_unlabelled(budget: f64, change: fn(&Task, Outcome) -> Option<Outcome>) -> Run {
    let mut run = Run::usual(budget);
    run.change = change;
    run.build.images.train = 200;
    run.build.settings.get_mut::<Tournament>().unwrap().unlabelled = Some(Unlabelled {
        dataset: Digest::of(b"unlabelled"),
        images: 1_000_000,
    });
    run
}

fn teachings(plan: &Plan) -> impl Iterator<Item = &TeachTask> {
    plan.tasks.iter().filter_map(|planned| match &planned.task {
        Task::Teach(task) => Some(task),
        _ => None,
    })
}

#[test]
fn the_winner_learns_from_a_teacher_only_if_that_is_clearly_better() {
    let better: fn(&Task, Outcome) -> Option<Outcome> = |task, outcome| taught(task, outcome, [0.95; 2]);
    let equal: fn(&Task, Outcome) -> Option<Outcome> = |task, outcome| taught(task, outcome, [0.84; 2]);
    for (change, is_learned_from) in [(better, true), (equal, false)] {
        let mut run = Run::usual(3_600.0);
        run.change = change;
        let plan = run.finish();
        let teacher = plan.findings.standings().unwrap().teacher.clone().unwrap();
        assert_eq!(
            (&*teacher.net, teacher.is_learned_from),
            ("ResNet-50", is_learned_from)
        );
        assert_eq!(lineage(&plan)[0].1.teaching.is_some(), is_learned_from);
        assert!(teacher.test_accuracy.is_some() && teacher.test_images >= 200);
        let ids = plan
            .tasks
            .iter()
            .filter(|planned| matches!(planned.task, Task::Teach(_)));
        assert!(run.seconds_of(ids.map(|planned| planned.id)) < 0.1 * 3_600.0);
    }
    assert_eq!(teachings(&Run::usual(120.0).finish()).count(), 0);
}

#[test]
fn the_budget_decides_how_many_unlabelled_images_are_used_and_a_raise_keeps_the_teachers_work() {
    let mut run = with_unlabelled(1_800.0, |task, outcome| taught(task, outcome, [0.9; 2]));
    let used = |plan: &Plan| plan.findings.standings().unwrap().unlabelled.unwrap().used;
    let first = run.finish();
    assert!(
        used(&first) > 1_000 && first.findings.confirmation.is_some(),
        "{}",
        used(&first)
    );
    let taught = lineage(&first)
        .into_iter()
        .filter(|(_, task)| task.unlabelled().is_some());
    assert!(taught.map(|(_, task)| task.images_seen()).sum::<u64>() > u64::from(used(&first)));

    run.raise(20_000.0);
    let second = run.finish();
    assert!(used(&second) > 5 * used(&first));
    let is_of_teacher = |task: &&TeachTask| {
        task.dataset != run.build.dataset
            && task
                .viewer()
                .is_some_and(|viewer| matches!(viewer.start, Start::File(_)))
    };
    let seen: u32 = teachings(&second)
        .filter(is_of_teacher)
        .map(TeachTask::images_seen)
        .sum();
    assert_eq!(seen, used(&second));
}

#[test]
fn unlabelled_images_take_no_time_that_the_labelled_ones_need() {
    let mut alone = Run::usual(600.0);
    alone.change = never_diverging;
    let mut run = with_unlabelled(600.0, never_diverging);
    run.build.images = alone.build.images;
    let plans = [alone.finish(), run.finish()];
    let [without, with] = plans.each_ref().map(|plan| Vec::from_iter(trainings(plan)));
    assert_eq!(with, without);
    assert_eq!(plans[1].findings.standings().unwrap().unlabelled.unwrap().used, 0);
}

#[test]
fn a_worse_teacher_labels_nothing_and_worse_labels_are_not_used() {
    let plan = with_unlabelled(1_800.0, |task, outcome| taught(task, outcome, [0.5, 0.84])).finish();
    let standings = plan.findings.standings().unwrap();
    assert!(!standings.teacher.as_ref().unwrap().is_learned_from && standings.unlabelled.unwrap().used > 0);
    let nets = teachings(&plan).filter_map(|task| match &task.step {
        TeachStep::Label { features, .. } => Some(features.len()),
        TeachStep::See { .. } => None,
    });
    assert_eq!(Vec::from_iter(nets), [1, 1]);

    let plan = with_unlabelled(1_800.0, |task, outcome| taught(task, outcome, [0.9, 0.5])).finish();
    assert!(
        plan.findings
            .standings()
            .unwrap()
            .unlabelled
            .unwrap()
            .are_labels_rejected
    );
    assert!(trainings(&plan).all(|(_, task)| task.teaching.is_none()));
}

#[test]
fn a_teacher_that_fails_costs_no_answer() {
    let mut run = with_unlabelled(1_800.0, |task, outcome| {
        never_diverging(task, outcome).filter(|_| !matches!(task, Task::Teach(_)))
    });
    let plan = run.finish();
    assert_eq!(plan.findings.standings().unwrap().unlabelled.unwrap().used, 0);
    assert!(plan.findings.confirmation.is_some() && teachings(&plan).count() > 0);
}

#[test]
fn an_earlier_winner_has_no_rivals_unless_the_budget_is_larger_or_it_does_not_suit_the_images_or_the_limit() {
    let weights = WeightsFacts {
        digest: Digest::of(b"winner"),
        bytes: 1,
        net: WholeNet::Mobilenetv3Large100.cut_at(Some(16)),
        channels: 3,
        classes: 9,
        representation: Representation::Picture(Normalisation::default()),
    };
    // Its new head gets about 0.73. On 224 pixels, it is a ResNet that misses the limit.
    for (seconds, accuracy, side, has_rivals) in [
        (600.0, 0.85, 140, false),
        (100.0, 0.85, 140, true),
        (600.0, 0.99, 140, true),
        (600.0, 0.5, 224, true),
    ] {
        let mut run = Run::usual(300.0);
        run.change = never_diverging;
        let id = run.build.id();
        run.build.settings.get_mut::<Tournament>().unwrap().previous = Some(Previous {
            build: "earlier-12345678".into(),
            weights: WeightsFacts {
                net: if side == 224 {
                    WholeNet::Resnet18.cut_at(Some(16))
                } else {
                    weights.net.clone()
                },
                ..weights.clone()
            },
            side,
            keeps_statistics: false,
            accuracy,
            seconds,
            shares_budget: false,
        });
        assert_ne!(run.build.id(), id);
        let plan = run.finish();
        let (_, first) = trainings(&plan).next().unwrap();
        assert_eq!(
            (first.start, first.hyper.tuning),
            (Start::File(weights.digest), Some(Tuning::Head))
        );
        let standings = plan.findings.standings().unwrap();
        assert_eq!(
            standings.entrants.len() > 1,
            has_rivals,
            "{seconds} s, {accuracy}, {side} pixels"
        );
        if !has_rivals {
            let winner = &standings.entrants[0];
            assert!(standings.previous.as_ref().unwrap().has_won && !winner.keeps_statistics);
            assert!(
                winner.size.height == 140 && winner.seconds > 0.6 * 300.0,
                "{winner:?}"
            );
        }
    }
}

#[test]
fn a_handful_of_validation_images_chooses_only_the_style_of_the_best_guess() {
    let mut run = Run::usual(600.0);
    run.build.images.validation = 15;
    run.change = |task, outcome| by_style(task, outcome, 0.9, 0.6);
    let plan = run.finish();
    let entrants = &plan.findings.standings().unwrap().entrants;
    let large = WholeNet::Mobilenetv3Large100.net();
    let kinds = Vec::from_iter(entrants.iter().map(|one| (&one.net, one.keeps_statistics)));
    assert_eq!(kinds, [(&large, false), (&large, true)]);
}

#[test]
fn the_best_guess_is_the_large_net_even_if_the_budget_made_another_one_the_first_answer() {
    let mut run = Run::usual(120.0);
    run.build.images.validation = 15;
    run.change = never_diverging;
    let plan = run.finish();
    let large = WholeNet::Mobilenetv3Large100.net();
    assert_ne!(trainings(&plan).next().unwrap().1.net, large);
    assert_eq!(lineage(&plan)[0].1.net, large);
}

#[test]
fn a_training_without_its_last_piece_does_not_lose_by_one_of_twelve_images() {
    let mut run = with_unlabelled(600.0, |task, mut outcome| {
        if let (Task::Train(task), Outcome::Train(trained)) = (task, &mut outcome) {
            let is_annealed = task
                .hyper
                .tuning_steps()
                .is_none_or(|piece| piece.rate_shares[1] == 0.0);
            if task.teaching.is_some() && is_annealed {
                return None;
            }
            trained.accuracy = if is_annealed { 11.0 } else { 10.0 } / 12.0;
        }
        Some(outcome)
    });
    run.build.images.validation = 12;
    let plan = run.finish();
    assert!(
        plan.findings
            .standings()
            .unwrap()
            .unlabelled
            .as_ref()
            .unwrap()
            .used
            > 0
    );
}

#[test]
fn a_lead_of_two_in_fifteen_images_does_not_make_the_training_thorough() {
    let mut run = Run::usual(600.0);
    run.build.images.validation = 15;
    run.change = |task, outcome| by_style(task, outcome, 8.0 / 15.0, 6.0 / 15.0);
    let plan = run.finish();
    assert!(lineage(&plan)[0].1.hyper.tuning_steps().unwrap().keeps_statistics);
}
