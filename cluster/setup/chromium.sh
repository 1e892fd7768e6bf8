#!/bin/sh
# Unpacks Chromium and its driver into .deps/chromium, with the libraries that this machine lacks, so that tests can use the
# page in a real browser without installing anything.
set -eu

root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/cluster/setup/debian.sh"
programs="chromium chromium-driver"
dest=$root/.deps/chromium

debian_done "$dest" "$programs" && exit 0
debian_begin "the browser tests cannot run"
echo "chromium.sh: fetching Chromium into .deps/chromium (about 130 MB to download)" >&2
debian_unpack_all $programs
debian_finish "$dest" "$programs"
