//! The images of an earlier dataset decide where their near-duplicates in a new source go.

use crate::data_near_duplicates::{draw, import, sample, says, scenes_of_splits};
use imgcalc_data::Base;
use imgcalc_data::import::{EarlierImages, Options, Role, already_imported};
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::Size;
use std::collections::BTreeSet;
use std::path::Path;

fn options(folder: &Path, words: &str) -> Options {
    Options {
        size: Some(Size {
            height: 32,
            width: 48,
        }),
        split: "60/20/20".parse().unwrap(),
        ..sample(folder, words)
    }
}

fn in_their_splits(base: &Base, dataset: &Manifest) -> Vec<EarlierImages> {
    let runs = dataset
        .subset(dataset.splits)
        .into_iter()
        .zip([Role::Train, Role::Validation, Role::Test]);
    vec![EarlierImages {
        base: base.clone(),
        dataset: dataset.clone(),
        runs: runs.collect(),
    }]
}

#[test]
fn earlier_images_keep_their_splits_under_other_names_sizes_and_fits() {
    let base = Base::open("memory://").unwrap();
    let [old, new] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    draw(old.path(), 0..40, 0..1);
    draw(new.path(), 0..60, 1..3);
    let first = import(&base, &options(old.path(), "fit=crop"));
    let before = scenes_of_splits(&base, &first);

    let mut options = options(new.path(), "seed=7");
    let unaware = scenes_of_splits(&base, &import(&base, &options));
    assert!(!unaware[2].is_disjoint(&before[0]));
    options.earlier = in_their_splits(&base, &first);
    assert_eq!(already_imported(&base, &options).unwrap(), None);
    let second = import(&base, &options);
    assert_eq!(already_imported(&base, &options).unwrap(), Some(second.digest));
    assert_eq!(second.splits.total(), 120);
    for (before, after) in before.iter().zip(scenes_of_splits(&base, &second)) {
        assert_eq!(*before, BTreeSet::from_iter(after.range(..40).copied()));
        assert!(after.len() > before.len());
    }
    assert!(
        says(&second, "has learned from, and that stay training images: 48"),
        "{:?}",
        second.notes
    );
}

#[test]
fn learned_images_are_left_out_of_the_sources_own_test_split() {
    let base = Base::open("memory://").unwrap();
    let [old, new] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    draw(old.path(), 0..20, 0..1);
    let first = import(&base, &options(old.path(), ""));
    let [learned, chosen, tested] = scenes_of_splits(&base, &first);
    for (class, scenes) in [("a", 100..110), ("b", 110..120)] {
        draw(&new.path().join("train").join(class), scenes, 0..1);
    }
    draw(&new.path().join("test/a"), 0..20, 1..2);
    let mut options = Options {
        split: "80/20".parse().unwrap(),
        earlier: in_their_splits(&base, &first),
        ..options(new.path(), "")
    };
    options.labels.none = false;
    let second = import(&base, &options);
    assert_eq!(scenes_of_splits(&base, &second)[2], tested);
    let count = learned.len() + chosen.len();
    assert!(
        says(&second, &format!("the earlier search has used them: {count}")),
        "{:?}",
        second.notes
    );

    options.earlier[0].runs = vec![(0..20, Role::Train)];
    let why = imgcalc_data::import(&base, &options, &())
        .unwrap_err()
        .to_string();
    assert!(why.contains("add new images"), "{why}");
}

#[test]
fn unlabelled_images_are_all_for_training_and_resemble_no_held_out_image() {
    let base = Base::open("memory://").unwrap();
    let [labelled, unlabelled] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    draw(labelled.path(), 0..20, 0..1);
    let first = import(&base, &options(labelled.path(), ""));
    let [train, ..] = scenes_of_splits(&base, &first);
    // Their own folders mean nothing.
    draw(&unlabelled.path().join("train/a"), 0..25, 1..3);
    draw(&unlabelled.path().join("test/b"), 25..30, 1..3);
    let options = Options {
        name: "more".into(),
        ..sample(unlabelled.path(), "")
    };
    let second = import(&base, &options.unlabelled_beside(&base, first.clone()));
    assert_eq!(
        (second.size, second.splits.train),
        (first.size, second.splits.total())
    );
    assert_eq!(
        scenes_of_splits(&base, &second)[0],
        train.into_iter().chain(20..30).collect()
    );
    assert!(
        says(&second, "a validation or test image is a near-duplicate: 16"),
        "{:?}",
        second.notes
    );
}
