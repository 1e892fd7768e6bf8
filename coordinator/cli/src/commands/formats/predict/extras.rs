//! The options that choose the columns and rows of a table.

use super::Args;
use anyhow::ensure;
use imgcalc_jobs::predict::{Extras, Place};

const HEADING: &str = "What the table shows [from the kept answers]";

#[derive(Debug, clap::Args)]
pub(super) struct ExtraArgs {
    /// Add the N best classes or labels, up to 20, as `class_1`, `class_id_1`, `confidence_1` and so on.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=Extras::BEST_KEPT as i64), help_heading = HEADING)]
    top: Option<u16>,
    /// Add SigLIP's own score for each of --prompts, which does not depend on the others, as `score_CLASS`.
    #[arg(long, help_heading = HEADING)]
    own_scores: bool,
    /// Give each object of a detector its own row, with its box in pixels.
    #[arg(long, help_heading = HEADING)]
    per_object: bool,
    /// Add the `time`, `latitude`, `longitude` and `altitude` from each image's EXIF data.
    #[arg(long, help_heading = HEADING)]
    exif: bool,
}

impl ExtraArgs {
    pub(super) fn get(&self) -> Extras {
        Extras {
            top: self.top.unwrap_or(0),
            own_scores: self.own_scores,
            per_object: self.per_object,
            exif: self.exif,
        }
    }

    /// Refuses what needs no look at the model.
    pub(super) fn check(&self, arguments: &Args, place: &Place) -> anyhow::Result<()> {
        ensure!(
            !self.own_scores || arguments.running.has_prompts(),
            "--own-scores needs a SigLIP model with --prompts"
        );
        ensure!(
            !(self.own_scores && arguments.faster),
            "a student learns only which prompt wins, so --own-scores rules --faster out; with --kind labels, it learns SigLIP's own scores"
        );
        ensure!(
            !(self.per_object && place.is_coco()),
            "COCO results list each object already; leave --per-object out, or let --out end in .csv, .jsonl or .parquet"
        );
        Ok(())
    }
}
