#!/bin/sh
# Installs the Python package with pip, as users do, into .deps/python-package, beside the packages for its tests. Use them with
# PYTHONPATH=.deps/python-package:.deps/python. It takes its compiled parts from target/debug.
set -eu

here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
. "$here/pip.sh"
"$here/python.sh" python-package
dest=$root/.deps/python-package

# Tests do not use the programs in it, so only the module and the Python files count.
want=$(cd "$root" && cat target/debug/lib_imgcalc.so shared/bindings/python/python/imgcalc/*.py* | sha256sum)
pip_done "$dest/imgcalc" "$want" && exit 0
export IMGCALC_BUILT=target/debug
rm -rf "$dest.part" "$dest"/imgcalc "$dest"/imgcalc-*
pip_install "$dest" "$root" || fail "pip could not build the package; see above"
mv "$dest.part"/imgcalc "$dest.part"/imgcalc-* "$dest"
rm -r "$dest.part"
printf '%s\n' "$want" >"$dest/imgcalc/stamp"
