//! `imgcalc data append`: adds images to a dataset, for loaders.

use crate::run::import;
use crate::run::source::SourceArgs;
use crate::show::output::{self, Output};
use imgcalc_data::import::{Options, Outcome};
use imgcalc_data::{Base, columns, dataset};
use serde_json::json;

#[derive(Debug, clap::Args)]
#[command(mut_arg("fit", |fit| fit.hide(true)))]
pub(super) struct Args {
    #[command(flatten)]
    source: SourceArgs,
    /// Base that holds the dataset: a folder or an s3://, gs:// or az:// URL.
    #[arg(long)]
    base: String,
    /// Name of the dataset. The images get its size, its fit and its columns, and must have its classes. They are training images,
    /// unless their source says otherwise. Those that it has already are left out.
    #[arg(long)]
    name: String,
    #[command(flatten)]
    output: Output,
}

pub(super) fn run(arguments: Args) -> anyhow::Result<()> {
    let base = Base::open_existing(&arguments.base)?;
    let dataset = dataset::load_by_name(&base, &arguments.name)?;
    let options = arguments.source.options(arguments.name);
    anyhow::ensure!(
        options.fit.is_none_or(|fit| fit == dataset.fit),
        "appended images get the fit of their dataset, {}",
        dataset.fit
    );
    let options = Options {
        columns: columns::whole_formats(&base, &dataset)?,
        ..options.appending_to(dataset)
    };
    let Outcome {
        imported,
        version,
        added,
        ..
    } = import::with_progress(&base, &options)?;
    let manifest = &imported.manifest;
    let value = json!({
        "name": manifest.name,
        "digest": manifest.digest,
        "splits": manifest.splits,
        "skipped_count": manifest.skipped_count,
        "skipped": manifest.skipped,
        "notes": manifest.notes,
        "columns": imported.columns,
        "warnings": imported.warnings,
        "added": added,
        "version": version,
    });
    arguments.output.print(&value, |_| {
        if added > 0 {
            return import::text(&imported, base.url());
        }
        let warnings = imported
            .warnings
            .iter()
            .map(|warning| ("warning", warning.to_string()));
        output::facts(
            [("images", "nothing was added".into())]
                .into_iter()
                .chain(warnings),
        )
    })?;
    imgcalc_program::note!("{} is at version {version}", options.name);
    Ok(())
}
