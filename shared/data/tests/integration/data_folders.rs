//! Importing real-world folder layouts: splits, classes and tables are recognised, and the summary reports what was
//! assumed.

use crate::data_support::*;
use imgcalc_data::import::Options;
use imgcalc_data::{Base, dataset};
use imgcalc_shared::dataset::Splits;
use std::path::Path;

fn base() -> Base {
    Base::open("memory://").unwrap()
}

/// Fills folders with distinct images, as specified by a string like `3 cat, 5 dog`. Folders with the same
/// name get different images, because they depend on the whole path.
fn write_folders(root: &Path, folders: &str) {
    for folder in folders.split(", ") {
        let (count, folder) = folder.split_once(' ').unwrap();
        std::fs::create_dir_all(root.join(folder)).unwrap();
        for number in 0..count.parse::<u32>().unwrap() {
            let name = format!("{folder}/{number}.png");
            write(&root.join(&name), &png(&noise(&name, 9, 9)));
        }
    }
}

/// A summary of an import: its classes, its splits, and the text of each note.
fn summary(source: &Path) -> (String, [u32; 3], Vec<String>) {
    let manifest = import(&base(), source, |options| options.size = size(8, 8)).unwrap();
    let Splits {
        train,
        validation,
        test,
    } = manifest.splits;
    let notes = manifest.notes.iter().map(|note| note.to_string());
    (
        manifest.classes.join(" "),
        [train, validation, test],
        notes.collect(),
    )
}

#[test]
fn folders_are_imported_as_found_in_practice() {
    for (folders, classes, splits, notes) in [
        ("10 cat, 10 dog", "cat dog", [16, 4, 0], &[][..]),
        (
            "5 10, 5 9, 5 007",
            "007 9 10",
            [12, 3, 0],
            &[
                "numbers that get another label (--class-order 0,1,2,… keeps them): 7 is 0, 9 is 1, 10 is 2",
                "classes with other labels than in torchvision's ImageFolder (--class-order alphabetical gives those): 9, 10",
            ],
        ),
        (
            "10 train/cat, 10 train/dog, 3 val/cat, 3 val/dog, 2 test/cat, 2 test/dog",
            "cat dog",
            [20, 6, 4],
            &["splits are taken from the folders: test, train, val"],
        ),
        (
            "10 images/Training/cat, 10 images/Training/dog, 3 images/TEST/cat",
            "cat dog",
            [16, 4, 3],
            &[
                "splits are taken from the folders: TEST, Training",
                "classes are the folders in: images",
                "classes without test images: dog",
            ],
        ),
        (
            "10 pets/pets/cat, 10 pets/pets/dog/old, 0 pets/pets/wolf",
            "cat dog",
            [16, 4, 0],
            &[
                "classes are the folders in: pets/pets",
                "folders without images: pets/pets/wolf",
            ],
        ),
        (
            "5 Cat, 5 cat, 5 caf\u{e9}, 5 cafe\u{301}, 5 dog",
            "Cat cafe\u{301} caf\u{e9} cat dog",
            [20, 5, 0],
            &["classes whose names look alike: 4, such as Cat, cafe\u{301}, caf\u{e9}"],
        ),
        (
            "9 cat\u{1b}[31m, 9 __MACOSX/cat, 9 @eaDir, 9 .ipynb_checkpoints, 9 $RECYCLE.BIN, 9 dog",
            "cat\\u{1b}[31m dog",
            [14, 4, 0],
            &[],
        ),
    ] {
        let folder = tempfile::tempdir().unwrap();
        write_folders(folder.path(), folders);
        let expected = (
            classes.to_string(),
            splits,
            Vec::from_iter(notes.iter().map(|note| note.to_string())),
        );
        assert_eq!(summary(folder.path()), expected, "{folders}");
    }
}

