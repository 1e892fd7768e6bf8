#!/bin/sh
# Builds the Python package with the programs included:
#
#   wheel.sh PROGRAMS OUT    takes the programs from the folder PROGRAMS and writes the wheel to the folder OUT
set -eu

here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../../../.." && pwd)
. "$root/cluster/setup/pip.sh"
[ $# = 2 ] || fail "specify a programs folder and an output folder, for example: wheel.sh target/release target/wheel"
programs=$(cd "$1" && pwd)
mkdir -p "$2"
out=$(cd "$2" && pwd)

python=$(pip_python)
tools=$root/.deps/wheel
want="$(grep -v '^#' "$here/tools.txt") for $python"
if ! pip_done "$tools" "$want"; then
    pip_begin "$tools" "installing the packages in $here/tools.txt into .deps/wheel"
    pip_install "$tools" --requirement "$here/tools.txt" || fail "pip could not install the packages in $here/tools.txt"
    pip_finish "$tools" "$want"
fi
export PYTHONPATH="$tools" PATH="$tools/bin:$PATH"

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
(cd "$here/.." && python3 -m pip wheel --quiet --disable-pip-version-check --no-deps --wheel-dir "$folder" .)
python3 -m wheel unpack --dest "$folder" "$folder"/imgcalc-*.whl >/dev/null
rm "$folder"/imgcalc-*.whl
content=$(echo "$folder"/imgcalc-*)
torch=$(sed -n 's/^torch_version=\([0-9.]*\).*/\1/p' "$root/cluster/setup/libtorch.sh")
scripts=$content/$(basename "$content").data/scripts
mkdir -p "$scripts" "$content/imgcalc/bin"
for program in imgcalc imgcalc-worker imgcalc-host; do
    strip -o "$content/imgcalc/bin/$program" "$programs/$program"
    patchelf --remove-rpath "$content/imgcalc/bin/$program"
    sed "s/@TORCH@/$torch/" "$here/launcher.py" >"$scripts/$program"
    chmod +x "$scripts/$program"
done
# The torch package is installed next to this one.
patchelf --set-rpath '$ORIGIN/../../torch/lib' "$content/imgcalc/bin/imgcalc-worker"
python3 -m wheel pack --dest-dir "$folder" "$content" >/dev/null
# Tags the wheel with the oldest platform that it runs on.
rm -f "$out"/imgcalc-*.whl
python3 -m auditwheel repair --exclude 'libtorch*' --exclude libc10.so --wheel-dir "$out" "$folder"/imgcalc-*.whl \
    >"$folder/log" 2>&1 || fail "auditwheel rejected the package: $(cat "$folder/log")"
echo "$out"/imgcalc-*.whl
