//! Boxes and masks follow their images. A photograph of 64×32 pixels becomes 16×16: padded, at a quarter of its size and 4 pixels
//! down; or cropped, at half of its size and without 16 pixels on either side.

use super::*;
use image::{GrayImage, ImageBuffer, Luma};
use imgcalc_data::loader::dice::Dice;
use serde_json::json;

fn voc(name: &str, [width, height]: [u32; 2], boxes: &[[u32; 4]]) -> String {
    let object = |[a, b, c, d]: &[u32; 4]| {
        format!(
            "<object><name>é</name><bndbox><xmin>{a}</xmin><ymin>{b}</ymin><xmax>{c}</xmax><ymax>{d}</ymax></bndbox></object>"
        )
    };
    let objects = String::from_iter(boxes.iter().map(object));
    format!(
        "<annotation><filename>{name}</filename><size><width>{width}</width><height>{height}</height></size>{objects}</annotation>"
    )
}

fn coco([width, height]: [u32; 2], annotations: serde_json::Value) -> serde_json::Value {
    json!({"info": "kept", "images": [{"id": 1, "file_name": "1.png", "width": width, "height": height}], "annotations": annotations})
}

fn mask(name: &str) -> Vec<u8> {
    encoded(
        GrayImage::from_fn(64, 32, |x, y| {
            [u8::from(x >= 32) * if y < 16 { 1 } else { 7 }].into()
        }),
        name,
    )
}

#[test]
fn yolo_boxes_polygons_and_key_points_move() {
    let lines = "0 0.5 0.5 0.25 0.5\r\n1 0.125 0.5 0.125 1\r\n1 0.5 0 1 0 0.5 1\r\n";
    for (fit, settings, before, after) in [
        ("stretch", "", lines, lines),
        (
            "pad",
            "",
            lines,
            "0 0.5 0.5 0.25 0.25\n1 0.125 0.5 0.125 0.5\n1 0.5 0.25 1 0.25 0.5 0.75\n",
        ),
        ("crop", "", lines, "0 0.5 0.5 0.5 0.5\n1 0.5 0 1 0 1 0.5 0.5 1\n"),
        (
            "crop",
            "kpt_shape: [3, 3]",
            "0 .5 .5 1 1 .625 .5 2 .9 .5 2 0 0 0",
            "0 0.5 0.5 1 1 0.75 0.5 2 0 0 0 0 0 0\n",
        ),
    ] {
        let bench = Bench::new("webp-75", fit, &["images/1.jpg"]);
        bench.put("data.yaml", format!("names: [a, b]\n{settings}"));
        bench.put("labels/1.txt", before);
        let losses = bench.convert().losses;
        assert_eq!(bench.text("labels/1.txt"), after);
        assert_eq!(
            losses
                .iter()
                .any(|note| note.what.starts_with("objects") && note.count == 1),
            fit == "crop"
        );
        // The size of a deleted image is still known.
        bench.delete("source/images/1.jpg");
        bench.put("labels/1.txt", before.replacen('0', "1", 1));
        bench.convert();
        assert_eq!(bench.text("labels/1.txt"), after.replacen('0', "1", 1));
    }
}

#[test]
fn voc_files_get_the_new_boxes_size_and_name_in_their_own_encoding() {
    let utf16 = |text: String| {
        Vec::from_iter(
            format!("\u{feff}{text}")
                .encode_utf16()
                .flat_map(u16::to_le_bytes),
        )
    };
    for (fit, after) in [
        ("pad", &[[7, 7, 10, 10], [1, 5, 2, 6]][..]),
        ("crop", &[[5, 5, 12, 12]]),
    ] {
        let bench = Bench::new("webp-75", fit, &["JPEGImages/1.jpg"]);
        bench.put(
            "Annotations/1.xml",
            utf16(voc("1.jpg", [64, 32], &[[25, 9, 40, 24], [1, 1, 8, 8]])),
        );
        assert_eq!(counts(&bench.convert()), [1, 1, 0, 0, 0]);
        assert_eq!(
            bench.result("Annotations/1.xml"),
            utf16(voc("1.webp", [16, 16], after))
        );
    }
}

