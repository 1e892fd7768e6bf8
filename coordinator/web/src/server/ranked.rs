//! All formats as the page needs them: best first, one list per field, and rounded to save space.
//!
//! Rounding does not change the answer. The order comes from the exact values. Costs are rounded up and accuracies down,
//! so a budget of up to [`DIGITS`] digits admits the same formats as on the command line.

use super::gateway::Found;
use super::reply::{Answer, json};
use imgcalc_client::table::{Table, costs};
use imgcalc_planning::confirm::result::Confirmation;
use imgcalc_planning::explore::{Baseline, Candidate, Query};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::Files;
use serde::Serialize;

/// Significant digits of each number. Digits barely compress, and an exact value has about 17.
const DIGITS: i32 = 6;

#[derive(Serialize)]
struct Ranked<'a> {
    hardware: &'a str,
    batch: u32,
    baselines: &'a [Baseline],
    baseline_table: Table,
    reference: Option<Files>,
    formats: Columns,
    /// The page shows its figures instead of the estimates for the same formats.
    confirmation: Option<&'a Confirmation>,
}

#[derive(Serialize)]
struct Columns {
    format: Vec<Format>,
    bucket: Vec<usize>,
    measured: Vec<bool>,
    scored: Vec<bool>,
    score: Vec<Option<f64>>,
    /// Whether it is not clearly better than guessing.
    guesses: Vec<bool>,
    doubtful: Vec<bool>,
    accuracy: Vec<Option<f64>>,
    accuracy_low: Vec<Option<f64>>,
    accuracy_high: Vec<Option<f64>>,
    time_us: Vec<f64>,
    latency_us: Vec<f64>,
    bytes: Vec<f64>,
    energy_uj: Vec<Option<f64>>,
}

pub(super) async fn get(Found(seen): Found) -> Answer {
    let answer = &seen.answer;
    json(Ranked {
        hardware: &answer.hardware,
        batch: answer.batch,
        confirmation: answer.confirmation.as_ref().filter(|found| found.model.is_none()),
        baselines: &answer.baselines,
        baseline_table: costs::baselines(answer, false).without(&costs::TIME_PARTS),
        reference: answer.reference().map(|reference| reference.files),
        formats: columns(&answer.within(Query::default())),
    })
}

fn columns(formats: &[&Candidate]) -> Columns {
    let all = || formats.iter();
    Columns {
        format: all().map(|one| one.format).collect(),
        bucket: all().map(|one| one.bucket).collect(),
        measured: all().map(|one| one.measured).collect(),
        scored: all().map(|one| one.scored).collect(),
        score: all().map(|one| one.score.map(down)).collect(),
        guesses: all().map(|one| one.beats_guessing == Some(false)).collect(),
        doubtful: all().map(|one| one.doubtful).collect(),
        accuracy: all().map(|one| one.accuracy.map(down)).collect(),
        accuracy_low: all().map(|one| one.accuracy_low.map(down)).collect(),
        accuracy_high: all().map(|one| one.accuracy_high.map(up)).collect(),
        time_us: all().map(|one| up(one.time_us)).collect(),
        latency_us: all().map(|one| up(one.latency_us)).collect(),
        bytes: all().map(|one| up(one.bytes)).collect(),
        energy_uj: all().map(|one| one.energy_uj.map(up)).collect(),
    }
}

/// The smallest number with [`DIGITS`] digits that is not below `value`. Digits before the point are all kept.
fn up(value: f64) -> f64 {
    let magnitude = value.abs().max(1e-9).log10().floor() as i32;
    let scale = 10_f64.powi((DIGITS - 1 - magnitude).max(0));
    // The product is inexact, so `ceil` could move a value that already has few digits.
    let nearest = (value * scale).round();
    (nearest + f64::from(nearest / scale < value)) / scale
}

fn down(value: f64) -> f64 {
    -up(-value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::reply::compressed;
    use imgcalc_planning::testing;

    #[test]
    fn rounding_never_moves_a_value_across_a_budget() {
        for budget in (1..1000).flat_map(|digits| [1.0, 1e2, 1e3, 1e5].map(|by| f64::from(digits) / by)) {
            assert_eq!((up(budget), down(budget)), (budget, budget));
            assert!(up(budget.next_up()) > budget && up(budget.next_down()) <= budget);
            assert!(down(budget.next_down()) < budget && down(budget.next_up()) >= budget);
        }
        assert_eq!([0.0, 1.0 / 3.0, 1234567.1].map(up), [0.0, 0.333334, 1234568.0]);
    }

    #[test]
    fn the_published_design_space_takes_at_most_300_kilobytes() {
        let build = testing::build();
        let (plan, _) = testing::run(&build, |_| 0, |_| false);
        let model = plan.answer(&build).candidates.remove(0);
        // Unrelated values are the worst case for compression.
        let mut shares = (1..).map(|at| f64::from(at).powi(2).sin().abs());
        let mut share = || shares.next().unwrap();
        let invented = |at: usize| Candidate {
            format: format!("1x1-b256-k{}-q{}", 1 + at * 101 % 256, 1 + at * 7 % 100)
                .parse()
                .unwrap(),
            bucket: at * 13 % 40,
            accuracy: Some(share()),
            accuracy_low: Some(share()),
            accuracy_high: Some(share()),
            time_us: 1e3 * share(),
            latency_us: 1e4 * share(),
            bytes: 1e5 * share(),
            energy_uj: Some(1e4 * share()),
            ..model.clone()
        };
        let formats: Vec<Candidate> = (0..6048).map(invented).collect();
        let text = serde_json::to_string(&columns(&formats.iter().collect::<Vec<_>>())).unwrap();
        let bytes = compressed(text.as_bytes()).unwrap().len();
        assert!(bytes <= 300_000, "{bytes} bytes");
    }
}
