//! `make bench-search`: compares searches with alternatives of the same cost.
//!
//! - `formats`: the design, the chain and the embedding, compared with brute force over a small space; see [`formats`].
//!   It runs on Fashion-MNIST, and on `PHOTOS=folder` at 96 pixels.
//! - `bytes`: rules that answer a budget of bytes without labels, on the same images at 32 pixels.
//! - `workers`: what more workers gain, with `PHOTOS` and their classifiers `MODEL='folder …'`; see [`workers`].
//! - `estimates`: estimated and real worker time of finished builds; see [`estimates`].
//! - `hyper`: hyper-parameter searches, compared with Optuna's; see [`hyper`].
//!
//! `imgcalc build` runs all trainings in one data directory, so nothing is trained twice and an interrupted
//! run resumes where it left off. With `QUICK=1`, trainings use only one seed. `SEEDS=n` sets the number of
//! Optuna's searches in `hyper`, and `RECORD=1` retrains its grid.

mod builds;
mod estimates;
mod formats;
mod hyper;
mod measures;
mod workers;

use anyhow::Context;
use imgcalc_bench::{Bench, Section};
use imgcalc_tests::builds::Builds;
use std::path::PathBuf;

const SECTIONS: [Section<()>; 5] = [
    ("formats", |bench, ()| formats::run(bench)),
    ("bytes", |bench, ()| formats::run_bytes(bench)),
    ("workers", |bench, ()| workers::run(bench)),
    ("estimates", |bench, ()| estimates::run(bench)),
    ("hyper", |bench, ()| hyper::run(bench)),
];

/// Seeds for the trainings. Develop the searches on others.
const SEEDS: [u64; 3] = [11, 12, 13];

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &SECTIONS, |_| Ok(()))
}

/// Imports the images, for the sections that train nets.
fn prepare(bench: &Bench) -> anyhow::Result<Builds> {
    let images = imgcalc_bench::root().join(".deps/fashion-mnist");
    Builds::prepare(&bench.folder, &images, 32)
}

/// The folder that a setting names.
fn folder(setting: &str) -> anyhow::Result<PathBuf> {
    let named =
        imgcalc_bench::setting(setting).with_context(|| format!("this section needs {setting}=folder"))?;
    Ok(imgcalc_bench::root().join(named))
}
