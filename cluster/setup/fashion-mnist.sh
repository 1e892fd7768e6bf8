#!/bin/sh
# Puts Fashion-MNIST (Xiao, Rasul, Vollgraf 2017; MIT licence) into .deps/fashion-mnist, as four gzipped IDX files. It comes from
# the Debian package dataset-fashion-mnist, which is unpacked but not installed. Tests read a copy in .deps/fashion-mnist-plain.
set -eu

files="train-images-idx3-ubyte.gz train-labels-idx1-ubyte.gz t10k-images-idx3-ubyte.gz t10k-labels-idx1-ubyte.gz"

root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/cluster/setup/debian.sh"
dest=$root/.deps/fashion-mnist

complete() {
    for file in $files; do
        [ -s "$dest/$file" ] || return 1
    done
}

decompress() {
    mkdir -p "$dest-plain"
    for file in $files; do
        plain=$dest-plain/${file%.gz}
        [ ! -s "$plain" ] || continue
        gzip -dc "$dest/$file" >"$plain.part"
        mv "$plain.part" "$plain"
    done
}

if complete; then
    decompress
    exit 0
fi

debian_begin "put $files into $dest by hand"
debian_unpack dataset-fashion-mnist
mkdir -p "$dest"
for file in $files; do
    found=$(find "$unpacked" -name "$file" -type f | head -n 1)
    [ -n "$found" ] || fail "the package does not contain $file"
    gzip -t "$found" || fail "$file in the package is damaged"
    cp "$found" "$dest/$file.part"
    mv "$dest/$file.part" "$dest/$file"
done
decompress
