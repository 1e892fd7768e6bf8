//! Importing IDX files, the file format of the MNIST family.

use crate::data_support::*;
use flate2::Compression;
use flate2::write::GzEncoder;
use imgcalc_data::import::Options;
use imgcalc_data::{Base, Observer, Progress, dataset};
use imgcalc_shared::dataset::class_sizes;
use imgcalc_shared::task::{Failure, FailureClass};
use std::cell::Cell;
use std::io::Write;
use std::path::Path;

fn gz(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn pack(folder: &Path) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        write(
            &path.with_added_extension("gz"),
            &gz(&std::fs::read(&path).unwrap()),
        );
        std::fs::remove_file(path).unwrap();
    }
}

#[test]
fn labels_of_16_bits_carry_a_thousand_classes_and_each_class_is_divided_among_the_splits() {
    let folder = tempfile::tempdir().unwrap();
    let numbers: Vec<u8> = (0..5000_u16).flat_map(u16::to_be_bytes).collect();
    write(
        &folder.path().join("train-images-idx3-ubyte"),
        &idx(&[5000, 1, 2], &numbers),
    );
    let labels: Vec<u8> = (0..5000_u16)
        .flat_map(|image| (image % 1000).to_be_bytes())
        .collect();
    let mut labels = idx(&[5000], &labels);
    labels[2] = 0x0B;
    let path = folder.path().join("train-labels-idx1-ubyte");
    write(&path, &labels);
    let base = Base::open("memory://").unwrap();
    let manifest = import(&base, folder.path(), |_| {}).unwrap();
    assert_eq!((manifest.classes.len(), manifest.splits.train), (1000, 4000));
    let mut validation = dataset::load_labels(&base, &manifest).unwrap().split_off(4000);
    validation.sort_unstable();
    assert_eq!(validation, (0..1000).collect::<Vec<u16>>());

    labels[8] = 0xFF;
    write(&path, &labels);
    assert!(refusal(folder.path(), |_| {}).contains("negative label"));
}

#[test]
fn the_first_images_of_each_divided_split_have_the_classes_in_proportion() {
    let folder = tempfile::tempdir().unwrap();
    let numbers: Vec<u8> = (0..20_000_u16).flat_map(u16::to_be_bytes).collect();
    write(
        &folder.path().join("train-images-idx3-ubyte"),
        &idx(&[20_000, 1, 2], &numbers),
    );
    // Half of the images are in class 0, and a tenth in each of five others.
    let labels: Vec<u8> = (0..20_000_u32)
        .map(|image| (image % 10).saturating_sub(4) as u8)
        .collect();
    write(
        &folder.path().join("train-labels-idx1-ubyte"),
        &idx(&[20_000], &labels),
    );
    let base = Base::open("memory://").unwrap();
    let manifest = import(&base, folder.path(), |options| {
        options.split = "60/20/20".parse().unwrap()
    })
    .unwrap();
    let labels = dataset::load_labels(&base, &manifest).unwrap();
    for start in [12_000, 16_000] {
        assert_eq!(class_sizes(&labels[start..start + 60]), [30, 6, 6, 6, 6, 6]);
    }
}

#[test]
fn training_images_are_split_and_test_images_stay_separate() {
    let folder = tempfile::tempdir().unwrap();
    idx_folder(folder.path(), 100, 30);
    let base = Base::open("memory://").unwrap();
    let manifest = import(&base, folder.path(), |_| {}).unwrap();
    assert_eq!(
        (
            manifest.splits.train,
            manifest.splits.validation,
            manifest.splits.test
        ),
        (80, 20, 30)
    );
    assert_eq!(
        (manifest.size.height, manifest.size.width, manifest.channels),
        (32, 32, 1)
    );
    assert_eq!(manifest.classes, ["0", "1", "2"]);
    assert_eq!(manifest.jpeg_files, None);
    // Surrounded by zeros, unchanged inside.
    let labels = dataset::load_labels(&base, &manifest).unwrap();
    for (picture, label) in dataset::load_pictures(&base, &manifest, 0..130)
        .unwrap()
        .iter()
        .zip(labels)
    {
        let pixel = |x: usize, y: usize| picture.samples[y * 32 + x];
        assert!((0..32).all(|i| [pixel(i, 1), pixel(i, 30), pixel(1, i), pixel(30, i)] == [0; 4]));
        let number = (0..100)
            .find(|number| pixel(2, 2) == (number * 7 + number * 784 % 251) as u8)
            .unwrap();
        assert_eq!(pixel(29, 29), (number * 7 + (number * 784 + 783) % 251) as u8);
        assert_eq!(u32::from(label), number % 3);
    }
}

