//! A build's answer as one self-contained HTML file with plots and tables, in light and dark colours. The page
//! shows the same charts: they are described only here.
//!
//! - [`text`]: formats numbers and escapes text. All external text passes through it.
//! - [`scale`], [`plot`]: axes, ticks, marks, and labels that do not overlap. They know nothing about formats.
//! - [`scatter`], [`buckets`], [`chain`], [`curves`], [`overlay`], [`strategies`], [`bars`], [`embedding`]: one figure each;
//!   [`search`], [`nets`], [`sensitivity`]: the results of a search over hyper-parameters or nets, and of a
//!   sensitivity analysis.
//! - [`design`]: the scores of a design, and its table.
//! - [`joint`]: the answer of a search within a time.
//! - [`model`]: the whole report of a model.
//! - [`answers`]: the whole report of a table from `imgcalc predict`.
//! - [`lead`]: the confirmation, or the best estimate. [`choice`] marks it in charts.
//! - [`tables`], [`bytes_read`]: the recommendations, the front, the baselines, the bytes read, and what is missing.
//! - [`detections`]: a detector's precisions, and its boxes on a few images.
//! - [`facts`], [`examples`], [`seen`]: what is collected from the build and its base.
//! - [`style`]: colours and layout.

mod answers;
mod bars;
mod buckets;
mod bytes_read;
mod chain;
mod choice;
mod curves;
pub(crate) mod design;
mod detections;
mod embedding;
mod examples;
mod facts;
pub(crate) mod joint;
mod lead;
mod model;
mod nets;
pub(crate) mod overlay;
pub(crate) mod plot;
mod scale;
pub(crate) mod scatter;
mod search;
mod seen;
mod sensitivity;
mod strategies;
mod style;
mod tables;
mod text;

#[cfg(test)]
mod sample;
#[cfg(test)]
mod tests;

pub use answers::table_report;
use detections::{Examples, Scene};
pub use facts::report;
use imgcalc_planning::explore::{Answer, BytesRead, Recommendation};
use imgcalc_shared::task::{Encoding, Files};
use scatter::CostAxis;
pub(crate) use style::page_css;
use text::{bytes, count, escape, number, percent};

/// What a report shows in addition to the answer.
#[derive(Clone, Debug, Default, PartialEq)]
struct ReportFacts {
    /// Name of the build, shown as the title.
    pub name: String,
    /// Time at which the report was generated, formatted for display.
    pub generated_at: String,
    /// Formats in the design space that fit the images.
    pub feasible: u64,
    /// Formats in the design space that do not fit the images.
    pub infeasible: u64,
    /// Finished trainings, including the baseline's.
    pub trainings: u64,
    /// Training cost of the build, in epochs on pixels.
    pub epochs: f64,
    /// Cost of training every feasible format from scratch, in epochs on pixels.
    pub epochs_brute_force: f64,
    /// Bytes of columns and pixels read by trainings.
    pub column_bytes: u64,
    /// Bytes read by trainings on formats, and what they would have read without columns.
    pub bytes: BytesRead,
    /// Describes where a training starts when it has no parent format, for example `scratch`.
    pub start: String,
    /// Whether the tables show the top-5 accuracy.
    pub has_top5: bool,
    /// Images with a detector's boxes.
    pub examples: Vec<Examples>,
    /// The section with the user's images.
    pub seen: String,
    /// The sections that take the place of that one and of the answer in words, after a search within a time.
    pub joint: Option<String>,
}

/// Renders the report. The recommendations keep their order, and the plots name their formats.
fn html(answer: &Answer, recommendations: &[Recommendation], facts: &ReportFacts) -> String {
    if answer.is_joint() {
        return joint_html(answer, facts);
    }
    let front = answer.front();

    let of_chain = |figure: fn(&Answer) -> String| {
        answer
            .design
            .as_ref()
            .map_or_else(|| figure(answer), |_| String::new())
    };
    let figures = [
        facts.seen.clone(),
        tiles(answer, facts),
        tables::recommendations(answer, recommendations),
        design::figures(answer),
        detections::figures(answer, &facts.examples),
        sensitivity::figures(answer),
        scatter::figure(answer, &front, recommendations, CostAxis::Time),
        scatter::figure(answer, &front, recommendations, CostAxis::Bytes),
        embedding::map(answer),
        of_chain(buckets::figure),
        of_chain(chain::figure),
        of_chain(curves::figure),
        nets::figures(answer),
        search::figures(answer),
        strategies::figure(answer),
        bytes_read::tables(&facts.bytes),
        bars::figure(answer, &front),
        tables::baselines(answer, facts.has_top5),
    ];
    let parts = [
        head(answer, facts),
        lead::section(answer),
        lead::with_short_names(figures.concat(), answer),
        tables::front(answer, &front, facts.has_top5),
        tables::missing(&answer.missing),
    ];
    document(&facts.name, &parts.concat())
}

