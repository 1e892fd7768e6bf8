//! The candidates of a search over nets.

use super::{Table, number, percent};
use crate::units;
use imgcalc_planning::explore::NetSearchFacts;

/// The candidates with these numbers, in this order.
///
/// # Panics
/// If the search has no candidate with one of the numbers.
pub fn list(facts: &NetSearchFacts, numbers: impl Iterator<Item = usize>) -> Table {
    let heads = [
        "net",
        "state",
        ">accuracy",
        ">on test images",
        ">time",
        ">parameters",
        ">operations",
        "description",
        "why it was trained",
    ];
    let rows = numbers.map(|at| {
        let candidate = &facts.candidates[at];
        let reason = candidate.reason.as_ref();
        [
            format!("net {at}"),
            facts.status(candidate).to_string(),
            percent(candidate.accuracy),
            percent(candidate.test_accuracy),
            number(candidate.time_us, |us| units::measured(us, candidate.doubtful)),
            units::count(candidate.parameters),
            units::count(candidate.flops),
            candidate.format.map_or(candidate.words(), |format| {
                format!("{} on {format}", candidate.words())
            }),
            reason.map_or(String::new(), |reason| reason.to_string()),
        ]
    });
    Table::new(heads, rows).without_empty("on test images")
}
