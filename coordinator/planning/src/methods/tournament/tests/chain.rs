//! The chain at the end of a tournament.

use super::{Run, lineage, never_diverging, trainings};
use crate::confirm::result::Winner;
use crate::methods::tournament::chain::effort::CHECKED_IMAGES;
use crate::methods::tournament::testing::{QUARTER, build, bytes_and_loss};
use crate::plan::Plan;
use imgcalc_shared::task::{Input, Outcome, Task, TaskId};
use imgcalc_shared::training::WholeNet;

fn finished(fields: &str, budget: f64) -> (Run, Plan) {
    let mut run = Run::new(&format!("{QUARTER}\n{fields}"), &WholeNet::SHELF, budget);
    run.change = never_diverging;
    let plan = run.finish();
    (run, plan)
}

/// The true bytes and loss of the answer.
fn answer(plan: &Plan) -> (f64, f64) {
    bytes_and_loss(plan.findings.confirmation.as_ref().unwrap().used().name.input())
}

#[test]
fn within_a_fifth_of_the_budget_formats_and_files_are_trained_equally_and_end_near_the_allowed_loss() {
    for budget in [600.0, 6_000.0] {
        let (run, plan) = finished("", budget);
        let found = plan.findings.confirmation.as_ref().unwrap();
        let rival = found.rival.as_ref().unwrap();
        assert_eq!(found.winner, Winner::Format);
        for contender in [&found.format, rival] {
            let (_, loss) = bytes_and_loss(contender.name.input());
            assert!((0.0017..0.0036).contains(&loss), "{}: {loss}", contender.name);
        }

        let (_, trained) = lineage(&plan)[0];
        let links = Vec::from_iter(trainings(&plan).filter(|(_, task)| {
            task.hyper.tuning_steps().is_some() && task.images.validation == CHECKED_IMAGES
        }));
        let lengths = Vec::from_iter(links.iter().map(|(_, link)| link.images_seen()));
        assert!(
            lengths.len() >= 4 && lengths.iter().all(|&length| length == lengths[0]),
            "{lengths:?}"
        );
        let mut own: Vec<TaskId> = links.iter().map(|(id, _)| *id).collect();
        let seen = trained.images.validation_from + trained.hyper.tuning_steps().unwrap().validation_images;
        for planned in &plan.tasks {
            match &planned.task {
                Task::Score(score) => {
                    assert!(score.shared.images.validation_from >= seen && score.shared.images.test == 0);
                    own.push(planned.id);
                }
                Task::Table(_) => own.push(planned.id),
                _ => {}
            }
        }
        let seconds = run.seconds_of(own.into_iter());
        assert!(
            (0.1 * budget..=0.2 * budget).contains(&seconds),
            "{seconds} s of {budget}"
        );
    }
}

#[test]
fn the_spec_can_allow_another_loss_and_limit_the_bytes() {
    let (_, loss) = answer(&finished("search.joint.lose = 0.02", 600.0).1);
    assert!((0.01..0.021).contains(&loss), "{loss}");
    let (bytes, _) = answer(&finished("search.joint.bytes = 1000", 600.0).1);
    assert!((750.0..=1_000.0).contains(&bytes), "{bytes}");

    let why = build(
        &format!("{QUARTER}\nsearch.joint.bytes = 1000\nmethod = 'embedding_and_chain'"),
        &[],
        None,
    )
    .unwrap_err();
    assert!(why.contains("only a tournament ends with a chain"), "{why}");
}

#[test]
fn ordinary_files_are_the_answer_if_they_are_smaller() {
    let mut run = Run::usual(600.0);
    run.change = |task, mut outcome| {
        if let (Task::Score(task), Outcome::Margins { scores, .. }) = (task, &mut outcome)
            && matches!(task.input, Input::Encoded(_))
        {
            scores.bytes /= 4.0;
        }
        never_diverging(task, outcome)
    };
    let plan = run.finish();
    let found = plan.findings.confirmation.as_ref().unwrap();
    assert_eq!(found.winner, Winner::Rival);
    assert!(
        found.used().name.to_string().starts_with("jpeg"),
        "{}",
        found.used().name
    );
}

#[test]
fn the_rival_of_a_format_is_the_smallest_kind_of_files() {
    let mut run = Run::usual(14_400.0);
    run.change = |task, mut outcome| {
        if let (Task::Score(task), Outcome::Margins { scores, .. }) = (task, &mut outcome)
            && task.input.to_string().starts_with("webp")
        {
            scores.bytes *= 0.7;
        }
        never_diverging(task, outcome)
    };
    let plan = run.finish();
    let found = plan.findings.confirmation.as_ref().unwrap();
    assert_eq!(found.winner, Winner::Format);
    let rival = found.rival.as_ref().unwrap().name.to_string();
    assert!(rival.starts_with("webp"), "{rival}");
}

#[test]
fn avif_is_the_answer_only_if_the_budget_pays_for_it_and_it_keeps_the_limit() {
    fn with_small_avif<const DECODE_US: u32>(task: &Task, mut outcome: Outcome) -> Option<Outcome> {
        let is_avif = |input: Input| input.to_string().starts_with("avif");
        match (task, &mut outcome) {
            (Task::Score(task), Outcome::Margins { scores, .. }) if is_avif(task.input) => {
                scores.bytes /= 4.0
            }
            (Task::ProfileAlternating(task), Outcome::ProfileFinalists(times)) => {
                for ((storage, _), row) in task.pairs().into_iter().zip(&mut times.rows) {
                    for time in row.iter_mut().filter(|_| is_avif(storage.input())) {
                        time.decode_us = DECODE_US.into();
                    }
                }
            }
            _ => {}
        }
        never_diverging(task, outcome)
    }
    let is_avif = |budget: f64, change: fn(&Task, Outcome) -> Option<Outcome>| {
        let mut run = Run::usual(budget);
        run.change = change;
        let plan = run.finish();
        let found = plan.findings.confirmation.as_ref().unwrap();
        found.used().name.to_string().starts_with("avif")
    };
    assert!(is_avif(14_400.0, with_small_avif::<1>));
    assert!(!is_avif(600.0, with_small_avif::<1>));
    assert!(!is_avif(14_400.0, with_small_avif::<1_000_000>));
}

#[test]
fn the_winner_keeps_its_own_format_if_every_link_fails_or_loses_too_much() {
    let changes: [fn(&Task, Outcome) -> Option<Outcome>; 2] = [
        |task, outcome| {
            never_diverging(task, outcome).filter(|_| !matches!(task, Task::Score(_) | Task::Table(_)))
        },
        |task, mut outcome| {
            if let (Task::Score(task), Outcome::Margins { scores, .. }) = (task, &mut outcome)
                && task.input.stored_format().is_none_or(|format| format.has_table())
            {
                scores.confidence -= 0.05;
            }
            never_diverging(task, outcome)
        },
    ];
    for change in changes {
        let mut run = Run::usual(600.0);
        run.change = change;
        let plan = run.finish();
        let found = plan.findings.confirmation.as_ref().unwrap();
        assert_eq!(found.used().task, lineage(&plan)[0].0);
    }
}
