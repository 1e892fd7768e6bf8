use super::mock::MockStore;
use super::*;
use crate::predict::shard::scan_of;
use imgcalc_data::loader::dice::Dice;
use imgcalc_data::sources::names::ends_in;
use imgcalc_shared::digest::Digest;
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::symlink;

/// What a table says about a source.
#[derive(Debug, Default, PartialEq)]
struct Inventory {
    /// The stamp and the bytes of each name.
    images: BTreeMap<String, (i64, Vec<u8>)>,
    unusable: BTreeSet<(String, String)>,
    others: usize,
}

impl Inventory {
    fn of_scan(path: &Path) -> Inventory {
        let mut inventory = Inventory::default();
        let mut scan = Scan::of(path, None).unwrap();
        for container in std::mem::take(&mut scan.containers) {
            inventory.add_scan(scan_of(container, scan.is_file).unwrap(), path);
        }
        inventory.add_scan(scan, path);
        inventory
    }

    fn add_scan(&mut self, mut scan: Scan, root: &Path) {
        scan.images.extend(
            scan.other_files
                .extract_if(.., |file| ends_in(&file.name, &ENCODED)),
        );
        self.others += scan.other_files.len() + scan.texts.len();
        self.add_unusable(scan.skipped);
        for mut file in scan.images {
            if let Stored::File(path) = &file.blob.place {
                file.name = imgcalc_program::printable_path(path.strip_prefix(root).unwrap());
            }
            if self.images.contains_key(&file.name) {
                self.unusable.insert((file.name.clone(), SAME_NAME.into()));
            }
            self.images
                .entry(file.name)
                .or_insert((file.changed as i64, file.blob.read(u64::MAX).unwrap()));
        }
    }

    fn add_unusable(&mut self, files: Vec<Skipped>) {
        self.unusable
            .extend(files.into_iter().map(|file| (file.name, file.reason)));
    }

    fn of_source(source: &Source) -> Inventory {
        let mut inventory = Inventory::default();
        let (_, files) = items(source);
        let mut images = Vec::new();
        for listed in list(source, &NameRange::default()).unwrap() {
            match listed {
                Listed::Image(item) => images.push((files.read(&item, None).unwrap(), item)),
                Listed::Unusable(file) => inventory.add_unusable(vec![file]),
                Listed::Other(_) => inventory.others += 1,
                Listed::Bin(_) => {}
                Listed::Shard(shard) => {
                    let (members, end) = stream(&files, &shard, true).unwrap();
                    assert_eq!(stream(&files, &shard, false).unwrap().1, end);
                    inventory.add_unusable(end.unusable);
                    inventory.others += end.passed_over.0;
                    for member in members {
                        assert_eq!(files.read(&member.item, member.offset).ok(), member.file);
                        images.push((member.file.unwrap(), member.item));
                    }
                }
            }
        }
        for (file, item) in images {
            assert!(
                inventory
                    .images
                    .insert(item.name, (item.changed, file.unwrap().into()))
                    .is_none()
            );
        }
        inventory
    }
}

fn pick<'a>(dice: &mut Dice, choices: &[&'a str]) -> &'a str {
    choices[dice.below(choices.len() as u32) as usize]
}

/// Their names sort differently with and without a final slash. Containers are nested `depth` deep.
fn random_files(dice: &mut Dice, count: usize, stems: &[&str], depth: u32) -> Vec<NamedFile> {
    let file = |number: usize| {
        let folder = pick(
            dice,
            &[
                "",
                "",
                "a/",
                "a/b/",
                "a-b/",
                "a.b/",
                "é/",
                ".hidden/",
                "a/__MACOSX/",
            ],
        );
        let stem = pick(dice, stems);
        if depth > 0 && dice.below(4) == 0 {
            let name = format!("{folder}{stem}{number}.{}", pick(dice, &FORMATS));
            let bytes = packed(&name, &random_files(dice, 6, &["x", "y"], depth - 1));
            return (name, bytes);
        }
        let extension = pick(dice, &[".jpg", ".jpg", ".PNG", ".ic", ".txt", ".dat", "_"]);
        // Of two `.ic` files with one name, a scan would prefer one that is really a PNG file to the first.
        let is_png = dice.below(2) == 0 && extension != ".ic";
        let start = if is_png { PNG } else { b"text" };
        let bytes = [start, &[number as u8; 12]]
            .concat()
            .repeat(dice.below(5) as usize);
        (format!("{folder}{stem}{extension}"), bytes)
    };
    // Of two members with one name, a scan takes the last, as tar does. A stream has handed over the first, and reports the other.
    let mut names = BTreeSet::new();
    (0..count)
        .map(file)
        .filter(|(name, _)| names.insert(name.replace('\\', "/")))
        .collect()
}

