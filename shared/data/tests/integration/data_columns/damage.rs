//! Errors name the damaged object, damaged columns are made again, and objects of a newer release are left alone.

use super::*;
use imgcalc_codec::sealed::seal;
use imgcalc_shared::envelope;
use std::fmt::Debug;

#[test]
fn every_damaged_object_is_named() {
    let base = Base::open("memory://").unwrap();
    let manifest = small_groups(&base);
    let [pixels, of_one] = [1, 2].map(|group| manifest.images[group].key.clone());
    let labels = manifest.labels.key.clone();
    let files = manifest.jpeg_files.clone().unwrap();
    type Read<'a> = Box<dyn Fn() -> Result<(), Failure> + 'a>;
    let cases: Vec<(String, Read)> = vec![
        (
            pixels,
            Box::new(|| dataset::load_pictures(&base, &manifest, 9..10).map(drop)),
        ),
        (
            of_one,
            Box::new(|| dataset::load_picture(&base, &manifest, 17).map(drop)),
        ),
        (
            labels,
            Box::new(|| dataset::load_labels(&base, &manifest).map(drop)),
        ),
        (
            files.key.clone(),
            Box::new(|| base.get_verified(&files).map(drop)),
        ),
        (
            manifest_key(&manifest.digest),
            Box::new(|| dataset::load_manifest(&base, &manifest.digest).map(drop)),
        ),
        (
            name_key("tiny"),
            Box::new(|| dataset::load_by_name(&base, "tiny").map(drop)),
        ),
    ];
    for (key, read) in &cases {
        read().unwrap();
        let good = base.get(key).unwrap().to_vec();
        let step = (good.len() / 97).max(1);
        for position in (0..good.len()).step_by(step) {
            let mut damaged = good.clone();
            damaged[position] ^= 1 << (position % 8);
            // A hex digit in a digest can change case without changing its value.
            // No checksum covers the version of an envelope.
            let is_version =
                [&b"imgcalc-manifest "[..], b"imgcalc-dataset-name "].contains(&&good[..position]);
            if !damaged.eq_ignore_ascii_case(&good) && !is_version {
                expect_named(&base, key, damaged, read);
            }
            expect_named(&base, key, good[..position].to_vec(), read);
        }
        base.put(key, good).unwrap();
        read().unwrap();
    }
}

#[test]
fn damaged_columns_are_made_again() {
    let base = Base::open("memory://").unwrap();
    let manifest = small_groups(&base);
    let format = format("1x1-b8-k4-q1");
    make(&base, &manifest, format, ALL).unwrap();
    let key = column::key(&manifest.digest, format, 2);
    let good = base.get(&key).unwrap();
    let mut damaged = good.to_vec();
    damaged[100] ^= 4;
    base.put(&key, damaged).unwrap();
    make(&base, &manifest, format, ALL).unwrap();
    assert_eq!(base.get(&key).unwrap(), good);
}

#[test]
fn columns_that_are_found_damaged_or_missing_by_a_read_are_made_again() {
    let folder = tempfile::tempdir().unwrap();
    let url = format!("file://{}", folder.path().display());
    let base = Base::open(&url).unwrap();
    let manifest = small_groups(&base);
    let format = format("1x1-b8-k4-q1");
    make(&base, &manifest, format, ALL).unwrap();
    let planes = load(&base, &manifest, 4, format, 0..30).unwrap();
    let key = column::key(&manifest.digest, format, 1);
    let good = base.get(&key).unwrap().to_vec();
    let end = good.len();
    // The name and version in the head, a chunk, the footer, and the length, checksum and version in the trailer.
    let flipped = [0, 14, 100, end - 40, end - 28, end - 20, end - 2].map(|at| {
        let mut bytes = good.clone();
        bytes[at] ^= 2;
        Some(bytes)
    });
    let other = base.get(&column::key(&manifest.digest, format, 0)).unwrap();
    let others = [
        Some(good[..end / 2].to_vec()),
        Some(Vec::new()),
        Some(other.to_vec()),
        None,
    ];
    for (case, bytes) in flipped.into_iter().chain(others).enumerate() {
        // One reader remembers the footer, and the other does not.
        for reader in [base.clone(), Base::open(&url).unwrap()] {
            let path = folder.path().join(&key);
            match &bytes {
                Some(bytes) => std::fs::write(path, bytes).unwrap(),
                None => std::fs::remove_file(path).unwrap(),
            }
            assert!(
                load(&reader, &manifest, 4, format, 0..30).unwrap() == planes,
                "case {case}"
            );
        }
        assert!(base.get(&key).unwrap() == good, "case {case}");
    }
}

