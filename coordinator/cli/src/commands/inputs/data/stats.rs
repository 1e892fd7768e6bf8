//! `imgcalc data stats`: shows the size of a dataset's columns by format and keep, or by anti-diagonal.

use crate::show::image_progress::Display;
use crate::show::output::{self, Output};
use crate::show::sizes;
use imgcalc_client::units;
use imgcalc_data::Base;
use imgcalc_data::dataset::NamedFormat;
use imgcalc_data::stats::{Diagonal, Selection, Stats};
use imgcalc_shared::format::Family;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name of the dataset.
    name: String,
    /// Base that contains the dataset: a folder or an s3://, gs:// or az:// URL.
    #[arg(long)]
    base: String,
    /// Show only columns of this family, SAMPLING-bBLOCK, for example 1x1-b8.
    #[arg(long)]
    family: Option<Family>,
    /// Show the size and coding of each anti-diagonal in the columns that are stored in this format, for
    /// example 1x1-b8-k8-q50; this decodes all of them.
    #[arg(long, conflicts_with = "family")]
    columns: Option<NamedFormat>,
    #[command(flatten)]
    output: Output,
}

pub(super) fn run(arguments: &Args) -> anyhow::Result<()> {
    let base = Base::open_existing(&arguments.base)?;
    let selection = match (arguments.family, &arguments.columns) {
        (_, Some(columns)) => Selection::Diagonals(columns.stored(&base, &arguments.name)?),
        (Some(family), None) => Selection::Family(family),
        (None, None) => Selection::All,
    };

    let stats = imgcalc_data::stats(&base, &arguments.name, selection, &Display::new())?;
    arguments.output.print(&stats, text)
}

fn text(stats: &Stats) -> String {
    let bytes = |bytes: u64| units::bytes(bytes as f64);
    let facts = [
        ("dataset", stats.name.clone()),
        ("digest", stats.digest.to_string()),
        ("images", stats.images.to_string()),
        ("pixels", bytes(stats.pixel_bytes)),
        ("source files", bytes(stats.source_bytes)),
    ];
    let columns = match &stats.diagonals {
        Some(diagonals) => table(diagonals),
        None if stats.columns.is_empty() => "no columns found; a build creates the columns it needs".into(),
        None => sizes::table(&stats.columns),
    };
    output::sections([output::facts(facts), columns])
}

fn table(diagonals: &[Diagonal]) -> String {
    let headings = ">anti-diagonal | >bytes | >bytes/image | >bits/value | >min | >max | >zeros | chunks";
    let rows = diagonals.iter().map(|diagonal| {
        let codings = diagonal.codings.iter();
        let codings: Vec<String> = codings
            .map(|(coding, count)| format!("{count} {coding}"))
            .collect();
        [
            diagonal.diagonal.to_string(),
            units::bytes(diagonal.bytes as f64),
            format!("{:.2}", diagonal.bytes_per_image),
            format!("{:.3}", diagonal.bits_per_value),
            diagonal.min.to_string(),
            diagonal.max.to_string(),
            units::percent(Some(diagonal.zeros)),
            codings.join(", "),
        ]
    });
    output::table(headings, rows).trim_fmt()
}
