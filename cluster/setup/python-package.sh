#!/bin/sh
# Builds the Python package in shared/bindings/python with pip, as users do, and puts it into .deps/python-package together with the
# packages for its tests. Use them with PYTHONPATH=.deps/python-package:.deps/python.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
. "$root/cluster/setup/pip.sh"
python=$(pip_python)
command -v cargo >/dev/null || fail "needs cargo; install Rust 1.95 (https://rustup.rs)"
package=$root/shared/bindings/python
list=$here/python-package.txt
dest=$root/.deps/python-package
# A digest of all files that the package is built from, excluding tests and documentation.
sources() {
    cd "$root"
    find Cargo.toml shared/Cargo.toml shared/src shared/codec/Cargo.toml shared/codec/src \
        shared/bindings/python/Cargo.toml shared/bindings/python/Cargo.lock shared/bindings/python/pyproject.toml \
        shared/bindings/python/src shared/bindings/python/python \
        -type f ! -name '*.pyc' ! -name '*.so' | LC_ALL=C sort | xargs sha256sum | sha256sum
}
# CI optimises less, and benchmarks must not take over its package.
want="$(grep -v '^#' "$list") of $(sources) for $python at level ${CARGO_PROFILE_RELEASE_OPT_LEVEL:-3}"

pip_done "$dest" "$want" && exit 0

pip_begin "$dest" "building the Python package into .deps/python-package (a release build; it takes a few minutes the first time)"
pip_install "$dest" --requirement "$list" || fail "pip could not install the packages in $list; they need Python 3.11 or later"
# Runs in the package's folder, so that cargo finds the settings there.
(cd "$package" && pip_install "$dest" .) || fail "pip could not build $package; see above"
pip_finish "$dest" "$want"
