//! `make bench-papers`: the figures from the papers, measured with our builds. The papers are "The Image Calculator" (SIGMOD
//! 2024), "Frequency-Store" (CIDR 2025) and "Scalable Image AI via Self-Designing Storage" (2025).
//!
//! - `tradeoffs`: accuracy, inference time and size of the formats and all baselines.
//! - `components`: a breakdown of the inference time for each format and baseline.
//! - `detection`: Faster R-CNN and Mask R-CNN, on scenes of garments or on the dataset in `COCO=folder`.
//! - `large`: memory and accuracy with synthetic images in 1,000 classes, up to as many as ImageNet has.
//! - `pruning`: which part of each block is worth keeping.
//! - `primitives`: how much each primitive of a format contributes.
//!
//! The images come from Fashion-MNIST or, with `PHOTOS=folder`, are photographs in one folder per class, scaled to
//! 64×64 pixels. All builds share a data directory, so an interrupted run resumes where it left off.

mod detection;
mod large;
mod primitives;
mod pruning;
mod tradeoffs;

use imgcalc_bench::{Bench, Section, root, setting};
use imgcalc_tests::builds::Builds;

const SECTIONS: &[Section<()>] = &[
    ("tradeoffs", |bench, ()| tradeoffs::run(bench, &builds(bench)?)),
    ("components", |bench, ()| {
        tradeoffs::components(bench, &builds(bench)?)
    }),
    ("detection", |bench, ()| detection::run(bench)),
    ("large", |bench, ()| large::run(bench)),
    ("pruning", |bench, ()| pruning::run(bench, &builds(bench)?)),
    ("primitives", |bench, ()| {
        primitives::run(bench, &mut builds(bench)?)
    }),
];

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), SECTIONS, |_| Ok(()))
}

/// Imports the images that most sections share. A second import finds them in the base.
fn builds(bench: &Bench) -> anyhow::Result<Builds> {
    match setting("PHOTOS") {
        Some(photos) => Builds::prepare(&bench.folder, &root().canonicalize()?.join(photos), 64),
        None => Builds::prepare(&bench.folder, &root().join(".deps/fashion-mnist"), 32),
    }
}

/// The net and how it is trained. All sections use the same, so that they share the training on JPEG files. Shorter
/// trainings would favour small inputs, on which a net learns in fewer steps.
fn training(bench: &Bench) -> String {
    let images = match setting("PHOTOS") {
        _ if bench.quick => "train_images = 1500\nvalidation_images = 300",
        Some(_) => "",
        None => "train_images = 4000\nvalidation_images = 2000",
    };
    format!(
        "[net]\nname = \"small_resnet\"\nwidth = 16\nblocks = [1, 1, 1]\n\
         [training]\npreset = \"small-images\"\nepochs = {}\nlearning_rate = 0.1\nbatch_size = 64\n{images}\n",
        bench.quick_or(3, 10)
    )
}