/// A joint search has no estimates for all formats, so its report shows only the searches that it has paid for.
fn joint_html(answer: &Answer, facts: &ReportFacts) -> String {
    let parts = [
        match &facts.joint {
            Some(sections) => format!(
                "<header><h1>{}</h1>\n<p class=\"quiet\">Dataset {} · {}</p></header>\n{sections}",
                escape(&facts.name),
                escape(&answer.dataset),
                escape(&facts.generated_at)
            ),
            None => head(answer, facts) + &lead::section(answer) + &facts.seen,
        },
        detections::figures(answer, &facts.examples),
        embedding::map(answer),
        if answer.chain.is_empty() {
            String::new()
        } else {
            chain::figure(answer)
        },
        nets::figures(answer),
        search::figures(answer),
        tables::missing(&answer.missing),
    ];
    document(&facts.name, &parts.concat())
}

fn document(name: &str, body: &str) -> String {
    titled(&format!("{name}: image formats"), body)
}

/// The first bytes of every report, which tell it from other pages.
pub const REPORT_START: &str = "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\"/>\n\
     <meta name=\"generator\" content=\"Image Calculator\"/>\n";

fn titled(title: &str, body: &str) -> String {
    let title = escape(title);
    format!(
        "{REPORT_START}<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"/>\n\
         <meta name=\"color-scheme\" content=\"light dark\"/>\n<title>{title}</title>\n\
         <style>{}</style>\n</head>\n<body>\n<main>\n{}</main>\n<p id=\"tip\" hidden=\"\"></p>\n\
         <script>{}</script>\n</body>\n</html>\n",
        style::css(),
        body,
        style::SCRIPT,
    )
}

fn head(answer: &Answer, facts: &ReportFacts) -> String {
    let start = match facts.start.as_str() {
        "" | "scratch" => String::new(),
        start if answer.is_joint() => format!(" The spec's net started from {}.", escape(start)),
        start => format!(
            " Trainings described on this page as “from scratch” started from {}.",
            escape(start)
        ),
    };
    let measure = match answer.detects() {
        true => format!(
            " The net is a detector, so accuracy on this page means {}.",
            answer.measure()
        ),
        false if answer.measure.is_plain() => String::new(),
        false => format!(" Accuracy on this page means {}.", answer.measure()),
    };
    let doubt = match answer.doubtful() {
        (0, _) => String::new(),
        (doubtful, all) => format!(
            " A ? marks doubtful times ({} of {}): other work was running during the measurement, so they may be too high. <code>imgcalc profile measure</code> measures them again.",
            count(doubtful as u64),
            count(all as u64)
        ),
    };
    format!(
        "<header><h1>{}</h1>\n<p>Storage formats for dataset <b>{}</b>. Times are medians on <b>{}</b> in batches of {}; \
         the search compared accuracies on {} validation images.{measure}{start}{doubt}</p>\n<p class=\"quiet\">Build {} · {}</p></header>\n",
        escape(&facts.name),
        escape(&answer.dataset),
        escape(&answer.hardware),
        count(answer.batch.into()),
        count(answer.validation_images.into()),
        escape(&answer.build.0),
        escape(&facts.generated_at),
    )
}

fn tile(value: String, what: &str, more: String) -> String {
    format!("<div><b>{value}</b><span>{what}</span><small>{more}</small></div>\n")
}

fn tiles(answer: &Answer, facts: &ReportFacts) -> String {
    let mut known = answer.within(Default::default()).into_iter();
    let best = known.find_map(|candidate| Some((candidate, candidate.accuracy?)));
    let (best, best_format) = match best {
        Some((candidate, accuracy)) => (
            percent(accuracy),
            format!("{}, {}", candidate.format, tables::status(candidate)),
        ),
        None => ("–".to_string(), "nothing trained yet".to_string()),
    };
    let saved = match facts.epochs_brute_force / facts.epochs {
        saved if saved.is_finite() && facts.epochs > 0.0 => format!(
            "training every format: {}; {} saved",
            number(facts.epochs_brute_force),
            percent((1.0 - 1.0 / saved).max(0.0)),
        ),
        _ => format!("training every format: {}", number(facts.epochs_brute_force)),
    };
    let baseline = answer
        .reference()
        .and_then(|baseline| Some((baseline, baseline.accuracy?)));
    let (jpeg, jpeg_name) = match baseline {
        Some((baseline, accuracy)) => (percent(accuracy), files_name(baseline.files)),
        None => ("–".to_string(), "not trained".to_string()),
    };
    [
        "<section class=\"tiles\">\n".to_string(),
        tile(best, &format!("best {}", answer.measure()), best_format),
        tile(jpeg, &format!("{} on JPEG", answer.measure()), jpeg_name),
        tile(
            count(facts.feasible),
            "formats considered",
            format!(
                "{} more do not fit the images or the net",
                count(facts.infeasible)
            ),
        ),
        tile(
            count(facts.trainings),
            "trainings",
            format!("{} formats profiled", count(answer.candidates.len() as u64)),
        ),
        tile(number(facts.epochs), "epochs' worth of training", saved),
        tile(
            bytes(facts.column_bytes as f64),
            "read by trainings",
            String::new(),
        ),
        "</section>\n".to_string(),
    ]
    .concat()
}

fn files_name(files: Files) -> String {
    let Encoding {
        divisor,
        multiplier,
        codec,
        ..
    } = match files {
        Files::Source => return "JPEG source".into(),
        Files::SourceScaled => return "JPEG source scaled by the decoder".into(),
        Files::Encoded(encoding) => encoding,
    };
    let codec = codec.fill(codec.facts().label);
    match divisor {
        1 => codec,
        divisor => format!("{codec}, {multiplier}/{divisor}"),
    }
}
