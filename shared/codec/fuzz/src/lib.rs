//! Fuzz targets: one function for each kind of binary or JSON object that `shared` parses. For any input, parsing must not
//! panic, must not use more memory than the header implies, and must return either valid data or a readable error. Valid
//! data must be the same however it is decoded, and after it is written and read back.
//!
//! Random bytes almost never have correct checksums. Most targets therefore read their input as a recipe and build an
//! object with correct checksums from it. The `memory` module defines the memory limits.
//!
//! The functions are used in two ways. `make fuzz` searches with libFuzzer, guided by code coverage; this needs a C++
//! compiler, but not nightly Rust. `shared/codec/tests/integration/corpus.rs` replays `corpus` and a fixed number of
//! mutations of it in every test run.
//!
//! **A finding** is a file in `target/fuzz/findings/TARGET`. To reproduce the bug, run the target's program, which is
//! under `target/fuzz`, with the path of the file. Once the bug is fixed, add the file to `corpus/TARGET` as
//! `found-DESCRIPTION`. The tests then replay it, and `make fuzz MERGE=1`, which rebuilds the rest of the corpus, keeps it.

mod batch;
mod codebook;
mod column;
mod contexts;
mod image;
mod input;
mod manifest;
mod memory;
mod object;
mod package;
mod run;
mod seeds;
mod target;
mod values;

pub use target::{Target, named};
use twox_hash::XxHash3_64;

/// All targets.
pub const TARGETS: [Target; 11] = [
    Target {
        name: "contexts",
        check: contexts::check,
        seeds: contexts::seeds,
    },
    Target {
        name: "run",
        check: run::check,
        seeds: seeds::runs,
    },
    Target {
        name: "values",
        check: values::check,
        seeds: seeds::values,
    },
    Target {
        name: "column",
        check: column::check,
        seeds: seeds::columns,
    },
    Target {
        name: "object",
        check: object::check,
        seeds: seeds::objects,
    },
    Target {
        name: "image",
        check: image::check,
        seeds: seeds::images,
    },
    Target {
        name: "manifest",
        check: manifest::check,
        seeds: seeds::manifests,
    },
    Target {
        name: "batch",
        check: batch::check,
        seeds: seeds::batches,
    },
    Target {
        name: "package",
        check: package::check,
        seeds: seeds::packages,
    },
    Target {
        name: "codebook",
        check: codebook::check,
        seeds: codebook::seeds,
    },
    Target {
        name: "small",
        check: codebook::check_small,
        seeds: codebook::small_seeds,
    },
];

/// Runs the target with this name, which is one of [`TARGETS`].
pub fn check(name: &str, input: &[u8]) {
    (named(&TARGETS, name).check)(input);
}

/// Writes the seeds of this target, from which libFuzzer starts.
pub fn write_seeds(name: &str) {
    named(&TARGETS, name).write_seeds();
}

/// Assembles an object and appends its checksum.
fn sealed(magic: &[u8], head: &[u8], run: &[u8]) -> Vec<u8> {
    let mut object = [magic, head, run].concat();
    object.extend_from_slice(&XxHash3_64::oneshot(&object).to_le_bytes());
    object
}
