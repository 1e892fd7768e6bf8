#!/bin/sh
# Puts the libraries that libtorch needs for a GPU into .deps/cuda, and links them to where it looks for them.
set -eu

# An installed torch comes with its own.
[ -z "${IMGCALC_TORCH:-}" ] || exit 0

root=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=pip.sh
. "$root/cluster/setup/pip.sh"
dest=$root/.deps/cuda
pins=$(grep '^nvidia-' "$root/cluster/setup/pytorch.txt")
if ! pip_done "$dest" "$pins"; then
    pip_begin "$dest" "installing the libraries for a GPU into .deps/cuda (about 2 GB to download; GPU=0 leaves them out)"
    # shellcheck disable=SC2086 # each pin is an argument
    pip_install "$dest" --only-binary :all: $pins || fail "pip could not install NVIDIA's libraries; they need about 5 GB of disk space"
    pip_finish "$dest" "$pins"
fi
# They include the two that libtorch.sh has installed.
if [ ! -L "$root/.deps/torch/nvidia" ]; then
    rm -rf "$root/.deps/torch/nvidia"
    ln -s ../cuda/nvidia "$root/.deps/torch/nvidia"
fi
