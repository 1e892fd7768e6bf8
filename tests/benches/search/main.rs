//! `make bench-search`: compares every search with alternatives of the same cost, on Fashion-MNIST.
//!
//! - `formats`: the design and the chain, compared with brute force over a small space; see [`formats`].
//! - `segments`: how much accuracy it costs to cut a chain into segments.
//! - `nets`: rankings of untrained nets, compared with their accuracies after training; see [`nets`].
//! - `hyper`: hyper-parameter searches, compared with Optuna's; see [`hyper`].
//!
//! `imgcalc build` runs all trainings in one data directory, so nothing is trained twice and an interrupted
//! run resumes where it left off. With `QUICK=1`, trainings use only one seed. `SEEDS=n` sets the number of
//! Optuna's searches in `hyper`, and `RECORD=1` retrains its grid.

mod builds;
mod formats;
mod hyper;
mod measures;
mod nets;
mod segments;

use imgcalc_bench::{Bench, Section};
use imgcalc_tests::builds::Builds;

const SECTIONS: [Section<()>; 4] = [
    ("formats", |bench, ()| formats::run(bench, &prepare(bench)?)),
    ("segments", |bench, ()| segments::run(bench, &mut prepare(bench)?)),
    ("nets", |bench, ()| nets::run(bench, &mut prepare(bench)?)),
    ("hyper", |bench, ()| hyper::run(bench)),
];

/// Seeds for the trainings.
const SEEDS: [u64; 3] = [1, 2, 3];

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &SECTIONS, |_| Ok(()))
}

/// Imports the images, for the sections that train nets.
fn prepare(bench: &Bench) -> anyhow::Result<Builds> {
    let images = imgcalc_bench::root().join(".deps/fashion-mnist");
    Builds::prepare(&bench.folder, &images, 32)
}
