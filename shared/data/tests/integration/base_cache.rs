//! A cache on local disk in front of a base on a real S3 server: it saves requests and never serves outdated
//! or damaged data.

use crate::base_support::{self, fresh_url, limits, server};
use crate::data_support;
use imgcalc_codec::column;
use imgcalc_data::{Base, Cache, columns, dataset};
use imgcalc_shared::attempt::Reads;
use imgcalc_shared::dataset::{Manifest, Subset};
use imgcalc_shared::format::Format;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tempfile::TempDir;

const ALL: Subset = Subset::first(u32::MAX, u32::MAX, u32::MAX);
const BYTES_MAX: u64 = 1 << 30;
const IMAGES: u32 = 4;

/// A dataset with columns on a server.
struct World {
    url: String,
    manifest: Manifest,
    cache: TempDir,
    _server_output: base_support::ServerOutput,
}

impl World {
    fn new() -> World {
        let url = fresh_url();
        let base = open(&url);
        let folder = tempfile::tempdir().unwrap();
        data_support::good_folder(folder.path(), IMAGES);
        let manifest = data_support::import(&base, folder.path(), |options| {
            options.size = data_support::size(256, 256)
        })
        .unwrap();
        let stored = format("1x1-b8-k15-q1");
        columns::make(&base, &manifest, &[stored], ALL, || false).unwrap();
        World {
            url,
            manifest,
            cache: tempfile::tempdir().unwrap(),
            _server_output: base_support::ServerOutput,
        }
    }

    /// Opens the base with the shared cache, as another process would.
    fn reader(&self) -> Base {
        open(&self.url).with_cache(Arc::new(Cache::open(self.cache.path(), BYTES_MAX).unwrap()))
    }

    /// Loads planes. The returned costs exclude the listing that every training starts with.
    fn load(&self, base: &Base, text: &str) -> (Vec<i16>, Reads) {
        let format = format(text);
        let stored = columns::stored_for(base, &self.manifest, format, ALL).unwrap();
        let before = base.reads();
        let planes = columns::load_planes(base, &self.manifest, &stored, format, 0..IMAGES).unwrap();
        (planes, base.reads() - before)
    }

    /// Replaces the columns with those of other images. Returns the new planes.
    fn replace_columns(&self) -> Vec<i16> {
        let memory = Base::open("memory://").unwrap();
        let folder = tempfile::tempdir().unwrap();
        for number in 0..IMAGES {
            let image = data_support::png(&data_support::rgb(100 + number, 64, 64));
            let class = ["cat", "dog"][number as usize % 2];
            data_support::write(&folder.path().join(class).join(format!("{number}.png")), &image);
        }
        let other = data_support::import(&memory, folder.path(), |options| {
            options.size = data_support::size(256, 256)
        })
        .unwrap();
        let stored = format("1x1-b8-k15-q1");
        columns::make(&memory, &other, &[stored], ALL, || false).unwrap();
        let key = |manifest: &Manifest| column::key(&manifest.digest, stored, 0);
        let object = memory.get(&key(&other)).unwrap();
        open(&self.url).put(&key(&self.manifest), object).unwrap();
        self.uncached("1x1-b8-k8-q20")
    }

    fn uncached(&self, text: &str) -> Vec<i16> {
        self.load(&open(&self.url), text).0
    }

    fn files(&self) -> Vec<PathBuf> {
        files(self.cache.path())
    }
}

fn open(url: &str) -> Base {
    Base::open_with(url, &server().env(), limits()).unwrap()
}

