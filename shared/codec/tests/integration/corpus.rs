//! Runs the fuzz targets on the committed corpus and on a fixed number of mutations of it. `make fuzz` explores further.

#[path = "../../fuzz/src/lib.rs"]
#[allow(dead_code, reason = "only the fuzzer's programs use the rest")]
mod fuzz;

use fuzz::TARGETS;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Maximum number of files and bytes in the committed corpus, which every test run replays.
const CORPUS_MAX: (usize, usize) = (260, 500_000);

/// Allows only one test at a time, because the targets measure the memory use of the whole process.
fn alone() -> MutexGuard<'static, ()> {
    static ALONE: Mutex<()> = Mutex::new(());
    ALONE.lock().unwrap_or_else(PoisonError::into_inner)
}

fn corpus() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fuzz/corpus")
}

#[test]
fn no_input_of_the_corpus_and_no_mutation_reveals_a_fault() {
    let _alone = alone();
    for target in TARGETS {
        target.replay(&corpus(), Path::new(env!("CARGO_TARGET_TMPDIR")));
    }
}

#[test]
fn the_seeds_of_runs_cover_every_coding() {
    let _alone = alone();
    let runs = fuzz::named(&TARGETS, "run");
    let heads: BTreeSet<u8> = (runs.seeds)().iter().map(|seed| seed[4]).collect();
    assert!((0..5).all(|coding| heads.contains(&coding)), "{heads:?}");
    assert!(
        (17..21).any(|differences| heads.contains(&differences)),
        "{heads:?}"
    );
}

#[test]
fn the_corpus_is_small() {
    let _alone = alone();
    let inputs: Vec<Vec<u8>> = TARGETS
        .iter()
        .flat_map(|target| target.corpus(&corpus()))
        .collect();
    let size = (inputs.len(), inputs.iter().map(Vec::len).sum::<usize>());
    assert!(
        size.0 <= CORPUS_MAX.0 && size.1 <= CORPUS_MAX.1,
        "{size:?} files and bytes; reduce the corpus with `make fuzz MERGE=1`"
    );
    assert!(size.0 > TARGETS.len(), "{size:?}");
}
