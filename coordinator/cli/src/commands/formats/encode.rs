//! `imgcalc encode`: converts images to `.ic` files.

use crate::run::named_format;
use crate::show::output::{self, Output};
use anyhow::{Context, bail, ensure};
use imgcalc_client::target::Target;
use imgcalc_client::units::parse_size;
use imgcalc_data::Base;
use imgcalc_data::dataset::{NamedFormat, load_manifest};
use imgcalc_data::encode::{Encoded, Form, read_codebook};
use imgcalc_planning::build::Build;
use imgcalc_program::note;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::model::Model;
use std::path::PathBuf;
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// An image file (JPEG, PNG, WebP, AVIF, BMP, GIF or TIFF), or a folder of them.
    input: PathBuf,
    /// Storage format, SAMPLING-bBLOCK-kKEEP-qQUANT, for example 1x1-b32-k3-q50; or a build, for the format that it has confirmed.
    /// Images are then prepared as in that build.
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
    /// the fit of a dataset or a package [default: the build's fit at the build's size, otherwise stretch].
    #[arg(long, requires = "size")]
    fit: Option<Fit>,
    #[command(flatten)]
    output: Output,
}

impl Args {
    fn form(&self, format: Format) -> Form<'static> {
        match self.size.zip(self.fit) {
            Some((size, fit)) => Form::Fitted(format, size, fit),
            None => Form::SelfContained(format, self.size),
        }
    }

    /// The files that the build's package takes, unless the options ask for others.
    fn form_of_build<'a>(
        &self,
        format: Format,
        build: &Build,
        model: Option<&'a Model>,
    ) -> anyhow::Result<Form<'a>> {
        let name = &build.name;
        ensure!(
            build.faster().is_none() || self.size.is_none(),
            "the images get the size of {name}'s model, so leave --size out"
        );
        let size = model.map_or(build.size, Model::stored_size);
        let channels = model.map_or(build.channels, |model| model.channels);
        let Size { height, width } = size;
        if self.size.is_some_and(|given| given != size) {
            note!(
                "warning: a package of {name} takes only files of {height}x{width}; leave --size out to get those"
            );
            return Ok(self.form(format));
        }
        if let Some(fit) = self.fit {
            return Ok(Form::AsImported(format, size, fit, channels));
        }
        note!(
            "images are stored at {height}x{width}, as in {name}; to keep their sizes, give the format's full name"
        );
        if let Some(model) = model {
            return Ok(Form::ForModel(format, model));
        }
        let fit = imported_fit(build).with_context(|| {
            format!("cannot read how {name} fits images to its size; give --size {height}x{width} and --fit")
        })?;
        Ok(Form::AsImported(format, size, fit, channels))
    }
}

fn imported_fit(build: &Build) -> anyhow::Result<Fit> {
    Ok(load_manifest(&Base::open_existing(&build.base)?, &build.dataset)?.fit)
}

pub(crate) async fn run(
    arguments: &Args,
    target: impl FnOnce() -> anyhow::Result<Target>,
) -> anyhow::Result<()> {
    let (input, out) = (&arguments.input, &arguments.out);
    crate::run::privacy::keep_like(input);
    let codebook = arguments.codebook.as_deref().map(read_codebook).transpose()?;
    let model;
    let form = match (&codebook, &arguments.format) {
        (Some(codebook), _) => Form::Small(codebook),
        (None, Some(NamedFormat::Format(format))) => arguments.form(*format),
        (None, Some(NamedFormat::Build(name))) => {
            let target = target()?;
            let format = named_format::formats_in(arguments.format.as_slice(), &target).await?[0];
            let build = target.view(Some(name)).await?.build;
            model = build.model().map(|setup| setup.model.like_formats());
            block_in_place(|| arguments.form_of_build(format, &build, model.as_ref()))?
        }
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
