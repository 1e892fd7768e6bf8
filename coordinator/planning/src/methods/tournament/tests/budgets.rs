//! Budgets that are tight, raised or overrun.

use super::*;

#[test]
fn a_slow_worker_or_a_stalled_store_never_costs_the_answer() {
    let slowdowns: [fn(f64) -> f64; 6] = [
        |_| 3.0,
        |seconds| if seconds > 60.0 { 3.0 } else { 1.0 },
        |seconds| if seconds > 400.0 { 3.0 } else { 1.0 },
        |seconds| if seconds > 200.0 { 0.4 } else { 1.0 },
        |seconds| if seconds > 60.0 { 1e3 } else { 1.0 },
        |seconds| if seconds > 500.0 { 1e3 } else { 1.0 },
    ];
    for (nth, slowness) in slowdowns.into_iter().enumerate() {
        let mut run = Run::usual(600.0);
        run.slowness = slowness;
        let plan = run.finish();
        let answer = plan.answer(&run.build);
        let is_stalled = nth >= 4;
        assert_eq!(
            (answer.confirmation.is_none(), answer.best_so_far.is_some()),
            (is_stalled, is_stalled),
            "{nth}: {:?}",
            run.build.amendments
        );
        assert!(
            answer.missing.is_empty() && run.seconds > 0.9 * 600.0,
            "{nth}: {} s",
            run.seconds
        );

        run.slowness = |_| 1.0;
        run.raise(800.0);
        assert!(run.finish().findings.confirmation.is_some(), "{nth}");
    }
}

#[test]
fn a_spent_budget_still_allows_a_final_training() {
    let mut run = Run::usual(600.0);
    run.slowness = |seconds| if seconds > 100.0 { 1e3 } else { 1.0 };
    let format = run.finish().findings.best_so_far.unwrap().name.format().unwrap();
    run.build.amend(&Amendment::Deploy {
        format,
        test: 0,
        train: None,
    });
    let plan = plan(&run.build, &run.results);
    assert!(!plan.complete && plan.progress(Stage::Final) == (0, 1));
}

#[test]
fn a_small_raise_trains_the_winner_further_and_a_large_one_starts_another_tournament() {
    let mut run = Run::usual(600.0);
    run.change = never_diverging;
    let first = run.finish();
    let count = |plan: &Plan| plan.findings.standings().unwrap().entrants.len();
    let (winner, _) = lineage(&first)[0];

    run.raise(800.0);
    let second = run.finish();
    assert_eq!(count(&second), count(&first));
    assert!(
        trainings(&second)
            .any(|(_, task)| task.start == Start::Weights(winner) && task.input.stored_format().is_some())
    );
    assert!(run.seconds > 760.0 && second.findings.confirmation.is_some());

    run.raise(5_000.0);
    let third = run.finish();
    assert!(count(&third) > count(&first) && third.findings.confirmation.is_some());
}

#[test]
fn a_budget_without_any_answer_is_refused_with_one_that_gives_an_answer() {
    let mut run = Run::usual(2.0);
    let mut last = plan(&run.build, &run.results);
    while !last.complete {
        run.work(
            last.tasks
                .iter()
                .find(|planned| planned.status == Readiness::Ready)
                .unwrap(),
        );
        last = plan(&run.build, &run.results);
    }
    assert!(last.refused.unwrap().contains("--budget"));
    let least = run.build.cutoff_of(CutScope::Everything).unwrap().least.unwrap();
    run.raise(least.amount);
    assert!(run.finish().findings.best_so_far.is_some());
}

#[test]
fn a_winner_that_has_never_taken_a_step_is_trained_even_if_steps_are_slower_than_guessed() {
    let mut run = Run::usual(60.0);
    run.slowness = |seconds| if seconds > 25.0 { 1.6 } else { 1.0 };
    let plan = run.finish();
    let standings = plan.findings.standings().unwrap();
    assert!(
        standings
            .entrants
            .iter()
            .all(|one| one.rung_accuracies.is_empty())
    );
    assert!(lineage(&plan)[0].1.hyper.tuning_steps().is_some());
}
