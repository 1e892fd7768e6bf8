//! The layouts of well-known datasets and labelling programs, and sources with a few odd files.

use crate::data_support::sources::*;
use crate::data_support::write;
use imgcalc_data::import::preview;
use serde_json::{Value, json};
use std::io::{Cursor, Write};

fn check(images: &str, files: &[(&str, String)], words: &str, expected: &str, said: &str) {
    assert_eq!(
        fault(source(images, files).path(), words, expected, said),
        None,
        "{images}"
    );
}

#[test]
fn stray_pictures_change_nothing() {
    let lists = [
        ("meta/train.txt", "x/1\nx/2\nx/3\ny/1\ny/2\ny/3".into()),
        ("meta/test.txt", "x/4\ny/4".into()),
        ("meta/test.json", json!({"x": ["x/4"], "y": ["y/4"]}).to_string()),
    ];
    for stray in ["images/overview.jpg", "overview.jpg"] {
        let images = format!("images/{{x,y}}/{{1,2,3,4}}.jpg {stray}");
        check(
            &images,
            &lists,
            "",
            "x x x x y y y y = [4, 2, 2]",
            "overview.jpg: it is not in a class folder",
        );
    }
    let many = "images/{x,y}/{a,b}{0,1,2,3,4,5}.jpg";
    let classes = |images: &str| {
        outcome(source(images, &lists[..0]).path(), "")
            .unwrap()
            .manifest
            .classes
    };
    assert_eq!(classes(&format!("{many} docs/overview.jpg")), ["x", "y"]);
    assert_eq!(
        classes(&format!("{many} rare/{{1,2,3,4}}.jpg")),
        ["images", "rare"]
    );
}

#[test]
fn lists_of_numbered_images_give_classes_with_spaces_and_splits() {
    let lists = [("train", 1), ("val", 3), ("test", 5)].map(|(split, first)| {
        (
            format!("images_variant_{split}.txt"),
            format!("002104{first} A10\n002104{} Cessna 172\n", first + 1),
        )
    });
    let lists = lists.each_ref().map(|(name, text)| (&**name, text.clone()));
    check(
        "images/002104{1,2,3,4,5,6}.jpg",
        &lists,
        "",
        "A10 Cessna 172 A10 Cessna 172 A10 Cessna 172 = [2, 2, 2]",
        "",
    );
}

#[test]
fn the_split_of_cub_is_found_by_its_ids() {
    let lines = |line: &dyn Fn(usize) -> String| {
        String::from_iter((0..8).map(|id| format!("{} {}\n", id + 1, line(id))))
    };
    let lists = [
        (
            "images.txt",
            lines(&|id| format!("{}/bird_{}.jpg", ["x", "y"][id / 4], id % 4)),
        ),
        (
            "train_test_split.txt",
            lines(&|id| u8::from(id % 4 > 0).to_string()),
        ),
        ("image_class_labels.txt", lines(&|id| (1 + id / 4).to_string())),
        ("bounding_boxes.txt", lines(&|_| "1.0 1.0 5.0 5.0".into())),
        ("classes.txt", "1 x\n2 y".into()),
    ];
    check(
        "images/{x,y}/bird_{0,1,2,3}.jpg",
        &lists,
        "",
        "x x x x y y y y = [4, 2, 2]",
        "splits are read from: train_test_split.txt",
    );
}

#[test]
fn camera_traps_and_label_studio_give_classes() {
    let list = |item: &dyn Fn(usize, &str) -> Value| {
        Value::from_iter((0..4).map(|number| item(number, ["x", "y"][number / 2])))
    };
    let upload = |number: usize| format!("/data/upload/3/70195bc{number}-IMG_{number}.jpg");
    let traps = json!({
        "images": list(&|number, _| json!({"id": format!("i{number}"), "file_name": format!("IMG_{number}.jpg")})),
        "annotations": list(&|number, _| json!({"id": number, "image_id": format!("i{number}"), "category_id": number / 2})),
        "categories": [{"id": 0, "name": "x"}, {"id": 1, "name": "y"}],
    });
    let tasks = list(
        &|number, class| json!({"id": number, "project": 3, "data": {"image": upload(number)}, "annotations": [{"result": [{"value": {"choices": [class]}}]}]}),
    );
    let rows = String::from_iter((0..4).map(|number| {
        format!(
            "{number},1,{},{number},{},2.{number}\n",
            ["x", "y"][number / 2],
            upload(number)
        )
    }));
    for file in [
        ("annotations.json", traps.to_string()),
        ("export.json", tasks.to_string()),
        (
            "export.csv",
            format!("annotation_id,annotator,choice,id,image,lead_time\n{rows}"),
        ),
    ] {
        check("images/IMG_{0,1,2,3}.jpg", &[file], "", "x x y y", "");
    }
}

#[test]
fn classes_are_found_below_initials_and_offered_in_file_names() {
    let places = "{a/airfield,a/arena/hockey,b/barn}/{1,2}.jpg";
    check(
        places,
        &[],
        "",
        "airfield airfield arena/hockey arena/hockey barn barn",
        "",
    );
    let pets = "train/{cat,great_dane}.{0,1}.jpg";
    check(
        pets,
        &[],
        "",
        "refused",
        "--classes-in-names takes them: cat, great_dane",
    );
    check(
        pets,
        &[],
        "classes-in-names=yes",
        "cat cat great_dane great_dane",
        "",
    );
}

