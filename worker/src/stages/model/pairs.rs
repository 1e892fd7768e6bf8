//! Compares a model's answers to pairs of inputs, as a build does. It only reads the base.

use super::Loaded;
use imgcalc_data::Base;
use imgcalc_data::files::image_file;
use imgcalc_infer::loss::Reader;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::model::Model;
use std::path::PathBuf;

/// The arguments of `imgcalc-worker compare-pairs`.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// URL of the build's base.
    #[arg(long)]
    base: String,
    /// The build's dataset, model and number of gallery images, as a JSON array.
    #[arg(long)]
    build: String,
    /// Number of pairs.
    #[arg(long)]
    pairs: usize,
    /// Holds the inputs: 0-before.png, 0-after.png and so on.
    folder: PathBuf,
}

/// The loss of each pair, from 0 to 1.
pub fn changed(args: &Args, threads: u16) -> anyhow::Result<Vec<f64>> {
    let (dataset, model, gallery): (Digest, Model, u32) = serde_json::from_str(&args.build)?;
    let mut loaded = Loaded::open(
        &Base::open_existing(&args.base)?,
        &dataset,
        &model,
        gallery,
        threads,
    )?;
    let vectors = loaded.gallery()?;
    let gallery = loaded.originals(0..vectors.len() as u32)?;
    let reader = Reader::new(&model, &vectors);
    let loss = |pair: usize| {
        let read = |side: &str| {
            let file = std::fs::read(args.folder.join(format!("{pair}-{side}.png")))?;
            let decoded = image_file::decode(&file, None, Some(model.channels));
            anyhow::Ok(decoded.map_err(anyhow::Error::msg)?.picture)
        };
        let inputs = [read("before")?, read("after")?];
        // The image may be in the gallery, under any name.
        let image = gallery
            .iter()
            .position(|one| one.input == inputs[0])
            .unwrap_or(gallery.len());
        let both = loaded.predict(&inputs)?;
        let answers = [0, 1].map(|side| reader.answer(image as u32, &both[side]));
        let share = reader.change([&both[0], &both[1]], answers.each_ref()).share;
        Ok(model.partial_loss().map_or(share.ceil(), |_| share))
    };
    (0..args.pairs).map(loss).collect()
}
