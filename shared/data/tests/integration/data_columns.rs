//! Columns give the same values as images encoded one by one, take few requests to read, and reveal damage.

mod damage;

use crate::data_support::*;
use imgcalc_codec::column::{self, Choice, Header};
use imgcalc_codec::encoded;
use imgcalc_codec::place;
use imgcalc_data::pixels::{self, Image};
use imgcalc_data::{Base, columns, dataset};
use imgcalc_shared::dataset::{Manifest, ObjectRef, Subset, manifest_key, name_key};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Failure, FailureClass};

const ALL: Subset = Subset::first(u32::MAX, u32::MAX, u32::MAX);

/// 30 images of 64 × 32 in row groups of 8. An import would make larger groups, so this writes the objects itself.
fn small_groups(base: &Base) -> Manifest {
    let folder = tempfile::tempdir().unwrap();
    good_folder(folder.path(), 30);
    let imported = import(base, folder.path(), |options| options.size = size(64, 32)).unwrap();
    in_groups(base, imported, 8)
}

fn in_groups(base: &Base, imported: Manifest, row_group: u32) -> Manifest {
    let all = 0..imported.splits.total();
    let pictures = dataset::load_pictures(base, &imported, all).unwrap();
    let groups = pictures.chunks(row_group as usize).map(|group| {
        let pixels = group.iter().map(|picture| Image::Pixels(picture.samples.clone()));
        let images: Vec<Image> = pixels.collect();
        let object = pixels::write(imported.size, imported.channels, &images);
        base.put_content("datasets/objects", object).unwrap()
    });
    let images: Vec<ObjectRef> = groups.collect();
    let mut manifest = Manifest {
        images,
        row_group,
        ..imported
    };
    manifest.digest = manifest.computed_digest();
    base.put(&manifest_key(&manifest.digest), manifest.to_bytes())
        .unwrap();
    manifest
}

/// The columns that whole row groups would have in this stored format, whether or not the objects exist.
fn all(manifest: &Manifest, stored: Format) -> Choice {
    let groups = 0..manifest.images.len() as u32;
    let keys: Vec<String> = groups
        .map(|group| column::key(&manifest.digest, stored, group))
        .collect();
    let images = 0..manifest.splits.total();
    Choice::new(manifest, keys.iter().map(String::as_str), stored, &[images]).unwrap()
}

fn make(base: &Base, manifest: &Manifest, format: Format, images: Subset) -> Result<(u32, u64), Failure> {
    columns::make(base, manifest, &[format], images, || false)
}

/// Loads planes from undivided columns whose keep is `stored`.
fn load(
    base: &Base,
    manifest: &Manifest,
    stored: u16,
    format: Format,
    images: std::ops::Range<u32>,
) -> Result<Vec<i16>, Failure> {
    let stored = format.family().format(stored, 1).unwrap();
    columns::load_planes(base, manifest, &all(manifest, stored), format, images)
}

fn format(text: &str) -> Format {
    text.parse().unwrap()
}

#[test]
fn columns_equal_single_image_files_value_for_value() {
    let base = Base::open("memory://").unwrap();
    let manifest = small_groups(&base);
    for (densest, stored, formats) in [
        (
            "1x1-b8-k15-q1",
            15,
            vec![
                "1x1-b8-k15-q1",
                "1x1-b8-k8-q20",
                "1x1-b8-k1-q100",
                "1x1-b8-k11-q3",
            ],
        ),
        (
            "2x2-r-b16-k16-q1",
            16,
            vec!["2x2-r-b16-k16-q50", "2x2-r-b16-k3-q1"],
        ),
        ("2x2-c-b8-k8-q1", 8, vec!["2x2-c-b8-k5-q20"]),
        ("4x4-b16-k31-q1", 31, vec!["4x4-b16-k31-q20", "4x4-b16-k2-q50"]),
        ("1x1-b32-k32-q1", 32, vec!["1x1-b32-k3-q50"]),
    ] {
        make(&base, &manifest, format(densest), ALL).unwrap();
        for text in formats {
            let format = format(text);
            for range in [0..30, 0..8, 7..9, 5..5, 24..30, 29..30] {
                let planes = load(&base, &manifest, stored, format, range.clone()).unwrap();
                let pictures = dataset::load_pictures(&base, &manifest, range).unwrap();
                let each = planes.len() / pictures.len().max(1);
                for (picture, planes) in pictures.iter().zip(planes.chunks_exact(each.max(1))) {
                    let file = encoded::decode_values(&encoded::encode(picture, format).unwrap()).unwrap();
                    let mut single = vec![1; each];
                    place(
                        &file.values,
                        format.family(),
                        manifest.size,
                        3,
                        format.keep(),
                        &mut single,
                    )
                    .unwrap();
                    assert_eq!(planes, single, "{format}");
                }
            }
        }
    }
}

