//! `imgcalc data`: creates and inspects datasets.

mod cat;
pub(super) mod import;
pub(super) mod progress;
mod sizes;
pub(super) mod source;
mod stats;
mod verify;

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Import images into a base as a dataset.
    Import(import::Args),
    /// Check every object of a dataset and of its columns in a base.
    Verify(verify::Args),
    /// Show the size of a dataset's columns.
    Stats(stats::Args),
    /// Print the values of a column object.
    Cat(cat::Args),
}

pub(super) fn run(arguments: Args) -> anyhow::Result<()> {
    match arguments.verb {
        Verb::Import(arguments) => import::run(arguments),
        Verb::Verify(arguments) => verify::run(&arguments),
        Verb::Stats(arguments) => stats::run(&arguments),
        Verb::Cat(arguments) => cat::run(arguments),
    }
}
