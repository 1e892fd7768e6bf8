//! `imgcalc data cat`: prints the values of a column object as text, or writes them to a NumPy file.

mod text;

use crate::show::output;
use anyhow::Error;
use imgcalc_data::values::{Selection, Values};
use imgcalc_data::{Base, local_files, npy};
use imgcalc_program::arguments::local;
use std::ops::Range;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// File to read; with --base, a key in that base.
    what: String,
    /// Base that contains the key: a folder or an s3://, gs:// or az:// URL.
    #[arg(long)]
    base: Option<String>,
    /// Number of anti-diagonals to print [default: all that are stored].
    #[arg(long)]
    keep: Option<u16>,
    /// Quantisation factor to divide by [default: as stored].
    #[arg(long)]
    quant: Option<u16>,
    /// Print only images A to B of the dataset, excluding B, for example 0..16.
    #[arg(long, value_name = "A..B", value_parser = images)]
    images: Option<Range<u32>>,
    /// Print planes as a net receives them, instead of coefficients in storage order.
    #[arg(long)]
    planes: bool,
    /// Write a NumPy array of 16-bit integers to this file instead of printing: images × values, or with
    /// --planes images × channels × rows × columns.
    #[arg(long, value_name = "FILE")]
    npy: Option<PathBuf>,
}

pub(super) fn run(arguments: Args) -> anyhow::Result<()> {
    let selection = Selection {
        keep: arguments.keep,
        quant: arguments.quant,
        images: arguments.images,
        planes: arguments.planes,
    };
    let values = match &arguments.base {
        None => Values::of_file(&local(&arguments.what).map_err(Error::msg)?, &selection)?,
        Some(url) => Values::of_key(&Base::open_existing(url)?, &arguments.what, &selection)?,
    };
    match &arguments.npy {
        Some(path) => {
            let numbers: Vec<u8> = values
                .values
                .iter()
                .flat_map(|value| value.to_le_bytes())
                .collect();
            local_files::write(path, &npy::write("<i2", &values.shape(), &numbers))
        }
        None => output::write(|out| text::print(&values, out)),
    }
}

fn images(text: &str) -> Result<Range<u32>, String> {
    let parse = || {
        let (first, end) = text.split_once("..")?;
        let range = first.parse().ok()?..end.parse().ok()?;
        (!range.is_empty()).then_some(range)
    };
    parse().ok_or_else(|| format!("{text:?} is not a range of images; use a range such as 0..16"))
}
