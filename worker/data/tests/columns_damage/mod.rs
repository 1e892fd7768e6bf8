//! Errors name the damaged object, and damaged columns are rebuilt.

use super::*;
use std::fmt::Debug;

#[test]
fn every_damaged_object_is_named() {
    let base = Base::open("memory://").unwrap();
    let manifest = small_groups(&base);
    let format = format("1x1-b8-k4-q1");
    make(&base, &manifest, format, ALL).unwrap();
    let column = column::key(&manifest.digest, format, 1);
    let [pixels, of_one] = [1, 2].map(|group| manifest.images[group].key.clone());
    let labels = manifest.labels.key.clone();
    let files = manifest.jpeg_files.clone().unwrap();
    type Read<'a> = Box<dyn Fn() -> Result<(), Failure> + 'a>;
    let cases: Vec<(String, Read)> = vec![
        (
            column,
            Box::new(|| load(&base, &manifest, 4, format, 8..16).map(drop)),
        ),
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
            if !damaged.eq_ignore_ascii_case(&good) {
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
