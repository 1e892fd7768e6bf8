//! An import keeps near-duplicates in one split and in one group.

use crate::data_support::sources::options;
use crate::data_support::{jpeg, png, write};
use image::RgbImage;
use image::imageops::{FilterType, brighten, crop_imm, resize};
use imgcalc_data::import::Options;
use imgcalc_data::{Base, dataset};
use imgcalc_shared::dataset::{DIVIDED_GROUP, Manifest};
use imgcalc_shared::random::Random;
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;

/// Writes up to four versions of each scene, named `SCENE-VERSION`.
pub fn draw(folder: &Path, scenes: Range<u64>, versions: Range<usize>) {
    for scene in scenes {
        let mut random = Random::new(scene, "scene");
        let coarse = RgbImage::from_fn(8, 8, |_, _| [30 + random.below(180) as u8; 3].into());
        let wide = resize(&coarse, 50, 50, FilterType::Triangle);
        let frame = |shift| crop_imm(&wide, shift, shift, 48, 48).to_image();
        for version in versions.clone() {
            let (extension, file) = match version {
                0 => ("png", png(&frame(0))),
                1 => ("jpg", jpeg(&brighten(&frame(0), 8))),
                2 => ("png", png(&resize(&frame(0), 60, 60, FilterType::CatmullRom))),
                _ => ("png", png(&frame(2))),
            };
            write(&folder.join(format!("{scene}-{version}.{extension}")), &file);
        }
    }
}

/// The options of `find`.
pub fn sample(folder: &Path, words: &str) -> Options {
    let mut options = options(folder, words);
    options.labels.none = true;
    options.sample = Some(100);
    options
}

pub fn import(base: &Base, options: &Options) -> Manifest {
    imgcalc_data::import(base, options, &()).unwrap().manifest
}

pub fn scenes_of_splits(base: &Base, manifest: &Manifest) -> [BTreeSet<u64>; 3] {
    let names = dataset::load_image_names(base, manifest).unwrap().unwrap();
    let scene = |image: u32| {
        names[image as usize]
            .rsplit(['/', '-'])
            .nth(1)
            .unwrap()
            .parse()
            .unwrap()
    };
    manifest
        .subset(manifest.splits)
        .map(|images| images.map(scene).collect())
}

fn groups(base: &Base, manifest: &Manifest) -> usize {
    let bytes = base.get_verified(manifest.groups.as_ref().unwrap()).unwrap();
    bytes.chunks(4).collect::<BTreeSet<_>>().len()
}

pub fn says(manifest: &Manifest, words: &str) -> bool {
    manifest.notes.iter().any(|note| note.to_string().contains(words))
}

#[test]
fn only_near_duplicates_change_a_dataset_and_the_former_one_is_kept() {
    let folder = tempfile::tempdir().unwrap();
    let base = Base::open("memory://").unwrap();
    let options = sample(folder.path(), "");
    let plain = Options {
        sample: None,
        ..options.clone()
    };
    let mut ungrouped = plain.clone();
    ungrouped.labels.group_column = Some("none".into());
    draw(folder.path(), 0..10, 0..1);
    assert_eq!(import(&base, &ungrouped), import(&base, &options));

    draw(folder.path(), 0..10, 1..4);
    let former = import(&base, &ungrouped);
    let [train, validation, _] = scenes_of_splits(&base, &former);
    assert!(former.groups.is_none() && !train.is_disjoint(&validation));
    let outcome = imgcalc_data::import::run(&base, &options, &()).unwrap();
    let manifest = outcome.imported.manifest;
    assert_eq!(outcome.replaced.unwrap().images, 40);
    assert_eq!(
        scenes_of_splits(&base, &manifest).map(|scenes| scenes.len()),
        [8, 2, 0]
    );
    assert_eq!((manifest.near_duplicates(), groups(&base, &manifest)), (30, 10));
    assert!(says(&manifest, "in 10 groups: 30") && !manifest.has_named_groups());
    assert_eq!(import(&Base::open("memory://").unwrap(), &plain), manifest);
}

