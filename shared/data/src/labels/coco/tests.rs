use crate::import::import;
use crate::sources::options::Options;
use crate::upkeep::verify::verify;
use crate::{Base, dataset};
use image::codecs::png::PngEncoder;
use image::{ExtendedColorType, ImageEncoder};
use imgcalc_shared::dataset::{Manifest, Truth};
use imgcalc_shared::detection::{Edges, Instance, Mask};
use serde_json::{Value, json};
use std::path::Path;

/// EXIF data that says that the image must be turned by a quarter.
const TURNED: &[u8] = b"MM\0\x2a\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0\x06\0\0\0\0\0\0";

/// Writes three images of 40 × 20 pixels, the last of which is turned, and annotations for one more.
fn write(root: &Path, images: &str, annotations: &str) {
    let (images, annotations) = (root.join(images), root.join(annotations));
    for folder in [&images, annotations.parent().unwrap()] {
        std::fs::create_dir_all(folder).unwrap();
    }
    for number in 0..3 {
        let mut encoder =
            PngEncoder::new(std::fs::File::create(images.join(format!("{number}.png"))).unwrap());
        if number == 2 {
            encoder.set_exif_metadata(TURNED.to_vec()).unwrap();
        }
        encoder
            .write_image(&[number; 800], 40, 20, ExtendedColorType::L8)
            .unwrap();
    }
    let image = |id: u8| json!({"id": id, "file_name": format!("{id}.png"), "width": 40, "height": 20});
    let upper_half = [[30, 5, 50, 5, 50, 10, 30, 10]];
    let file = json!({
        "images": Vec::from_iter((0..4).map(image)),
        "categories": [{"id": 0, "name": "animals"}, {"id": 7, "name": "cat"}, {"id": 9, "name": "dog"}],
        "annotations": [
            {"image_id": 0, "category_id": 7, "bbox": [30, 5, 20, 10], "segmentation": upper_half, "iscrowd": 0},
            {"image_id": 0, "category_id": 7, "bbox": [0, 0, 10, 10], "segmentation": [], "iscrowd": 1},
            {"image_id": 1, "category_id": 7, "bbox": [50, 5, 20, 10]},
            {"image_id": 1, "category_id": 8, "bbox": [5, 5, 20, 10]},
            {"image_id": 1, "category_id": 9, "bbox": [30, 5, 10, 10], "segmentation": upper_half},
        ],
    });
    std::fs::write(annotations, file.to_string()).unwrap();
}

fn imported(base: &Base, splits: &[(&str, &str)]) -> Manifest {
    let folder = tempfile::tempdir().unwrap();
    for (images, annotations) in splits {
        write(folder.path(), images, annotations);
    }
    import_from(base, folder.path()).unwrap()
}

fn import_from(base: &Base, root: &Path) -> Result<Manifest, String> {
    let options = Options {
        source: root.into(),
        name: "scenes".into(),
        ..Options::default()
    };
    let imported = import(base, &options, &()).map_err(|error| format!("{error:#}"))?;
    Ok(imported.manifest)
}

/// Imports the folders `train` and `val` with train.json and val.json, after a change to the files.
fn changed(change: impl FnOnce(&Path)) -> Result<Manifest, String> {
    let folder = tempfile::tempdir().unwrap();
    for split in ["train", "val"] {
        write(folder.path(), split, &format!("{split}.json"));
    }
    change(folder.path());
    import_from(&Base::open("memory://").unwrap(), folder.path())
}

fn edit(path: &Path, change: impl FnOnce(&mut Value)) {
    let mut file = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    change(&mut file);
    std::fs::write(path, file.to_string()).unwrap();
}

fn count(manifest: &Manifest, what: &str) -> Option<u64> {
    let note = manifest.notes.iter().find(|note| note.what.contains(what));
    note.map(|note| note.count)
}

#[test]
fn every_layout_gives_the_same_boxes_and_counts_what_is_lost() {
    let coco = [
        ("train2017", "annotations/instances_train2017.json"),
        ("val2017", "annotations/instances_val2017.json"),
    ];
    let roboflow = [
        ("train", "train/_annotations.coco.json"),
        ("valid", "valid/_annotations.coco.json"),
    ];
    let expected = [
        ([0.75, 0.25, 1.0, 0.75], false, Some(Mask::of(|row, _| row < 16))),
        ([0.0, 0.0, 0.25, 0.5], true, None),
    ];
    let expected = expected.map(|(edges, crowd, mask)| Instance {
        class: 0,
        edges: Edges(edges),
        crowd,
        mask,
    });
    for splits in [&coco[..], &roboflow, &[("images", "result.json")]] {
        let base = Base::open("memory://").unwrap();
        let (manifest, files) = (imported(&base, splits), splits.len());
        assert_eq!(
            (
                manifest.splits.train as usize,
                manifest.splits.validation as usize
            ),
            (files, files)
        );
        assert_eq!(
            (manifest.truth(), &manifest.classes[..]),
            (Truth::Masks, &["cat", "dog"].map(String::from)[..])
        );
        let mut instances = dataset::load_instances(&base, &manifest).unwrap().unwrap();
        instances.retain(|image| image[0].class == 0);
        assert_eq!(instances, vec![expected.to_vec(); files]);
        for what in ["clipped", "outside their image", "not listed", "usable mask"] {
            assert_eq!(count(&manifest, what), Some(files as u64), "{what}");
        }
        for why in ["was not found", "is 20 x 40 after its EXIF rotation"] {
            let skipped = manifest
                .skipped
                .iter()
                .filter(|skipped| skipped.reason.contains(why));
            assert_eq!(skipped.count(), files, "{why}: {:?}", manifest.skipped);
        }

        let key = &manifest.annotations.as_ref().unwrap().object.key;
        base.put(key, b"damaged".to_vec()).unwrap();
        let damaged = verify(&base, "scenes", &()).unwrap().damaged;
        assert!(damaged.len() == 1 && damaged[0].contains(key), "{damaged:?}");
    }
}

