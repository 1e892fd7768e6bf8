//! `imgcalc inspect`: shows what a stored object or file contains and whether it is intact.

use crate::show::image_progress::Display;
use crate::show::output::{self, Output};
use imgcalc_data::Base;
use imgcalc_data::inspect::{Parts, Report};
use imgcalc_program::{arguments, printable};
use serde_json::Value;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// File to inspect: columns, pixels, an .ic image, a dataset manifest or weights; with --base, a key in
    /// that base or the name of a dataset.
    what: String,
    /// Base that contains the key: a folder or an s3://, gs:// or az:// URL.
    #[arg(long)]
    base: Option<String>,
    /// For a dataset manifest in a base, also read and check every object that it names.
    #[arg(long, requires = "base")]
    deep: bool,
    #[command(flatten)]
    output: Output,
}

pub(crate) fn run(arguments: &Args) -> anyhow::Result<()> {
    let Args { what, deep, .. } = arguments;
    let report = match &arguments.base {
        None => imgcalc_data::inspect_file(&arguments::local(what).map_err(anyhow::Error::msg)?)?,
        Some(url) => imgcalc_data::inspect(&Base::open_existing(url)?, what, *deep, &Display::new())?,
    };
    arguments.output.print(&report, text)
}

fn text(report: &Report) -> String {
    let facts = report.facts.iter().map(|(name, value)| (name, plain(value)));
    let parts = report.parts.as_ref().map(table).unwrap_or_default();
    output::sections([output::facts(facts), parts])
}

fn table(parts: &Parts) -> String {
    let first = parts.rows.first().map_or(&[][..], Vec::as_slice);
    let heading = |(name, value): (&&str, &Value)| match value.is_number() {
        true => format!(">{name}"),
        false => name.to_string(),
    };
    let headings: Vec<String> = parts.head.iter().zip(first).map(heading).collect();
    let rows = parts.rows.iter().map(|row| row.iter().map(plain));
    output::table(&headings.join(" | "), rows).to_string()
}

fn plain(value: &Value) -> String {
    match value {
        Value::String(text) => printable(text),
        Value::Array(values) => values.iter().map(plain).collect::<Vec<_>>().join(", "),
        Value::Number(number) if number.is_f64() => format!("{:.2}", number.as_f64().unwrap_or(f64::NAN)),
        other => other.to_string(),
    }
}
