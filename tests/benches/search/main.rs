//! `make bench-search`: compares every search with alternatives of the same cost, on Fashion-MNIST.
//!
//! - `formats`: the chain, the embedding and the performance model, compared with brute force over a small
//!   space; see [`formats`].
//! - `segments`: how much accuracy it costs to cut a chain into segments.
//! - `nets`: rankings of untrained nets, compared with their accuracies after training; see [`nets`].
//! - `hyper`: hyper-parameter searches, compared with Optuna's; see [`hyper`].
//!
//! `imgcalc build` runs all trainings in one data directory, so nothing is trained twice and an interrupted
//! run resumes where it left off. With `QUICK=1`, trainings use only one seed. `SEEDS=n` sets the number of
//! searches in `hyper`, and `RECORD=1` retrains its grid.

mod builds;
mod formats;
mod hyper;
mod measures;
mod nets;
mod segments;

use imgcalc_bench::Section;
use imgcalc_tests::builds::Builds;

const SECTIONS: [Section<Builds>; 4] = [
    ("formats", formats::run),
    ("segments", segments::run),
    ("nets", nets::run),
    ("hyper", hyper::run),
];

/// Seeds for the trainings.
const SEEDS: [u64; 3] = [1, 2, 3];

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &SECTIONS, |bench| {
        let images = imgcalc_bench::root().join(".deps/fashion-mnist");
        Builds::prepare(&bench.folder, &images, 32)
    })
}
