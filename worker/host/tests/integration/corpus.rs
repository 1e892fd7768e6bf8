//! Runs the host's fuzz targets on the committed corpus and on a fixed number of mutations. `make fuzz` searches further.

mod server {
    pub use imgcalc_host::server::{message, tensor};
}
#[path = "../../fuzz/src/targets.rs"]
#[allow(dead_code, reason = "only the fuzzer's programs use the rest")]
mod targets;

use std::path::Path;

#[test]
fn no_input_of_the_corpus_and_no_mutation_reveals_a_fault() {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("fuzz/corpus");
    for target in targets::TARGETS {
        target.replay(&corpus, Path::new(env!("CARGO_TARGET_TMPDIR")));
    }
}
