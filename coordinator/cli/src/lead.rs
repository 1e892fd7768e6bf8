//! The first lines of an answer, for a terminal.

use super::output;
use imgcalc_client::lead::Lead;
use imgcalc_planning::explore::Answer;

pub(super) fn text(lead: &Lead) -> String {
    let warnings = lead
        .warnings
        .iter()
        .map(|warning| format!("\nWarning: {warning}"));
    let top = lead.headline.clone() + &warnings.collect::<String>();
    if lead.rows.is_empty() {
        return format!("{top}\n{}", lead.notes.join("\n"));
    }
    let table = output::table(&lead.heads.join(" | "), &lead.rows);
    output::sections([
        top,
        table.trim_fmt(),
        lead.notes.join("\n"),
        lead.code.trim_end().into(),
    ])
}

/// Empty until a format has an accuracy.
pub(super) fn of(answer: &Answer) -> String {
    Lead::of(answer).map_or(String::new(), |lead| text(&lead))
}