#[test]
fn annotations_that_cannot_be_trusted_are_refused() {
    let refused = |name: &str, why: &str, change: fn(&mut Value)| {
        let error = changed(|root| edit(&root.join(name), change)).unwrap_err();
        assert!(error.contains(why), "{why}: {error}");
    };
    refused("train.json", "images with id 3", |file| {
        file["images"][0]["id"] = json!(3)
    });
    refused("train.json", "categories with id 7", |file| {
        file["categories"][0]["id"] = json!(7)
    });
    refused("train.json", "train.json is not in COCO format", |file| {
        file["images"][0]["width"] = json!("wide")
    });
    refused(
        "train.json",
        "0.png in train.json has more than the 1000 boxes",
        |file| {
            file["annotations"] = json!(vec![&file["annotations"][0]; 1001]);
        },
    );
    refused("train.json", "no training image has a box", |file| {
        file["annotations"] = json!([])
    });
    refused("val.json", "no validation image has a box", |file| {
        file["annotations"] = json!([file["annotations"][1]]);
    });
    refused("train.json", "missing field `annotations`", |file| {
        file["objects"] = file.as_object_mut().unwrap().remove("annotations").unwrap();
    });
    let cut = |root: &Path| std::fs::write(root.join("train.json"), r#"{"images": [{"id""#).unwrap();
    let error = changed(cut).unwrap_err();
    assert!(error.contains("train.json is not in COCO format"), "{error}");
}

#[test]
fn json_files_without_boxes_leave_class_folders_alone() {
    let image = json!({"id": 0, "file_name": "cats/0.png", "width": 40, "height": 20});
    let classes_only = json!({
        "images": [image],
        "categories": [{"id": 0, "name": "cat"}],
        "annotations": [{"image_id": 0, "category_id": 0}],
    });
    let captions = json!({"images": [image], "annotations": [{"image_id": 0, "caption": "A cat."}]});
    for (name, file) in [
        ("train.json", classes_only),
        ("captions.json", captions),
        ("instances.json", json!([1])),
    ] {
        let folder = tempfile::tempdir().unwrap();
        for class in ["cats", "dogs"] {
            write(folder.path(), class, name);
        }
        std::fs::write(folder.path().join(name), file.to_string()).unwrap();
        let manifest = import_from(&Base::open("memory://").unwrap(), folder.path()).unwrap();
        assert_eq!(manifest.truth(), Truth::Classes, "{name}");
    }
}

#[test]
fn notes_cover_all_files_and_stay_short() {
    let manifest = changed(|root| {
        for number in 0..16 {
            std::fs::write(root.join(format!("z{number}.json")), "{}").unwrap();
        }
        edit(&root.join("val.json"), |file| {
            let plain = |image: u8| json!({"image_id": image, "category_id": 7, "bbox": [0, 0, 5, 5]});
            file["annotations"] = [0].into_iter().chain([3; 50]).map(plain).collect();
            file["images"][2]["file_name"] = json!("0.png");
            file["images"][3]["file_name"] = json!("x".repeat(10_000));
        });
    })
    .unwrap();
    // Only train.json has masks, and one of its boxes has none.
    for (what, cases) in [("usable mask", 52), ("too many", 2), ("without boxes in", 14)] {
        assert_eq!(count(&manifest, what), Some(cases), "{what}");
    }
    assert!(format!("{:?} {:?}", manifest.notes, manifest.skipped).len() < 10_000);
    assert!(
        manifest
            .skipped
            .iter()
            .any(|one| one.reason.contains("more than once"))
    );
}

#[test]
fn other_spellings_and_nan_are_read_or_the_missing_field_is_named() {
    let replaced = |from: &str, to: &str| {
        changed(|root| {
            for path in ["train.json", "val.json"].map(|name| root.join(name)) {
                let text = std::fs::read_to_string(&path).unwrap();
                std::fs::write(path, text.replace(from, to)).unwrap();
            }
        })
    };
    let expected = changed(|_| ()).unwrap().digest;
    for (from, to) in [
        ("file_name", "filename"),
        ("file_name", r#"filename": "old", "file_name"#),
        ("annotations", "annotation"),
        ("bbox", r#"area": NaN, "score": -Infinity, "bbox"#),
    ] {
        assert_eq!(replaced(from, to).unwrap().digest, expected, "{to}");
    }
    assert!(
        replaced("file_name", "photo")
            .unwrap_err()
            .contains("lack the field `file_name`")
    );
}
