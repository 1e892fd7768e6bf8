//! `make bench-search`: compares searches with alternatives of the same cost, on Fashion-MNIST.
//!
//! - `formats`: the design, the chain and the embedding, compared with brute force over a small space; see [`formats`].
//! - `hyper`: hyper-parameter searches, compared with Optuna's; see [`hyper`].
//!
//! `imgcalc build` runs all trainings in one data directory, so nothing is trained twice and an interrupted
//! run resumes where it left off. With `QUICK=1`, trainings use only one seed. `SEEDS=n` sets the number of
//! Optuna's searches in `hyper`, and `RECORD=1` retrains its grid.

mod builds;
mod formats;
mod hyper;
mod measures;

use imgcalc_bench::{Bench, Section};
use imgcalc_tests::builds::Builds;

const SECTIONS: [Section<()>; 2] = [
    ("formats", |bench, ()| formats::run(bench, &prepare(bench)?)),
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
