//! Formats and baselines, with their accuracy and all their costs. Energy and top-5 accuracy appear only if a row has them.

use super::{Table, number, percent};
use crate::candidate::basis;
use crate::units::{self, NONE};
use imgcalc_planning::explore::{Answer, Candidate};

/// The columns of [`baselines`] that hold the parts of the time.
pub const TIME_PARTS: [&str; 4] = ["read", "decode", "transfer", "execute"];

/// These formats of an answer, in this order.
pub fn formats(answer: &Answer, candidates: &[&Candidate], has_top5: bool) -> Table {
    let measure = format!(">{}", answer.measure());
    let heads = [
        "format",
        measure.as_str(),
        ">95 % interval",
        "basis",
        ">bucket",
        ">time",
        ">p95",
        ">one image",
        ">bytes",
        ">as a file",
        ">energy",
        ">top-5",
    ];
    let rows = candidates.iter().map(|candidate| {
        [
            candidate.format.to_string(),
            percent(candidate.accuracy),
            units::interval(candidate.accuracy_low, candidate.accuracy_high),
            candidate.accuracy.map_or(NONE.into(), |_| basis(candidate)),
            candidate.bucket.to_string(),
            units::measured(candidate.time_us, candidate.doubtful),
            units::time(candidate.time_us_p95),
            units::time(candidate.latency_us),
            units::bytes(candidate.bytes),
            units::bytes(candidate.image_bytes),
            number(candidate.energy_uj, units::energy),
            percent(candidate.top5_accuracy.filter(|_| has_top5)),
        ]
    });
    Table::new(heads, rows)
        .without_empty("energy")
        .without_empty("top-5")
}

pub fn baselines(answer: &Answer, has_top5: bool) -> Table {
    let measure = format!(">{}", answer.measure());
    let heads = [
        "files",
        measure.as_str(),
        ">time",
        ">p95",
        ">one image",
        ">read",
        ">decode",
        ">transfer",
        ">execute",
        ">bytes",
        ">energy",
        ">top-5",
    ];
    let rows = answer.baselines.iter().map(|baseline| {
        [
            baseline.files.to_string(),
            percent(baseline.accuracy),
            units::measured(baseline.time_us, baseline.doubtful),
            units::time(baseline.time_us_p95),
            units::time(baseline.latency_us),
            units::time(baseline.parts.read_us),
            units::time(baseline.parts.decode_us),
            units::time(baseline.parts.transfer_us),
            units::time(baseline.parts.execute_us),
            units::bytes(baseline.bytes),
            number(baseline.energy_uj, units::energy),
            percent(baseline.top5_accuracy.filter(|_| has_top5)),
        ]
    });
    Table::new(heads, rows)
        .without_empty("energy")
        .without_empty("top-5")
}
