#!/bin/sh
# Searches for inputs that reveal bugs in parsers, using libFuzzer. Starts from the seeds, the committed corpus and the
# results of earlier searches. Prints one line per target. Fails if there is a finding.
#
#   MINUTES=n    time per target (10)               JOBS=n   number of parallel targets (1)
#   TARGET=name  only this target                   MERGE=1  do not search; rebuild the committed corpus
#
# Once a finding is fixed, add its file to the committed corpus as found-DESCRIPTION.
set -eu

minutes=${MINUTES:-10}
case $minutes in 0 | *[!0-9]*) echo "MINUTES must be a whole number above 0" >&2; exit 2 ;; esac
root=$(cd "$(dirname "$0")/../../.." && pwd)
crates="$root/shared/codec/fuzz $root/shared/data/fuzz $root/worker/host/fuzz"
out=${CARGO_TARGET_DIR:-$root/target}/fuzz
# With an explicit target, cargo does not instrument build scripts and procedural macros.
host=$(rustc -vV | sed -n 's/^host: //p')
all=$(for crate in $crates; do ls "$crate/fuzz_targets"; done | sed 's/\.rs$//')
targets=${TARGET:-$all}
# The cargo-fuzz flags that every rustc supports. They record the executed edges and the compared values.
passes="-Cpasses=sancov-module"
for flag in level=4 inline-8bit-counters pc-table trace-compares; do
    passes="$passes -Cllvm-args=-sanitizer-coverage-$flag"
done
# Limits per target: a merge keeps this many inputs of at most this size; a search also tries larger ones.
kept=30
kept_bytes_max=1500
bytes_max=6000

# Prints the crate that contains a target.
home() {
    for crate in $crates; do
        [ ! -e "$crate/fuzz_targets/$1.rs" ] || echo "$crate"
    done
}

for target in $targets; do
    [ -n "$(home "$target")" ] || { echo "there is no target $target; TARGET must be one of" $all >&2; exit 2; }
done

build() {
    for crate in $(for target in $targets; do home "$target"; done | sort -u); do
        RUSTFLAGS="$passes" cargo build --release --locked --features search --manifest-path "$crate/Cargo.toml" \
            --target-dir "$out" --target "$host"
    done
}

# Prints the latest value of a counter (cov or ft) in a log.
latest() {
    sed -n "s/.* $2: \([0-9]*\) .*/\1/p" "$1" | tail -n 1
}

# Creates the folders for a target. The program itself writes the seeds.
folders() {
    mkdir -p "$out/seeds/$1" "$out/corpus/$1" "$out/findings/$1" "$(home "$1")/corpus/$1"
    export IMGCALC_FUZZ_SEEDS="$out/seeds/$1"
}

# Replaces the committed corpus with a few inputs that cover most edges. Earlier findings are kept.
merge() {
    folders "$1"
    fewest=$out/fewest/$1
    rm -rf "$fewest"
    mkdir -p "$fewest"
    "$programs/$1" -set_cover_merge=1 -use_counters=0 -max_len=$kept_bytes_max \
        -artifact_prefix="$out/findings/$1/" "$fewest" "$out/corpus/$1" "$(home "$1")/corpus/$1" \
        2>"$out/$1.log" || { tail -n 20 "$out/$1.log" >&2; return 1; }
    find "$(home "$1")/corpus/$1" -type f ! -name 'found-*' -delete
    # libFuzzer wrote the inputs in order of the number of edges that each one adds.
    ls -tr "$fewest" | head -n $kept | while read -r name; do cp "$fewest/$name" "$(home "$1")/corpus/$1"; done
    echo "$1: $(ls "$(home "$1")/corpus/$1" | wc -l) inputs, $(cat "$(home "$1")/corpus/$1"/* | wc -c) bytes in total"
}

search() {
    folders "$1"
    log=$out/$1.log
    state=ok
    # A Rust panic aborts the program. The targets check allocated memory themselves; the RSS limit covers the rest.
    "$programs/$1" -max_total_time=$((minutes * 60)) -max_len=$bytes_max -timeout=10 -rss_limit_mb=1024 \
        -use_value_profile=1 -entropic_scale_per_exec_time=1 -print_final_stats=1 -artifact_prefix="$out/findings/$1/" \
        "$out/corpus/$1" "$(home "$1")/corpus/$1" "$out/seeds/$1" >"$log" 2>&1 || state=FINDING
    runs=$(sed -n 's/^#\([0-9][0-9]*\).*/\1/p' "$log" | tail -n 1)
    rate=$(sed -n 's/.* exec\/s: \([0-9]*\) .*/\1/p' "$log" | tail -n 1)
    printf '%-10s %12s %10s %7s %9s  %s\n' "$1" "${runs:-0}" "${rate:-0}" "$(latest "$log" cov)" "$(latest "$log" ft)" "$state"
    [ $state = ok ] && return 0
    grep -hE -A 1 "panicked at|ERROR: libFuzzer|Test unit written" "$log" | head -n 8
    return 1
}

programs=$out/$host/release
case ${1:-} in search | merge) "$@"; exit ;; esac

build
verb=search
[ -z "${MERGE:-}" ] || verb=merge
[ $verb = merge ] || printf '%-10s %12s %10s %7s %9s  %s\n' target executions "per second" edges features result
printf '%s\n' $targets | xargs -P "${JOBS:-1}" -I{} "$root/shared/codec/fuzz/fuzz.sh" $verb {} && exit 0
echo "logs, findings and inputs are in $out; to replay a finding, run $programs/TARGET with its path" >&2
exit 1
