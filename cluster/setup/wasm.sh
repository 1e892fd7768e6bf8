#!/bin/sh
# Builds the package for browsers, so that its test is quick. If the installed Rust lacks the standard library for WebAssembly,
# another Rust toolchain is put into .deps/rust-wasm.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
[ -d "$(rustc --print target-libdir --target wasm32-unknown-unknown)" ] || "$here/conda.sh" rust-wasm
"$here/../../shared/bindings/wasm/build.sh" "$here/../../target/wasm-test" dev