#[test]
fn gzip_makes_no_difference() {
    let folder = tempfile::tempdir().unwrap();
    idx_folder(folder.path(), 50, 10);
    let digest = || {
        let base = Base::open("memory://").unwrap();
        import(&base, folder.path(), |_| {}).unwrap().digest
    };
    let plain = digest();
    pack(folder.path());
    assert_eq!(digest(), plain);
}

#[test]
fn size_colour_classes_and_limit_are_options() {
    let folder = tempfile::tempdir().unwrap();
    idx_folder(folder.path(), 50, 10);
    let base = Base::open("memory://").unwrap();
    let manifest = import(&base, folder.path(), |options| {
        options.size = size(16, 40);
        options.grey = Some(false);
        options.classes = vec!["a".into(), "b".into(), "c".into()];
        options.limit = Some(20);
    })
    .unwrap();
    assert_eq!(
        (manifest.size.height, manifest.size.width, manifest.channels),
        (16, 40, 3)
    );
    assert_eq!(manifest.classes, ["a", "b", "c"]);
    assert_eq!(
        (
            manifest.splits.train,
            manifest.splits.validation,
            manifest.splits.test
        ),
        (16, 4, 10)
    );
    assert!(
        refusal(folder.path(), |options| options.classes =
            vec!["a".into(), "b".into()])
        .contains("label 2")
    );
    assert!(
        refusal(folder.path(), |options| options.split =
            "70/20/10".parse().unwrap())
        .contains("test images of its own")
    );
    std::fs::remove_file(folder.path().join("t10k-images-idx3-ubyte")).unwrap();
    let manifest = import(&base, folder.path(), |options| {
        options.split = "70/20/10".parse().unwrap()
    })
    .unwrap();
    assert_eq!(
        (
            manifest.splits.train,
            manifest.splits.validation,
            manifest.splits.test
        ),
        (35, 10, 5)
    );
}

#[test]
fn damaged_files_are_refused_by_name_with_the_reason() {
    let folder = tempfile::tempdir().unwrap();
    idx_folder(folder.path(), 20, 5);
    let images = folder.path().join("train-images-idx3-ubyte");
    let labels = folder.path().join("train-labels-idx1-ubyte");
    let (good_images, good_labels) = (std::fs::read(&images).unwrap(), std::fs::read(&labels).unwrap());
    let expect = |path: &Path, bytes: &[u8], good: &[u8], reason: &str| {
        write(path, bytes);
        let error = refusal(folder.path(), |_| {});
        write(path, good);
        let name = path.file_name().unwrap().to_str().unwrap();
        assert!(error.contains(name) && error.contains(reason), "{error}");
    };
    expect(&images, &good_images[..10], &good_images, "header is incomplete");
    expect(&images, b"", &good_images, "header is incomplete");
    expect(
        &images,
        &good_images[..500],
        &good_images,
        "truncated: 484 of 15680 bytes",
    );
    expect(
        &images,
        &[&good_images[..], &[0]].concat(),
        &good_images,
        "extra bytes after",
    );
    expect(&images, &good_labels, &good_images, "magic number is 0x00000801");
    expect(&labels, &good_images, &good_labels, "magic number is 0x00000803");
    expect(&labels, &idx(&[19], &[0; 19]), &good_labels, "holds 19 labels");
    expect(&images, &idx(&[0, 28, 28], &[]), &good_images, "empty");
    expect(
        &images,
        &idx(&[1, 0, 28], &[]),
        &good_images,
        "dimensions [0, 28]",
    );
    expect(
        &images,
        &gz(&idx(&[u32::MAX, 4096, 4096], &[1; 100])),
        &good_images,
        "at most",
    );
    // Memory is only allocated for bytes that exist, whatever the header claims.
    expect(
        &images,
        &gz(&idx(&[5_000_000, 28, 28], &[1; 100])),
        &good_images,
        "truncated: 100 of",
    );
    let packed = gz(&good_images);
    expect(&images, &packed[..packed.len() / 2], &good_images, "truncated");
    expect(&images, &packed[..packed.len() - 4], &good_images, "truncated");
    let mut flipped = packed.clone();
    let crc = flipped.len() - 6;
    flipped[crc] ^= 1;
    expect(&images, &flipped, &good_images, "damaged");

    std::fs::remove_file(&labels).unwrap();
    assert!(refusal(folder.path(), |_| {}).contains("no labels for"));
    write(&labels, &good_labels);
    expect(&images, b"<!DOCTYPE html>", &good_images, "it is a web page");
    expect(&images, &gz(b"\n<html>"), &good_images, "it is a web page");
    expect(&images, b"version https://git-lfs", &good_images, "git lfs pull");
    write(&folder.path().join("my-train-labels-idx1-ubyte"), &good_labels);
    import(&Base::open("memory://").unwrap(), folder.path(), |_| {}).unwrap();
    write(&folder.path().join("train-images-idx3-ubyte-2"), &good_images);
    assert!(refusal(folder.path(), |_| {}).contains("keep only one of them"));
}

