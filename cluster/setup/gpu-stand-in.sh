#!/bin/sh
# Compiles the stand-in for a GPU, from tests/gpu, into .deps/gpu-stand-in. Only tests put that folder on the library path.
set -eu

root=$(cd "$(dirname "$0")/../.." && pwd)
source=$root/tests/gpu
torch=$root/.deps/libtorch
dest=$root/.deps/gpu-stand-in
want=$(cat "$0" "$torch/stamp" "$source"/*.cpp "$source"/*.h | cksum)
[ "$(cat "$dest/stamp" 2>/dev/null)" != "$want" ] || exit 0

echo "gpu-stand-in.sh: compiling the stand-in for a GPU into .deps/gpu-stand-in" >&2
rm -rf "$dest"
mkdir -p "$dest"
# The operators for which the real library has a kernel.
printf '%s\n' "$torch"/include/ATen/ops/*_cuda_dispatch.h | sed 's|.*/\(.*\)_cuda_dispatch\.h$|"\1",|' >"$dest/cuda_ops.inc"
compile() {
    "${CXX:-c++}" -std=c++17 -Wall -shared -fPIC -Wl,--no-undefined -Wl,--allow-shlib-undefined "$@"
}
compile -o "$dest/libcuda.so.1" "$source/driver.cpp"
compile -isystem "$torch/include" -I "$dest" -o "$dest/libtorch_cuda.so" "$source/stand_in.cpp" -L "$torch/lib" -ltorch_cpu -lc10
printf '%s\n' "$want" >"$dest/stamp"
