//! A search by embedding, as `status` and `explain` show it.

use crate::show::output;
use imgcalc_client::units::{self, percent};
use imgcalc_planning::explore::Answer;
use imgcalc_planning::methods::embedding::{EmbeddingFacts, Step};
use imgcalc_planning::plan::{Plan, Stage};
use imgcalc_shared::format::Format;

/// A table of the recommended formats, with the accuracy of those that were trained.
pub(crate) fn text(plan: &Plan, answer: &Answer) -> String {
    let Some(facts) = plan.findings.embedding() else {
        return match plan.progress(Stage::Embedding) {
            (_, 0) => String::new(),
            _ => "embedding  waiting to be trained".into(),
        };
    };
    let row = |step: &Step| {
        [
            step.format.to_string(),
            step.bucket.to_string(),
            units::time(step.time_us),
            units::bytes(step.bytes),
            format!("{:.3}", step.agreement),
            format!("{}/{}", step.rank, step.of),
            format!("{:.3}", step.to_previous),
            format!("{:.3}", step.to_densest),
            percent(measured(answer, step.format)),
        ]
    };
    let headings = "recommended | >bucket | >time | >bytes | >agreement | >rank | >to previous | >to densest | >accuracy";
    let steps = output::table(headings, facts.steps.iter().map(row));
    output::sections([format!("embedding  {}", words(facts)), steps.to_string()])
}

/// Says why each format is recommended, one line per format.
pub(crate) fn story(facts: &EmbeddingFacts) -> Vec<String> {
    let line = |(at, step): (usize, &Step)| {
        let why = match at {
            0 => "the densest format, the starting point".to_string(),
            _ if step.rank == 1 => format!(
                "of the {} formats in bucket {}, the one that agrees most with all formats ({:.3})",
                step.of, step.bucket, step.agreement
            ),
            _ => format!(
                "the fastest format, so that every budget has an answer (agreement {:.3}, rank {} of {} in bucket {})",
                step.agreement, step.rank, step.of, step.bucket
            ),
        };
        format!(
            "{}: {why}; cosine {:.3} to the previous step, {:.3} to the densest",
            step.format, step.to_previous, step.to_densest
        )
    };
    facts.steps.iter().enumerate().map(line).collect()
}

fn words(facts: &EmbeddingFacts) -> String {
    let found = match facts.found {
        Some(found) => format!(
            ", {} of images recognised in another format",
            percent(Some(found))
        ),
        None => String::new(),
    };
    format!(
        "{} formats embedded at the cost of {:.1} epochs on pixels, {}{found}",
        facts.map.len(),
        facts.cost_epochs,
        units::duration(facts.seconds)
    )
}

fn measured(answer: &Answer, format: Format) -> Option<f64> {
    let mut candidates = answer.candidates.iter();
    let candidate = candidates.find(|candidate| candidate.format == format)?;
    candidate.accuracy.filter(|_| candidate.measured)
}
