//! A class is the same whether its accents are composed, as keyboards type them, or decomposed, as macOS stores them.

use crate::data_support::sources::{options, outcome, source};
use serde_json::json;
use tempfile::TempDir;

const SPELLINGS: [[&str; 2]; 2] = [["grün", "gru\u{308}n"], ["gru\u{308}n", "grün"]];

/// A source of each kind, with `rot` and another class. The training and the test images each have their own name for that.
fn sources(train: &str, test: &str) -> [TempDir; 6] {
    let images = "train/{a,b,c,d}.png test/e.png";
    let rows = [
        ("train/a", train),
        ("train/b", train),
        ("train/c", "rot"),
        ("train/d", "rot"),
        ("test/e", test),
    ];
    let table = rows.map(|(file, class)| format!("{file}.png,{class}\n")).concat();
    let coco = |rows: &[(&str, &str)]| {
        let images = rows
            .iter()
            .map(|(file, _)| json!({"id": file, "file_name": format!("{file}.png")}));
        let boxes = rows.iter().map(|(file, class)| json!({"image_id": file, "category_id": u8::from(*class == "rot"), "bbox": [1, 1, 6, 6]}));
        let categories = json!([{"id": 0, "name": rows[0].1}, {"id": 1, "name": "rot"}]);
        json!({"images": Vec::from_iter(images), "annotations": Vec::from_iter(boxes), "categories": categories}).to_string()
    };
    let corners = "<bndbox><xmin>1</xmin><ymin>1</ymin><xmax>7</xmax><ymax>7</ymax></bndbox>";
    let voc = rows.map(|(file, class)| {
        (
            format!("{file}.xml"),
            format!("<annotation><object><name>{class}</name>{corners}</object></annotation>"),
        )
    });
    let mut yolo = rows
        .map(|(file, class)| {
            (
                format!("{file}.txt"),
                format!("{} 0.5 0.5 0.5 0.5", u8::from(class == "rot")),
            )
        })
        .to_vec();
    yolo.push(("classes.txt".into(), format!("{train}\nrot")));
    let with_files = |files: &[(String, String)]| {
        source(
            images,
            &Vec::from_iter(files.iter().map(|(name, text)| (&**name, text))),
        )
    };
    let folders = format!("train/{{{train},rot}}/{{a,b}}.png");
    [
        source(&format!("{folders} test/{test}/e.png"), &[("README", "")]),
        source(
            &format!("{folders} test/e.png"),
            &[("test.csv", format!("file,class\ne.png,{test}"))],
        ),
        source(images, &[("labels.csv", format!("file,class\n{table}"))]),
        source(
            images,
            &[("train.json", coco(&rows[..4])), ("test.json", coco(&rows[4..]))],
        ),
        with_files(&voc),
        with_files(&yolo),
    ]
}

#[test]
fn two_spellings_in_a_source_are_one_class() {
    for [first, second] in SPELLINGS {
        for folder in sources(first, second) {
            let found = outcome(folder.path(), "").unwrap();
            assert_eq!(
                (found.manifest.classes.len(), found.samples.len()),
                (2, 5),
                "{}",
                found.said
            );
        }
    }
}

#[test]
fn the_order_of_classes_may_be_typed_in_another_spelling() {
    for [saved, typed] in SPELLINGS {
        for folder in sources(saved, saved) {
            let found = outcome(folder.path(), &format!("class-order=rot,{typed}")).unwrap();
            assert_eq!(found.manifest.classes, ["rot", typed]);
            assert!(
                found.said.contains("accents are encoded in two ways"),
                "{}",
                found.said
            );
        }
    }
}

#[test]
fn a_dataset_keeps_its_spelling_and_takes_images_with_another() {
    for [first, second] in SPELLINGS {
        let folders = |pattern: &str| source(pattern, &[("README", "")]);
        let dataset = outcome(folders(&format!("{{{first},rot}}/{{a,b,c}}.png")).path(), "").unwrap();
        assert_eq!(dataset.manifest.classes, [first, "rot"]);
        for (pattern, words) in [
            (format!("{second}/d.png"), String::new()),
            ("{0,1}/e.png".into(), format!("classes={second},rot")),
        ] {
            let more = folders(&pattern);
            let options = options(more.path(), &words).appending_to(dataset.manifest.clone());
            let appended = imgcalc_data::import(&dataset.base, &options, &()).unwrap();
            assert_eq!(appended.manifest.classes[0], first);
        }
    }
}

#[test]
fn a_heading_may_be_typed_in_another_spelling() {
    for [saved, typed] in SPELLINGS {
        let table = format!("file,class,{saved}\na.png,x,ja\nb.png,y,ja\nc.png,x,nein\nd.png,y,nein");
        let folder = source("{a,b,c,d}.png", &[("labels.csv", table)]);
        let found = outcome(folder.path(), &format!("label-column={typed}")).unwrap();
        assert_eq!(found.classes(), "ja ja nein nein");
    }
}
