#!/bin/sh
# Puts the Python package, with its compiled module from target/PROFILE, into .deps/NAME, for tests and benchmarks.
# tests/system/wheel.rs installs it as users do.
#
#   python-package.sh PROFILE NAME
set -eu

root=$(cd "$(dirname "$0")/../.." && pwd)
dest=$root/.deps/$2

rm -rf "$dest/imgcalc"
mkdir -p "$dest"
cp -Rp "$root/shared/bindings/python/python/imgcalc" "$dest"
cp "$root/target/$1/lib_imgcalc.so" "$dest/imgcalc/_imgcalc.abi3.so"
# Benchmarks take a folder without this file for incomplete.
touch "$dest/stamp"
