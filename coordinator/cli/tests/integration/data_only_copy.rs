//! A stored dataset may be the only copy: what the commands keep, say and give back. The model test of `imgcalc-data` covers races.

use crate::cli_support::program;
use crate::data_support::{good_folder, png, rgb, write};
use imgcalc_data::{Base, append, dataset};
use imgcalc_shared::dataset::{name_key, seal_name};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::PathBuf;

const F: &str = "1x1-b8-k4-q50";
const G: &str = "1x1-b8-k15-q1";

/// A folder with the dataset `d` of 12 images in `base`.
struct Place(tempfile::TempDir);

impl Place {
    fn new() -> Place {
        let place = Place(tempfile::tempdir().unwrap());
        good_folder(&place.path("src"), 12);
        place.ok("data import src --base base --name d --size 48");
        place
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn base(&self, name: &str) -> Base {
        Base::open(self.path(name).to_str().unwrap()).unwrap()
    }

    /// Returns stdout and stderr.
    fn run(&self, command: &str, status: i32) -> [String; 2] {
        let output = program()
            .current_dir(&self.0)
            .env("IMGCALC_DATA_DIR", "data")
            .args(command.split(' '))
            .output()
            .unwrap();
        let said = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert_eq!(output.status.code(), Some(status), "{command}: {said:?}");
        said
    }

    fn ok(&self, command: &str) -> String {
        self.run(command, 0).concat()
    }

    fn says(&self, command: &str, status: i32, words: &str) {
        let said = self.run(command, status).concat();
        assert!(said.contains(words), "{command}: {said}");
    }

    fn json(&self, command: &str) -> Value {
        serde_json::from_str(&self.run(&format!("{command} --json"), 0)[0]).unwrap()
    }

    /// Writes images that are called 0.png, 1.png and so on, and appends their folder.
    fn append(&self, base: &str, images: std::ops::Range<u32>) -> Value {
        let folder = format!("more{}", images.start);
        for (name, image) in images.enumerate() {
            write(
                &self.path(&format!("{folder}/dog/{name}.png")),
                &png(&rgb(image, 20, 20)),
            );
        }
        self.json(&format!("data append {folder} --base {base} --name d"))
    }

    /// The number of intact images after the harshest clean-up.
    fn images(&self, name: &str, base: &str) -> u64 {
        self.ok(&format!("gc --base {base} --columns --older-than 0s --yes"));
        self.json(&format!("data verify {name} --base {base}"))["images"]
            .as_u64()
            .unwrap()
    }

    fn exported(&self, out: &str) -> BTreeMap<String, Value> {
        let table = std::fs::read_to_string(self.path(out).join("metadata.jsonl")).unwrap();
        let rows = table
            .lines()
            .map(|line| serde_json::from_str::<Value>(line).unwrap());
        rows.map(|row| (row["source"].as_str().unwrap().into(), row))
            .collect()
    }
}

#[test]
fn a_grown_folder_adds_only_its_new_images_with_or_without_pixels() {
    let place = Place::new();
    place.append("base", 100..103);
    place.ok(&format!("data columns d --base base --format {F} --copy-to copy"));
    for base in ["base", "copy"] {
        let grown = place.append(base, 100..105);
        assert_eq!(
            (&grown["added"], &grown["warnings"][0]["count"]),
            (&json!(2), &json!(3))
        );
        write(&place.path("more100/dog/broken.png"), b"broken");
        assert_eq!(place.append(base, 100..105)["added"], 0);
        assert_eq!(
            place.append(base, 200..202)["added"],
            2,
            "other images under known names"
        );
        place.says(
            &format!("data append src --base {base} --name d"),
            0,
            "nothing was added",
        );
        assert_eq!(place.images("d", base), 19);
    }
}

#[test]
fn a_dataset_that_loses_its_name_stays_until_it_is_removed_by_its_new_one() {
    let place = Place::new();
    place.append("base", 100..103);
    place.ok(&format!("data columns d --base base --format {F} --copy-to copy"));
    let replaced = &place.json("data import src --base base --name d --size 16")["replaced"];
    let former = replaced["name"].as_str().unwrap();
    assert_eq!(replaced["appended"], 3);
    place.says(
        &format!("data columns d --base base --format {F} --copy-to copy"),
        0,
        former,
    );
    place.says(
        &format!("data import src --base base --name {former} --size 8"),
        1,
        "choose another",
    );
    for base in ["base", "copy"] {
        assert_eq!((place.images("d", base), place.images(former, base)), (12, 15));
        place.ok(&format!("rm dataset d --base {base} --yes"));
        assert_eq!(place.images(former, base), 15);
        place.says(&format!("rm dataset {former} --base {base} --yes"), 0, "d.more-");
        assert_eq!(place.base(base).objects().unwrap(), []);
    }
}

#[test]
fn an_updated_copy_keeps_its_own_parts_and_formats_and_follows_removals() {
    let place = Place::new();
    let wrong = place.append("base", 100..101);
    place.ok(&format!("data columns d --base base --format {F} --copy-to copy"));
    let own = place.append("copy", 200..204);
    place.append("base", 300..302);
    place.ok(&format!(
        "rm dataset {} --base base --yes",
        wrong["name"].as_str().unwrap()
    ));
    let said = place.ok(&format!("data columns d --base base --format {G} --copy-to copy"));
    assert!(
        said.contains(own["name"].as_str().unwrap()) && said.contains("18 images"),
        "{said}"
    );
    assert_eq!((place.images("d", "base"), place.images("d", "copy")), (14, 18));
    let set_aside = said
        .split([' ', ';', '\n'])
        .find(|word| word.contains(".was-"))
        .unwrap();
    assert_eq!(place.images(set_aside, "copy"), 1);
    assert_eq!(place.json("data verify d --base copy")["kept"], json!([F, G]));
}

#[test]
fn datasets_without_a_record_are_protected_and_get_one_with_their_first_change() {
    let place = Place::new();
    place.append("base", 100..103);
    place.ok(&format!("data columns d --base base --format {F} --copy-to copy"));
    for name in ["base", "copy"] {
        // As release e82cca72 stored it.
        let base = place.base(name);
        let parts = append::with_appended(&base, &dataset::load_by_name(&base, "d").unwrap()).unwrap();
        base.put(&name_key(&parts[1].name), seal_name(&parts[1].digest))
            .unwrap();
        for object in base
            .objects()
            .unwrap()
            .iter()
            .filter(|object| object.key.contains("records"))
        {
            base.delete(&object.key).unwrap();
        }
        assert_eq!(place.images("d", name), 15);
        let found = place.json(&format!("data verify d --base {name}"));
        assert_eq!((&found["version"], &found["kept"]), (&json!(0), &json!([F])));
        assert_eq!(found["parts"][1]["has_pixels"], name == "base");
        assert_eq!(place.append(name, 200..201)["version"], 1);
        assert_eq!(place.images("d", name), 16);
        place.ok(&format!("rm dataset d --base {name} --yes"));
        assert_eq!(base.objects().unwrap(), []);
    }
}

#[test]
fn the_originals_are_needed_while_they_hold_what_the_dataset_lacks() {
    let place = Place::new();
    let needs = |name: &str, options: &str, why: &str| {
        place.ok(&format!(
            "data import src --base base --name {name} --size 48{options}"
        ));
        let verify = format!("data verify {name} --base base");
        place.says(&verify, 0, why);
        place.json(&verify)["needs_originals"] == true
    };
    assert!(!needs("whole", "", "not needed"));
    assert!(needs("sample", " --limit 9", "lacks 3 of its images"));
    write(&place.path("src/walk.mp4"), b"frames");
    assert!(needs("video", "", "at least 1 of its files"));
    let mut animation = Vec::new();
    let frame = |level| {
        image::Frame::new(image::RgbaImage::from_pixel(
            48,
            48,
            image::Rgba([level, 9, 9, 255]),
        ))
    };
    image::codecs::gif::GifEncoder::new(&mut animation)
        .encode_frames([frame(0), frame(200)])
        .unwrap();
    let class = std::fs::read_dir(place.path("src"))
        .unwrap()
        .flatten()
        .find(|entry| entry.path().is_dir());
    let class = class.unwrap().path();
    write(&class.join("moving.gif"), &animation);
    assert!(needs("frames", "", "at least 2 of its files"));
    let photo = |name: &str, rest: &[u8]| {
        let mut file = std::io::Cursor::new(Vec::new());
        image::RgbImage::new(48, 48)
            .write_to(&mut file, image::ImageFormat::Jpeg)
            .unwrap();
        write(&class.join(name), &[file.get_ref(), rest].concat());
    };
    photo("motion.jpg", b"\0\0\0\x18ftypmp42");
    photo(".hidden.jpg", b"");
    photo("._residue.jpg", b"");
    write(&place.path("src/more.zip"), b"PK\x03\x04");
    assert!(needs("all", "", "at least 5 of its files"));
}

#[test]
fn damage_to_any_object_of_a_copy_is_found_and_makes_gc_delete_nothing() {
    let place = Place::new();
    place.append("base", 100..103);
    place.ok(&format!("data columns d --base base --format {F} --copy-to copy"));
    place.says("data verify d --base copy", 0, "not needed");
    let copy = place.base("copy");
    for object in copy
        .objects()
        .unwrap()
        .iter()
        .filter(|object| !object.key.starts_with("builds/"))
    {
        let intact = copy.get(&object.key).unwrap();
        copy.put(&object.key, intact.slice(1..)).unwrap();
        place.says("data verify d --base copy", 1, &object.key);
        place.ok("gc --base copy --columns --older-than 0s --yes");
        copy.delete(&object.key).unwrap();
        if object.key.starts_with("columns/") {
            place.says("data verify d --base copy", 1, "still needed");
        }
        place.ok("gc --base copy --columns --older-than 0s --yes");
        copy.put(&object.key, intact).unwrap();
        assert_eq!(place.images("d", "copy"), 15);
    }
}

#[test]
fn pixels_are_dropped_only_after_a_check_and_the_images_come_back_as_files() {
    let place = Place::new();
    let base = place.base("base");
    place.append("base", 100..102);
    assert!(place.json("data export d --base base --out before")["source_files"].as_u64() > Some(0));
    let file = |out: &str, row: &Value| {
        std::fs::read(place.path(out).join(row["file_name"].as_str().unwrap())).unwrap()
    };
    let before = place.exported("before");
    assert_eq!(
        file("before", &before["cat/0.jpg"]),
        std::fs::read(place.path("src/cat/0.jpg")).unwrap()
    );

    let drop = "data drop-pixels d --base base --yes";
    place.says(drop, 1, "neither pixels nor a kept format");
    let store = format!("data columns d --base base --format {F},{G}");
    place.ok(&store);
    base.put(&base.list("columns").unwrap()[0].0, "damaged").unwrap();
    place.says(drop, 1, "nothing was deleted");
    place.ok(&store);
    let all = base.objects().unwrap();
    place.says("data drop-pixels d --base base", 0, "--yes");
    assert_eq!(base.objects().unwrap(), all);
    place.ok(drop);
    assert_eq!(
        base.list("datasets/objects").unwrap().len(),
        4,
        "labels and names"
    );
    place.says(
        "data columns d --base base --format 1x1-b8-k2-q9",
        1,
        "has no pixels",
    );
    assert_eq!(place.images("d", "base"), 14);

    place.says("data export d --base base --out before", 1, "is not replaced");
    assert_eq!(
        place.json("data export d --base base --out after")["from_columns"],
        json!({G: 14})
    );
    for (source, row) in place.exported("after") {
        assert!(
            source.starts_with(row["label"].as_str().unwrap()) && row["split"] == before[&source]["split"]
        );
        let pixels = |file: Vec<u8>| {
            imgcalc_data::image_file::decode(&file, crate::data_support::size(48, 48), None)
                .unwrap()
                .picture
                .samples
        };
        let pairs = pixels(file("after", &row))
            .into_iter()
            .zip(pixels(file("before", &before[&source])));
        assert!(
            pairs.map(|(one, other)| one.abs_diff(other)).max() < Some(8),
            "{source}"
        );
    }
    let again = place.json("data import after --base other --name d --size 48");
    assert_eq!(again["splits"], json!({"train": 12, "validation": 2, "test": 0}));
    assert_eq!(again["warnings"], json!([]));

    place.ok(&format!("rm columns d --base base --format {G} --yes"));
    place.says(
        &format!("rm columns d --base base --format {F} --yes"),
        1,
        "neither",
    );
    assert_eq!(base.list("columns").unwrap().len(), 2);
    place.ok("data import src --base base --name d --size 48");
    let restored = place.json("data verify d --base base");
    assert!(restored["images"] == 14 && restored["parts"][0]["has_pixels"] == true);
}

#[test]
fn exported_boxes_and_masks_are_imported_as_they_were() {
    let place = Place::new();
    let images: Vec<Value> = (0..5)
        .map(|id| json!({"id": id, "file_name": format!("{id}.png"), "width": 64, "height": 48}))
        .collect();
    let annotation = |id: u32| {
        write(&place.path(&format!("scenes/{id}.png")), &png(&rgb(id, 48, 64)));
        let corners = [id, 12, id + 8, 12, id + 8, 36, id + 32, 36, id + 32, 44, id, 44];
        json!({"image_id": id, "category_id": id % 2, "bbox": [id, 12, 32, 32], "segmentation": [corners]})
    };
    let annotations: Vec<Value> = (0..5).map(annotation).collect();
    let categories = json!([{"id": 0, "name": "a"}, {"id": 1, "name": "b"}]);
    let coco = json!({"images": images, "annotations": annotations, "categories": categories});
    write(&place.path("scenes/instances.json"), coco.to_string().as_bytes());
    let import = |name: &str| {
        let splits = place.json(&format!(
            "data import {name} --base base --name {name} --size 48x64"
        ))["splits"]
            .clone();
        let base = place.base("base");
        let instances = dataset::load_instances(&base, &dataset::load_by_name(&base, name).unwrap());
        let instances = instances.unwrap().unwrap().concat().into_iter();
        let by_box = instances.map(|one| (format!("{:.4?}", one.edges), (one.class, one.mask.unwrap())));
        (splits, by_box.collect::<BTreeMap<_, _>>())
    };
    let expected = import("scenes");
    place.ok("data export scenes --base base --out again");
    assert_eq!(import("again"), expected);
}

#[test]
fn the_users_files_in_a_base_outlast_every_deletion() {
    let place = Place::new();
    place.ok(&format!("data columns d --base base --format {F}"));
    place.ok(&format!("data columns d --base base --format {G}"));
    let objects = place.base("base").objects().unwrap();
    let keys = objects.iter().map(|object| &object.key);
    let unfinished: Vec<String> = keys.clone().map(|key| format!("{key}#1")).collect();
    let copied = keys.filter(|key| !key.starts_with("builds/") && !key.contains("/names/"));
    let others = [
        "invoice #12",
        "builds/invoice #12",
        "scratch/thesis/one.tex",
        "datasets/imports/2024/list.csv",
        "datasets/leases/flat.pdf",
        "datasets/conversions/d/files/scratch/take#2",
        "datasets/conversions/d/rows.parquet",
    ];
    let foreign: Vec<String> = copied
        .map(|key| format!("{key}.bak"))
        .chain(others.map(String::from))
        .collect();
    let path = |key: &String| place.path("base").join(key);
    for file in foreign.iter().chain(&unfinished).map(path) {
        write(&file, b"mine");
        std::fs::File::open(file)
            .unwrap()
            .set_modified(std::time::UNIX_EPOCH)
            .unwrap();
    }
    place.ok(&format!("rm columns d --base base --format {G} --yes"));
    place.ok("data drop-pixels d --base base --yes");
    assert_eq!(place.images("d", "base"), 12);
    place.ok("rm dataset d --base base --yes");
    for key in objects
        .iter()
        .map(|object| &object.key)
        .chain(&unfinished)
        .chain(&foreign)
    {
        assert_eq!(path(key).exists(), foreign.contains(key), "{key}");
    }

    write(&place.path("src/scratch/1.png"), b"mine");
    write(&place.path("src/builds/1.png"), b"mine");
    place.says("gc --base src --older-than 0s --yes", 1, "is not a base");
}

#[test]
fn nothing_is_deleted_through_a_link() {
    let place = Place::new();
    place.ok(&format!("data columns d --base base --format {F}"));
    let before = place.base("base").objects().unwrap();
    let other = place.base("other");
    let link =
        |name| std::os::unix::fs::symlink(place.path("base").join(name), place.path("other").join(name));
    link("columns").unwrap();
    place.says("gc --base other --older-than 0s --yes", 0, "nothing to delete");
    other.sweep(&Vec::from_iter(&before)).unwrap();
    link("datasets").unwrap();
    place.says("rm dataset d --base other --yes", 1, "is behind a symbolic link");
    assert_eq!(place.base("base").objects().unwrap(), before);

    // The base itself may be a link.
    std::os::unix::fs::symlink("base", place.path("alias")).unwrap();
    place.ok("rm dataset d --base alias --yes");
    assert_eq!(place.base("base").objects().unwrap(), []);
}
