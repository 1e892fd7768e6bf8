//! YOLO's and Pascal VOC's labels as they are published, and the forms of boxes that are only named. The images have 12×9 pixels.

use crate::data_support::sources::{assert_none, expand, fault, outcome, source};
use imgcalc_data::dataset;
use proptest::prelude::*;
use tempfile::TempDir;

const LINE: &str = "1 0.5 0.5 0.5 1\n";
const SETTINGS: &str = "path: /home/x\ntrain: images/train\nval: images/val\nnames:\n  0: zebra\n  1: cat\n";
const XML: &str = "<annotation><filename>old.jpg</filename><object><name>cat</name><part><name>ear</name></part><bndbox><xmin>4</xmin>\
    <ymin>1</ymin><xmax>9</xmax><ymax>9.0</ymax></bndbox></object><size><width>0</width><height>0</height></size></annotation>";

/// The names of `files` are patterns too.
fn written(images: &str, files: &[(&str, &str)]) -> TempDir {
    let files: Vec<_> = files
        .iter()
        .flat_map(|&(names, text)| expand(names).into_iter().map(move |name| (name, text)))
        .collect();
    source(
        images,
        &files
            .iter()
            .map(|(name, text)| (&**name, text))
            .collect::<Vec<_>>(),
    )
}

fn yolo(settings: &str, line: &str) -> TempDir {
    written(
        "images/{train/1,train/2,val/1}.png",
        &[
            ("data.yaml", settings),
            ("labels/{train/1,train/2,val/1}.txt", line),
            ("labels/train/classes.txt", "a\nb"),
        ],
    )
}

fn voc(xml: &str) -> TempDir {
    let lists = [
        ("ImageSets/Main/trainval.txt", "1\n2\n3"),
        ("ImageSets/Main/val.txt", "3\r\n"),
        ("ImageSets/Main/cat_train.txt", "1 -1\n2 1"),
        ("ImageSets/Layout/val.txt", "1"),
    ];
    written(
        "JPEGImages/{1,2,3}.png SegmentationClass/1.png",
        &[&lists[..], &[("Annotations/{1,2,3}.xml", xml)]].concat(),
    )
}

#[test]
fn every_layout_gives_the_same_box() {
    let roboflow =
        "train: ../train/images\nval: ../valid/images\ntest: ../test/images\nnc: 2\nnames: [zebra, cat]";
    let sources = [
        yolo(SETTINGS, LINE),
        yolo(
            "\u{feff}train: C:\\x\\images\\train\r\nnames: [01, cat]",
            "\u{feff}1.0\t0,5 0,5 0,5 1 0,9\r\n\r\n",
        ),
        yolo(SETTINGS, "1 0.25 0 0.75 0 0.5 1"),
        yolo(&format!("{SETTINGS}kpt_shape: [1, 2]"), "1 0.5 0.5 0.5 1 0.1 0.1"),
        written(
            "train/images/{1,2}.png valid/images/1.png",
            &[
                ("data.yaml", roboflow),
                ("{train/labels/1,train/labels/2,valid/labels/1}.txt", LINE),
            ],
        ),
        written(
            "obj/{1,2,3}.png",
            &[
                ("obj/{1,2,3}.txt", LINE),
                ("obj.names", "zebra\ncat"),
                ("train.txt", "data/obj/1.png\ndata/obj/2.png"),
                ("valid.txt", "data/obj/3.png"),
            ],
        ),
        voc(XML),
        voc(&XML.replace(">4<", ">3<").replace(">1<", ">0<")),
        written(
            "{train/1,train/2,valid/1}.png",
            &[("{train/1,train/2,valid/1}.xml", XML)],
        ),
    ];
    for (nth, source) in sources.iter().enumerate() {
        let found = outcome(source.path(), "").unwrap_or_else(|why| panic!("{nth}: {why}"));
        assert_eq!(
            (found.splits(), &*found.classes()),
            ([2, 1, 0], "cat cat cat"),
            "{nth}: {}",
            found.said
        );
        let objects = dataset::load_instances(&found.base, &found.manifest)
            .unwrap()
            .unwrap()
            .concat();
        let expected = (u16::from(nth < 6), [0.25, 0.0, 0.75, 1.0]);
        assert_eq!(
            objects
                .iter()
                .map(|one| (one.class, one.edges.0))
                .collect::<Vec<_>>(),
            [expected; 3],
            "{nth}"
        );
    }
}

#[test]
fn what_cannot_be_read_is_named() {
    let beside = |name, text| written("{1,2,3}.png", &[(name, text)]);
    let cases = [
        (yolo(SETTINGS, "2 0.5 0.5 0.5 1"), "from 0 to 1"),
        (yolo(SETTINGS, "1 6 4 6 9"), "not pixels"),
        (
            yolo(SETTINGS, "1 0.5 0.5 0.5 1\n1 0.5"),
            "labels/train/1.txt: line 2",
        ),
        (yolo("names: [a, b", LINE), "repair data.yaml"),
        (
            yolo("names: [a, b]\nx: &x [*x]", LINE),
            "repair data.yaml: recursive",
        ),
        (yolo("names: {0: a, 2: b}", LINE), "without gaps"),
        (voc(&XML[..150]), "repair Annotations/1.xml"),
        (voc(&XML.replace("9.0", "nan")), "not a number"),
        (
            voc(&XML.replace("<part>", "<difficult>1</difficult><part>")),
            "no training image has a box",
        ),
        (
            beside(
                "{1,2,3}.json",
                r#"{"shapes": [{"label": "cat", "points": [[1, 1], [5, 5]]}]}"#,
            ),
            "form of LabelMe",
        ),
        (
            beside("{1,2,3}.txt", "Car 0 0 0 1 1 5 5 0 0 0 0 0 0 0"),
            "form of KITTI",
        ),
        (
            beside(
                "annotations.xml",
                r#"<annotations><image name="1.png"><box xtl="1"/></image></annotations>"#,
            ),
            "form of CVAT",
        ),
    ];
    assert_none(cases.map(|(source, said)| (said, fault(source.path(), "", "refused", said))));
}

#[test]
fn repeated_lines_are_counted() {
    assert_eq!(
        fault(
            yolo(SETTINGS, &LINE.repeat(3)).path(),
            "",
            "cat cat cat",
            "repeat another line: 6"
        ),
        None
    );
}

#[test]
fn class_folders_win_unless_boxes_are_asked_for() {
    let source = written(
        "Images/{pug,collie}/{1,2}.png",
        &[("Annotations/{pug,collie}/{1,2}.xml", XML)],
    );
    assert_eq!(
        fault(source.path(), "", "collie collie pug pug", "--boxes reads them"),
        None
    );
    assert_eq!(
        fault(source.path(), "boxes=", "cat cat cat cat", "Pascal VOC"),
        None
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn damaged_labels_give_valid_boxes_or_an_error(at: prop::sample::Index, cut in 0..4_usize, new in "[-0-9e.,:<>&*\\[ \n\ré]{0,5}") {
        let damaged = |text: &str| {
            let at = at.index(text.len() - cut);
            format!("{}{new}{}", &text[..at], &text[at + cut..])
        };
        for source in [yolo(&damaged(SETTINGS), LINE), yolo(SETTINGS, &damaged(LINE)), voc(&damaged(XML))] {
            if let Ok(found) = outcome(source.path(), "") {
                prop_assert!(dataset::load_instances(&found.base, &found.manifest).is_ok());
            }
        }
    }
}