/// Puts an EMNIST dataset with this many letters into a folder, compressed and uncompressed. Labels begin at 1.
fn emnist(folder: &Path, name: &str, letters: u8) {
    let count = u32::from(letters) * 5;
    let pixels: Vec<u8> = (0..count * 64).map(|i| (i / 64 * 3 + i % 61) as u8).collect();
    let labels: Vec<u8> = (0..count).map(|i| (i % u32::from(letters)) as u8 + 1).collect();
    for (part, file) in [
        ("train-images-idx3-ubyte", idx(&[count, 8, 8], &pixels)),
        ("train-labels-idx1-ubyte", idx(&[count], &labels)),
    ] {
        let path = folder.join(format!("emnist-{name}-{part}"));
        write(&path, &file);
        write(&path.with_added_extension("gz"), &gz(&file));
    }
}

#[test]
fn folders_of_torchvision_and_emnist_are_imported() {
    let folder = tempfile::tempdir().unwrap();
    let base = Base::open("memory://").unwrap();
    emnist(&folder.path().join("EMNIST/raw"), "letters", 26);
    let manifest = import(&base, folder.path(), |options| {
        options.classes = ('A'..='Z').map(String::from).collect();
    })
    .unwrap();
    assert_eq!(manifest.classes.concat(), "ABCDEFGHIJKLMNOPQRSTUVWXYZ");
    let notes: Vec<String> = manifest.notes.iter().map(|note| note.to_string()).collect();
    assert_eq!(
        notes,
        [
            "files are read from: EMNIST/raw",
            "classes left out, because no imported image has them: 0"
        ]
    );
    let labels = dataset::load_labels(&base, &manifest).unwrap();
    assert_eq!((labels.iter().min(), labels.iter().max()), (Some(&0), Some(&25)));
    let raw = folder.path().join("EMNIST");
    assert_eq!(import(&base, &raw, |_| {}).unwrap().classes[..2], ["1", "2"]);
    assert!(refusal(&raw, |options| options.classes = vec!["A".into()]).contains("from 1 to 26"));

    emnist(&folder.path().join("EMNIST/raw"), "few", 3);
    let printed = refusal(folder.path(), |_| {});
    assert!(
        printed.contains(r#""emnist-few", "emnist-letters"; choose one with `--prefix`"#),
        "{printed}"
    );
    let printed = refusal(folder.path(), |options| options.prefix = Some("few".into()));
    assert!(
        printed.contains(r#"its prefixes are "emnist-few", "emnist-letters""#),
        "{printed}"
    );
    let few = import(&base, folder.path(), |options| {
        options.prefix = Some("emnist-few".into())
    });
    assert_eq!(few.unwrap().classes, ["1", "2", "3"]);
    idx_folder(&raw.join("raw"), 20, 5);
    assert!(refusal(folder.path(), |_| {}).contains(r#"with the prefixes "", "emnist-few""#));
    let plain = import(&base, folder.path(), |options| {
        options.prefix = Some(String::new())
    });
    assert_eq!(plain.unwrap().classes, ["0", "1", "2"]);
    emnist(&folder.path().join("MNIST/raw"), "letters", 26);
    assert!(refusal(folder.path(), |_| {}).contains("import one of these folders"));
}

#[test]
fn a_stopped_import_fails_as_pre_empted_and_is_resumed() {
    struct Impatient(Cell<bool>);
    impl Observer for Impatient {
        fn progress(&self, progress: Progress) {
            assert!(progress.done <= progress.all);
            self.0.set(progress.done >= 1500);
        }

        fn should_stop(&self) -> bool {
            self.0.get()
        }
    }
    let folder = tempfile::tempdir().unwrap();
    idx_folder(folder.path(), 3000, 10);
    let options = Options {
        source: folder.path().into(),
        name: "tiny".into(),
        ..Options::default()
    };
    let base = Base::open("memory://").unwrap();
    let error = imgcalc_data::import(&base, &options, &Impatient(Cell::new(false))).unwrap_err();
    let failure: &Failure = error.downcast_ref().unwrap();
    assert_eq!(failure.class, FailureClass::Preempted);
    assert_eq!(dataset::names(&base).unwrap(), [""; 0]);
    let imported = imgcalc_data::import(&base, &options, &()).unwrap();
    assert_eq!((imported.resumed, imported.decoded), (1024, 3010 - 1024));
}
