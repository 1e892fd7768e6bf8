//! Labels and levels keep the meaning that they have in their source.

use crate::data_support::sources::*;
use image::{ImageBuffer, Luma};
use imgcalc_data::{Base, dataset, image_file};
use serde_json::json;

const NONE: &[(&str, &str)] = &[];

fn numbered(folder: &str, count: u32) -> String {
    Vec::from_iter((0..count).map(|nth| format!("{folder}/{nth}.png"))).join(" ")
}

fn table(head: &str, row: impl Fn(u32) -> String) -> String {
    (0..48).fold(head.into(), |text, nth| text + &row(nth) + "\n")
}

#[test]
fn all_16_bit_images_get_one_recorded_scale() {
    // With many others, they turn up only during the import.
    for (others, words, fit, level) in [
        (0, "", "stretch@65535", 12),
        (60, "", "stretch@65535", 12),
        (0, "white=4095 fit=crop", "crop@4095", 187),
    ] {
        let folder = source(&numbered("{a,b}", others), NONE);
        for (nth, name) in (0..).zip(expand("{a,b}/scan{1,2}.png")) {
            let scan = ImageBuffer::from_fn(8, 8, |x, y| {
                Luma([if x + y == 0 { 4200 - 200 * nth } else { 3000_u16 }])
            });
            std::fs::create_dir_all(folder.path().join(&name[..1])).unwrap();
            scan.save(folder.path().join(name)).unwrap();
        }
        let Outcome {
            base, manifest, said, ..
        } = outcome(folder.path(), words).unwrap();
        assert_eq!(manifest.fit, fit.parse().unwrap());
        assert_eq!(said.contains("above the white"), level == 187, "{said}");
        let names = dataset::load_image_names(&base, &manifest).unwrap().unwrap();
        let pictures = dataset::load_pictures(&base, &manifest, 0..manifest.splits.total()).unwrap();
        for (name, picture) in names
            .iter()
            .zip(pictures)
            .filter(|(name, _)| name.contains("scan"))
        {
            assert_eq!(picture.samples[100], level);
            let file = std::fs::read(folder.path().join(name)).unwrap();
            assert_eq!(
                image_file::decode_fitted(&file, Some(manifest.size), manifest.fit, Some(3))
                    .unwrap()
                    .picture,
                picture
            );
        }
    }
}

#[test]
fn the_order_of_classes_is_said_and_can_be_given() {
    let folder = source(&numbered("{0,2,10}", 3), NONE);
    let found = |words| outcome(folder.path(), words);
    let said = found("").unwrap().said;
    assert!(said.contains("ImageFolder") && said.contains("2 is 1"), "{said}");
    assert_eq!(
        found("class-order=alphabetical").unwrap().manifest.classes,
        ["0", "10", "2"]
    );
    let given = found("class-order=10,7,0,2").unwrap();
    assert_eq!(given.manifest.classes, ["10", "7", "0", "2"]);
    assert_eq!(given.classes(), "0 0 0 10 10 10 2 2 2");
    assert!(found("class-order=0,2").err().unwrap().contains("lacks 10"));
}

#[test]
fn measurements_and_several_labels_are_named_as_such() {
    for (text, column, said) in [
        (
            table("file,target\n", |nth| format!("{nth}.png,2.{}", nth % 8)),
            "target",
            "no regression",
        ),
        (
            table("file,age\n", |nth| format!("{nth}.png,{}", 20 + nth % 12)),
            "age",
            "no regression",
        ),
        (
            table("file,label\n", |nth| {
                format!("{nth}.png,c{}\n{nth}.png,c{}", nth % 2, nth % 4)
            }),
            "label",
            "24 images have several labels",
        ),
    ] {
        let folder = source(&numbered("images", 48), &[("labels.csv", text)]);
        let why = outcome(folder.path(), "").err().unwrap();
        assert!(why.contains(said) && why.contains("--no-labels"), "{why}");
        outcome(folder.path(), &format!("label-column={column}")).unwrap();
    }
}

#[test]
fn tables_that_invite_a_wrong_reading_give_all_images() {
    let class = |nth: u32| ["NaN cat", "decoy", "target"][nth as usize % 3];
    for (name, text) in [
        (
            "metadata.jsonl",
            table("", |nth| {
                format!(
                    r#"{{"file_name": "{nth}.png", "x": "\"\\", "label": "{}", "age": NaN}}"#,
                    class(nth)
                )
            }),
        ),
        (
            "labels.csv",
            table("filename,NaN cat,decoy,target\n", |nth| {
                format!("{nth}.png,{}", ["1,0,0", "0,1,0", "0,0,1"][nth as usize % 3])
            }),
        ),
    ] {
        let folder = source(
            &format!("{} {}", numbered("train", 48), numbered("test", 9)),
            &[(name, text)],
        );
        let samples = outcome(folder.path(), "").unwrap().samples;
        assert_eq!(samples.len(), 48);
        (0..48).for_each(|nth| assert_eq!(samples[&format!("train/{nth}.png")].0, class(nth)));
    }
}

#[test]
fn coco_files_of_splits_win_over_the_whole() {
    let files = [
        ("annotations.json", 0..30),
        ("train.json", 0..18),
        ("val.json", 18..30),
    ]
    .map(|(name, ids)| {
        let images = Vec::from_iter(
            ids.clone()
                .map(|id| json!({"id": id, "file_name": format!("{id}.png")})),
        );
        let boxes =
            Vec::from_iter(ids.map(|id| json!({"image_id": id, "category_id": 1, "bbox": [3, 3, 2, 2]})));
        (
            name,
            json!({"images": images, "annotations": boxes, "categories": [{"id": 1, "name": "a"}]})
                .to_string(),
        )
    });
    assert_eq!(
        outcome(source(&numbered("images", 30), &files).path(), "")
            .unwrap()
            .splits(),
        [18, 12, 0]
    );
}

#[test]
fn a_sample_is_imported_again_only_if_its_source_has_changed() {
    let folder = source(&numbered("{a,b}", 5), NONE);
    let base = Base::open("memory://").unwrap();
    let mut options = options(folder.path(), "");
    options.sample = Some(100);
    let decoded = || imgcalc_data::import(&base, &options, &()).unwrap().decoded;
    assert_eq!([decoded(), decoded()], [10, 0]);
    std::fs::write(folder.path().join("a/new.png"), image("new")).unwrap();
    assert_eq!(decoded(), 11);
}
