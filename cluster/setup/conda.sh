#!/bin/sh
# Puts programs from conda-forge into .deps/NAME. cluster/setup/NAME.txt lists the packages, pinned by their SHA-256. They are
# not installed, so a program works only if the list also includes every conda-forge library that it needs.
#
#   conda.sh NAME
set -eu

name=$1
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
dest=$root/.deps/$name
want=$(cat "$here/$name.txt")

[ -f "$dest/stamp" ] && [ "$(cat "$dest/stamp")" = "$want" ] && exit 0

"$here/python.sh" zstandard
echo "conda.sh: fetching $name into .deps/$name" >&2
rm -rf "$dest" "$dest.part"
mkdir -p "$dest.part"
grep -v '^#' "$here/$name.txt" | PYTHONPATH=$root/.deps/zstandard python3 "$here/conda.py" "$dest.part"
printf '%s\n' "$want" >"$dest.part/stamp"
mv "$dest.part" "$dest"
