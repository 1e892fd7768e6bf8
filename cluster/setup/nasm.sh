#!/bin/sh
# Puts the assembler for libjpeg's vector instructions into .deps/nasm, unless the machine has one or needs none.
set -eu

[ "$(uname -m)" = x86_64 ] || exit 0
command -v nasm >/dev/null && exit 0
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=debian.sh
. "$here/debian.sh"

echo "nasm.sh: fetching NASM into .deps/nasm" >&2
dest=$here/../../.deps/nasm
debian_begin "install nasm"
debian_unpack_all nasm
debian_finish "$dest" nasm