fn format(text: &str) -> Format {
    text.parse().unwrap()
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

#[test]
fn a_second_reader_needs_no_request_for_what_the_first_has_read() {
    let world = World::new();
    let (planes, cost) = world.load(&world.reader(), "1x1-b8-k8-q20");
    assert_eq!((cost.requests, cost.bytes_cached), (2, 0));
    assert_eq!(planes, world.uncached("1x1-b8-k8-q20"));
    for text in ["1x1-b8-k8-q20", "1x1-b8-k8-q50", "1x1-b8-k3-q20"] {
        let (planes, cost) = world.load(&world.reader(), text);
        assert_eq!((cost.requests, cost.bytes_read), (0, 0), "{text}");
        assert!(cost.bytes_needed > 0 && cost.bytes_cached == cost.bytes_needed);
        assert_eq!(planes, world.uncached(text), "{text}");
    }
    // A longer prefix replaces the shorter one. The footer is already in the cache.
    let (_, cost) = world.load(&world.reader(), "1x1-b8-k15-q20");
    assert_eq!((cost.requests, cost.bytes_cached), (1, 0));
    for text in ["1x1-b8-k15-q20", "1x1-b8-k8-q20"] {
        let (planes, cost) = world.load(&world.reader(), text);
        assert_eq!(cost.requests, 0);
        assert_eq!(planes, world.uncached(text), "{text}");
    }
    assert_eq!(world.files().len(), 1);
}

#[test]
fn pixels_and_labels_are_read_once() {
    let world = World::new();
    let read = || {
        let base = world.reader();
        let planes = dataset::load_pixel_planes(&base, &world.manifest, 0..IMAGES).unwrap();
        let labels = dataset::load_labels(&base, &world.manifest).unwrap();
        (planes, labels, base.reads())
    };
    let (planes, labels, cost) = read();
    assert_eq!((cost.requests, cost.bytes_cached), (2, 0));
    let (planes_again, labels_again, cost) = read();
    assert_eq!((planes_again, labels_again), (planes, labels));
    assert_eq!((cost.requests, cost.bytes_cached), (0, cost.bytes_needed));
}

#[test]
fn a_replaced_object_is_read_again() {
    let world = World::new();
    let (old, _) = world.load(&world.reader(), "1x1-b8-k8-q20");
    let other = world.replace_columns();
    assert_ne!(other, old);
    let (new, cost) = world.load(&world.reader(), "1x1-b8-k8-q20");
    assert_eq!((new, cost.requests), (other, 2));
}

#[test]
fn an_object_replaced_between_listing_and_reading_is_read_again() {
    let world = World::new();
    let base = world.reader();
    let wanted = format("1x1-b8-k8-q20");
    let stored = columns::stored_for(&base, &world.manifest, wanted, ALL).unwrap();
    world.load(&base, "1x1-b8-k3-q20");
    let other = world.replace_columns();
    // Without another listing, the cache and the known footers still describe the old object.
    let before = base.reads();
    let planes = columns::load_planes(&base, &world.manifest, &stored, wanted, 0..IMAGES).unwrap();
    assert_eq!(planes, other);
    assert_eq!((base.reads() - before).requests, 3);
}

#[test]
fn damaged_columns_are_made_again_and_only_the_new_ones_are_cached() {
    let world = World::new();
    let (planes, _) = world.load(&open(&world.url), "1x1-b8-k8-q20");
    let key = column::key(&world.manifest.digest, format("1x1-b8-k15-q1"), 0);
    let base = world.reader();
    let good = base.get(&key).unwrap();
    let mut damaged = good.to_vec();
    damaged[100] ^= 1;
    base.put(&key, damaged).unwrap();
    assert_eq!(world.load(&base, "1x1-b8-k8-q20").0, planes);
    assert!(base.get(&key).unwrap() == good);
    assert_eq!(world.files().len(), 2, "the pixels and the new columns");
    let (cached, cost) = world.load(&world.reader(), "1x1-b8-k8-q20");
    assert_eq!((cached, cost.requests), (planes, 0));
}

#[test]
fn a_damaged_file_is_dropped_and_the_base_is_read() {
    let world = World::new();
    let (planes, _) = world.load(&world.reader(), "1x1-b8-k8-q20");
    let [file] = &world.files()[..] else {
        panic!("{:?}", world.files());
    };
    let good = fs::read(file).unwrap();
    let step = good.len() / 23;
    for position in (0..good.len()).step_by(step) {
        let mut damaged = good.clone();
        damaged[position] ^= 1;
        fs::write(file, damaged).unwrap();
        let (again, cost) = world.load(&world.reader(), "1x1-b8-k8-q20");
        assert_eq!(again, planes);
        assert!((1..=2).contains(&cost.requests), "{cost:?}");
        let (again, cost) = world.load(&world.reader(), "1x1-b8-k8-q20");
        assert_eq!((again, cost.requests), (planes.clone(), 0));
    }
}

#[test]
fn a_base_on_disk_is_not_cached() {
    let folder = tempfile::tempdir().unwrap();
    let cache = tempfile::tempdir().unwrap();
    let url = format!("file://{}", folder.path().display());
    let base = Base::open(&url).unwrap();
    let base = base.with_cache(Arc::new(Cache::open(cache.path(), BYTES_MAX).unwrap()));
    let source = tempfile::tempdir().unwrap();
    data_support::good_folder(source.path(), IMAGES);
    let manifest = data_support::import(&base, source.path(), |options| {
        options.size = data_support::size(64, 32)
    })
    .unwrap();
    dataset::load_pixel_planes(&base, &manifest, 0..IMAGES).unwrap();
    assert_eq!(files(cache.path()), Vec::<PathBuf>::new());
}
