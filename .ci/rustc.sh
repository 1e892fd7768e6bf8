#!/bin/bash
# Runs rustc for cargo in CI, with three more savings than .cargo/rustc.sh has.
# It needs bash, because dash drops variables such as CARGO_BIN_EXE_imgcalc-host.
set -eu

# 1. For clippy, cargo checks every dependency, although compiling it has left the same metadata. So a check gets a copy of the
#    metadata of the compilation that had the same arguments, if there was one. Only crates from the registry have capped lints.
if [[ " $* " == *" --cap-lints "* && " $* " == *" --emit=dep-info,metadata"* ]]; then
    inputs=
    previous=
    for argument; do
        case "$previous $argument" in
        *" --emit="*) emit=$argument ;;
        "--out-dir "*) out=$argument ;;
        "-C extra-filename="*) name=$CARGO_CRATE_NAME${argument#*=} ;;
        "-C metadata="*) ;;
        "--extern "*=*)
            file=${argument#*=}
            [[ ! -f $file.origin ]] || file=$(<"$file.origin")
            inputs+=" ${argument%%=*}=$file"
            ;;
        *) inputs+=" $argument" ;;
        esac
        previous=$argument
    done
    digest=$(sha256sum <<<"$inputs")
    note=$out/compiled-${digest%% *}
    rm -f "$out/lib$name.rmeta.origin"
    if [[ $emit == *,link ]]; then
        echo "$name" >"$note"
    elif [[ -f $note && -f $out/lib$(<"$note").rmeta ]]; then
        cp "$out/$(<"$note").d" "$out/$name.d"
        echo "$out/lib$(<"$note").rmeta" >"$out/lib$name.rmeta.origin"
        # Cargo updates the time of this file. Through a link, that would make the compiled crates look stale.
        exec cp "$out/lib$(<"$note").rmeta" "$out/lib$name.rmeta"
    fi
fi

# 2. Debug assertions also switch on the checks of the standard library's unsafe functions, which other crates then share through
#    generic code. They take up to 40 % of a test's time. The crates in SAFE_CRATES keep only their own. That option is unstable.
if [[ " ${SAFE_CRATES:-} " == *" ${CARGO_PKG_NAME:-none} "* ]]; then
    export RUSTC_BOOTSTRAP=1
    set -- "$@" -Z ub-checks=no
fi

# 3. Test programs never need more than optimisation level 1. The libraries that they link keep their level.
if [[ " $* " == *" --test "* ]]; then
    set -- "${@/#opt-level=2/opt-level=1}"
fi
exec "${0%/*}/../.cargo/rustc.sh" "$@"
