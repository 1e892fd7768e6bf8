//! Keys of a dataset's columns in the base.

use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use std::ops::Range;

/// Key of the columns of a whole row group. `stored` gives the keep and quantisation factor they are stored with.
pub fn key(dataset: &Digest, stored: Format, group: u32) -> String {
    format!("{}/{stored}/rg-{group:05}", folder(dataset))
}

/// Key of the columns of these images, all in one row group. For a partial row group, the key includes the range.
pub fn key_of(manifest: &Manifest, stored: Format, images: &Range<u32>) -> String {
    let group = images.start / manifest.row_group;
    let whole = key(&manifest.digest, stored, group);
    match manifest.row_group_images(group) == *images {
        true => whole,
        false => format!("{whole}-{}-{}", images.start, images.end),
    }
}

/// Common prefix of the keys of all columns of a dataset.
pub fn folder(dataset: &Digest) -> String {
    format!("columns/{dataset}")
}

/// Parses a key into the stored format and the images. `None` if it is not the key of a column of this dataset.
pub fn parse_key(manifest: &Manifest, text: &str) -> Option<(Format, Range<u32>)> {
    let mut names = text.rsplit('/');
    let (name, stored) = (names.next()?.strip_prefix("rg-")?, names.next()?);
    let mut numbers = name.split('-').map(|number| number.parse::<u32>().ok());
    let group = numbers.next()??;
    if group as usize >= manifest.images.len() {
        return None;
    }
    let group_images = manifest.row_group_images(group);
    let images = match numbers.next() {
        None => group_images.clone(),
        Some(start) => start?..numbers.next()??,
    };
    let inside =
        group_images.start <= images.start && images.start < images.end && images.end <= group_images.end;
    let stored = stored.parse().ok()?;
    // Numbers can be written in several ways, but each key has only one valid spelling.
    (inside && key_of(manifest, stored, &images) == text).then_some((stored, images))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::column::tests::manifest;

    #[test]
    fn keys_survive_a_round_trip_and_other_strings_are_rejected() {
        let manifest = manifest(200, 16);
        let stored = "2x2-r-b16-k7-q50".parse().unwrap();
        let whole = key(&manifest.digest, stored, 12);
        assert!(whole.ends_with("/2x2-r-b16-k7-q50/rg-00012"), "{whole}");
        for (images, end) in [(192..200, ""), (192..193, "-192-193"), (195..200, "-195-200")] {
            let found = key_of(&manifest, stored, &images);
            assert_eq!(found, format!("{whole}{end}"));
            assert_eq!(parse_key(&manifest, &found), Some((stored, images)));
        }
        let other = Manifest {
            digest: Digest::of(b"e"),
            ..manifest.clone()
        };
        assert_eq!(parse_key(&other, &whole), None);
        for bad in ["", "rg-00012", "/", "1x1-b8-k8/rg-00000", "1x1-b8-k8-q1/rg-00013"] {
            let bad = format!("{}/{bad}", folder(&manifest.digest));
            assert_eq!(parse_key(&manifest, &bad), None, "{bad}");
        }
        for (from, to) in [("rg-00012", "rg-12"), ("-k7", "-k07"), ("rg-00012", "rg-+0012")] {
            assert_eq!(parse_key(&manifest, &whole.replace(from, to)), None, "{to}");
        }
        for part in [
            "-",
            "-193",
            "-192-200",
            "-191-193",
            "-199-201",
            "-195-195",
            "-196-195",
            "-195-0196",
            "-195-196-197",
        ] {
            assert_eq!(parse_key(&manifest, &format!("{whole}{part}")), None, "{part}");
        }
    }
}
