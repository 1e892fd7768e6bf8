//! `make bench-papers`: the figures from the papers, measured with our builds. The papers are "The Image Calculator" (SIGMOD
//! 2024), "Frequency-Store" (CIDR 2025) and "Scalable Image AI via Self-Designing Storage" (2025).
//!
//! - `tradeoffs`: accuracy, inference time and size of the formats and all baselines.
//! - `components`: a breakdown of the inference time for each format and baseline.
//! - `primitives`: how much each primitive of a format contributes.
//!
//! The images come from Fashion-MNIST or, with `PHOTOS=folder`, are photographs in one folder per class, scaled to
//! 64×64 pixels. All builds share a data directory, so an interrupted run resumes where it left off.

mod primitives;
mod tradeoffs;

use imgcalc_bench::{Bench, Section, root, setting};
use imgcalc_tests::builds::Builds;

const SECTIONS: [Section<Builds>; 3] = [
    ("tradeoffs", tradeoffs::run),
    ("components", tradeoffs::components),
    ("primitives", primitives::run),
];

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &SECTIONS, |bench| match setting("PHOTOS") {
        Some(photos) => Builds::prepare(&bench.folder, &root().canonicalize()?.join(photos), 64),
        None => Builds::prepare(&bench.folder, &root().join(".deps/fashion-mnist"), 32),
    })
}

/// The net and how it is trained, with this many epochs from scratch.
fn training(bench: &Bench, epochs: u32) -> String {
    let images = bench.quick_or("train_images = 1500\nvalidation_images = 500", "");
    format!(
        "[net]\nname = \"small_resnet\"\nwidth = 16\nblocks = [1, 1, 1]\n\
         [training]\npreset = \"small-images\"\nepochs = {epochs}\nepochs_transfer = {}\nlearning_rate = 0.1\n\
         learning_rate_transfer = 0.05\nbatch_size = 64\n{images}\n",
        epochs.div_ceil(3)
    )
}
