#!/bin/sh
# Builds the npm package:
#
#   build.sh OUT    writes it to the folder OUT
set -eu

here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../../.." && pwd)
target=wasm32-unknown-unknown

if [ ! -d "$(rustc --print target-libdir --target $target)" ]; then
    toolchain=$root/.deps/rust-wasm
    [ -x "$toolchain/bin/cargo" ] || {
        echo "build.sh: needs Rust's standard library for WebAssembly; run 'rustup target add $target'" >&2
        exit 1
    }
    export PATH="$toolchain/bin:$PATH"
fi
cargo build --quiet --release --locked --target $target --manifest-path "$here/Cargo.toml" --target-dir "$root/target/python"
mkdir -p "$1"
cp "$here/index.js" "$here/index.d.ts" "$here/package.json" "$here/README.md" "$root/target/python/$target/release/imgcalc.wasm" "$1"
