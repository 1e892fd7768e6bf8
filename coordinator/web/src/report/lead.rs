//! The answer in words, above everything else.

use super::tables;
use super::text::escape;
use imgcalc_client::lead::Summary;
use imgcalc_planning::explore::Answer;

/// Empty until a format has an accuracy.
pub(super) fn section(answer: &Answer) -> String {
    let Some(lead) = Summary::of(answer) else {
        return String::new();
    };
    let paragraphs = |class: &str, texts: &[String]| -> String {
        texts
            .iter()
            .map(|text| format!("<p class=\"{class}\">{}</p>\n", with_code(text)))
            .collect()
    };
    let code = if lead.code.is_empty() {
        String::new()
    } else {
        format!("<pre><code>{}</code></pre>\n", escape(&lead.code))
    };
    let heads = Vec::from_iter(lead.heads.iter().map(|head| head.trim_start_matches('>')));
    let rows = lead
        .rows
        .iter()
        .map(|row| row.iter().map(|cell| escape(cell)).collect());
    format!(
        "<section><h2>What to use</h2>\n<p class=\"lead\">{}</p>\n{}{}{}{code}</section>\n",
        escape(&lead.headline),
        paragraphs("warning", &lead.warnings),
        if heads.is_empty() {
            String::new()
        } else {
            tables::grid(&heads, 1, rows)
        },
        paragraphs("quiet", &lead.notes),
    )
}

/// Escapes text, and marks what is between backticks as code.
fn with_code(text: &str) -> String {
    let part = |(at, part): (usize, &str)| match at % 2 {
        0 => escape(part),
        _ => format!("<code>{}</code>", escape(part)),
    };
    text.split('`').enumerate().map(part).collect()
}