#[test]
fn only_row_groups_of_the_subset_are_made_and_only_once() {
    let base = Base::open("memory://").unwrap();
    let manifest = small_groups(&base);
    let (splits, format) = (manifest.splits, format("1x1-b8-k4-q1"));
    assert_eq!((splits.train, splits.validation), (24, 6));
    let few = Subset::first(9, 1, 0);
    assert_eq!(make(&base, &manifest, format, few).unwrap().0, 3);
    let written = base.bytes_written();
    let (objects, bytes) = make(&base, &manifest, format, few).unwrap();
    assert_eq!((objects, base.bytes_written()), (3, written));
    let folder = format!("columns/{}", manifest.digest);
    assert_eq!(
        base.list(&folder)
            .unwrap()
            .iter()
            .map(|(_, bytes)| bytes)
            .sum::<u64>(),
        bytes
    );

    let stored = |text: &str, images| columns::stored_for(&base, &manifest, text.parse().unwrap(), images);
    for served in ["1x1-b8-k2-q1", "1x1-b8-k4-q50"] {
        assert_eq!(stored(served, few).unwrap().stored, format);
    }
    assert_eq!(
        stored("1x1-b8-k5-q1", few).unwrap_err().class,
        FailureClass::BadData
    );
    assert!(stored("1x1-b8-k4-q1", ALL).is_err());

    let stopped = columns::make(&base, &manifest, &[format], ALL, || true).unwrap_err();
    assert_eq!(stopped.class, FailureClass::Preempted);
}

#[test]
fn divided_columns_give_the_same_values_in_fewer_bytes_and_are_preferred() {
    let base = Base::open("memory://").unwrap();
    let manifest = small_groups(&base);
    let stored = [
        "1x1-b8-k8-q1",
        "1x1-b8-k8-q50",
        "1x1-b8-k6-q50",
        "1x1-b8-k3-q100",
        "4x4-b8-k8-q50",
    ]
    .map(format);
    columns::make(&base, &manifest, &stored, ALL, || false).unwrap();
    let bytes = |stored| base.size(&column::key(&manifest.digest, stored, 0)).unwrap();
    assert!(bytes(stored[1]) < bytes(stored[0]));
    for (wanted, best) in [
        ("1x1-b8-k2-q50", stored[2]),
        ("1x1-b8-k7-q50", stored[1]),
        ("1x1-b8-k2-q100", stored[3]),
        ("1x1-b8-k4-q100", stored[0]),
        ("1x1-b8-k4-q20", stored[0]),
    ] {
        let wanted = format(wanted);
        assert_eq!(
            columns::stored_for(&base, &manifest, wanted, ALL).unwrap(),
            all(&manifest, best)
        );
        let from =
            |stored| columns::load_planes(&base, &manifest, &all(&manifest, stored), wanted, 0..30).unwrap();
        assert_eq!(from(best), from(stored[0]), "{wanted} from {best}");
    }
    let refused = columns::load_planes(
        &base,
        &manifest,
        &all(&manifest, stored[1]),
        format("1x1-b8-k2-q20"),
        0..30,
    )
    .unwrap_err();
    assert_eq!(refused.class, FailureClass::BadData, "{refused}");
}

