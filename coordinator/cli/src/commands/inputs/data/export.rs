//! `imgcalc data export`: writes a dataset back as ordinary files.

use crate::show::image_progress::{Display, stopped};
use crate::show::output::{self, Output};
use imgcalc_client::units;
use imgcalc_data::Base;
use imgcalc_data::dataset::NamedFormat;
use imgcalc_data::export::{Exported, export};
use imgcalc_program::{note, printable_path};
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name of the dataset.
    name: String,
    /// Base that holds the dataset: a folder or an s3://, gs:// or az:// URL.
    #[arg(long)]
    base: String,
    /// Folder for the files, as SPLIT/CLASS/NAME. No file in it is replaced.
    #[arg(long, value_name = "FOLDER")]
    out: PathBuf,
    /// Decode the images from the columns of this format [default: the pixels; without them, the kept format with the most bytes].
    #[arg(long)]
    format: Option<NamedFormat>,
    /// Write the source's own files even if they say where they were taken.
    #[arg(long)]
    exif: bool,
    #[command(flatten)]
    output: Output,
}

pub(super) fn run(arguments: &Args) -> anyhow::Result<()> {
    anyhow::ensure!(
        !arguments.out.to_string_lossy().contains("://"),
        "--out must be a folder on this machine, not a URL"
    );
    let base = Base::open_existing(&arguments.base)?;
    crate::run::privacy::keep_like_dataset(base.url(), &arguments.name);
    let done = export(
        &base,
        &arguments.name,
        arguments
            .format
            .as_ref()
            .map(|named| named.stored(&base, &arguments.name))
            .transpose()?,
        arguments.exif,
        &arguments.out,
        &Display::new().stops_on_ctrl_c()?,
    );
    let done = done.map_err(|error| stopped(error, "interrupted; the same command writes the rest"))?;
    for why in &done.damaged {
        note!("warning: {why}; its images were decoded from the next best columns");
    }
    arguments
        .output
        .print(&done, |done| text(done, printable_path(&arguments.out)))
}

fn text(done: &Exported, folder: String) -> String {
    let mut facts = vec![
        ("dataset", format!("{}, version {}", done.name, done.version)),
        ("folder", folder),
        (
            "images",
            format!("{} in {}", done.images, units::bytes(done.bytes as f64)),
        ),
    ];
    let mut add = |heading, count: u64, what: &str| {
        facts.extend((count > 0).then(|| (heading, format!("{count} {what}"))))
    };
    add("", done.source_files, "files as they were in the source");
    add(
        "",
        done.from_pixels,
        "PNG files of the pixels that the import made",
    );
    for (format, count) in &done.from_columns {
        add("", *count, &format!("PNG files with the detail of {format}"));
    }
    add(
        "renamed",
        done.renamed,
        "files whose name was taken or unusable; the labels give each one's `source`",
    );
    output::facts(facts)
}
