# Sourced by set-up scripts: installs Python packages into a separate folder.
#
#   pip_python                 prints the Python version, or fails if Python is not installed
#   pip_done FOLDER WANT       succeeds if FOLDER is complete and has the stamp WANT
#   pip_begin FOLDER MESSAGE   removes an unfinished FOLDER.part and prints the message
#   pip_install FOLDER ARG...  runs `pip install ARG...` into FOLDER.part; can be called several times
#   pip_finish FOLDER WANT     renames FOLDER.part to FOLDER and gives it the stamp WANT

# The build of the Python package names its own interpreter.
python3() {
    command "${IMGCALC_PYTHON:-python3}" "$@"
}

fail() {
    echo "$(basename "$0"): $*" >&2
    exit 1
}

pip_python() {
    python3 --version >/dev/null 2>&1 || fail "needs python3; install it (Debian: apt-get install python3 python3-pip)"
    python3 --version 2>&1
}

pip_done() {
    [ -f "$1/stamp" ] && [ "$(cat "$1/stamp")" = "$2" ]
}

pip_begin() {
    rm -rf "$1.part"
    mkdir -p "$(dirname "$1")"
    echo "$(basename "$0"): $2" >&2
}

pip_install() {
    pip_target=$1.part
    shift
    pip_python >/dev/null
    python3 -m pip --version >/dev/null 2>&1 || fail "needs pip; install it (Debian: apt-get install python3-pip)"
    python3 -m pip install --quiet --disable-pip-version-check --root-user-action=ignore --no-compile --no-deps \
        --target "$pip_target" "$@"
}

pip_finish() {
    printf '%s\n' "$2" >"$1.part/stamp"
    rm -rf "$1"
    mv "$1.part" "$1"
}