#[test]
fn columns_hold_only_the_images_that_are_needed() {
    let base = Base::open("memory://").unwrap();
    let manifest = small_groups(&base);
    let format = format("1x1-b8-k4-q20");
    let subset = |train, validation| Subset::first(train, validation, 0);
    let lengths = |images| {
        let columns = columns::stored_for(&base, &manifest, format, images).unwrap();
        let objects = columns.objects.values().flatten();
        objects.map(ExactSizeIterator::len).collect::<Vec<_>>()
    };
    make(&base, &manifest, format, subset(10, 3)).unwrap();
    assert_eq!(lengths(subset(10, 3)), [8, 2, 3]);
    assert_eq!(lengths(subset(9, 1)), [8, 2, 3]);
    columns::stored_for(&base, &manifest, format, subset(11, 3)).unwrap_err();
    // Using more images from a row group requires a new object. `stored_or_made` reuses existing objects and creates
    // the missing ones.
    columns::stored_or_made(&base, &manifest, format, subset(24, 3)).unwrap();
    assert_eq!(lengths(subset(24, 3)), [8, 8, 8, 3]);
    assert_eq!(lengths(subset(10, 3)), [8, 2, 3]);
    let written = base.bytes_written();
    assert_eq!(make(&base, &manifest, format, subset(12, 2)).unwrap().0, 3);
    assert_eq!(base.bytes_written(), written);

    let load_splits = |images| {
        let columns = columns::stored_for(&base, &manifest, format, images).unwrap();
        let ranges = manifest.subset(images);
        columns::load_parts(&base, &manifest, &columns, format, ranges).unwrap()
    };
    make(&base, &manifest, format, ALL).unwrap();
    let [train, validation, _] = load_splits(ALL);
    let each = train.len() / 24;
    let [few, fewer, _] = load_splits(subset(10, 2));
    assert_eq!(
        (few, fewer),
        (train[..10 * each].to_vec(), validation[..2 * each].to_vec())
    );
}

#[test]
fn a_smaller_keep_reads_fewer_bytes() {
    let base = Base::open("memory://").unwrap();
    let manifest = small_groups(&base);
    make(&base, &manifest, format("1x1-b32-k63-q1"), ALL).unwrap();
    let read = |keep: u16| {
        let before = base.bytes_read();
        load(
            &base,
            &manifest,
            63,
            format(&format!("1x1-b32-k{keep}-q20")),
            0..30,
        )
        .unwrap();
        base.bytes_read() - before
    };
    // The first read also reads the footers.
    read(1);
    let (few, all) = (read(2), read(63));
    assert!(few < all, "{few} < {all}");
}

/// 8 images of 256 × 256 in two row groups. Their objects are too large to be read in one request.
fn large_objects(base: &Base) -> Manifest {
    let folder = tempfile::tempdir().unwrap();
    good_folder(folder.path(), 8);
    let imported = import(base, folder.path(), |options| options.size = size(256, 256)).unwrap();
    in_groups(base, imported, 4)
}

#[test]
fn the_first_read_of_a_row_group_takes_two_requests_and_later_ones_take_one() {
    let folder = tempfile::tempdir().unwrap();
    let disk = format!("file://{}", folder.path().display());
    for url in ["memory://", &disk] {
        let base = Base::open(url).unwrap();
        let manifest = large_objects(&base);
        let stored = format("1x1-b8-k15-q1");
        make(&base, &manifest, stored, ALL).unwrap();
        let key = |group| column::key(&manifest.digest, stored, group);
        let lengths = [0, 1].map(|group| base.size(&key(group)).unwrap());
        assert!(lengths.iter().all(|&length| length > 64 << 10), "{lengths:?}");

        let read = |text: &str, images| {
            let before = base.reads();
            load(&base, &manifest, 15, format(text), images).unwrap();
            base.reads() - before
        };
        let first = read("1x1-b8-k8-q20", 0..4);
        assert_eq!(first.requests, 2, "the tail and the prefix");
        let tail_bytes = Header::of(&manifest, stored, &(0..4)).tail_bytes();
        assert_eq!(first.bytes_read, first.bytes_needed + tail_bytes);
        let again = read("1x1-b8-k8-q50", 1..2);
        assert_eq!((again.requests, again.bytes_needed), (1, first.bytes_needed));
        assert_eq!(again.bytes_read, again.bytes_needed);
        let smaller = read("1x1-b8-k3-q20", 0..4);
        assert!(smaller.requests == 1 && smaller.bytes_read < again.bytes_read);
        assert_eq!(read("1x1-b8-k15-q1", 2..6).requests, 3, "row group 1 is new");
        assert_eq!(read("1x1-b8-k15-q1", 0..8).requests, 2);

        // Runs of images in the same row group share one read.
        let before = base.reads();
        let parts = [0..3, 3..5, 5..8];
        let wanted = format("1x1-b8-k2-q7");
        let [train, validation, test] =
            columns::load_parts(&base, &manifest, &all(&manifest, stored), wanted, parts).unwrap();
        assert_eq!((base.reads() - before).requests, 2);
        let whole = load(&base, &manifest, 15, wanted, 0..8).unwrap();
        assert_eq!([train, validation, test].concat(), whole);

        // Once the object has been replaced, the store refuses to serve the old version, and the new footer is
        // read.
        make_other(&base, &manifest, stored);
        let replaced = read("1x1-b8-k8-q20", 0..4);
        assert_eq!(replaced.requests, 3);
        let fresh = Base::open(&disk);
        if base.url() == disk {
            let planes = load(&fresh.unwrap(), &manifest, 15, wanted, 0..8).unwrap();
            assert_eq!(load(&base, &manifest, 15, wanted, 0..8).unwrap(), planes);
        }
    }
}

