# Functions for setup scripts: download and unpack Debian packages without installing them, and without root.
#
#   debian_done FOLDER WANT         whether FOLDER is complete and has the stamp WANT
#   debian_begin ELSEWHERE          sets $unpacked, a folder that is deleted when the script ends; ELSEWHERE says what to do
#                                   on a machine that has no such packages
#   debian_unpack PACKAGE [SHA256]  puts the files of PACKAGE, or PACKAGE=VERSION, into $unpacked
#   debian_unpack_all PACKAGE...    unpacks the packages and all others that installing them on this machine would add
#   debian_finish FOLDER WANT       copies $unpacked to FOLDER and gives it the stamp WANT

fail() {
    echo "$(basename "$0"): $*" >&2
    exit 1
}

debian_done() {
    [ -f "$1/stamp" ] && [ "$(cat "$1/stamp")" = "$2" ]
}

debian_begin() {
    elsewhere=$1
    for tool in apt-get dpkg-deb sha256sum; do
        command -v "$tool" >/dev/null || fail "needs $tool, which Debian and Ubuntu have; on other systems, $elsewhere"
    done
    downloads=$(mktemp -d)
    trap 'rm -rf "$downloads"' EXIT
    unpacked=$downloads/tree
}

debian_unpack() {
    if ! debian_download "$1" 2>/dev/null; then
        debian_update
        debian_download "$1" || fail "apt-get cannot download $1; on systems without it, $elsewhere"
    fi
    for package in "$downloads"/*.deb; do
        [ -z "${2:-}" ] || printf '%s  %s\n' "$2" "$package" | sha256sum --check --quiet || fail "$1 is not the package that was pinned"
        dpkg-deb -x "$package" "$unpacked" || fail "cannot unpack the downloaded $1"
        rm "$package"
    done
}

debian_unpack_all() {
    # The names of libraries differ between releases, so apt chooses them.
    debian_update
    added=$(debian_apt -s --no-install-recommends install "$@") || fail "apt-get cannot find $*; without them, $elsewhere"
    all=$(printf '%s
' "$@" $(printf '%s
' "$added" | awk '/^Inst/ { print $2 }') | sort -u)
    debian_unpack "$all"
}

# A new machine has no package lists, and old lists name packages that are gone. Only root may update those of the machine,
# so this makes lists of our own.
debian_update() {
    [ ! -d "$downloads/lists" ] || return 0
    mkdir -p "$downloads/lists/partial" "$downloads/cache"
    debian_apt -qq update || fail "'apt-get update' failed; see above"
}

debian_apt() {
    [ ! -d "$downloads/lists" ] || set -- -o Dir::State::Lists="$downloads/lists" -o Dir::Cache="$downloads/cache" "$@"
    apt-get -o APT::Sandbox::User="$(id -un)" "$@" </dev/null
}

debian_download() {
    (cd "$downloads" && debian_apt -qq download $1)
}

debian_finish() {
    rm -rf "$1"
    mkdir -p "$(dirname "$1")"
    cp -a "$unpacked" "$1"
    printf '%s\n' "$2" >"$1/stamp"
}