/// Returns the whole listing.
fn assert_ranges_add_up(source: &Source, dice: &mut Dice) -> Vec<Listed> {
    let all = list(source, &NameRange::default()).unwrap();
    assert!(all.is_sorted_by_key(|listed| listed.key().into_owned()));
    let after = all[dice.below(all.len() as u32) as usize].key();
    let ranges = source.divide(&after).unwrap();
    assert_eq!(ranges, source.divide(&after).unwrap());
    let joined = Vec::from_iter(ranges.iter().flat_map(|range| list(source, range).unwrap()));
    assert_eq!(
        joined,
        all[all.partition_point(|listed| listed.key() <= after)..],
        "{ranges:?}"
    );
    all
}

fn key_in_base() -> String {
    format!("base/{}/{}", imgcalc_data::dataset::CONTENT, Digest::of(b""))
}

#[test]
fn listing_and_streaming_find_what_a_scan_finds() {
    for seed in 0..6 {
        let mut dice = Dice::new(&[seed]);
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().join("source");
        let mut files = random_files(&mut dice, 50, &["a", "b", "a\\c", "z\n", "z\\n", "\u{202a}c"], 3);
        files.extend([key_in_base(), "base/a.jpg".into(), "a/b/x.jpg".into()].map(|name| (name, PNG.into())));
        for (name, bytes) in &files {
            std::fs::create_dir_all(root.join(name).parent().unwrap()).unwrap();
            std::fs::write(root.join(name), bytes).unwrap();
        }
        for (link, target) in [
            ("a/a", ".."),
            ("b", "nowhere"),
            ("c", "a/b"),
            ("d.jpg", "a/b/x.jpg"),
        ] {
            symlink(target, root.join(link)).unwrap();
        }
        assert_ranges_add_up(&open(&root).unwrap(), &mut dice);
        let misnamed = folder.path().join("download.bin");
        std::fs::write(
            &misnamed,
            packed(
                FORMATS[seed as usize % 5],
                &random_files(&mut dice, 20, &["a\\b"], 2),
            ),
        )
        .unwrap();
        for path in [root, misnamed] {
            assert_eq!(
                Inventory::of_source(&open(&path).unwrap()),
                Inventory::of_scan(&path),
                "seed {seed}"
            );
        }
    }
}

#[test]
fn a_store_is_listed_without_reads_whatever_its_size_and_order() {
    for (seed, count) in [2, 40, 40, 40, 40].into_iter().enumerate() {
        let store = MockStore::start();
        store.state().sorts_by_folder = seed == 1;
        store.state().ignores_start = seed == 2;
        let mut expected = BTreeSet::new();
        for number in 0..count {
            for (name, end) in [
                ("a/#.jpg", ""),
                ("a-b/#", ""),
                ("s#.tar", "/"),
                ("s#.tar.idx", ""),
            ] {
                let name = name.replace('#', &number.to_string());
                store.put(&name, b"x");
                expected.insert(name + end);
            }
            for folder in ["base/attempts", "base/nets", "c/.git"] {
                store.put(&format!("{folder}/{number}.jpg"), b"x");
            }
        }
        store.put(&key_in_base(), b"x");
        store.put("a/", b"");
        let source = store.source();
        let all = assert_ranges_add_up(&source, &mut Dice::new(&[seed as u64]));
        assert_eq!(
            Vec::from_iter(all.iter().map(Listed::key)),
            Vec::from_iter(expected)
        );
        for after in ["base/nets/1.jpg", "s1.tar", "s1.tar.idx"] {
            let range = NameRange {
                last: None,
                ..source.divide(after).unwrap().remove(0)
            };
            assert_eq!(range.is_streamed, seed > 1);
            assert_eq!(
                list(&source, &range).unwrap(),
                all[all.partition_point(|listed| *listed.key() <= *after)..]
            );
        }
        assert_eq!(store.take_reads(), (0, 0));
    }
}

#[test]
fn a_flat_source_is_divided_and_a_range_lists_little_else() {
    let store = MockStore::start();
    let folder = tempfile::tempdir().unwrap();
    for name in (0..400).map(|number| format!("image-{number:08}.jpg")) {
        store.put(&name, b"x");
        std::fs::write(folder.path().join(name), "x").unwrap();
    }
    for source in [store.source(), open(folder.path()).unwrap()] {
        let count = |range: &NameRange| {
            store.state().listed = 0;
            let count = list(&source, range).unwrap().len();
            assert!(count <= 100 && store.state().listed <= count + 40, "{range:?}");
            count
        };
        assert_eq!(source.divide("").unwrap().iter().map(count).sum::<usize>(), 400);
    }
}

#[test]
fn keys_that_come_out_of_order_late_are_noticed_and_then_sorted() {
    let store = MockStore::start();
    store.state().sorts_by_folder = true;
    for number in 100..250 {
        store.put(&format!("cat/{number}.jpg"), b"x");
        store.put(&format!("cat-2/{number}.jpg"), b"x");
    }
    let source = store.source();
    let ranges = source.divide("cat/120.jpg").unwrap();
    let error = ranges
        .iter()
        .find_map(|range| list(&source, range).err())
        .unwrap();
    assert!(error.is::<crate::predict::source::Unordered>(), "{error}");
    let all = list(&store.source().unordered(), &NameRange::default()).unwrap();
    assert!(all.len() == 300 && all.is_sorted_by_key(|entry| entry.key().into_owned()));
}
