//! `make bench-papers`: the figures from the papers, measured with our builds. The papers are "The Image Calculator" (SIGMOD
//! 2024), "Frequency-Store" (CIDR 2025) and "Scalable Image AI via Self-Designing Storage" (2025).
//!
//! - `serving`: inference time through a host and a client, on `PHOTOS=folder`, which has class folders in `train` and `test`.
//! - `training`: a whole training in PyTorch on the same images, with their conversion.
//! - `detection`: `imgcalc find` on `BOXES=folder`, which has YOLO's `images/test` and `labels/test`.
//! - `large`: memory and accuracy with synthetic images in 1,000 classes, up to as many as ImageNet has.
//! - `pruning`: which part of each block is worth keeping.
//! - `primitives`: how much each primitive of a format contributes.
//!
//! The last two use Fashion-MNIST. All builds share a data directory, so an interrupted run resumes where it left off.

mod detection;
mod large;
mod primitives;
mod pruning;
mod served;
mod serving;
mod whole_training;

use anyhow::{Context, ensure};
use imgcalc_bench::{Bench, Section, root, setting};
use imgcalc_tests::builds::Builds;
use imgcalc_tests::programs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

const SECTIONS: &[Section<()>] = &[
    ("serving", |bench, ()| serving::run(bench)),
    ("training", |bench, ()| whole_training::run(bench)),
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

/// Imports the images that the small experiments share. A second import finds them in the base.
fn builds(bench: &Bench) -> anyhow::Result<Builds> {
    Builds::prepare(&bench.folder, &root().join(".deps/fashion-mnist"), 32)
}

/// The net and how it is trained. Both small experiments use the same, so that they share the training on JPEG files. Shorter
/// trainings would favour small inputs, on which a net learns in fewer steps.
fn training(bench: &Bench) -> String {
    let images = bench.quick_or(
        "train_images = 1500\nvalidation_images = 300",
        "train_images = 4000\nvalidation_images = 2000",
    );
    format!(
        "[net]\nname = \"small_resnet\"\nwidth = 16\nblocks = [1, 1, 1]\n\
         [training]\npreset = \"small-images\"\nepochs = {}\nlearning_rate = 0.1\nbatch_size = 64\n{images}\n",
        bench.quick_or(3, 10)
    )
}

fn folder(name: &str) -> anyhow::Result<PathBuf> {
    Ok(root()
        .join(setting(name).with_context(|| format!("this section needs a dataset: {name}=folder"))?)
        .canonicalize()?)
}

/// Runs a script of this folder, and returns the JSON that it prints.
fn python<T: serde::de::DeserializeOwned>(script: &str, arguments: &[&str]) -> anyhow::Result<T> {
    let packages = ["pretrained", "python-release", "coco"].map(|name| root().join(".deps").join(name));
    let mut command = Command::new(root().join(".deps/pytorch-cpu/bin/python3"));
    command
        .envs(programs::python_with_nets())
        .env("PYTHONPATH", std::env::join_paths(packages)?);
    let output = command
        .arg(root().join("tests/benches/papers").join(script))
        .args(arguments)
        .stderr(Stdio::inherit())
        .output()?;
    ensure!(output.status.success(), "{script} failed");
    Ok(serde_json::from_slice(&output.stdout)?)
}
