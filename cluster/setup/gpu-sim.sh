#!/bin/sh
# Compiles the simulated GPUs for ONNX Runtime, from tests/gpu/sim, into .deps/gpu-sim. Only tests and benchmarks load them.
set -eu

root=$(cd "$(dirname "$0")/../.." && pwd)
source=$root/tests/gpu
dest=$root/.deps/gpu-sim
want=$(cat "$0" "$source/driver.cpp" "$source/settings.h" "$source"/sim/* | cksum)
[ "$(cat "$dest/stamp" 2>/dev/null)" != "$want" ] || exit 0

echo "gpu-sim.sh: compiling the simulated GPUs into .deps/gpu-sim" >&2
rm -rf "$dest.part"
mkdir -p "$dest.part"
compile() {
    "${CXX:-c++}" -std=c++17 -Wall -shared -fPIC -pthread -Wl,--no-undefined -o "$dest.part/$1" "$source/$2" -ldl
}
compile libcuda.so.1 driver.cpp
compile cores.so sim/cores.cpp
compile libonnxruntime.so sim/runtime.cpp
# It wraps the release that onnxruntime.sh pins.
ln -s ../onnxruntime/libonnxruntime.so "$dest.part/real.so"
printf '%s\n' "$want" >"$dest.part/stamp"
rm -rf "$dest"
mv "$dest.part" "$dest"
