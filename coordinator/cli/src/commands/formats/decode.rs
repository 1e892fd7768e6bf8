//! `imgcalc decode`: converts `.ic` files to PNG for viewing.

use crate::show::output::{self, Output};
use imgcalc_data::decode::Decoded;
use imgcalc_data::encode::read_codebook;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// An .ic file, or a folder of them.
    input: PathBuf,
    /// PNG file to write; if the input is a folder, the folder to write to.
    #[arg(long, value_name = "PATH")]
    out: PathBuf,
    /// The codebook that small files were written with: a .codebook file or a package.
    #[arg(long, value_name = "FILE")]
    codebook: Option<PathBuf>,
    #[command(flatten)]
    output: Output,
}

pub(crate) fn run(arguments: &Args) -> anyhow::Result<()> {
    crate::run::privacy::keep_like(&arguments.input);
    let codebook = arguments.codebook.as_deref().map(read_codebook).transpose()?;
    let results = imgcalc_data::decode(&arguments.input, &arguments.out, codebook.as_ref())?;
    output::converted(results, &arguments.out, arguments.output, |rows| {
        let row = |row: &Decoded| {
            [
                row.file.display().to_string(),
                row.format.to_string(),
                format!("{}x{}", row.height, row.width),
                row.bytes.to_string(),
                format!("{:.3}", row.bits_per_pixel),
                row.png_bytes.to_string(),
            ]
        };
        let headings = "file | format | >size | >bytes | >bits/pixel | >png bytes";
        output::table(headings, rows.iter().map(row))
    })
}
