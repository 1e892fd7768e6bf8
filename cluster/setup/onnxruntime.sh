#!/bin/sh
# Puts the ONNX Runtime library into .deps/onnxruntime, where imgcalc-host looks for it. It comes from the PyPI wheel.
set -eu

version=1.32.0
root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/cluster/setup/pip.sh"
dest=$root/.deps/onnxruntime
pip_done "$dest" "$version" && exit 0

pip_begin "$dest" "installing ONNX Runtime $version into .deps/onnxruntime (about 17 MB to download)"
pip_install "$dest" "onnxruntime==$version" || fail "pip could not install onnxruntime $version; it has wheels for Linux and Python 3.11 to 3.14"
ln -s "onnxruntime/capi/libonnxruntime.so.$version" "$dest.part/libonnxruntime.so"
pip_finish "$dest" "$version"
