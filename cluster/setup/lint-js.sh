#!/bin/sh
# Installs the packages in lint-js/package.json into .deps/lint-js.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
dest=$here/../../.deps/lint-js

cmp -s "$here/lint-js/package-lock.json" "$dest/stamp" && exit 0
if ! command -v npm >/dev/null; then
    echo "lint-js.sh: needs Node.js 20 or later, with npm" >&2
    exit 1
fi
mkdir -p "$dest"
cp "$here/lint-js/package.json" "$here/lint-js/package-lock.json" "$dest"
npm ci --prefix "$dest" --silent --ignore-scripts --no-audit --no-fund
cp "$here/lint-js/package-lock.json" "$dest/stamp"
