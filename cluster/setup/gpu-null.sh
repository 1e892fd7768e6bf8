#!/bin/sh
# Puts the real onnxruntime-gpu, and CUDA libraries from tests/gpu/null that compute nothing, into .deps/gpu-null-13 and
# .deps/gpu-null-12. Those are the oldest releases that the extras `gpu` and `gpu-cuda12` allow. Only tests load them.
set -eu

root=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=pip.sh
. "$root/cluster/setup/pip.sh"
source=$root/tests/gpu

# set_up CUDA RELEASE PACKAGE: of the package, only the headers are used.
set_up() {
    dest=$root/.deps/gpu-null-$1
    want=$(cat "$0" "$source/driver.cpp" "$source/settings.h" "$source"/null/* | cksum)
    ! pip_done "$dest" "$want" || return 0

    pip_begin "$dest" "installing onnxruntime-gpu $2 on null libraries into .deps/gpu-null-$1 (about 280 MB to download)"
    pip_install "$dest" --only-binary :all: "onnxruntime-gpu==$2" "$3" nvidia-cuda-crt==13.0.88 ||
        fail "pip could not install onnxruntime-gpu $2; it has wheels for Linux and Python 3.11 or later"
    cd "$dest.part"
    ln -s "onnxruntime/capi/libonnxruntime.so.$2" libonnxruntime.so
    provider=onnxruntime/capi/libonnxruntime_providers_cuda.so
    # NAME, or NAME@LIBRARY. Later releases look cuDNN's functions up as they run.
    {
        nm -D --undefined-only "$provider" | grep -oE ' (__)?cu[A-Za-z0-9_]+(@libcu.*)?$' | tr -d ' '
        readelf -p .rodata "$provider" | grep -aoE ' cudnn[A-Z][A-Za-z0-9_]+$' | tr -d ' '
    } >functions
    # Those that create something return a handle through their first argument.
    cut -d @ -f 1 functions | sort -u | awk '
        /Create/ { print "__attribute__((weak)) long " $0 "(void **handle) { static long any; *handle = &any; return 0; }"; next }
        { print "__attribute__((weak)) long " $0 "(void) { return 0; }" }' >others.c
    awk -F @ '$2 { names[$2] = names[$2] $1 "; " } END { for (library in names) print library " { " names[library] "};" }' functions >versions
    "${CC:-cc}" -c -fPIC others.c
    "${CXX:-c++}" -std=c++17 -Wall -shared -fPIC -Wl,--no-undefined -Wl,--version-script=versions -DCUDA_MAJOR="$1" \
        -isystem nvidia/cuda_runtime/include -isystem nvidia/cu13/include -o libcuda.so.1 "$source/null/cuda.cpp" others.o
    # One library serves under all names.
    for library in libcudnn.so.9 libcudnn.so $(readelf -d "$provider" | grep -oE 'libcu[A-Za-z]+\.so\.[0-9]+'); do
        [ -e "$library" ] || ln -s libcuda.so.1 "$library"
    done
    rm -r nvidia functions others.c others.o versions
    cd "$root"
    pip_finish "$dest" "$want"
}

set_up 13 1.32.0 nvidia-cuda-runtime==13.0.96
set_up 12 1.26.0 nvidia-cuda-runtime-cu12==12.8.90
