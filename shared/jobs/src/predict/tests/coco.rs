//! Tests of [`TableWriter`] alone: COCO results, and the files that it may replace.

use crate::pass;
use crate::pass::listing::Root;
use crate::predict::coco::CocoLabels;
use crate::predict::place::Place;
use crate::predict::source::Source;
use crate::predict::view::TableRow;
use crate::predict::write::TableWriter;
use imgcalc_data::{Base, local_files};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::package::Package;
use serde_json::{Value, json};
use std::cell::Cell;
use std::fs;
use std::path::PathBuf;

/// The table of a YOLO with the classes `cat` and `dog`, beside the folder `source`.
struct Bench {
    folder: tempfile::TempDir,
    place: Place,
    base: Base,
    package: Package,
    root: Root,
    labels: Option<CocoLabels>,
}

/// Each file shows a cat, a dog and an object without a name.
fn rows<'a>(files: &'a [&str]) -> Box<dyn Iterator<Item = anyhow::Result<TableRow<'static>>> + 'a> {
    let objects =
        [("cat", 0), ("dog", 1), ("7", 7)].map(|(class, id)| json!({"class": class, "class_id": id}));
    Box::new(files.iter().map(move |file| {
        Ok(TableRow::Cells(serde_json::from_value(
            json!({"file": file, "objects": objects, "width": 8, "height": 4}),
        )?))
    }))
}