#[test]
fn a_dry_run_and_an_import_give_one_diagnosis() {
    let object = "<object><name>defect</name><bndbox><xmin>1</xmin><ymin>1</ymin><xmax>5</xmax><ymax>5</ymax></bndbox></object>";
    let voc = format!("<annotation><size><width>12</width><height>9</height></size>{object}</annotation>");
    let mut boxes = Vec::from_iter(["1.xml", "2.xml", "3.xml"].map(|name| (name, voc.clone())));
    boxes.push((
        "boxes.csv",
        format!(
            "filename,class,xmin,ymin,xmax,ymax\n{}",
            ["1", "2", "3"]
                .map(|name| format!("{name}.png,defect,1,1,5,5\n"))
                .concat()
        ),
    ));
    for (images, files, said) in [
        ("{1,2,3}.png", &boxes[..], "--boxes"),
        (
            "train/good/{1,2}.png test/{good,crack,stain}/1.png",
            &[],
            "those that have none: crack, stain",
        ),
    ] {
        let folder = source(images, files);
        let refusal = format!(
            "{:#}",
            preview(None, &options(folder.path(), ""), &()).unwrap_err()
        );
        assert!(
            refusal.contains(said)
                && outcome(folder.path(), "")
                    .err()
                    .is_some_and(|error| error.contains(said)),
            "{refusal}"
        );
    }
    let folder = source("train/{x,y}/{1,2}.png val/{x,y,washer}/3.png", &boxes[..0]);
    let notes = preview(None, &options(folder.path(), ""), &()).unwrap().notes;
    assert!(
        notes
            .iter()
            .any(|note| note.to_string() == "classes without training images: washer"),
        "{notes:?}"
    );
}

#[test]
fn names_in_a_code_page_are_never_garbled() {
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for name in ["QQQQ/1.png", "QQQQ/2.png", "pear/3.png"] {
        zip.start_file(name, zip::write::SimpleFileOptions::default())
            .unwrap();
        zip.write_all(&image(name)).unwrap();
    }
    let mut bytes = zip.finish().unwrap().into_inner();
    while let Some(at) = memchr::memmem::find(&bytes, b"QQQQ/") {
        // An apple in GBK.
        bytes[at..at + 4].copy_from_slice(b"\xC6\xBB\xB9\xFB");
    }
    let folder = source("", &[("fruit.zip", bytes)]);
    assert_eq!(
        fault(&folder.path().join("fruit.zip"), "", "refused", "code page"),
        None
    );
    let labels = [
        ("classes.txt", &b"\xC4\xAB\xAA\x47\npear"[..]),
        ("labels/1.txt", b"0 .5 .5 .5 .5"),
        ("labels/2.txt", b"1 .5 .5 .5 .5"),
    ];
    assert_eq!(
        fault(
            source("images/{1,2}.png", &labels).path(),
            "",
            "refused",
            "classes.txt has a character that is not UTF-8"
        ),
        None
    );
}

#[test]
fn an_updated_tar_file_gives_the_last_version_and_an_odd_name_is_counted() {
    let mut tar = tar::Builder::new(Vec::new());
    for (name, content) in [
        ("x/0.png", "old"),
        ("x/1.png", "1"),
        ("y/2.png", "2"),
        ("y/3.png", "3"),
        ("./x/0.png", "new"),
    ] {
        let mut header = tar::Header::new_gnu();
        header.set_size(image(content).len() as u64);
        tar.append_data(&mut header, name, &image(content)[..]).unwrap();
    }
    let packed = source("", &[("all.tar", tar.into_inner().unwrap())]);
    let unpacked = source(
        "",
        &[
            ("x/0.png", "new"),
            ("x/1.png", "1"),
            ("y/2.png", "2"),
            ("y/3.png", "3"),
        ]
        .map(|(name, content)| (name, image(content))),
    );
    write(&unpacked.path().join("x/..\\y\\4.png"), &image("4"));
    let [packed, unpacked] =
        [&packed.path().join("all.tar"), unpacked.path()].map(|path| outcome(path, "").unwrap().manifest);
    assert_eq!(
        (packed.digest, packed.skipped_count, unpacked.skipped_count),
        (unpacked.digest, 1, 1)
    );
}

#[test]
fn a_hot_pixel_leaves_the_images_their_contrast() {
    let files = ["x/0.png", "x/1.png", "y/2.png", "y/3.png"].map(|name| {
        let level = |x: u32, y: u32| {
            if name == "x/1.png" && x + y == 0 {
                u16::MAX
            } else {
                (30 * x + y) as u16 + u16::from(name.as_bytes()[2]) - 48
            }
        };
        let mut file = Cursor::new(Vec::new());
        let picture = image::ImageBuffer::from_fn(32, 32, |x, y| image::Luma([level(x, y)]));
        picture.write_to(&mut file, image::ImageFormat::Png).unwrap();
        (name, file.into_inner())
    });
    let white = outcome(source("", &files).path(), "")
        .unwrap()
        .manifest
        .fit
        .white();
    assert_eq!(white.map(u16::from), Some(1023));
}