#[test]
fn a_model_s_test_has_its_share_of_a_very_large_group() {
    for [learned, tested] in [["a", "b"], ["train", "test"]] {
        let folder = tempfile::tempdir().unwrap();
        let base = Base::open("memory://").unwrap();
        draw(&folder.path().join(learned), 1..13, 0..2);
        draw(&folder.path().join(tested), 13..25, 0..2);
        for day in 0..48 {
            let of_day = folder
                .path()
                .join([learned, tested][day % 2])
                .join(format!("day{day}"));
            draw(&of_day, 0..1, 0..1);
            // An exact copy of a training image is never tested.
            let mut frame = image::open(of_day.join("0-0.png")).unwrap().into_rgb8();
            frame[(day as u32, 0)][0] += 1;
            write(&of_day.join("0-0.png"), &png(&frame));
        }
        let mut options = sample(folder.path(), "");
        options.originals = true;
        options.keeps_splits = true;
        options.split = "50/50".parse().unwrap();
        let manifest = import(&base, &options);
        let last = if manifest.splits.test > 0 { 2 } else { 1 };
        let scenes = scenes_of_splits(&base, &manifest);
        assert_eq!(&scenes[0] & &scenes[last], [0].into());
        let numbers = base.get_verified(manifest.groups.as_ref().unwrap()).unwrap();
        let of_test = numbers.rchunks(4).take(48);
        let divided = of_test
            .filter(|number| *number == DIVIDED_GROUP.to_le_bytes())
            .count();
        assert!(
            (16..=32).contains(&divided) && says(&manifest, "the test covers them: 48"),
            "{divided}"
        );
    }
}

#[test]
fn near_duplicates_merge_named_groups() {
    let folder = tempfile::tempdir().unwrap();
    let base = Base::open("memory://").unwrap();
    draw(folder.path(), 0..8, 0..1);
    draw(folder.path(), 0..1, 1..2);
    let rows: Vec<String> = (0..8)
        .map(|scene| format!("{scene}-0.png,c{},p{}\n", scene % 2, scene / 2))
        .collect();
    let table = format!("file,label,who\n0-1.jpg,c0,p3\n{}", rows.concat());
    write(&folder.path().join("all.csv"), table.as_bytes());
    let mut options = options(folder.path(), "group-column=who");
    options.originals = true;
    let manifest = import(&base, &options);
    assert_eq!((manifest.near_duplicates(), groups(&base, &manifest)), (1, 3));
    assert!(manifest.has_named_groups());
    assert!(scenes_of_splits(&base, &manifest)[0].is_superset(&[0, 1, 6, 7].into()));
}

#[test]
fn seen_test_images_are_left_out_or_else_prove_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let base = Base::open("memory://").unwrap();
    let options = sample(folder.path(), "keep-splits=unlabelled");
    draw(&folder.path().join("train"), 0..5, 0..1);
    draw(&folder.path().join("test"), 3..5, 1..2);
    let manifest = import(&base, &options);
    assert_eq!((manifest.splits.test, groups(&base, &manifest)), (2, 1));

    draw(&folder.path().join("test"), 5..7, 0..2);
    let manifest = import(&base, &options);
    assert_eq!(scenes_of_splits(&base, &manifest)[2], BTreeSet::from([5, 6]));
    assert_eq!((manifest.near_duplicates(), groups(&base, &manifest)), (2, 7));
    assert!(says(&manifest, "test/3-1.jpg ≈ train/3-0.png"));
}

#[test]
fn one_group_still_fills_the_splits_and_warns_every_time() {
    let folder = tempfile::tempdir().unwrap();
    let base = Base::open("memory://").unwrap();
    draw(folder.path(), 0..1, 0..4);
    for decoded in [4, 0] {
        let imported = imgcalc_data::import(&base, &sample(folder.path(), ""), &()).unwrap();
        assert_eq!(
            (imported.decoded, imported.manifest.splits.validation),
            (decoded, 1)
        );
        assert!(
            imported
                .warnings
                .iter()
                .any(|note| note.what.contains("nothing can be proved"))
        );
    }
}

#[test]
fn a_plain_import_leaves_out_what_leaks_between_the_source_s_own_splits() {
    let folder = tempfile::tempdir().unwrap();
    let base = Base::open("memory://").unwrap();
    for (split, scenes, version) in [
        ("train", 0..6, 0),
        ("val", 5..9, 1),
        ("test", 8..12, 2),
        ("test", 0..1, 1),
    ] {
        draw(&folder.path().join(split), scenes, version..version + 1);
    }
    let mut plain = Options {
        sample: None,
        ..sample(folder.path(), "")
    };
    plain.split = "80/20".parse().unwrap();
    let manifest = import(&base, &plain);
    let expected = [0..6, 6..9, 9..12].map(BTreeSet::from_iter);
    assert_eq!(scenes_of_splits(&base, &manifest), expected);
    assert!(says(&manifest, "val/5-1.jpg ≈ train/5-0.png") && says(&manifest, "not in the dataset: 3"));

    plain.labels.group_column = Some("none".into());
    assert_eq!(import(&base, &plain).splits.total(), 15);
}
