//! Runs the fuzz targets for sources on the committed corpus and on a fixed number of mutations. `make fuzz` searches further.

#[path = "../../fuzz/src/lib.rs"]
#[allow(dead_code, reason = "only the fuzzer's programs use the rest")]
mod fuzz;

use std::path::Path;

#[test]
fn no_input_of_the_corpus_and_no_mutation_reveals_a_fault() {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("fuzz/corpus");
    for target in fuzz::TARGETS {
        target.replay(&corpus, Path::new(env!("CARGO_TARGET_TMPDIR")));
    }
}
