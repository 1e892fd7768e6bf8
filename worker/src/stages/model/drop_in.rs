//! Joins a cascade into one ONNX file. It only reads the base.

use anyhow::Context;
use imgcalc_data::Base;
use imgcalc_program::note;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::model::Model;
use imgcalc_shared::task::Cascade;
use std::path::PathBuf;

use super::{Loaded, variants};
use crate::python;

/// Maximum number of images that show the scale of the model's scores.
const EXAMINED: u32 = 32;

/// The arguments of `imgcalc-worker drop-in`.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// URL of the build's base.
    #[arg(long)]
    base: String,
    /// The build's dataset, model and cascade, as a JSON array.
    #[arg(long)]
    build: String,
    /// The file to write.
    out: PathBuf,
}

pub fn write(args: &Args) -> anyhow::Result<()> {
    let (dataset, model, cascade): (Digest, Model, Cascade) = serde_json::from_str(&args.build)?;
    let base = Base::open_existing(&args.base)?;
    let loaded = Loaded::open(&base, &dataset, &model, 0, 1)?;
    let sample = variants::sample(&loaded, &model, 0..EXAMINED.min(loaded.manifest.splits.train))?;
    let students: Vec<_> = cascade
        .students
        .iter()
        .map(|file| base.get_verified(file))
        .collect::<Result<_, _>>()?;
    let described = serde_json::json!({
        "model": model.shrinking(cascade.last.shrink),
        "has_one_size": model.resize.frame.is_fixed(),
        "block": cascade.format.block(),
        "factor": cascade.format.quant().factor(),
        "dead_zone": cascade.format.quant().dead_zone,
        "keeps": cascade.keeps,
        "threshold": cascade.threshold,
        "deferred": cascade.deferred,
    });
    let file = python::drop_in(
        &variants::file(&base, &model, &cascade.last)?,
        &students,
        &described.to_string(),
        &sample,
    )
    .context("no drop-in file can be made")?;
    let kept = loaded.runtime.open_model(&file)?.output_names();
    let mut lacking = loaded.session.output_names();
    lacking.retain(|name| !kept.contains(name));
    if !lacking.is_empty() {
        note!("warning: students cannot give the outputs {lacking:?}, so the drop-in file has only {kept:?}");
    }
    Ok(std::fs::write(&args.out, file)?)
}