#[test]
fn coco_boxes_masks_and_key_points_move() {
    let before = json!([
        {"image_id": 1, "bbox": [24, 8, 16, 16], "area": 128, "segmentation": [[24, 8, 40, 8, 40, 24]], "keypoints": [32, 16, 2, 0, 0, 0], "note": "x"},
        {"image_id": 1, "bbox": [32, 0, 4, 32], "segmentation": {"size": [32, 64], "counts": [1024, 128, 896]}},
    ]);
    let after = json!([
        {"image_id": 1, "bbox": [6, 6, 4, 4], "area": 8, "segmentation": [[6, 6, 10, 6, 10, 10]], "keypoints": [8, 8, 2, 0, 0, 0], "note": "x"},
        {"image_id": 1, "bbox": [8, 4, 1, 8], "segmentation": {"size": [16, 16], "counts": [132, 8, 116]}},
    ]);
    let bench = Bench::new("webp-75", "pad", &["1.png"]);
    bench.put("instances.json", coco([64, 32], before).to_string());
    bench.convert();
    assert_eq!(
        bench.text("instances.json").parse::<serde_json::Value>().unwrap(),
        coco([16, 16], after)
    );
    assert!(bench.result("1.png").starts_with(b"RIFF"));
    bench.put("instances.json", r#"{"images": [{"id": 1, "filename": "1.png"}], "annotation": [{"image_id": 1, "area": NaN, "bbox": [24, 8, 16, 16]}]}"#);
    bench.convert();
    let text = bench.text("instances.json");
    assert!(text.contains(r#""area":NaN,"bbox":[6,6,4,4]"#), "{text}");
}

#[test]
fn boxes_go_into_columns_with_the_numbers_of_their_classes() {
    let bench = Bench::new(FORMAT, "pad", &["images/1.jpg"]);
    bench.put("data.yaml", "names: [z, y, x]");
    bench.put("labels/1.txt", "2 0.5 0.5 0.25 0.5");
    assert_eq!(counts(&bench.convert()), [1, 0, 2, 0, 0]);
    let part = imgcalc_data::dataset::load_by_name(&bench.out, "d").unwrap();
    let object = &imgcalc_data::dataset::load_instances(&bench.out, &part)
        .unwrap()
        .unwrap()[0][0];
    assert_eq!(
        (&*part.classes.concat(), object.class, object.edges.0),
        ("zyx", 2, [0.375, 0.375, 0.625, 0.625])
    );
    bench.put("labels/1.txt", "2 0.5 0.5 0.25 0.25");
    assert_eq!(bench.convert().missing[0].name, "images/1.jpg");
}

#[test]
fn masks_keep_their_values_in_the_usual_layouts() {
    let expected = GrayImage::from_fn(16, 16, |x, y| {
        [u8::from(x >= 8) * [0, 1, 7, 0][y as usize / 4]].into()
    });
    for (image, name) in [
        ("images/1.jpg", "masks/1.png"),
        ("a/scan (1).png", "a/scan (1)_mask.tif"),
        (
            "leftImg8bit/ulm_000019_leftImg8bit.png",
            "gtFine/ulm_000019_gtFine_labelIds.png",
        ),
        ("train/0001.png", "trainannot/0001.bmp"),
        ("1.jpg", "1.png"),
        ("x/1.jpg", "seg/1.webp"),
    ] {
        let bench = Bench::new("webp-75", "pad", &[image]);
        bench.put(name, mask(name));
        assert_eq!(counts(&bench.convert()), [1, 1, 0, 0, 0], "{name}");
        bench.delete(&format!("source/{image}"));
        bench.convert();
        assert_eq!(
            image::open(bench.path("out").join(name)).unwrap().into_luma8(),
            expected,
            "{name}"
        );
    }
    let bench = Bench::new("webp-75", "pad", &[]);
    let depth = ImageBuffer::from_fn(64, 32, |x, _| Luma([1000 + x as u16]));
    bench.put(
        "000.tar",
        tar_of(&[
            ("0.jpg", photo(0, "0.jpg")),
            ("0.seg.png", mask("0.png")),
            ("0.depth.png", encoded(depth, "0.png")),
        ]),
    );
    bench.convert();
    tar::Archive::new(&bench.result("000.tar")[..])
        .unpack(bench.path("out"))
        .unwrap();
    assert_eq!(
        image::open(bench.path("out/0.seg.png")).unwrap().into_luma8(),
        expected
    );
    assert_eq!(
        image::open(bench.path("out/0.depth.png")).unwrap().into_luma16()[(3, 8)],
        Luma([1014])
    );

    let matte = encoded(GrayImage::from_fn(64, 32, |x, y| [(x + y) as u8].into()), "1.png");
    for (storage, expected) in [("webp-75", [1, 1, 0, 0, 0]), (FORMAT, [1, 0, 1, 0, 0])] {
        let bench = Bench::new(storage, "pad", &["fgr/1.jpg"]);
        bench.put("pha/1.png", &matte);
        assert_eq!(counts(&bench.convert()), expected);
    }

    let classes = Bench::new(
        "webp-75",
        "pad",
        &["mask/1.png", "face/1.png", "with_mask/1.jpg", "label_0/1.png"],
    );
    assert_eq!(counts(&classes.convert()), [4, 0, 0, 0, 0]);
}

#[test]
fn positions_that_cannot_move_stop_the_run_before_it_writes() {
    for (name, text) in [
        ("train.csv", "file,x1,y1,x2,y2\n1.png,1,2,3,4"),
        ("1.json", r#"{"shapes": [{"points": [[1, 2]]}]}"#),
        (
            "metadata.jsonl",
            r#"{"file_name": "1.png", "face_boxes": [[1, 2, 3, 4]]}"#,
        ),
        ("labels/1.txt", "0 20 10 30 20"),
        ("bounding_boxes.txt", "1 60.0 27.0 325.0 304.0"),
        ("train.csv", "id,encoding\n1,118 6 184 7 255 8"),
        ("train.csv", "id,labels\n1,U+306F 12 3 13 5"),
        ("all.json", "// exported\n{\"bbox\": [1, 2, 3, 4]}"),
        ("depth/1.npy", "values"),
        ("1.xml", &voc("1.png", [32, 64], &[[1, 1, 8, 8]])),
        (
            "all.json",
            &coco([64, 32], json!([{"image_id": 1, "foot_kpts": [1, 2, 2]}])).to_string(),
        ),
    ] {
        let mut bench = Bench::new("webp-75", "pad", &["1.png"]);
        bench.put(name, text);
        assert!(
            bench.refusal().starts_with(&format!("{name} would not fit")),
            "{name}"
        );
        assert_eq!(bench.out.objects().unwrap(), []);
        bench.request.copy_labels = true;
        assert_eq!(bench.convert().losses[0].examples, [name]);
        assert!(
            bench
                .text(imgcalc_data::sources::scan::CAPTURES)
                .contains(r#""height":32,"width":64"#)
        );
    }
    let bench = Bench::new("webp-75", "pad", &["1.png"]);
    bench.put("classes.json", r#"{"box": 0, "points": 1, "x": 2}"#);
    bench.put("labels.csv", "1.png,box,3 14 15 92 653 700\n");
    bench.put("1.txt", "2 boxes, 3 cats");
    assert_eq!(counts(&bench.convert()), [1, 0, 3, 0, 0]);
}

#[test]
fn damaged_labels_and_masks_cause_no_panic() {
    let runs = json!([{"image_id": 1, "bbox": [1, 2, 3, 4], "keypoints": [1, 2, 2], "segmentation": {"size": [32, 64], "counts": "PP1P4Pl0"}}]);
    let files = [
        ("1.xml", voc("1.png", [64, 32], &[[25, 9, 40, 24]]).into()),
        ("1.txt", "0 .5 .5 .2 .2\n1 .5 0 1 0 .5 1".into()),
        ("all.json", coco([64, 32], runs).to_string().into()),
        ("1_mask.png", mask("1.png")),
    ];
    let bench = Bench::new("png", "crop", &["1.png"]);
    files.iter().for_each(|(name, bytes)| bench.put(name, bytes));
    let conversion = Conversion::open(bench.out.clone(), bench.request.clone(), &()).unwrap();
    let dice = &mut Dice::new(&[crate::sequences::seeds(1).start]);
    let mut refused = 0;
    for (name, bytes) in files.iter().cycle().take(1000) {
        let mut bytes = bytes.clone();
        for _ in 0..=dice.below(3) {
            let [at, from] = [(); 2].map(|()| dice.below(bytes.len() as u32) as usize);
            bytes[at] = bytes[from];
        }
        bench.put(name, &bytes);
        refused += u32::from(
            conversion
                .maker()
                .make(conversion.input.member(name).unwrap(), &mut None)
                .is_err(),
        );
    }
    assert!((100..900).contains(&refused), "{refused}");
}

#[test]
fn a_line_that_leads_back_to_the_source_is_named() {
    for (line, right) in [
        ("path: HERE/source", Some("out")),
        ("path: 'HERE/link/' # root", Some("out")),
        ("path: ../datasets/source", Some("out")),
        ("train: [HERE/source/images]", Some("out/images")),
        ("train: images", None),
        ("# path: HERE/source", None),
    ] {
        let bench = Bench::new("webp-75", "stretch", &["images/0.png"]);
        std::os::unix::fs::symlink("source", bench.path("link")).unwrap();
        bench.put("labels/0.txt", "0 0.5 0.5 0.2 0.2");
        let line = line.replace("HERE", bench.folder.path().to_str().unwrap());
        bench.put("data.yaml", format!("names: [a, b]\n{line}\n"));
        let said = run(&bench.out, &bench.request).unwrap().warnings.concat();
        let start = format!("line 2 of {} ", bench.path("out/data.yaml").display());
        let names = |right| said.starts_with(&start) && said.ends_with(bench.path(right).to_str().unwrap());
        assert!(right.map_or(said.is_empty(), names), "{line}: {said}");
    }
}
