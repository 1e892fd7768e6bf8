//! The numbers behind the plots: recommended formats for each budget, the front, JPEG, and what is missing.

use super::files_name;
use super::text::{bytes, count, escape, interval, percent, time};
pub(super) use imgcalc_client::candidate::basis as status;
use imgcalc_client::table::{Table, budgets, costs};
use imgcalc_planning::explore::{Answer, Candidate, Recommendation};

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
        return super::plot::nothing("Estimates by budget", "No format has a profile yet.");
    }
    if recommendations.iter().all(|one| one.best.is_none()) {
        return super::plot::nothing(
            "Estimates by budget",
            "No format with a known accuracy meets any of the budgets.",
        );
    }
    let note = match answer.reference() {
        Some(baseline) => format!(
            "The best format within each budget. Bytes are per image in a dataset. Faster, smaller, and smaller as a \
             file: compared with {} at {} and {} per image.",
            files_name(baseline.files),
            time(baseline.time_us),
            bytes(baseline.bytes)
        ),
        None => "The best format within each budget. No JPEG baseline was measured.".to_string(),
    };
    render(
        "Estimates by budget",
        &budgets::estimates(answer, recommendations),
        &note,
    )
}

/// A table of all formats on the front.
pub(super) fn front(answer: &Answer, front: &[&Candidate], has_top5: bool) -> String {
    if front.is_empty() {
        return super::plot::nothing("Pareto front", "No format has an accuracy yet.");
    }
    let energy = if front.iter().any(|format| format.energy_uj.is_some()) {
        "Energy: per image in batches, from the counters of the processors and the GPU."
    } else {
        "Energy was not measured, because the workers could not read their machines' energy counters."
    };
    let note = format!(
        "{} formats that no other format beats on all of accuracy, time and bytes, fastest first. \
         p95: the 95th percentile of the time. One image: time for a single image. {energy}",
        count(front.len() as u64)
    );
    render("Pareto front", &costs::formats(answer, front, has_top5), &note)
}

pub(super) fn baselines(answer: &Answer, has_top5: bool) -> String {
    if answer.baselines.is_empty() {
        return super::plot::nothing("Baselines", "No baseline was measured.");
    }
    let cells = costs::baselines(answer, has_top5).without(&costs::TIME_PARTS);
    let note = "The same net as for the formats, with the same initial weights, hyper-parameters and augmentation. Each baseline \
                is trained for as many epochs as the first format; later formats of a chain continue from an earlier one. \
                Formats are cropped and shifted in whole blocks, pixels in whole pixels. /2: images at half the height \
                and width.";
    render("Baselines", &cells, note)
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

/// A section with one of the tables that the command line shows too. Its cells are escaped here.
pub(super) fn render(heading: &str, cells: &Table, note: &str) -> String {
    let titles: Vec<&str> = cells.titles().collect();
    let cell = |(index, text): (usize, &String)| match titles[index] {
        "format" | "files" | "description" => format!("<code>{}</code>", escape(text)),
        _ => escape(text),
    };
    let rows = cells
        .rows
        .iter()
        .map(|row| row.iter().enumerate().map(cell).collect());
    let grid = aligned(&titles, |index| !cells.heads[index].starts_with('>'), rows);
    section(heading, &grid, note)
}

/// The first `left` columns are text, the others numbers. Cells are inserted as HTML, so the caller must escape them.
pub(super) fn table(
    heading: &str,
    heads: &[&str],
    left: usize,
    rows: impl Iterator<Item = Vec<String>>,
    note: &str,
) -> String {
    section(heading, &grid(heads, left, rows), note)
}

fn section(heading: &str, grid: &str, note: &str) -> String {
    format!("<section><h2>{heading}</h2>\n{grid}<p class=\"quiet\">{note}</p></section>\n")
}

/// A [`table`] without its heading and its note.
pub(super) fn grid(heads: &[&str], left: usize, rows: impl Iterator<Item = Vec<String>>) -> String {
    aligned(heads, |index| index < left, rows)
}

pub(super) fn aligned(
    heads: &[&str],
    is_text: impl Fn(usize) -> bool,
    rows: impl Iterator<Item = Vec<String>>,
) -> String {
    let class = |index: usize| if is_text(index) { " class=\"l\"" } else { "" };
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
        "<div class=\"scroll\" tabindex=\"0\"><table>\n<thead>{}</thead>\n<tbody>\n{body}</tbody>\n\
         </table></div>\n",
        line("th", &heads).trim_end()
    )
}
