//! Datasets in the layouts in which they are published: folders and tables together, and COCO files from many tools.

use crate::data_support::sources::*;
use imgcalc_data::dataset;
use serde_json::{Value, json};

type Case<'a> = (&'a str, &'a [(&'a str, &'a str)], &'a str, &'a str, &'a str);

fn check(cases: &[Case<'_>]) {
    assert_none(cases.iter().map(|(images, files, words, expected, said)| {
        (
            (images, words),
            fault(source(images, files).path(), words, expected, said),
        )
    }));
}

#[test]
fn folders_and_tables_are_weighed_against_each_other() {
    let tiny = "train/{x,y}/images/{1,2}.JPEG val/images/val_{0,1}.JPEG test/images/test_0.JPEG";
    let boxes = [
        (
            "val/val_annotations.txt",
            "val_0.JPEG\ty\t0\t2\t30\t20\nval_1.JPEG\tx\t0\t2\t30\t20\n",
        ),
        ("wnids.txt", "x\ny"),
    ];
    let parts = "images_part_1/a{1,2,3}.jpg images_part_2/b{1,2,3}.jpg";
    let lesions = [(
        "metadata.csv",
        "image_id,label\na1,nv\na2,mel\na3,nv\nb1,mel\nb2,nv\nb3,mel",
    )];
    let numbered = [
        ("train.txt", "x/1.png 0\nx/2.png 0\ny/1.png 1\ny/2.png 1"),
        ("val.txt", "v1.png 1\nv2.png 0"),
    ];
    let breeds = [(
        "labels.csv",
        "file,label\nx/1.png,p\nx/2.png,q\ny/1.png,p\ny/2.png,q",
    )];
    let (two, split) = ("{x,y}/{1,2}.png", "train/{x,y}/{1,2}.png val/v{1,2}.png");
    let roboflow = [
        ("train/_classes.csv", "filename,x,y\n1.png,1,0\n2.png,0,1"),
        ("valid/_classes.csv", "filename,x,y\n1.png,0,1\n2.png,1,0"),
    ];
    check(&[
        (
            "seg_train/seg_train/{x,y}/{1,2}.jpg seg_test/seg_test/{x,y}/1.jpg seg_pred/seg_pred/1.jpg",
            &[],
            "",
            "x y x x y y = [3, 1, 2]",
            "themselves: seg_pred",
        ),
        (
            tiny,
            &boxes,
            "",
            "x x y y y x = [4, 2, 0]",
            "!the images for testing are left out",
        ),
        (
            tiny,
            &[],
            "",
            "x x y y = [3, 1, 0]",
            "!the images for validation are left out",
        ),
        (
            parts,
            &lesions,
            "",
            "nv mel nv mel nv mel",
            "classes are read from: metadata.csv",
        ),
        (parts, &[], "", "refused", "look like parts of one collection"),
        (
            "part{1,2}/{1,2}.png",
            &[],
            "class-level=1",
            "part1 part1 part2 part2",
            "",
        ),
        (
            "batch_{1,2}/{x,y}/1.png",
            &[],
            "",
            "x y x y",
            "batch_1 and the like",
        ),
        (
            split,
            &[("val.csv", "file,class\nv1.png,y\nv2.png,x")],
            "",
            "x x y y y x = [4, 2, 0]",
            "classes are read from: val.csv",
        ),
        (
            split,
            &numbered,
            "",
            "x x y y y x = [4, 2, 0]",
            "tables that agree",
        ),
        (
            "{train,test}/{1,2,3,4}.png",
            &[("trainLabels.csv", "id,label\n1,x\n2,x\n3,y\n4,y")],
            "",
            "x x y y",
            "test/1.png: it is not listed",
        ),
        (
            "{train,test}/{1,2,3,4}.png",
            &[("labels.csv", "id,label\n1,x\n2,x\n3,y\n4,y")],
            "",
            "refused",
            "fit several images",
        ),
        (
            "{train,val}/{1,2}.png",
            &[("t.csv", "id,label,set\n1,x,train\n2,y,train\n1,y,val\n2,x,val")],
            "",
            "x y y x = [2, 2, 0]",
            "",
        ),
        (
            "{train,valid}/{1,2}.png",
            &roboflow,
            "",
            "x y y x = [2, 2, 0]",
            "",
        ),
        (
            "train/{1,2,3}.png test/4.png",
            &[(
                "t.csv",
                "train/1.png,x\ntrain/2.png,x\ntrain/3.png,y\ntest/3.png,x",
            )],
            "",
            "x x y",
            "match no image: test/3.png",
        ),
        (
            "images/{x,y}/{1,2,3}.png",
            &[
                ("meta/train.txt", "x/1\nx/2\ny/1\ny/2"),
                ("meta/test.txt", "x/3\ny/3"),
            ],
            "",
            "x x x y y y = [3, 1, 2]",
            "splits are read from",
        ),
        (
            two,
            &breeds,
            "",
            "p q p q",
            "!the folders would give other classes",
        ),
        (two, &breeds, "class-level=1", "x x y y", ""),
        (
            two,
            &[(
                "sizes.csv",
                "file,bytes\nx/1.png,3\nx/2.png,4\ny/1.png,3\ny/2.png,4",
            )],
            "",
            "x x y y",
            "!tables would give other classes",
        ),
        (
            "{x,y}/{0,1,2}.png",
            &[("classes.txt", "0 x\n1 y")],
            "",
            "x x x y y y",
            "are not used; --labels chooses one: classes.txt",
        ),
        (
            "{north,south}/{x,y}/1.png",
            &[],
            "",
            "north north south south",
            "use --class-level 2",
        ),
        ("{north,south}/{x,y}/1.png", &[], "class-level=2", "x y x y", ""),
        (
            "train/{x,y}/{1,2}.png unlabelled/1.png",
            &[],
            "",
            "refused",
            "train looks like a split",
        ),
        (
            "{x,y}/{images,masks}/{1,2}.png",
            &[],
            "",
            "x x y y",
            "!folders that look like masks",
        ),
        (
            "{images,masks}/{1,2}.png",
            &[],
            "",
            "refused",
            "--class-level keeps them: masks/",
        ),
        (
            "{mask,no_mask}/{1,2}.png",
            &[],
            "",
            "mask mask no_mask no_mask",
            "",
        ),
        (
            "{a,b,c,d,e,f,g,h,i,j}/1.png",
            &[],
            "",
            "a b c d e f g h i j",
            "10 classes for 10 images",
        ),
        (
            "JPEGImages/{1,2}.png",
            &[("Annotations/1.xml", "<annotation/>")],
            "",
            "refused",
            "Pascal VOC",
        ),
        (
            "{1,2}.png",
            &[("labels.xlsx", "PK")],
            "",
            "refused",
            "save them as CSV: labels.xlsx",
        ),
        (
            "{AC\\DC,AC\\ME}/{1,2}.png",
            &[],
            "",
            "AC\\DC AC\\DC AC\\ME AC\\ME",
            "",
        ),
    ]);
}

/// An annotation file for five images of 12 × 9 pixels with one box each, after a change to every image and annotation.
fn coco(change: fn(&mut Value, &mut Value)) -> String {
    let pairs = (0..5).map(|id| {
        let mut image = json!({"id": id, "file_name": format!("{id}.png"), "width": 12, "height": 9});
        let mut annotation = json!({"image_id": id, "category_id": 1, "bbox": [6, 2.25, 3, 4.5]});
        change(&mut image, &mut annotation);
        (image, annotation)
    });
    let (images, annotations): (Vec<_>, Vec<_>) = pairs.unzip();
    json!({"images": images, "annotations": annotations, "categories": [{"id": 1, "name": "cat"}]})
        .to_string()
}

fn edges(file: impl AsRef<[u8]>, words: &str) -> Result<Vec<[f32; 4]>, String> {
    let outcome = outcome(
        source("export/images/{0,1,2,3,4}.png", &[("export/result.json", file)]).path(),
        words,
    )?;
    let instances = dataset::load_instances(&outcome.base, &outcome.manifest)
        .unwrap()
        .unwrap();
    Ok(instances
        .iter()
        .flatten()
        .map(|one| one.edges.0.map(|edge| (edge * 1000.0).round() / 1000.0))
        .collect())
}

#[test]
fn coco_files_of_all_tools_give_the_same_boxes() {
    let plain = coco(|_, _| {});
    let corners = coco(|_, one| one["bbox"] = json!([6, 2.25, 9, 6.75]));
    let files = [
        coco(|image, _| {
            image["file_name"] = json!(format!("..\\..\\studio\\upload\\4\\{}.png", image["id"]))
        }),
        coco(|image, _| image["file_name"] = json!(format!("/data/{}.PNG", image["id"]))),
        coco(|_, one| (one["category_id"], one["image_id"]) = (json!("1"), json!(one["image_id"].as_f64()))),
        coco(|image, one| (image["width"], one["bbox"]) = (json!("12"), json!(["6", "2.25", "3.0", " 4.5"]))),
        coco(|image, one| {
            (image["height"], one["iscrowd"], one["segmentation"]) = (Value::Null, json!("0"), Value::Null)
        }),
        coco(|_, one| one["bbox"] = json!([0.5, 0.25, 0.25, 0.5])),
        coco(|_, one| (one["bbox"], one["segmentation"]) = (json!([]), json!([[6, 2.25, 9, 2.25, 9, 6.75]]))),
        format!("\u{feff}{plain}"),
    ];
    let utf16 = Vec::from_iter(
        format!("\u{feff}{plain}")
            .encode_utf16()
            .flat_map(u16::to_le_bytes),
    );
    let expected = Ok(vec![[0.5, 0.25, 0.75, 0.75]; 5]);
    for file in files.iter().map(String::as_bytes).chain([&*utf16]) {
        assert_eq!(edges(file, ""), expected, "{}", String::from_utf8_lossy(file));
    }
    assert_eq!(edges(&corners, "box-format=xyxy"), expected);
    for (file, said) in [
        (corners, "--box-format xyxy"),
        (
            coco(|_, one| one["category_id"] = json!(2)),
            "with category 2 in export/result.json",
        ),
        (
            coco(|image, _| image["file_name"] = json!("other.jpg")),
            "there is no \"other.jpg\"",
        ),
        (
            plain.replace("\"images\"", "\"Images\""),
            "missing field `images`",
        ),
    ] {
        let error = edges(file, "").unwrap_err();
        assert!(error.contains(said), "{error}");
    }
}

#[test]
fn boxes_follow_their_images_when_these_are_cropped_or_padded() {
    // The middle 9 of 12 columns remain; or the image takes 6 of 8 rows.
    let file = coco(|_, one| one["bbox"] = json!([7, 0, 5, 4.5]));
    assert_eq!(edges(&file, "fit=crop"), Ok(vec![[0.667, 0.0, 1.0, 0.5]; 5]));
    assert_eq!(edges(&file, "fit=pad"), Ok(vec![[0.583, 0.125, 1.0, 0.5]; 5]));
    let outside = edges(
        coco(|image, one| one["bbox"][0] = json!(if image["id"] == 0 { 11 } else { 1 })),
        "fit=crop box-format=xywh",
    );
    assert!(outside.map_or_else(
        |error| error.contains("no validation image has a box"),
        |boxes| boxes.len() == 4
    ));
}
