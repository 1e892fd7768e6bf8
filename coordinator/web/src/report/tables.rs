//! The numbers behind the plots: recommended formats for each budget, the front, JPEG, and what is missing.

use super::text::{bytes, count, energy, escape, interval, measured, percent, time};
use super::{files_name, less};
pub(super) use imgcalc_client::candidate::basis as status;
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
            less(sizes, format.image_bytes),
        ],
        None => {
            let mut cells = vec![budget(one), "no known format fits".to_string()];
            cells.resize(10, "–".to_string());
            cells
        }
    };
    let heads = [
        "budget",
        "format",
        answer.measure(),
        "95 % interval",
        "how",
        "time",
        "bytes",
        "faster",
        "smaller",
        "as a file",
    ];
    let note = match baseline {
        Some(baseline) => format!(
            "The most accurate format within each budget. Bytes are per image in a dataset. Faster, smaller, and smaller as a \
             file of its own: compared with {} at {} and {} per image.",
            files_name(baseline.files),
            time(baseline.time_us),
            bytes(baseline.bytes)
        ),
        None => "The most accurate format within each budget. No JPEG baseline was measured.".to_string(),
    };
    table(
        "Estimates by budget",
        &heads,
        2,
        recommendations.iter().map(row),
        &note,
    )
}

/// A table of all formats on the front.
pub(super) fn front(front: &[&Candidate], has_top5: bool) -> String {
    if front.is_empty() {
        return super::plot::nothing("Pareto front", "No format has an accuracy yet.");
    }
    let extra = Extra::of(has_top5, front.iter().map(|format| format.energy_uj));
    let row = |format: &&Candidate| {
        let cells = vec![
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
        ];
        extra.cells(cells, format.top5_accuracy, format.energy_uj)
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
         One image: time for a single image. {}",
        count(front.len() as u64),
        extra.note()
    );
    table(
        "Pareto front",
        &extra.heads(&heads),
        1,
        front.iter().map(row),
        &note,
    )
}

pub(super) fn baselines(answer: &Answer, has_top5: bool) -> String {
    if answer.baselines.is_empty() {
        return super::plot::nothing("Baselines", "No baseline was measured.");
    }
    let extra = Extra::of(has_top5, answer.baselines.iter().map(|one| one.energy_uj));
    let rows = answer.baselines.iter().map(|baseline| {
        let cells = vec![
            files_name(baseline.files),
            baseline.accuracy.map_or("–".to_string(), percent),
            measured(baseline.time_us, baseline.doubtful),
            time(baseline.time_us_p95),
            time(baseline.latency_us),
            bytes(baseline.bytes),
        ];
        extra.cells(cells, baseline.top5_accuracy, baseline.energy_uj)
    });
    let heads = ["files", "accuracy", "time", "time, p95", "one image", "bytes"];
    let note = "The same net as for the formats, with the same initial weights, hyper-parameters and augmentation. Each baseline \
                is trained for as many epochs as the first format; later formats of a chain continue from an earlier one. \
                Formats are cropped and shifted in whole blocks, pixels in whole pixels. 1/2: images at half the height \
                and width.";
    table("Baselines", &extra.heads(&heads), 1, rows, note)
}

/// The columns that not every table has.
struct Extra {
    has_top5: bool,
    has_energy: bool,
}

impl Extra {
    fn of(has_top5: bool, mut energies_uj: impl Iterator<Item = Option<f64>>) -> Extra {
        Extra {
            has_top5,
            has_energy: energies_uj.any(|energy| energy.is_some()),
        }
    }

    fn heads<'a>(&self, heads: &[&'a str]) -> Vec<&'a str> {
        let extra = [
            self.has_top5.then_some("top-5"),
            self.has_energy.then_some("energy"),
        ];
        heads.iter().copied().chain(extra.into_iter().flatten()).collect()
    }

    fn cells(&self, mut cells: Vec<String>, top5: Option<f64>, energy_uj: Option<f64>) -> Vec<String> {
        cells.extend(self.has_top5.then(|| top5.map_or("–".to_string(), percent)));
        cells.extend(self.has_energy.then(|| energy_uj.map_or("–".to_string(), energy)));
        cells
    }

    fn note(&self) -> &'static str {
        match self.has_energy {
            true => "Energy: per image in batches, from the counters of the processors and the GPU.",
            false => {
                "Energy was not measured, because the workers could not read their machines' energy counters."
            }
        }
    }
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
    let grid = grid(heads, left, rows);
    format!("<section><h2>{heading}</h2>\n{grid}<p class=\"quiet\">{note}</p></section>\n")
}

/// A [`table`] without its heading and its note.
pub(super) fn grid(heads: &[&str], left: usize, rows: impl Iterator<Item = Vec<String>>) -> String {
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
        "<div class=\"scroll\"><table>\n<thead>{}</thead>\n<tbody>\n{body}</tbody>\n\
         </table></div>\n",
        line("th", &heads).trim_end()
    )
}
