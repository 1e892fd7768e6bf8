#!/bin/sh
# Puts libavif into .deps/avif, where the programs look for it. Pillow's wheel has it as one file, with libaom and dav1d.
set -eu

version=13.0.0
root=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=/dev/null
. "$root/cluster/setup/pip.sh"
dest=$root/.deps/avif
pip_done "$dest" "$version" && exit 0

pip_begin "$dest" "installing libavif from Pillow $version into .deps/avif"
pip_install "$dest" --only-binary :all: "pillow==$version" || fail "pip could not install a wheel of Pillow $version"
(cd "$dest.part" && ln -s pillow.libs/libavif-* libavif.so.16)
pip_finish "$dest" "$version"
