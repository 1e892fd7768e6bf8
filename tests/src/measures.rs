//! Tests the arithmetic of `benches/search` here, because a benchmark has no test harness of its own.

#[path = "../benches/search/measures.rs"]
mod arithmetic;

use arithmetic::*;

/// Accuracies of twelve items in order of their time. Slower items are better, except for the last.
fn truth() -> Vec<f64> {
    (1..=12)
        .map(|at| if at == 12 { 50.0 } else { 50.0 + f64::from(at) })
        .collect()
}

#[test]
fn the_highest_value_within_a_budget_is_chosen_or_the_fastest_if_there_is_none() {
    let truth = truth();
    let slowest: Vec<Option<f64>> = (0..12).map(|at| Some(f64::from(at))).collect();
    let lost = regrets(&truth, &slowest);
    assert_eq!((lost[10], lost[11]), (0.0, 11.0));
    let mut one = vec![None; 12];
    one[5] = Some(1.0);
    let lost = regrets(&truth, &one);
    assert_eq!((lost[4], lost[11]), (4.0, 5.0));
    let known: Vec<Option<f64>> = truth.iter().copied().map(Some).collect();
    assert_eq!(regrets(&truth, &known), [0.0; BUDGETS]);
}

#[test]
fn an_order_agrees_whatever_its_scale() {
    let truth = truth();
    let printed = |slope: f64| {
        truth
            .iter()
            .map(|points| (*points, slope * points))
            .collect::<Vec<_>>()
    };
    assert_eq!((ordered(&printed(0.5)), ordered(&printed(-1.0))), (1.0, 0.0));
    let run = |slope: f64| Run {
        scores: truth.iter().map(|points| Some(slope * points)).collect(),
        truth: truth.clone(),
    };
    assert_eq!(tau(&[run(0.5)]), 1.0);
    assert_eq!(tau(&[run(0.5), run(-1.0)]), 0.0);
}

#[test]
fn items_without_a_score_are_left_out() {
    let run = |scores: [Option<f64>; 4]| Run {
        scores: scores.into(),
        truth: vec![0.0, 1.0, 2.0, 3.0],
    };
    // The first run orders three pairs correctly, the second run one pair wrongly.
    let runs = [
        run([None, Some(1.0), Some(2.0), Some(3.0)]),
        run([Some(5.0), Some(4.0), None, None]),
    ];
    assert_eq!(tau(&runs), 0.5);
}
