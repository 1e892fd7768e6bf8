#!/bin/sh
# Builds the wheel that `pip install .` would install, and tags it so that it can be installed on other machines:
#
#   wheel.sh OUT    writes it to the folder OUT
set -eu

here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../../../.." && pwd)
. "$root/cluster/setup/pip.sh"
[ $# = 1 ] || fail "specify an output folder, for example: wheel.sh target/wheel"
mkdir -p "$1"
out=$(cd "$1" && pwd)

python=$(pip_python)
tools=$root/.deps/wheel
want="$(grep -v '^#' "$here/tools.txt") for $python"
if ! pip_done "$tools" "$want"; then
    pip_begin "$tools" "installing the packages in $here/tools.txt into .deps/wheel"
    pip_install "$tools" --requirement "$here/tools.txt" || fail "pip could not install the packages in $here/tools.txt"
    pip_finish "$tools" "$want"
fi

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
# libtorch is added last, because auditwheel would be slow to read it, and must not patch it.
export IMGCALC_DRAFT=1
python3 -m pip wheel --quiet --disable-pip-version-check --no-deps --wheel-dir "$folder" "$root"
export PYTHONPATH="$tools" PATH="$tools/bin:$PATH"
# Tags the wheel with the oldest platform that it runs on.
python3 -m auditwheel repair -z 0 --exclude 'libtorch*' --exclude libc10.so --wheel-dir "$folder/tagged" "$folder"/imgcalc-*.whl \
    >"$folder/log" 2>&1 || fail "auditwheel rejected the package: $(cat "$folder/log")"
rm -f "$out"/imgcalc-*.whl
python3 "$here/bundle.py" "$folder"/tagged/imgcalc-*.whl "$out"
echo "$out"/imgcalc-*.whl
