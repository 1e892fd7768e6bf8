//! Code shared by all benchmarks: section selection, clocks, medians, tables, Python peers (programs to compare against),
//! photographs, and the file that collects the tables.
//!
//! This is a separate crate because `shared/codec`, `coordinator`, `coordinator/planning` and `worker` have
//! benchmarks too, and nothing may depend on `tests`. The engine's benchmark cannot move to `tests`, because
//! it times the engine's internals. This crate is only ever a dev-dependency and uses nothing else in the
//! workspace.
//!
//! A benchmark is a `[[bench]]` target, so neither `cargo build` nor `cargo test` compiles it. Its `main` is
//! a single call to [`run()`]; `make bench-NAME` sets up what it needs and starts it. `QUICK=1` and
//! `SECTIONS` work with every benchmark.

mod clock;
mod figures;
mod machine;
mod peer;
mod results;
mod run;
mod table;

/// For benchmarks in crates that must not depend on anyhow themselves.
pub use anyhow;
pub use clock::{timed, timed_again, wall};
pub use figures::{Figures, median, quantile};
pub use peer::{Cut, Peer, number_in};
pub use results::{Results, Run};
pub use run::{Bench, Section, run};
pub use table::{Table, mebibytes, ratio, short};

use anyhow::Context;
use std::path::{Path, PathBuf};
use std::str::FromStr;

/// Environment variables that change what benchmarks do. A results file lists those that were set.
const SETTINGS: [&str; 11] = [
    "QUICK", "PHOTOS", "BOXES", "MODEL", "NETS", "THREADS", "ROUNDS", "SEARCHES", "KILLS", "SEEDS", "RECORD",
];

/// The root of the repository.
pub fn root() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
}

/// The value of one of the variables in `SETTINGS`; `None` if it is unset or empty.
///
/// # Panics
/// If the variable is not listed, because the results file would leave it out of the command.
pub fn setting(name: &str) -> Option<String> {
    assert!(SETTINGS.contains(&name), "{name} is missing from SETTINGS");
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Like [`setting`], but as a number.
pub fn number<T: FromStr>(name: &str, default: T) -> anyhow::Result<T> {
    match setting(name) {
        Some(text) => text
            .parse()
            .ok()
            .with_context(|| format!("{name}={text}: write a whole number")),
        None => Ok(default),
    }
}

/// Creates an empty folder at this path. An existing one is deleted first.
pub fn fresh(folder: PathBuf) -> anyhow::Result<PathBuf> {
    if folder.exists() {
        std::fs::remove_dir_all(&folder)?;
    }
    std::fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
    Ok(folder)
}

/// Makes `times` copies of every file in the class folders under `from` and puts them in a new folder `to`, to provide
/// more images of the same kind.
pub fn repeated(from: &Path, to: PathBuf, times: u32) -> anyhow::Result<PathBuf> {
    let to = fresh(to)?;
    for class in std::fs::read_dir(from)? {
        let class = class?;
        let folder = fresh(to.join(class.file_name()))?;
        for file in std::fs::read_dir(class.path())? {
            let file = file?;
            for nth in 0..times {
                let name = format!("{nth}-{}", file.file_name().display());
                let mut bytes = std::fs::read(file.path())?;
                // Decoders ignore these bytes, but they make the import treat each copy as a different image.
                bytes.extend(nth.to_le_bytes());
                std::fs::write(folder.join(name), bytes)?;
            }
        }
    }
    Ok(to)
}
