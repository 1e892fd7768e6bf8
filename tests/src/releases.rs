//! The fixtures in `tests/releases`: what the programs of earlier releases stored.

use crate::{programs, root};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The folder of a release, which is named after its commit.
pub fn folder(release: &str) -> PathBuf {
    root().join("tests/releases").join(release)
}

/// Unpacks the fixture of a release into an existing folder; `tests/README.md` lists its contents. Its specs and ledgers
/// name the base `file:///proc/self/cwd/base`, so every program must run in that folder, as those of a sandbox do.
///
/// # Panics
/// If the release has no fixture, or the files cannot be written.
pub fn unpack(release: &str, into: &Path) {
    let mut tar = Command::new("tar");
    tar.args(["--no-same-owner", "-xzf"])
        .arg(folder(release).join("fixture.tar.gz"))
        .current_dir(into);
    programs::run(&mut tar).ok();
}
