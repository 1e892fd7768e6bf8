//! The options that choose among the files of a source.

use anyhow::Context;
use imgcalc_data::Observer;
use imgcalc_jobs::predict::{Selection, Source};
use imgcalc_program::arguments;

const HEADING: &str = "Which files get a row [the answers of the others are kept]";
pub(super) const ONE_SOURCE: &str = "give one source, and no pattern. For several folders or some files, give the folder above them, and choose with \
                                     --files LIST or --exclude PATTERN";

#[derive(Debug, clap::Args)]
pub(super) struct ChoiceArgs {
    /// Answer only so many random images, for a first look.
    ///
    /// A later run reuses their answers.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=10_000_000))]
    pub(super) limit: Option<u32>,
    /// Only the files, folders and archives in this list: a path below the source on each line, or a table with the column `file`.
    #[arg(long, value_name = "LIST", help_heading = HEADING)]
    files: Option<String>,
    /// Leave out what matches: a name such as '*.png' or thumbs anywhere, or a path from the source on, such as '2023/**/raw'. It may be repeated.
    #[arg(long, value_name = "PATTERN", help_heading = HEADING)]
    exclude: Vec<String>,
}

impl ChoiceArgs {
    /// `typed_source` is the source as the user has written it.
    pub(super) fn selection(
        &self,
        source: &mut Source,
        typed_source: &str,
        observer: &dyn Observer,
    ) -> anyhow::Result<Selection> {
        let list = self.files.as_deref().map(arguments::local).transpose();
        let list = list.map_err(anyhow::Error::msg).context("--files")?;
        let selection = Selection::new(source, typed_source, list.as_deref(), &self.exclude)?;
        match self.limit {
            Some(limit) => selection.sample(source, limit as usize, observer),
            None => Ok(selection),
        }
    }
}
