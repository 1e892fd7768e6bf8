//! Finds the commit of the source: in IMGCALC_COMMIT, in the checkout, or in the file that `git archive` fills in.

use std::path::{Path, PathBuf};
use std::process::Command;

/// As in the names of releases.
const DIGITS: usize = 8;

fn main() {
    println!("cargo:rerun-if-env-changed=IMGCALC_COMMIT");
    let commit = of_variable().or_else(of_checkout).or_else(of_archive);
    let commit = commit.as_deref().unwrap_or("unknown");
    println!("cargo:rustc-env=SOURCE_COMMIT={commit}");
}

fn of_variable() -> Option<String> {
    let value = std::env::var("IMGCALC_COMMIT").ok()?;
    value.trim().lines().next().map(String::from)
}

fn of_checkout() -> Option<String> {
    let commit = shortened(&git(&["rev-parse", "HEAD"])?)?;
    watch(&git_path("HEAD")?);
    let reftable = git_path("reftable")?;
    if reftable.is_dir() {
        watch(&reftable);
    } else if let Some(branch) = git(&["symbolic-ref", "HEAD"]) {
        watch(&git_path(&branch)?);
    }
    Some(commit)
}

fn of_archive() -> Option<String> {
    shortened(include_str!("commit.txt"))
}

fn shortened(hash: &str) -> Option<String> {
    let start = hash.get(..DIGITS)?;
    start
        .bytes()
        .all(|digit| digit.is_ascii_hexdigit())
        .then(|| start.to_string())
}

/// A packed branch has no file until its next commit, and cargo takes a missing file for a changed one on every build. So its
/// folder is watched instead.
fn watch(path: &Path) {
    if let Some(existing) = path.ancestors().find(|path| path.exists()) {
        println!("cargo:rerun-if-changed={}", existing.display());
    }
}

fn git_path(name: &str) -> Option<PathBuf> {
    git(&["rev-parse", "--git-path", name]).map(PathBuf::from)
}

/// Names the repository, because git would otherwise find any that encloses an unpacked archive. A build script runs in the
/// folder of its crate.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git")
        .arg("--git-dir=../../.git")
        .args(arguments)
        .output()
        .ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_string())
}
