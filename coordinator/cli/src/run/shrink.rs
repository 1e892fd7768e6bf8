//! `imgcalc data drop-pixels` and `imgcalc rm columns`: store less of a dataset.

use crate::run::space::{self, Delete};
use crate::show::image_progress::Display;
use anyhow::ensure;
use imgcalc_client::target::Target;
use imgcalc_data::dataset::NamedFormat;
use imgcalc_data::space::{Needs, Shrink, What};
use imgcalc_data::{Base, columns};
use imgcalc_program::note;
use imgcalc_shared::format::Format;
use serde_json::json;
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(crate) struct PixelsArgs {
    #[command(flatten)]
    dataset: DatasetArgs,
    /// The formats that stay, separated by commas [default: all that `imgcalc data columns` has stored].
    #[arg(long, value_name = "FORMAT", value_delimiter = ',')]
    keep: Vec<NamedFormat>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ColumnsArgs {
    #[command(flatten)]
    dataset: DatasetArgs,
    /// The formats to remove, separated by commas.
    #[arg(long, required = true, value_delimiter = ',')]
    format: Vec<NamedFormat>,
}

#[derive(Debug, clap::Args)]
struct DatasetArgs {
    /// Name of the dataset.
    name: String,
    /// Base that holds the dataset: a folder or an s3://, gs:// or az:// URL.
    #[arg(long)]
    base: String,
    /// Go on even if a build on the dataset is unfinished, or belongs to another data directory.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    delete: Delete,
}

pub(crate) async fn drop_pixels(arguments: PixelsArgs, target: &Target) -> anyhow::Result<()> {
    let PixelsArgs { dataset, keep } = arguments;
    let needs = target.needs().await?;
    block_in_place(|| {
        let base = Base::open_existing(&dataset.base)?;
        dataset.run(
            &base,
            &Shrink::without_pixels(&base, &dataset.name, &dataset.formats(&base, &keep)?)?,
            needs.as_ref(),
        )
    })
}

pub(crate) async fn remove_columns(arguments: ColumnsArgs, target: &Target) -> anyhow::Result<()> {
    let ColumnsArgs { dataset, format } = arguments;
    let needs = target.needs().await?;
    block_in_place(|| {
        let base = Base::open_existing(&dataset.base)?;
        dataset.run(
            &base,
            &Shrink::without_formats(&base, &dataset.name, &dataset.formats(&base, &format)?)?,
            needs.as_ref(),
        )
    })
}

impl DatasetArgs {
    fn formats(&self, base: &Base, named: &[NamedFormat]) -> anyhow::Result<Vec<Format>> {
        named
            .iter()
            .map(|one| Ok(one.stored(base, &self.name)?))
            .collect()
    }

    fn run(&self, base: &Base, shrink: &Shrink, needs: Option<&Needs>) -> anyhow::Result<()> {
        let name = &self.name;
        let record = &shrink.after.record;
        let is_final = record.parts.iter().any(|part| !part.has_pixels);
        let contents = space::contents(base)?;
        let running = contents.running_users(&shrink.after.digest(), needs);
        ensure!(
            running.is_empty() || !is_final || self.force,
            "dataset {name} may still be needed by {}; let these builds finish, name their data directory with --data-dir, or use --force",
            running.join(", ")
        );
        let freed = shrink.freed(&contents)?;
        shrink.verify(base, &Display::new())?;
        note!(
            "what stays of {name} is intact; its formats: {}",
            columns::listed(&record.formats)
        );
        if freed.keys().any(|what| matches!(what, What::Dataset { .. })) {
            note!(
                "this deletes the pixels of {name} and its copies of source files, which only its source can bring back. Loaders and \
                 `imgcalc data export` work without them; builds, `imgcalc deploy` and other formats do not"
            );
        } else if is_final && !freed.is_empty() {
            note!("this deletes columns of {name} that cannot be made again without its source");
        }
        for other in shrink.sharing(&contents) {
            note!(
                "the dataset {other} has some of the same images, so the pixels and columns that it needs stay"
            );
        }
        let version = if self.delete.yes {
            shrink.apply(base, &freed)?
        } else {
            shrink.after.version
        };
        let parts = space::parts(&freed);
        let value = json!({"deleted": self.delete.yes, "name": name, "version": version, "kept": record.formats, "freed": parts});
        self.delete.output.print(&value, |_| space::table(&parts))?;
        space::say(self.delete);
        Ok(())
    }
}
