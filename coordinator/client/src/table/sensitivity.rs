//! The results of a sensitivity analysis.

use super::{Table, number, percent};
use crate::units::{self, NONE};
use imgcalc_planning::research::sensitivity::{Effect, Estimate, SensitivityFacts};

/// For each primitive, how its best and its worst level differ.
pub fn effects(facts: &SensitivityFacts) -> Table {
    let heads = [
        "effect of",
        ">on accuracy",
        ">95 % interval",
        ">best",
        ">worst",
        ">on time",
        ">on bytes",
    ];
    let rows = facts.primitives.iter().map(|facts| {
        let Effect { size, best, worst } = &facts.accuracy;
        [
            facts.primitive.words().to_string(),
            percent(Some(size.value)),
            interval(size),
            best.clone(),
            worst.clone(),
            factor(&facts.time.size),
            factor(&facts.bytes.size),
        ]
    });
    Table::new(heads, rows)
}

/// For each level of each primitive, the means over all levels of the others.
pub fn levels(facts: &SensitivityFacts) -> Table {
    let heads = ["mean of", ">accuracy", ">95 % interval", ">time", ">bytes"];
    let rows = facts.primitives.iter().flat_map(|facts| {
        facts.levels.iter().map(|level| {
            [
                format!("{} {}", facts.primitive.words(), level.level),
                percent(Some(level.accuracy.value)),
                interval(&level.accuracy),
                units::time(level.time_us),
                units::bytes(level.bytes),
            ]
        })
    });
    Table::new(heads, rows)
}

/// For pairs of primitives, their joint effect beyond their separate ones.
pub fn interactions(facts: &SensitivityFacts) -> Table {
    let heads = [
        "interaction of",
        ">on accuracy",
        ">95 % interval",
        ">on time",
        ">on bytes",
    ];
    let rows = facts.interactions.iter().map(|facts| {
        let [a, b] = facts.between;
        [
            format!("{} and {}", a.words(), b.words()),
            number(Some(facts.accuracy.value), |share| {
                format!("{:+.1} %", 100.0 * share)
            }),
            interval(&facts.accuracy),
            factor(&facts.time),
            factor(&facts.bytes),
        ]
    });
    Table::new(heads, rows)
}

/// The ends may be negative, so no dash stands between them.
fn interval(estimate: &Estimate) -> String {
    match (estimate.low, estimate.high) {
        (Some(low), Some(high)) if low.is_finite() && high.is_finite() => {
            format!("{:.1} to {:.1} %", 100.0 * low, 100.0 * high)
        }
        _ => NONE.to_string(),
    }
}

fn factor(estimate: &Estimate) -> String {
    number(Some(estimate.value), |times| format!("{times:.2}×"))
}
