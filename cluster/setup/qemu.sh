#!/bin/sh
# Puts QEMU's emulator for single programs into .deps/qemu. The codec's tests use it to run as on other processors.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=debian.sh
. "$here/debian.sh"
dest=$here/../../.deps/qemu
want=qemu-user
debian_done "$dest" "$want" && exit 0

echo "qemu.sh: fetching QEMU into .deps/qemu" >&2
debian_begin "link qemu-x86_64 7.2 or later into .deps/qemu/usr/bin, and write $want into .deps/qemu/stamp"
debian_unpack_all qemu-user
find "$unpacked/usr/bin" -name 'qemu-*' ! -name qemu-x86_64 -delete
debian_finish "$dest" "$want"
