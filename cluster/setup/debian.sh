# Functions for setup scripts: download and unpack Debian packages without installing them.
#
#   debian_done FOLDER WANT         whether FOLDER is complete and has the stamp WANT
#   debian_begin ELSEWHERE          sets $unpacked, a folder that is deleted when the script ends; ELSEWHERE says what to do
#                                   on a machine that has no such packages
#   debian_unpack PACKAGE [SHA256]  puts the files of PACKAGE, or PACKAGE=VERSION, into $unpacked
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
    # A new machine has no package lists yet, and old lists name packages that no longer exist.
    if ! debian_download "$1" 2>/dev/null; then
        [ "$(id -u)" = 0 ] || fail "apt-get cannot download $1; run 'apt-get update' as root and try again, or $elsewhere"
        apt-get -qq update || fail "'apt-get update' failed; see above"
        debian_download "$1" || fail "apt-get cannot download $1, which Debian 12 has in main; on other systems, $elsewhere"
    fi
    for package in "$downloads"/*.deb; do
        [ -z "${2:-}" ] || printf '%s  %s\n' "$2" "$package" | sha256sum --check --quiet || fail "$1 is not the package that was pinned"
        dpkg-deb -x "$package" "$unpacked" || fail "cannot unpack the downloaded $1"
        rm "$package"
    done
}

debian_download() {
    (cd "$downloads" && apt-get -qq -o APT::Sandbox::User=root download "$1" </dev/null)
}

debian_finish() {
    rm -rf "$1"
    mkdir -p "$(dirname "$1")"
    cp -a "$unpacked" "$1"
    printf '%s\n' "$2" >"$1/stamp"
}