#[test]
fn links_are_followed_and_those_that_lead_nowhere_are_named() {
    let folder = tempfile::tempdir().unwrap();
    write_folders(folder.path(), "9 disk/cat, 9 pets/dog, 9 pets/fox");
    let pets = folder.path().join("pets");
    let link = |target: &str, name: &str| std::os::unix::fs::symlink(target, pets.join(name)).unwrap();
    link("../disk/cat", "cat");
    link("../../disk/cat/1.png", "dog/cat.png");
    link("../missing", "dog/gone.png");
    link("gone", "wolf");
    link("..", "fox/round");
    link("itself", "dog/itself");
    let manifest = import(&base(), &pets, |options| options.size = size(8, 8)).unwrap();
    assert_eq!(
        (manifest.classes.join(" "), manifest.splits.total()),
        ("cat dog fox".into(), 28)
    );
    let skipped = manifest
        .skipped
        .iter()
        .map(|skipped| format!("{}: {}", skipped.name, skipped.reason));
    let skipped = skipped.collect::<Vec<_>>().join("\n");
    assert_eq!(skipped.lines().count(), 4, "{skipped}");
    for expected in [
        "dog/gone.png: it is a link to ../missing, which does not exist",
        "dog/itself: it is a link to itself: ",
        "fox/round: it is a link to a folder that holds it",
        "wolf: it is a link to gone, which does not exist",
    ] {
        assert!(skipped.contains(expected), "{expected}\n{skipped}");
    }
    // The same picture in two classes.
    let mut notes = manifest.notes.iter().map(|note| note.to_string());
    assert!(notes.any(|note| note == "copies in another class: dog/cat.png = cat/1.png"));
}

#[test]
fn tables_give_the_classes_of_images_in_one_folder() {
    let quoted =
        "name;klasse\n\"0\";\"Bär; groß\"\n1;\"Bär; groß\"\n2;\"Bär; groß\"\n3;dog\n4;dog\n5;dog\n9;dog";
    for (table, classes, notes) in [
        (
            "0.png,\n0.png,cat\n1.png,cat\n2.png,cat\n3.png,dog\n4.png,dog\n5.png,dog\n5.png,",
            "cat dog",
            1,
        ),
        (
            "\u{feff}id\tlabel\r\n0\tcat\r\n1\tcat\r\n2\tcat\r\n3\tdog\r\n4\tdog\r\n5\tdog\r\n",
            "cat dog",
            1,
        ),
        (
            "size,class,file\n7,b,photos\\0.PNG\n7,b,photos/1.png\n7,b,./2.png\n7,a,3\n7,a,4\n7,a,5",
            "a b",
            1,
        ),
        (quoted, "Bär; groß dog", 2),
    ] {
        let folder = tempfile::tempdir().unwrap();
        write_folders(folder.path(), "6 photos");
        write(&folder.path().join("labels.csv"), table.as_bytes());
        let (found, splits, found_notes) = summary(folder.path());
        assert_eq!((found.as_str(), splits.iter().sum()), (classes, 6), "{table}");
        assert!(
            found_notes.len() > notes && found_notes[0].starts_with("columns: files from"),
            "{found_notes:?}"
        );
        assert_eq!(found_notes.last().unwrap(), "classes are read from: labels.csv");
    }
    // Only the training images have classes, and the sample submission is ignored. The test images are left out.
    let folder = tempfile::tempdir().unwrap();
    write_folders(folder.path(), "6 train, 3 test");
    write(
        &folder.path().join("train.csv"),
        b"id,label\n0,1\n1,0\n2,1\n3,0\n4,0\n5,1",
    );
    write(
        &folder.path().join("sample_submission.csv"),
        b"id,label\n0,0\n1,0\n2,0",
    );
    write(&folder.path().join("test.csv"), b"\xFF\xFE0\0,\0");
    let manifest = import(&base(), folder.path(), |options| options.size = size(8, 8)).unwrap();
    assert_eq!((manifest.splits.total(), manifest.skipped_count), (6, 3));
    assert_eq!(manifest.skipped[0].reason, "it is not listed in train.csv");
    assert_eq!(manifest.notes[0].examples, ["sample_submission.csv", "test.csv"]);
}

