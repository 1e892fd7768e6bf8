//! Keeps the result of a conversion as private as its source.

use anyhow::Context;
use imgcalc_program::{arguments, printable_path};
use std::fs::DirBuilder;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::Path;

/// Creates the folder `out`, unless it exists or either is in an object store. The group and the others get in only if they can read
/// `source`.
pub(super) fn create_like(source: &str, out: &str) -> anyhow::Result<()> {
    let (Ok(source), Ok(out)) = (arguments::local(source), arguments::local(out)) else {
        return Ok(());
    };
    let has = |path: &Path, bits: u32| path.metadata().is_ok_and(|found| found.mode() & bits != 0);
    let may_read = |class: u32| {
        has(&source, 0o444 & class) && source.ancestors().skip(1).all(|above| has(above, 0o111 & class))
    };
    // A member of the group may get through a folder as one of the others.
    let mode = 0o700 | (0o070 * u32::from(may_read(0o077))) | (0o007 * u32::from(may_read(0o007)));
    if mode == 0o777 || out.exists() {
        return Ok(());
    }
    let made = out
        .parent()
        .map_or(Ok(()), std::fs::create_dir_all)
        .and_then(|()| DirBuilder::new().recursive(true).mode(mode).create(&out));
    made.with_context(|| format!("cannot create {}", printable_path(&out)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn others_get_into_the_result_only_if_they_can_read_the_source() {
        let top = tempfile::tempdir_in("/tmp").unwrap();
        let source = top.path().join("source");
        std::fs::create_dir(&source).unwrap();
        for (above, own, denied) in [
            (0o755, 0o700, 0o077),
            (0o700, 0o755, 0o077),
            (0o755, 0o750, 0o007),
        ] {
            std::fs::set_permissions(&top, PermissionsExt::from_mode(above)).unwrap();
            std::fs::set_permissions(&source, PermissionsExt::from_mode(own)).unwrap();
            let out = top.path().join(format!("{above}-{own}/out"));
            create_like(source.to_str().unwrap(), out.to_str().unwrap()).unwrap();
            let usual = out.parent().unwrap().metadata().unwrap().mode();
            assert_eq!(out.metadata().unwrap().mode(), usual & !denied);
        }
    }
}
