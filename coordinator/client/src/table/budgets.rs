//! The recommended format for each budget, compared with JPEG.

use super::{Table, number, percent};
use crate::candidate::basis;
use crate::units::{self, NONE};
use imgcalc_planning::explore::{Answer, Baseline, Recommendation};

type Row = [String; 11];

/// One row for each recommendation, and then one for each baseline. Ratios are against [`Answer::reference`].
pub fn estimates(answer: &Answer, recommendations: &[Recommendation]) -> Table {
    let measure = format!(">{}", answer.measure());
    let heads = [
        "within",
        "format",
        measure.as_str(),
        ">95 % interval",
        "basis",
        ">time",
        ">bytes",
        ">as a file",
        ">faster",
        ">smaller",
        ">smaller as a file",
    ];
    let reference = answer.reference();
    let formats = recommendations.iter().map(|one| format_row(one, reference));
    let baselines = answer.baselines.iter().map(|one| baseline_row(one, reference));
    Table::new(heads, formats.chain(baselines))
}

fn format_row(recommendation: &Recommendation, reference: Option<&Baseline>) -> Row {
    let Some(best) = recommendation.best else {
        return std::array::from_fn(|column| match column {
            0 => budget(recommendation),
            1 => "nothing fits".to_string(),
            _ => NONE.to_string(),
        });
    };
    [
        budget(recommendation),
        best.format.to_string(),
        percent(best.accuracy),
        units::interval(best.accuracy_low, best.accuracy_high),
        best.accuracy.map_or("embedding".into(), |_| basis(best)),
        units::measured(best.time_us, best.doubtful),
        units::bytes(best.bytes),
        units::bytes(best.image_bytes),
        ratio(reference.map(|jpeg| jpeg.time_us / best.time_us)),
        ratio(reference.map(|jpeg| jpeg.bytes / best.bytes)),
        ratio(reference.map(|jpeg| jpeg.bytes / best.image_bytes)),
    ]
}

/// A dataset of ordinary files is just those files, so both sizes are the same.
fn baseline_row(baseline: &Baseline, reference: Option<&Baseline>) -> Row {
    let smaller = reference.map(|jpeg| jpeg.bytes / baseline.bytes);
    [
        "baseline".to_string(),
        baseline.files.to_string(),
        percent(baseline.accuracy),
        NONE.to_string(),
        baseline.accuracy.map_or(NONE, |_| "measured").to_string(),
        units::measured(baseline.time_us, baseline.doubtful),
        units::bytes(baseline.bytes),
        units::bytes(baseline.bytes),
        ratio(reference.map(|jpeg| jpeg.time_us / baseline.time_us)),
        ratio(smaller),
        ratio(smaller),
    ]
}

fn budget(recommendation: &Recommendation) -> String {
    match (recommendation.query.time_us, recommendation.query.bytes) {
        (Some(time), _) => units::budget(time, recommendation.time),
        (_, Some(bytes)) => units::bytes(bytes),
        _ => "any".into(),
    }
}

fn ratio(times: Option<f64>) -> String {
    number(times, |times| format!("{times:.1}×"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_planning::explore::Query;
    use imgcalc_planning::testing;
    use std::collections::BTreeSet;

    #[test]
    fn sizes_and_their_ratios_have_headings_of_their_own() {
        let build = testing::build();
        let mut answer = testing::run(&build, |_| 0, |_| false).0.answer(&build);
        for baseline in &mut answer.baselines {
            baseline.bytes = 800.0;
        }
        answer.candidates[0].bytes = 100.0;
        answer.candidates[0].image_bytes = 400.0;
        let recommendations = [answer.candidates.first(), None].map(|best| Recommendation {
            query: Query::default(),
            time: None,
            best,
        });
        let table = estimates(&answer, &recommendations);
        let titles: BTreeSet<&str> = table.titles().collect();
        assert_eq!(titles.len(), table.heads.len());
        let sizes = ["bytes", "as a file", "smaller", "smaller as a file"];
        let sizes = sizes.map(|title| table.rows[0][table.column(title).unwrap()].as_str());
        assert_eq!(sizes, ["100 B", "400 B", "8.0×", "2.0×"]);
        assert_eq!(table.rows[1][..3], ["any", "nothing fits", NONE]);
        assert_eq!(table.rows[2][0], "baseline");
    }
}
