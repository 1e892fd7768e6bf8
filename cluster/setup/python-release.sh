#!/bin/sh
# Puts the Python package, with its compiled module from target/release, into .deps/python-release for `make bench-loader`.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
. "$here/pip.sh"
dest=$root/.deps/python-release

rm -rf "$dest.part"
mkdir -p "$dest.part"
cp -R "$root/shared/bindings/python/python/imgcalc" "$dest.part"
cp "$root/target/release/lib_imgcalc.so" "$dest.part/imgcalc/_imgcalc.abi3.so"
pip_finish "$dest" release
