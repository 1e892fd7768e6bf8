//! `imgcalc data`: creates and inspects datasets.

mod append;
mod cat;
mod columns;
mod export;
mod import;
mod stats;
mod verify;

use crate::run::shrink;
use imgcalc_client::target::Target;
use tokio::task::block_in_place;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Import images into a base as a dataset.
    Import(import::Args),
    /// Store all images of a dataset in a format, for training with imgcalc.Loader.
    Columns(columns::Args),
    /// Add images to a dataset. Loaders see them; builds do not.
    Append(append::Args),
    /// Check every object of a dataset and of its columns in a base.
    Verify(verify::Args),
    /// Delete the pixels of a dataset and the columns of its searches, after verifying the formats that stay.
    DropPixels(shrink::PixelsArgs),
    /// Write a dataset back as ordinary files, with names, labels and splits.
    Export(export::Args),
    /// Show the size of a dataset's columns.
    Stats(stats::Args),
    /// Print the values of a column object.
    Cat(cat::Args),
}

pub(crate) async fn run(
    arguments: Args,
    target: impl FnOnce() -> anyhow::Result<Target>,
) -> anyhow::Result<()> {
    match arguments.verb {
        Verb::Import(arguments) => {
            let columns = crate::run::named_format::formats(&arguments.columns, target).await?;
            block_in_place(|| import::run(arguments, columns))
        }
        Verb::Columns(arguments) => columns::run(arguments, &target()?).await,
        Verb::Append(arguments) => block_in_place(|| append::run(arguments)),
        Verb::Verify(arguments) => block_in_place(|| verify::run(&arguments)),
        Verb::DropPixels(arguments) => shrink::drop_pixels(arguments, &target()?).await,
        Verb::Export(arguments) => block_in_place(|| export::run(&arguments)),
        Verb::Stats(arguments) => block_in_place(|| stats::run(&arguments)),
        Verb::Cat(arguments) => block_in_place(|| cat::run(arguments)),
    }
}
