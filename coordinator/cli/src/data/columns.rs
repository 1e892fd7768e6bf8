//! `imgcalc data columns`: stores all images of a dataset in a format.

use super::progress::{Display, stopped};
use super::sizes;
use crate::amendment::{HowArgs, amend};
use crate::output::Output;
use anyhow::{Context, ensure};
use imgcalc_client::target::Target;
use imgcalc_client::units;
use imgcalc_data::sizes::ColumnsSizes;
use imgcalc_data::{Base, append, columns, dataset};
use imgcalc_planning::build::Amendment;
use imgcalc_program::note;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::Format;
use serde_json::json;
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Name of the dataset.
    name: String,
    /// The format, for example 1x1-b16-k8-q50; several are separated by commas.
    #[arg(long, required = true, value_delimiter = ',')]
    format: Vec<Format>,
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
    let (base, parts) = block_in_place(|| -> anyhow::Result<_> {
        let base = Base::open_existing(url)?;
        let dataset = dataset::load_by_name(&base, &arguments.name)?;
        columns::check(&arguments.format, dataset.size, dataset.channels)?;
        let parts = append::with_appended(&base, &dataset)?;
        Ok((base, parts))
    })?;
    let manifest = &parts[0];
    if let Some(mut view) = view.filter(|_| is_for_workers) {
        let id = view.id.clone();
        ensure!(
            (view.build.dataset, &*view.build.base) == (manifest.digest, base.url()),
            "build {id} is not on the dataset that {} names in {} now; choose another with --build",
            manifest.name,
            base.url()
        );
        for &format in &arguments.format {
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
    let stored = block_in_place(|| store(&base, &parts, &arguments, is_for_workers));
    let stored =
        stored.map_err(|error| stopped(error, "interrupted; the same command continues where it stopped"))?;
    let value = json!({"name": manifest.name, "digest": manifest.digest, "base": base.url(), "copy": arguments.copy_to.is_some(), "columns": stored});
    arguments.output.print(&value, |_| sizes::table(&stored))?;
    let images: u64 = parts.iter().map(|part| u64::from(part.splits.total())).sum();
    let bytes: u64 = stored.iter().map(|one| one.bytes).sum();
    note!(
        "{images} images in {}; train on them with imgcalc.Loader({:?}, {:?}, format=\"{}\", batch_size=256)",
        units::bytes(bytes as f64),
        arguments.copy_to.as_deref().unwrap_or(base.url()),
        manifest.name,
        arguments.format[0]
    );
    Ok(())
}

async fn latest_on(name: &str, target: &Target) -> anyhow::Result<imgcalc_coordinator::view::BuildView> {
    let advice = || {
        format!("there is no build on a dataset {name}; give --base, and leave out --to to do the work here")
    };
    ensure!(!target.is_local() || target.has_ledger()?, advice());
    let mut source = target.source().await?;
    for build in source.overview().await?.builds.iter().rev() {
        let view = source.view(&build.id).await?;
        if view.build.dataset_name == name {
            return Ok(view);
        }
    }
    anyhow::bail!(advice())
}

/// Makes what the workers have not made, which includes the columns of appended images, and then the copy.
fn store(
    base: &Base,
    parts: &[Manifest],
    arguments: &Args,
    were_workers_asked: bool,
) -> anyhow::Result<Vec<ColumnsSizes>> {
    let (display, formats) = (Display::new().stops_on_ctrl_c()?, &arguments.format);
    let copy = arguments.copy_to.as_deref().map(Base::open).transpose()?;
    let mut stored = Vec::new();
    for (number, part) in parts.iter().enumerate() {
        let whole = if were_workers_asked && number == 0 {
            columns::whole_formats(base, part)?
        } else {
            Vec::new()
        };
        if formats.iter().all(|format| whole.contains(format)) {
            stored.extend(columns::sizes_of(base, part, formats)?);
            continue;
        }
        if were_workers_asked && number == 0 {
            note!("the workers have left some images out, which are now done here");
        }
        stored.extend(columns::make_whole(base, part, formats, &display)?);
    }
    // The dataset's own name comes last, so that a loader never sees it without the appended images.
    for (part, copy) in parts.iter().rev().zip(copy.iter().cycle()) {
        columns::copy(base, copy, part, formats, &display)?;
    }
    Ok(stored)
}
