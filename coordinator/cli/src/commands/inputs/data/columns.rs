//! `imgcalc data columns`: stores all images of a dataset in a format.

use crate::run::amendment::{HowArgs, amend};
use crate::show::image_progress::{Display, stopped};
use crate::show::output::Output;
use crate::show::sizes;
use anyhow::{Context, ensure};
use imgcalc_client::target::Target;
use imgcalc_client::units;
use imgcalc_data::dataset::NamedFormat;
use imgcalc_data::sizes::ColumnsSizes;
use imgcalc_data::{Base, columns, dataset};
use imgcalc_planning::build::Amendment;
use imgcalc_program::note;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::Format;
use serde_json::json;
use std::collections::BTreeSet;
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name of the dataset.
    name: String,
    /// The format, for example 1x1-b16-k8-q50, or a build, for the format that it has confirmed; several are separated by commas.
    #[arg(long, required = true, value_delimiter = ',')]
    format: Vec<NamedFormat>,
    /// Base that holds the dataset: a folder or an s3://, gs:// or az:// URL [default: that of the latest build on it].
    #[arg(long)]
    base: Option<String>,
    /// Give the work to the workers, as tasks of this build on the dataset [default: with --to, the latest one; otherwise the work
    /// is done here].
    #[arg(long)]
    build: Option<String>,
    /// Then copy the columns and the labels, but not the pixels, to this base. That is all that imgcalc.Loader needs.
    #[arg(long, value_name = "BASE")]
    copy_to: Option<String>,
    #[command(flatten)]
    output: Output,
}

pub(super) async fn run(arguments: Args, target: &Target) -> anyhow::Result<()> {
    let formats = crate::run::named_format::formats_in(&arguments.format, target).await?;
    let is_for_workers = arguments.build.is_some() || !target.is_local();
    let view = match (&arguments.build, &arguments.base) {
        (Some(build), _) => Some(target.view(Some(build)).await?),
        (None, Some(_)) if !is_for_workers => None,
        (None, _) => Some(latest_on(&arguments.name, target).await?),
    };
    let url = arguments
        .base
        .as_ref()
        .or(view.as_ref().map(|view| &view.build.base))
        .context("give --base")?;
    crate::run::privacy::keep_like_dataset(url, &arguments.name);
    let (base, manifest) = block_in_place(|| -> anyhow::Result<_> {
        let base = Base::open_existing(url)?;
        let dataset = dataset::load_by_name(&base, &arguments.name)?;
        columns::check(&formats, dataset.size, dataset.channels)?;
        Ok((base, dataset))
    })?;
    if let Some(mut view) = view.filter(|_| is_for_workers) {
        let id = view.id.clone();
        ensure!(
            (view.build.dataset, &*view.build.base) == (manifest.digest, base.url()),
            "build {id} is not on the dataset that {} names in {} now; choose another with --build",
            manifest.name,
            base.url()
        );
        for &format in &formats {
            let amendment = Amendment::Columns {
                format,
                images: manifest.splits,
                row_groups: manifest.images.len() as u32,
            };
            let after = amend(
                target.source().await?,
                &view,
                &amendment,
                "data columns",
                &HowArgs::waiting(1),
                target,
            )
            .await?;
            view = *after.context("stopped waiting before the build ended")?;
        }
    }
    let stored = block_in_place(|| store(&base, &manifest, &formats, &arguments, is_for_workers));
    let (stored, images, kept) =
        stored.map_err(|error| stopped(error, "interrupted; the same command continues where it stopped"))?;
    let value = json!({"name": manifest.name, "digest": manifest.digest, "base": base.url(), "copy": arguments.copy_to.is_some(), "columns": stored, "images": images, "version": kept.version});
    arguments.output.print(&value, |_| sizes::table(&stored))?;
    let bytes: u64 = stored.iter().map(|one| one.bytes).sum();
    note!(
        "{images} images in {}; train on them with imgcalc.Loader({:?}, {:?}, format=\"{}\", batch_size=256)",
        units::bytes(bytes as f64),
        arguments.copy_to.as_deref().unwrap_or(base.url()),
        kept.name,
        match &arguments.format[0] {
            NamedFormat::Format(format) => format.to_string(),
            NamedFormat::Build(build) => build.clone(),
        }
    );
    Ok(())
}

async fn latest_on(name: &str, target: &Target) -> anyhow::Result<imgcalc_coordinator::view::BuildView> {
    let advice = || {
        format!("there is no build on a dataset {name}; give --base, and leave out --to to do the work here")
    };
    ensure!(!target.is_local() || target.has_ledger()?, advice());
    let mut source = target.source().await?;
    for (id, _) in source.searches().await?.iter().rev() {
        let view = source.view(id).await?;
        if view.build.dataset_name == name {
            return Ok(view);
        }
    }
    anyhow::bail!(advice())
}

/// Makes what the workers have not made, which includes the columns of appended images, and then the copy.
/// Returns the columns, the number of images and the dataset that loaders get.
fn store(
    base: &Base,
    first: &Manifest,
    formats: &[Format],
    arguments: &Args,
    were_workers_asked: bool,
) -> anyhow::Result<(Vec<ColumnsSizes>, u64, dataset::Snapshot)> {
    let display = Display::new().stops_on_ctrl_c()?;

    let copy = arguments.copy_to.as_deref().map(Base::open).transpose()?;
    let mut made = BTreeSet::new();
    if were_workers_asked {
        let whole = columns::whole_formats(base, first)?;
        if formats.iter().all(|format| whole.contains(format)) {
            made.insert(first.digest);
        } else {
            note!("the workers have left some images out, which are now done here");
        }
    }
    let mut kept = dataset::keep_formats(base, first, formats, made, &display)?;
    if let Some(copy) = &copy {
        let copied = dataset::copy(base, copy, &kept, formats, &display)?;
        crate::run::import::say_replaced(&kept.name, copied.replaced.as_ref(), copy);
        for part in &copied.own {
            note!("the copy also has {part}, which the original lacks; `imgcalc rm dataset` removes it");
        }
        for part in &copied.taken_out {
            note!(
                "images that were removed from the original have left the copy too, and are kept there as {part}"
            );
        }
        kept = copied.dataset;
    }
    for (named, &format) in arguments.format.iter().zip(formats) {
        if let NamedFormat::Build(build) = named {
            copy.iter()
                .chain([base])
                .try_for_each(|base| dataset::name_format(base, first, build, format))?;
        }
    }
    let place = copy.as_ref().unwrap_or(base);
    let parts = kept.manifests(place)?;
    let mut stored = Vec::new();
    for part in &parts {
        stored.extend(columns::sizes_of(place, part, formats)?);
    }
    Ok((stored, dataset::count_images(&parts), kept))
}