#[test]
fn objects_of_a_newer_release_are_refused_as_such_and_never_replaced() {
    let base = Base::open("memory://").unwrap();
    let source = tempfile::tempdir().unwrap();
    good_folder(source.path(), 8);
    let again = || import(&base, source.path(), |options| options.size = size(32, 32));
    let manifest = again().unwrap();
    let format = format("1x1-b8-k4-q1");
    make(&base, &manifest, format, ALL).unwrap();

    let object = |key: &str| base.get(key).unwrap().to_vec();
    let column = column::key(&manifest.digest, format, 0);
    let mut columns = object(&column);
    let end = columns.len();
    (columns[14], columns[end - 2]) = (9, 9);
    let manifest_key = manifest_key(&manifest.digest);
    let mut extended = serde_json::to_value(&manifest).unwrap();
    extended["padding"] = 2.into();
    let later = |what: &str| envelope::seal(what, 2, &"anything");
    let later_binary = |key: &str| {
        let mut bytes = [&object(key)[..14], &[2, 0], &[7; 100]].concat();
        seal(&mut bytes);
        bytes
    };

    type Use<'a> = &'a dyn Fn() -> Result<(), Failure>;
    let imports: Use = &|| again().map(drop).map_err(|error| error.downcast().unwrap());
    let by_name: Use = &|| dataset::load_by_name(&base, "tiny").map(drop);
    let reads: Use = &|| load(&base, &manifest, 4, format, 0..8).map(drop);
    let makes: Use = &|| make(&base, &manifest, format, ALL).map(drop);
    let script: Use = &|| imgcalc_data::nets::script_by_name(&base, "n").map(drop);
    let weights: Use = &|| imgcalc_data::nets::weights_by_name(&base, "n").map(drop);
    let pixels = manifest.images[0].key.clone();
    let unpacks: Use = &|| pixels::read("x", &object(&pixels), 0..1).map(drop);
    let files = manifest.jpeg_files.clone().unwrap().key;
    let lists: Use = &|| imgcalc_data::files::read("x", &object(&files)).map(drop);
    let cases = [
        (column.clone(), columns.clone(), vec![reads, makes]),
        (
            manifest_key.clone(),
            later("imgcalc-manifest"),
            vec![by_name, imports],
        ),
        (
            manifest_key,
            envelope::seal("imgcalc-manifest", 1, &extended),
            vec![by_name, imports],
        ),
        (
            name_key("tiny"),
            later("imgcalc-dataset-name"),
            vec![by_name, imports],
        ),
        (
            imgcalc_shared::net::script_name_key("n"),
            later("imgcalc-script"),
            vec![script],
        ),
        (
            imgcalc_shared::net::weights_name_key("n"),
            envelope::seal("imgcalc-weights-file", 3, &"anything"),
            vec![weights],
        ),
        (pixels.clone(), later_binary(&pixels), vec![unpacks]),
        (files.clone(), later_binary(&files), vec![lists]),
    ];
    let says_newer = |message: &str| message.contains(envelope::NEWER) && !message.contains("damaged");
    for (key, newer, uses) in cases {
        let before = base.get(&key);
        base.put(&key, newer.clone()).unwrap();
        for one in uses {
            let failure = one().expect_err(&key);
            assert_eq!(failure.class, FailureClass::Storage, "{failure}");
            assert!(says_newer(&failure.message), "{failure}");
            assert!(object(&key) == newer, "{key} was replaced");
        }
        // `inspect` shows small values of any version.
        if let Err(error) = imgcalc_data::inspect(&base, &key, false, &()) {
            assert!(says_newer(&format!("{error:#}")), "{error:#}");
        }
        if let Ok(before) = before {
            base.put(&key, before).unwrap();
        }
    }
    base.put(&column, columns).unwrap();
    let found = imgcalc_data::verify(&base, "tiny", &()).unwrap();
    assert_eq!((found.newer.len(), found.damaged.len()), (1, 0));
}

fn expect_named<T: Debug>(base: &Base, key: &str, bytes: Vec<u8>, read: impl Fn() -> Result<T, Failure>) {
    let length = bytes.len();
    base.put(key, bytes).unwrap();
    let failure = read().expect_err(key);
    assert_eq!(failure.class, FailureClass::BadData);
    assert!(
        failure.message.contains(key),
        "{failure} does not name {key} ({length} bytes)"
    );
}
