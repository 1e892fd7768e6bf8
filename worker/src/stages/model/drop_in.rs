//! Joins a chain into one ONNX file. It only reads the base.

use anyhow::Context;
use imgcalc_data::Base;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::model::Model;
use imgcalc_shared::task::Chain;
use std::path::PathBuf;

use super::{Loaded, variants};
use crate::python;

/// The images on which the file is tried. Every dataset for a model has so many.
const TRIED: u32 = 4;

/// The arguments of `imgcalc-worker drop-in`.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// URL of the build's base.
    #[arg(long)]
    base: String,
    /// The build's dataset, model and chain, as a JSON array.
    #[arg(long)]
    build: String,
    /// The file to write.
    out: PathBuf,
}

pub fn write(args: &Args) -> anyhow::Result<()> {
    let (dataset, model, chain): (Digest, Model, Chain) = serde_json::from_str(&args.build)?;
    let base = Base::open_existing(&args.base)?;
    let sample = variants::sample(&Loaded::open(&base, &dataset, &model, 0, 1)?, &model, 0..TRIED)?;
    let students: Vec<_> = chain
        .students
        .iter()
        .map(|file| base.get_verified(file))
        .collect::<Result<_, _>>()?;
    let described = serde_json::json!({
        "model": model.shrinking(chain.last.shrink),
        "block": chain.format.block(),
        "factor": chain.format.quant().factor(),
        "dead_zone": chain.format.quant().dead_zone,
        "keeps": chain.keeps,
        "threshold": chain.threshold,
        "deferred": chain.deferred,
    });
    let file = python::drop_in(
        &variants::file(&base, &model, &chain.last)?,
        &students,
        &described.to_string(),
        &sample,
    );
    Ok(std::fs::write(
        &args.out,
        file.context("no drop-in file can be made")?,
    )?)
}