#[test]
fn copies_are_in_one_split_and_every_class_is_trained_on() {
    let folder = tempfile::tempdir().unwrap();
    write_folders(folder.path(), "25 cat, 25 dog, 2 ant, 1 bee, 3 cow");
    for class in ["cat", "dog"] {
        for number in 0..25 {
            let file = folder.path().join(class).join(format!("{number}.png"));
            std::fs::copy(&file, file.with_extension("copy.png")).unwrap();
        }
    }
    let base = base();
    // This holds for any seed.
    for change in [
        |options: &mut Options| options.size = size(8, 8),
        |options: &mut Options| (options.size, options.seed) = (size(8, 8), 7),
    ] {
        let manifest = import(&base, folder.path(), change).unwrap();
        assert_eq!(manifest.splits.total(), 106);
        let pictures = dataset::load_pictures(&base, &manifest, 0..106).unwrap();
        let pictures: Vec<Vec<u8>> = pictures.into_iter().map(|picture| picture.samples).collect();
        let (train, rest) = pictures.split_at(manifest.splits.train as usize);
        assert!(rest.iter().all(|picture| !train.contains(picture)));
        let labels = dataset::load_labels(&base, &manifest).unwrap();
        let (train, rest) = labels.split_at(train.len());
        assert!((0..5).all(|label| train.contains(&label)));
        // Cats, cows and dogs.
        assert!([2, 3, 4].iter().all(|label| rest.contains(label)), "{rest:?}");
        assert!(
            manifest.notes[0]
                .to_string()
                .starts_with("copies of other images: 50, such as ")
        );
    }
}

#[test]
fn unusable_sources_are_refused_with_a_reason() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let refused = |expected: &str| {
        let printed = refusal(folder.path(), |_| {});
        assert!(printed.contains(expected), "{expected}: {printed}");
    };
    assert!(refusal(&path("none"), |_| {}).contains("cannot be read"));
    refused("it holds no images");
    std::fs::create_dir(path("a")).unwrap();
    refused("it holds no images");
    write(&path("1.png"), &png(&rgb(1, 9, 9)));
    refused("its images are not in class folders; make a folder for each class, or write a table labels.csv");
    assert!(refusal(&path("1.png"), |_| {}).contains("not a folder"));
    write(&path("labels.csv"), b"2.png,cat");
    refused("labels.csv names none of the images; there is no 2.png");
    write(&path("labels.csv"), b"\xFF\xFE\0\x001\0\0\0");
    refused("labels.csv has a NUL character, as UTF-32");
    write(&path("labels.csv"), b"file,age,place\n1.png,3,here");
    refused("labels.csv does not say which of `age`, `place` holds the classes");
    write(
        &path("labels.csv"),
        format!("1.png,{}", "x".repeat(1025)).as_bytes(),
    );
    refused("has 1025 bytes, but at most 1024 are allowed");
    write(&path("a/2.png"), b"x");
    std::fs::remove_file(path("labels.csv")).unwrap();
    refused("all its images are in one class, \"a\"");
    write(&path("b/3.png"), b"x");
    std::fs::remove_file(path("1.png")).unwrap();
    refused("there is no usable image (2 left out)");
    write(&path("a/4.png"), &png(&rgb(1, 9, 9)));
    write(&path("a/5.png"), &png(&rgb(2, 9, 9)));
    refused("all usable images are in one class, \"a\"");
    assert!(
        refusal(folder.path(), |options| options.name = ".a".into()).contains("`-`, starting with a letter")
    );
    assert!(refusal(folder.path(), |options| options.limit = Some(0)).contains("leaves no image"));
    for split in ["val/a", "test/b"] {
        write(&path(split).join("1.png"), &png(&rgb(1, 9, 9)));
    }
    std::fs::remove_dir_all(path("a")).unwrap();
    std::fs::remove_dir_all(path("b")).unwrap();
    refused("none to train on");
    write(&path("train/a/1.png"), &png(&rgb(2, 9, 9)));
    write(&path("train/b/1.png"), &png(&rgb(3, 9, 9)));
    write(&path("val/a/1.png"), b"x");
    refused("there is no usable image to validate on (1 left out)");
}