/// Replaces the columns of the first row group with columns made from the images of the second.
fn make_other(base: &Base, manifest: &Manifest, stored: Format) {
    let mut swapped = manifest.clone();
    swapped.images.swap(0, 1);
    let key = column::key(&manifest.digest, stored, 0);
    base.delete(&key).unwrap();
    make(base, &swapped, stored, ALL).unwrap();
}

#[test]
fn a_small_object_takes_one_request_if_all_of_it_is_needed() {
    let base = Base::open("memory://").unwrap();
    let manifest = small_groups(&base);
    let stored = format("1x1-b8-k3-q1");
    make(&base, &manifest, stored, ALL).unwrap();
    columns::stored_for(&base, &manifest, stored, ALL).unwrap();
    let read = |text: &str, images| {
        let before = base.reads();
        load(&base, &manifest, 3, format(text), images).unwrap();
        base.reads() - before
    };
    let length = |group| base.size(&column::key(&manifest.digest, stored, group)).unwrap();
    let whole = read("1x1-b8-k3-q1", 0..8);
    assert_eq!((whole.requests, whole.bytes_read), (1, length(0)));
    let part = read("1x1-b8-k1-q1", 8..16);
    assert!(part.requests == 2 && part.bytes_read < length(1), "{part:?}");
}

#[test]
fn one_image_is_read_without_the_rest_of_its_row_group() {
    let base = Base::open("memory://").unwrap();
    let folder = tempfile::tempdir().unwrap();
    good_folder(folder.path(), 100);
    let imported = import(&base, folder.path(), |options| options.size = size(64, 32)).unwrap();
    let manifest = in_groups(&base, imported, 80);
    let all = dataset::load_pictures(&base, &manifest, 0..100).unwrap();
    for image in [0, 33, 79, 80, 99] {
        let before = base.bytes_read();
        let picture = dataset::load_picture(&base, &manifest, image).unwrap();
        assert!(picture == all[image as usize], "image {image}");
        let read = base.bytes_read() - before;
        assert!(image >= 80 || read < manifest.images[0].bytes / 2, "{read} bytes");
    }
    assert!(dataset::load_picture(&base, &manifest, 100).is_err());
}

#[test]
fn a_gallery_knows_the_size_of_a_source_file_only_if_it_can_tell_which_it_is() {
    for are_all_jpeg in [true, false] {
        let folder = tempfile::tempdir().unwrap();
        let mut class_bytes = Vec::new();
        for (class, side) in [("large", 64), ("small", 16)] {
            let file = |number| {
                let image = rgb(number, side, side);
                if are_all_jpeg || class == "large" {
                    jpeg(&image)
                } else {
                    png(&image)
                }
            };
            for number in 0..10 {
                write(
                    &folder.path().join(format!("{class}/{number}.jpg")),
                    &file(number),
                );
                class_bytes.push((class, file(number).len()));
            }
        }
        let place = tempfile::tempdir().unwrap();
        let base = Base::open(&format!("file://{}", place.path().display())).unwrap();
        let manifest = import(&base, folder.path(), |_| {}).unwrap();
        let gallery = imgcalc_data::show::Gallery::open(base.url(), &manifest.digest).unwrap();
        let sum: usize = class_bytes.iter().map(|(_, bytes)| bytes).sum();
        assert_eq!(gallery.source_bytes_mean(), Some(sum as f64 / 20.0));
        assert_eq!(gallery.source_bytes(0), None);
        for image in (0..manifest.splits.validation).map(|place| gallery.counted_from_sources(place)) {
            let known = gallery.class(image).zip(gallery.source_bytes(image));
            assert_eq!(
                known.map(|known| class_bytes.contains(&known)),
                are_all_jpeg.then_some(true)
            );
        }
    }
}
