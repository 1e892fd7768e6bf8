//! Archives that are joined, cut or damaged: each reader gets all images, or names what it left out.

use crate::data_support::sources::*;
use imgcalc_data::sources::containers::stream;
use imgcalc_data::sources::scan::Scan;
use std::path::Path;
use std::process::Command;

/// The files of `archives.py`, the number of images that can be read, and words from the reason for the one skipped entry.
const CASES: [(&str, usize, &str); 28] = [
    ("joined.tar", 8, ""),
    ("records.tar", 8, ""),
    ("old.tar", 8, ""),
    ("joined.tgz", 8, ""),
    ("members.tgz", 8, ""),
    ("nested.tar", 8, ""),
    ("repeated.tar", 8, "the same name"),
    ("cut.tar", 6, "it is truncated"),
    ("cut.tgz", 6, "it is truncated"),
    ("unfinished.tar", 6, "ends in many zeros"),
    ("hole.tar", 5, "zeros from byte"),
    ("headless.tar", 6, "data that is no member"),
    ("shifted.tar", 4, "data that is no member"),
    ("mixed.tar", 4, "data that is no member"),
    ("link.tar", 4, "a link"),
    ("sparse.tgz", 4, "a sparse file"),
    ("sparse.tar", 4, "a sparse file"),
    ("slash.tar", 4, "like a folder"),
    ("joined.zip", 8, ""),
    ("joined64.zip", 8, ""),
    ("nested-zip.tar", 8, ""),
    ("repeated.zip", 8, "the same name"),
    ("padded.zip", 8, ""),
    ("extras.zip", 8, ""),
    ("unlisted.zip", 7, "belong to no member"),
    ("uncounted.zip", 7, "counts fewer members"),
    ("cut-first.zip", 4, "200 bytes from byte 0"),
    ("cut-second.zip", 4, "belong to no member"),
];

/// The number of images, and the reasons for all that is skipped.
type Counts = (usize, Vec<String>);

fn imported(path: &Path) -> Result<Counts, String> {
    let found = outcome(path, "")?;
    let reasons = found.manifest.skipped.into_iter().map(|one| one.reason);
    Ok((found.samples.len(), reasons.collect()))
}

/// Checks the bytes of each image too, and those at its offset.
fn streamed(path: &Path, originals: &Path) -> Result<Counts, String> {
    let whole = std::fs::read(path).unwrap();
    let scan = Scan::of(path, None).unwrap();
    let mut count = 0;
    let end = stream::images(&scan.containers[0], true, &|_| true, &mut |image| {
        let original = std::fs::read(originals.join(&image.name[image.name.len() - "x/1.png".len()..]))?;
        assert_eq!(image.file, Some(Ok(original.clone().into())));
        assert!(
            image
                .offset
                .is_none_or(|offset| whole[offset as usize..].starts_with(&original))
        );
        count += 1;
        Ok(())
    });
    let unusable = end.map_err(|error| format!("{error:#}"))?.unusable;
    Ok((count, unusable.into_iter().map(|one| one.reason).collect()))
}

#[test]
fn both_readers_of_archives_reach_the_end_or_say_why_not() {
    let images = source("{x,y}/{1,2,3,4}.png", &[("README.md", "")]);
    let out = tempfile::tempdir().unwrap();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/oracle/archives.py");
    let mut python = Command::new("python3");
    python.arg(script).args([images.path(), out.path()]);
    assert!(python.status().unwrap().success());
    assert_eq!(out.path().read_dir().unwrap().count(), CASES.len());
    assert_none(CASES.map(|(name, expected, words)| {
        let path = out.path().join(name);
        let found = [imported(&path), streamed(&path, images.path())];
        let is_right = |(count, reasons): &Counts| {
            *count == expected
                && reasons.len() == usize::from(!words.is_empty())
                && reasons.iter().all(|reason| reason.contains(words))
        };
        let are_right = found.iter().all(|counts| counts.as_ref().is_ok_and(is_right));
        (name, (!are_right).then(|| format!("{found:?}")))
    }));
}