impl Bench {
    fn new(out: &str) -> Bench {
        let folder = tempfile::tempdir().unwrap();
        let place = Place::of(folder.path().join(out).to_str().unwrap()).unwrap();
        let digest = Digest::of(b"");
        let size = json!({"height": 64, "width": 64});
        let model = json!({
            "digest": digest, "kind": "yolo-nms", "outputs": [], "size": size, "channels": 3,
            "resize": "letterbox:opencv", "bgr": false, "mean": [0, 0, 0], "std": [1, 1, 1], "threshold": 0.5,
        });
        let package = json!({
            "name": "", "format": "1x1-b8-k2-q20", "size": size, "channels": 3, "classes": ["cat", "dog"], "accuracy": 0,
            "images": 0, "dataset": digest, "task": digest, "model": model,
        });
        Bench {
            base: place.open().unwrap(),
            place: Place::of(&place.to_text()).unwrap(),
            package: serde_json::from_value(package).unwrap(),
            root: Root::Folder(folder.path().canonicalize().unwrap().join("source")),
            labels: None,
            folder,
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().canonicalize().unwrap().join(name)
    }

    fn text(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    fn writer(&self) -> TableWriter<'_> {
        TableWriter {
            place: &self.place,
            base: &self.base,
            package: &self.package,
            extras: Default::default(),
            labels: self.labels.as_ref(),
            root: &self.root,
            fence: &|| Ok(()),
        }
    }

    /// Returns whether the rows were read.
    fn write(&self, part: u32, files: &[&str]) -> anyhow::Result<bool> {
        let were_read = Cell::new(false);
        self.writer()
            .write_part(part, Digest::of_value(&files), true, &|| {
                were_read.set(true);
                rows(files)
            })?;
        Ok(were_read.get())
    }
}

/// Returns the ids in the results, and the warnings.
fn results(files: &[&str], images: &[(Value, &str)], class: &str) -> anyhow::Result<(Value, String)> {
    let mut bench = Bench::new("t.json");
    for file in files {
        local_files::write(&bench.path("source").join(file), b"image")?;
    }
    let images: Value = images
        .iter()
        .map(|(id, name)| json!({"id": id, "file_name": name, "width": 4}))
        .collect();
    let categories = [0, 18].map(|id| json!({"id": id, "name": class}));
    let labels = json!({"images": images, "categories": categories, "annotations": [{"category_id": 18}]});
    let path = bench.path("source/valid/labels.json");
    local_files::write(&path, labels.to_string().as_bytes())?;
    let source = Source::open(&bench.root.place(), &bench.place)?;
    // Labels change the results of the same rows.
    bench.write(0, files)?;
    bench.labels = Some(CocoLabels::store(
        &path,
        &source,
        &bench.package.classes,
        &bench.base,
    )?);
    bench.write(0, files)?;
    let results: Vec<Value> = serde_json::from_slice(&fs::read(bench.path("t.json"))?)?;
    let ids = results
        .iter()
        .map(|result| json!([result["file_name"], result["image_id"], result["category_id"]]));
    Ok((ids.collect(), bench.writer().finish(1)?.1.join("\n")))
}

#[test]
fn ids_come_from_the_annotations_and_all_that_does_not_fit_is_named() {
    let images = [
        (json!(0), "a.jpg"),
        (json!(1), "other/9.jpg"),
        (json!("2"), "C:\\source\\9.jpg"),
    ];
    let (ids, warnings) = results(&["9.jpg", "train/a.jpg", "valid/a.jpg"], &images, "Dog").unwrap();
    assert_eq!(ids, json!([["9.jpg", "2", 18], ["valid/a.jpg", 0, 18]]));
    for part in [
        "1, such as \"train/a.jpg",
        "4, such as \"cat",
        "annotations: 2",
        "missed: 1",
        "no name, such as 7",
    ] {
        assert!(warnings.contains(part), "{part}: {warnings}");
    }
}

#[test]
fn annotations_of_something_else_and_doubtful_names_are_refused() {
    for (names, class, cause) in [
        (["b.jpg", "c.jpg"], "dog", "none of its 2 images"),
        (["a.jpg", "c.jpg"], "dog", "several files"),
        (["x/a.jpg", "x/a.jpg"], "dog", "different ids"),
        (["x/a.jpg", "y/a.jpg"], "fox", "none of the model's classes"),
    ] {
        let images = [(json!(0), names[0]), (json!(1), names[1])];
        let why = results(&["x/a.jpg", "y/a.jpg"], &images, class)
            .unwrap_err()
            .to_string();
        assert!(why.contains(cause), "{why}");
    }
}

#[test]
fn files_are_found_under_other_spellings_but_not_in_other_folders_of_the_source() {
    let files = ["0.jpg", "007.jpg", "A b.jpg", "test/x.jpg", "train/c.jpg"];
    let images = [(json!(1), "7"), (json!(2), "a%20b.jpg"), (json!(3), "test/c.jpg")];
    assert_eq!(
        results(&files, &images, "dog").unwrap().0,
        json!([["007.jpg", 1, 18], ["A b.jpg", 2, 18]])
    );
}

#[test]
fn without_labels_numbers_are_ids_only_if_they_are_unique() {
    let bench = Bench::new("t.json");
    for (second, id) in [("65.jpg", json!(1)), ("a/1.jpg", json!("1.jpg"))] {
        bench.write(0, &["1.jpg", second]).unwrap();
        let results: Value = serde_json::from_str(&bench.text("t.json")).unwrap();
        assert_eq!(results[0]["image_id"], id);
    }
}

#[test]
fn lost_records_are_rebuilt_but_an_edited_table_is_never_replaced() {
    let bench = Bench::new("t.csv");
    let damage = |copy: &str| {
        bench
            .base
            .put(&format!("files/{copy}/t.csv.record"), "cut")
            .unwrap()
    };
    assert!(bench.write(0, &["a.jpg"]).unwrap());
    for copy in ["main", "spare"] {
        damage(copy);
        assert!(!bench.write(0, &["a.jpg"]).unwrap());
    }
    damage("main");
    damage("spare");
    bench.place.open().unwrap();
    assert!(
        bench
            .write(0, &["b.jpg"])
            .unwrap_err()
            .to_string()
            .contains("move it away")
    );
    assert!(bench.write(0, &["a.jpg"]).unwrap() && bench.write(0, &["b.jpg"]).unwrap());

    let table = bench.text("t.csv");
    fs::write(bench.path("t.csv"), &table).unwrap();
    assert!(!bench.write(0, &["b.jpg"]).unwrap());
    fs::remove_file(bench.path("t.csv")).unwrap();
    assert!(bench.writer().finish(1).is_err() && bench.write(0, &["b.jpg"]).unwrap());
    let edited = table.replace("cat", "cow");
    fs::write(bench.path("t.csv"), &edited).unwrap();
    for refusal in [
        bench.place.open().err(),
        bench.write(0, &["b.jpg"]).err(),
        bench.write(0, &["c.jpg"]).err(),
    ] {
        assert!(refusal.unwrap().to_string().contains("has been changed"));
    }
    assert_eq!(bench.text("t.csv"), edited);
}

#[test]
fn a_released_table_is_replaced_unless_a_later_run_has_taken_it_over() {
    let bench = Bench::new("t.jsonl");
    fs::write(bench.path("t.jsonl"), "123456789").unwrap();
    assert!(bench.place.open().is_err());
    pass::store(&bench.base, "written", &[("t.jsonl", 9, 0xcbf4_3926_u32)]).unwrap();
    bench.place.open().unwrap();
    let replaced = TableWriter {
        fence: &|| anyhow::bail!("taken over"),
        ..bench.writer()
    };
    assert!(
        replaced
            .write_part(0, Digest::of(b""), true, &|| rows(&["a.jpg"]))
            .is_err()
    );
    assert_eq!(bench.text("t.jsonl"), "123456789");
    bench.write(0, &["a.jpg"]).unwrap();
    let row: serde_json::Value = serde_json::from_str(&bench.text("t.jsonl")).unwrap();
    assert!(row["file"] == "a.jpg" && row["error"].is_null());
}

#[test]
fn finishing_adds_up_the_parts_and_deletes_all_other_files() {
    let bench = Bench::new("t.d/");
    for (part, file) in (0..).zip(["a.jpg", "b.jpg", "c.jpg"]) {
        bench.write(part, &[file]).unwrap();
    }
    bench.writer().write_partial(true, &mut rows(&["a.jpg"])).unwrap();
    bench.base.put(".tmpKilled", "draft").unwrap();
    let exist = || {
        [
            "part-00001.parquet",
            "part-00002.parquet",
            "_partial.pq",
            ".imgcalc/.tmpKilled",
        ]
        .map(|name| bench.path("t.d").join(name).exists())
    };
    assert_eq!(exist(), [true; 4]);
    for _ in 0..2 {
        let (counts, warnings) = bench.writer().finish(2).unwrap();
        assert_eq!((counts.rows, counts.classes["dog"], warnings.len()), (2, 2, 1));
        assert_eq!(exist(), [true, false, false, false]);
    }
}

#[test]
fn workers_share_the_partial_table_and_leave_a_users_file_of_that_name() {
    let bench = Bench::new("t.csv");
    let write = |file: &str| bench.writer().write_partial(true, &mut rows(&[file])).unwrap();
    std::thread::scope(|scope| {
        for file in ["a.jpg", "bb.jpg", "c.jpg"] {
            scope.spawn(move || [write(file), write(file)]);
        }
    });
    assert_eq!(
        write("a;=1+1;b.png"),
        (bench.path("t.partial.csv").display().to_string(), 1)
    );
    let edited = bench.text("t.partial.csv").replace("cat", "cow");
    assert!(
        edited.contains(r#""a;=1+1;b.png","[{""class"":""cow"","#),
        "{edited}"
    );
    fs::write(bench.path("t.partial.csv"), &edited).unwrap();
    let (elsewhere, _) = write("d.jpg");
    assert!(bench.text(&elsewhere).contains("d.jpg"));
    bench.write(0, &["d.jpg"]).unwrap();
    bench.writer().finish(1).unwrap();
    assert_eq!(bench.text("t.partial.csv"), edited);
    assert!(!bench.path(&elsewhere).exists());
}

#[test]
fn a_place_knows_its_files_in_a_source_and_shows_no_secret() {
    for (out, root, name, is_own) in [
        ("s3://b/x y/t.parquet", "s3://b", "x y/t.partial.parquet", true),
        ("s3://b/x y/t.json", "s3://b/x%20y", "t.images.csv", true),
        ("s3://b/t/", "s3://b", "t/part-00000.parquet", true),
        ("s3://b/t/", "s3://b", "t2/part-00000.parquet", false),
        ("s3://b/t.parquet", "s3://c", "t.parquet", false),
    ] {
        assert_eq!(
            Place::of(out).unwrap().files_in(root).contains(name),
            is_own,
            "{out} {name}"
        );
    }
    for out in [
        "s3://key:secret@b/t.csv",
        "s3://key:sec/ret@b/t.csv",
        "s3://b/t.csv?secret",
    ] {
        assert_eq!(Place::shown(out), "s3://b/t.csv");
    }
}
