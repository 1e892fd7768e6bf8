//! Joins a cascade into one ONNX file, and times that. It only reads the base.

use anyhow::Context;
use imgcalc_data::Base;
use imgcalc_data::dataset::load_originals;
use imgcalc_data::files::for_model::Original;
use imgcalc_program::note;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::fit::Placement;
use imgcalc_shared::model::Model;
use imgcalc_shared::task::{Cascade, LastStep};
use serde_json::{Value, json};
use std::ops::Range;
use std::path::PathBuf;

use super::{Loaded, variants};
use crate::{hardware, python};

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
    /// What to time it on, as a JSON array: each has a number of images at once, and a range of the dataset's images.
    #[arg(long, default_value = "[]")]
    timed: String,
    /// Time it on a GPU, if there is one.
    #[arg(long, action = clap::ArgAction::Set, default_value_t = false)]
    gpu: bool,
    /// The file to write.
    out: PathBuf,
}

/// Returns the times, if there are any.
pub fn write(args: &Args) -> anyhow::Result<Option<Value>> {
    let (dataset, model, cascade): (Digest, Model, Cascade) = serde_json::from_str(&args.build)?;
    let base = Base::open_existing(&args.base)?;
    let loaded = Loaded::open(&base, &dataset, &model, 0, 1)?;
    let sample = variants::sample(&loaded, &model, 0..EXAMINED.min(loaded.manifest.splits.train))?;
    let students: Vec<_> = cascade
        .students
        .iter()
        .map(|file| base.get_verified(file))
        .collect::<Result<_, _>>()?;
    let described = json!({
        "model": model.shrinking(cascade.last.shrink),
        "has_one_size": model.resize.frame.is_fixed(),
        "block": cascade.format.block(),
        "factor": cascade.format.quant().factor(),
        "dead_zone": cascade.format.quant().dead_zone,
        "keeps": cascade.keeps,
        "threshold": cascade.threshold,
        "deferred": cascade.deferred,
        "watched": cascade.watched,
        "calibrations": cascade.calibrations,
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
    std::fs::write(&args.out, &file)?;
    Ok(time(args, &loaded, &model, &file)
        .inspect_err(|why| note!("warning: the drop-in file could not be timed: {why:#}"))
        .ok())
}

fn time(args: &Args, loaded: &Loaded, model: &Model, drop_in: &[u8]) -> anyhow::Result<Value> {
    let timed: Vec<(u32, Range<u32>)> = serde_json::from_str(&args.timed)?;
    let mut files = Vec::new();
    let mut runs = Vec::new();
    for (at_once, images) in timed {
        let mut listed = Vec::new();
        for file in load_originals(&loaded.base, &loaded.manifest, images)? {
            let steps = model
                .resize
                .frame
                .steps(Original::decode(&file, model)?.size, model.size);
            let Placement { source, target } = steps.copied;
            let left = i64::from(source.left) - i64::from(target.left);
            let top = i64::from(source.top) - i64::from(target.top);
            let name = format!("image-{}", files.len());
            listed.push(json!({
                "name": name,
                "scaled": [steps.scaled.width, steps.scaled.height],
                "box": [left, top, left + i64::from(steps.result.width), top + i64::from(steps.result.height)],
            }));
            files.push((name, file));
        }
        runs.push(json!({ "at_once": at_once, "files": listed }));
    }
    let order = json!({ "model": model, "cores": args.gpu.then(hardware::cores), "runs": runs });
    let unchanged = variants::file(&loaded.base, model, &LastStep::default())?;
    Ok(serde_json::from_slice(&python::time_drop_in(
        drop_in,
        &unchanged,
        &order.to_string(),
        &files,
    )?)?)
}
