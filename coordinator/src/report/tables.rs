//! The numbers behind the plots: recommended formats for each budget, the front, JPEG, and what is missing.

use super::text::{bytes, count, escape, interval, measured, percent, time};
use super::{files_name, less};
use imgcalc_planning::explore::{Answer, Candidate, Recommendation};

/// Whether an accuracy was measured or predicted.
pub(super) fn status(candidate: &Candidate) -> &'static str {
    if candidate.measured {
        "measured"
    } else {
        "predicted"
    }
}

/// A format in one line, with its accuracy, time and size.
pub(super) fn in_words(candidate: &Candidate, accuracy: f64) -> String {
    format!(
        "{}: {} ({}) {} · {} · {}",
        candidate.format,
        percent(accuracy),
        interval(candidate.accuracy_low, candidate.accuracy_high),
        status(candidate),
        time(candidate.time_us),
        bytes(candidate.bytes)
    )
}

/// A table of the recommended format for each budget.
pub(super) fn recommendations(answer: &Answer, recommendations: &[Recommendation]) -> String {
    if recommendations.is_empty() {
        return super::plot::nothing("What to use", "No format has a profile yet.");
    }
    if recommendations.iter().all(|one| one.best.is_none()) {
        return super::plot::nothing(
            "What to use",
            "No format with a known accuracy meets any of the budgets.",
        );
    }
    let baseline = answer.reference();
    let times = baseline.map(|baseline| baseline.time_us);
    let sizes = baseline.map(|baseline| baseline.bytes);
    let row = |one: &Recommendation| match one.best {
        Some(format) => vec![
            budget(one),
            code(format),
            format.accuracy.map_or("–".to_string(), percent),
            interval(format.accuracy_low, format.accuracy_high),
            status(format).to_string(),
            measured(format.time_us, format.doubtful),
            bytes(format.bytes),
            less(times, format.time_us),
            less(sizes, format.bytes),
        ],
        None => {
            let mut cells = vec![budget(one), "no known format fits".to_string()];
            cells.resize(9, "–".to_string());
            cells
        }
    };
    let heads = [
        "budget",
        "format",
        "accuracy",
        "95 % interval",
        "how",
        "time",
        "bytes",
        "faster",
        "smaller",
    ];
    let note = match baseline {
        Some(baseline) => format!(
            "The most accurate format within each budget. Faster and smaller: compared with {} at {} and {} per image.",
            files_name(baseline.files),
            time(baseline.time_us),
            bytes(baseline.bytes)
        ),
        None => "The most accurate format within each budget. No JPEG baseline was measured.".to_string(),
    };
    table("What to use", &heads, 2, recommendations.iter().map(row), &note)
}

/// A table of all formats on the front.
pub(super) fn front(front: &[&Candidate]) -> String {
    if front.is_empty() {
        return super::plot::nothing("Pareto front", "No format has an accuracy yet.");
    }
    let row = |format: &&Candidate| {
        vec![
            code(format),
            format.accuracy.map_or("–".to_string(), percent),
            interval(format.accuracy_low, format.accuracy_high),
            status(format).to_string(),
            measured(format.time_us, format.doubtful),
            time(format.time_us_p95),
            time(format.latency_us),
            bytes(format.bytes),
            bytes(format.image_bytes),
            format.bucket.to_string(),
        ]
    };
    let heads = [
        "format",
        "accuracy",
        "95 % interval",
        "how",
        "time",
        "time, p95",
        "one image",
        "bytes",
        "as a file",
        "bucket",
    ];
    let note = format!(
        "{} formats that no other format beats on all of accuracy, time and bytes, fastest first. \
         One image: time for a single image.",
        count(front.len() as u64)
    );
    table("Pareto front", &heads, 1, front.iter().map(row), &note)
}

pub(super) fn baselines(answer: &Answer) -> String {
    if answer.baselines.is_empty() {
        return super::plot::nothing("Baselines", "No baseline was measured.");
    }
    let rows = answer.baselines.iter().map(|baseline| {
        vec![
            files_name(baseline.files),
            baseline.accuracy.map_or("–".to_string(), percent),
            measured(baseline.time_us, baseline.doubtful),
            time(baseline.time_us_p95),
            time(baseline.latency_us),
            bytes(baseline.bytes),
        ]
    });
    let heads = ["files", "accuracy", "time", "time, p95", "one image", "bytes"];
    let note = "The same net, trained in the same way on pixels. 1/2: images at half the height and width.";
    table("Baselines", &heads, 1, rows, note)
}

/// A list of what failed; empty if nothing did.
pub(super) fn missing(missing: &[String]) -> String {
    if missing.is_empty() {
        return String::new();
    }
    let items: String = missing
        .iter()
        .map(|what| format!("<li>{}</li>\n", escape(what)))
        .collect();
    format!("<section class=\"warn\"><h2>What is missing</h2>\n<ul>\n{items}</ul></section>\n")
}

fn budget(recommendation: &Recommendation) -> String {
    let query = recommendation.query;
    let written = recommendation.time.filter(|time| time.is_relative());
    let written = written.map_or(String::new(), |time| format!(" ({time})"));
    let parts = [
        query.time_us.map(|us| format!("≤ {}{written}", time(us))),
        query.bytes.map(|size| format!("≤ {}", bytes(size))),
        query.min_accuracy.map(|share| format!("≥ {}", percent(share))),
    ];
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    if parts.is_empty() {
        "any".to_string()
    } else {
        parts.join(", ")
    }
}

fn code(candidate: &Candidate) -> String {
    format!("<code>{}</code>", candidate.format)
}

/// The first `left` columns are text, the others numbers. Cells are inserted as HTML, so the caller must escape them.
pub(super) fn table(
    heading: &str,
    heads: &[&str],
    left: usize,
    rows: impl Iterator<Item = Vec<String>>,
    note: &str,
) -> String {
    let class = |index: usize| if index < left { " class=\"l\"" } else { "" };
    let line = |tag: &str, cells: &[String]| -> String {
        let cells = cells.iter().enumerate();
        let cells: String = cells
            .map(|(index, cell)| format!("<{tag}{}>{cell}</{tag}>", class(index)))
            .collect();
        format!("<tr>{cells}</tr>\n")
    };
    let heads: Vec<String> = heads.iter().map(|head| head.to_string()).collect();
    let body: String = rows.map(|cells| line("td", &cells)).collect();
    format!(
        "<section><h2>{heading}</h2>\n<div class=\"scroll\"><table>\n<thead>{}</thead>\n<tbody>\n{body}</tbody>\n\
         </table></div>\n<p class=\"quiet\">{note}</p></section>\n",
        line("th", &heads).trim_end()
    )
}
