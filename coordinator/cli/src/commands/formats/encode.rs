//! `imgcalc encode`: converts images to `.ic` files.

use crate::show::output::{self, Output};
use anyhow::bail;
use imgcalc_client::target::Target;
use imgcalc_client::units::parse_size;
use imgcalc_data::dataset::NamedFormat;
use imgcalc_data::encode::{Encoded, Form, read_codebook};
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::Size;
use std::path::PathBuf;
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// An image file (JPEG, PNG, WebP, AVIF, BMP, GIF or TIFF), or a folder of them.
    input: PathBuf,
    /// Storage format, SAMPLING-bBLOCK-kKEEP-qQUANT, for example 1x1-b32-k3-q50; or a build, for the format that it has confirmed.
    #[arg(long, required_unless_present = "codebook")]
    format: Option<NamedFormat>,
    /// Write small files, which can be read only with this codebook: a .codebook file or a package from `imgcalc deploy`.
    /// It sets the format, the size and the fit.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["format", "size"])]
    codebook: Option<PathBuf>,
    /// The .ic file to write; if the input is a folder, the folder to write to.
    #[arg(long, value_name = "PATH")]
    out: PathBuf,
    /// Scale every image to this size first, as an import does: HEIGHTxWIDTH or one number for both.
    #[arg(long, value_name = "SIZE", value_parser = parse_size)]
    size: Option<Size>,
    /// What happens to an image of other proportions: stretch, crop or pad, as the dataset was imported. `imgcalc inspect` shows
    /// the fit of a dataset or a package [default: stretch].
    #[arg(long, requires = "size")]
    fit: Option<Fit>,
    #[command(flatten)]
    output: Output,
}

pub(crate) async fn run(
    arguments: &Args,
    target: impl FnOnce() -> anyhow::Result<Target>,
) -> anyhow::Result<()> {
    let (input, out) = (&arguments.input, &arguments.out);
    let codebook = arguments.codebook.as_deref().map(read_codebook).transpose()?;
    let mut model = None;
    let format = match &arguments.format {
        Some(NamedFormat::Build(build)) => {
            let target = target()?;
            let format = crate::run::named_format::formats_in(arguments.format.as_slice(), &target)
                .await?
                .pop();
            model = target
                .view(Some(build))
                .await?
                .build
                .model
                .filter(|setup| setup.faster.is_some())
                .map(|setup| setup.model.like_formats());
            anyhow::ensure!(
                model.is_none() || arguments.size.is_none(),
                "the images get the size of {build}'s model, so leave --size out"
            );
            format
        }
        Some(NamedFormat::Format(format)) => Some(*format),
        None => None,
    };
    let form = match (&codebook, format) {
        (Some(codebook), _) => Form::Small(codebook),
        (None, Some(format)) if let Some(model) = &model => Form::ForModel(format, model),
        (None, Some(format)) => match arguments.size.zip(arguments.fit) {
            Some((size, fit)) => Form::Fitted(format, size, fit),
            None => Form::SelfContained(format, arguments.size),
        },
        (None, None) => bail!("give --format or --codebook"),
    };
    let results = block_in_place(|| imgcalc_data::encode(input, out, form))?;
    output::converted(results, out, arguments.output, |rows| {
        let row = |row: &Encoded| {
            [
                row.file.display().to_string(),
                format!("{}x{}", row.height, row.width),
                row.source_bytes.to_string(),
                row.bytes.to_string(),
                format!("{:.3}", row.bits_per_pixel),
                row.psnr_db.map_or("equal".into(), |psnr| format!("{psnr:.2}")),
            ]
        };
        let headings = "file | >size | >source bytes | >bytes | >bits/pixel | >psnr dB";
        output::table(headings, rows.iter().map(row))
    })
}
