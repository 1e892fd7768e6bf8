#!/bin/sh
# Runs rustdoc's lints in CI without writing the pages, which nobody reads there. That option is unstable.
RUSTC_BOOTSTRAP=1 exec rustdoc -Z unstable-options --check "$@"
