//! Keeps the source and the result apart.

use anyhow::ensure;
use std::path::{Path, PathBuf};

/// An absolute path without the links in those of its folders that exist.
pub fn resolved(path: &Path) -> PathBuf {
    let below = |above: &Path| Some(above.canonicalize().ok()?.join(path.strip_prefix(above).ok()?));
    path.ancestors().find_map(below).unwrap_or(path.into())
}

/// Refuses a place whose files would be taken for the source's, or could replace them. Both are absolute paths or URLs.
pub fn check_apart(source: &str, out: &str) -> anyhow::Result<()> {
    let [source, out] = [source, out]
        .map(|place| imgcalc_program::arguments::local(place).map_or(place.into(), |path| resolved(&path)));
    ensure!(
        !out.starts_with(&source) && !source.starts_with(&out),
        "--out must be neither inside the source nor around it, because the source is never changed"
    );
    Ok(())
}
