//! A model with students: who answers, what the model gets, and the audit. All nets tell bright pictures from dark ones.

use crate::support::{Host, SIZE, eventually, infer, output, package, post};
use image::{GrayImage, ImageFormat, Luma};
use imgcalc_codec::{Layout, Picture, batch, encoded, prepare};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::model::{Kind, Model, Rules, Scores};
use imgcalc_shared::net::{Layer, Role};
use imgcalc_shared::package::{InputMap, Package, Students};
use serde_json::Value;
use std::io::{Cursor, Read, Write};
use std::ops::Range;

/// For the first student, the second and the model. The format rounds the last to 128.
pub const LEVELS: [u8; 3] = [248, 96, 130];

pub fn plain(keep: u16) -> Package {
    Package {
        classes: vec!["bright".into(), "dark".into()],
        ..package("net", &format!("1x1-b8-square-k{keep}-q64"), None)
    }
}

/// The logits are plus and minus the weighted sum of the input.
pub fn body(keep: u16, weight: f32) -> Vec<u8> {
    let values = plain(keep).shape().values();
    let layer = Layer::Linear {
        name: "last".into(),
        input: values as u32,
        output: 2,
        weight: Role::Constant(0.0),
        bias: Role::Constant(0.0),
    };
    let variable = |name: &str| match name {
        "last.weight" => Some((
            vec![2, values as i64],
            [vec![weight; values], vec![-weight; values]].concat(),
        )),
        _ => Some((vec![2], vec![0.0; 2])),
    };
    plain(keep).body(&[layer], &variable).unwrap()
}

pub fn student(keep: u16, weight: f32) -> Vec<u8> {
    let values = plain(keep).shape().values();
    let input = InputMap::Scaled {
        mean: vec![0.0; values],
        scale: vec![1.0; values],
    };
    plain(keep).assemble(&input, &body(keep, weight), None).unwrap()
}

pub fn described(kind: Kind, takes_converted: bool) -> Package {
    let model = Model {
        digest: Digest::of(b"m"),
        kind,
        outputs: vec!["logits".into()],
        size: SIZE,
        channels: 1,
        resize: "stretch:bilinear".parse().unwrap(),
        bgr: false,
        mean: [128.0; 3],
        std: [8.0; 3],
        threshold: 0.5,
        whole: None,
        via_input: false,
        detected: Vec::new(),
        whole_files: true,
        white: None,
        padded: None,
        rules: Rules {
            scores: Some(Scores::Logits),
            ..Rules::default()
        },
    };
    Package {
        fit: Fit::Model(model.storing()),
        model: Some(model),
        students: Some(Students {
            recall: None,
            keeps: vec![1, 2],
            threshold: 0.6,
            changes_max: 0.01,
            takes_converted,
            deferred: Vec::new(),
            watched: Vec::new(),
            calibrations: Vec::new(),
            protected: Vec::new(),
            scaled_jpeg: false,
        }),
        ..plain(8)
    }
}

/// With a sign of −1, the second student is always wrong.
pub fn file(package: &Package, sign: f32) -> Vec<u8> {
    package.around_with(
        &body(8, 1.0 / 1024.0),
        &[&student(1, 1.0 / 128.0), &student(2, sign / 32.0)],
    )
}

pub fn png(level: u8) -> Vec<u8> {
    let mut file = Cursor::new(Vec::new());
    GrayImage::from_pixel(40, 50, Luma([level]))
        .write_to(&mut file, ImageFormat::Png)
        .unwrap();
    file.into_inner()
}

pub fn converted(level: u8) -> Vec<u8> {
    encoded::encode(
        &Picture::new(SIZE, 1, vec![level; 1024]).unwrap(),
        plain(8).format,
    )
    .unwrap()
}

fn part(levels: &[u8], rings: Range<u16>) -> [Vec<u8>; 1] {
    let values: Vec<_> = levels
        .iter()
        .map(|&level| prepare::values(&converted(level), &plain(8)).unwrap())
        .collect();
    let values: Vec<_> = values.iter().map(Vec::as_slice).collect();
    let format = plain(rings.end).format;
    let layout = Layout::new(format.family(), SIZE, 1).unwrap();
    [batch::encode_packed(&values, layout, format, rings.start).unwrap()]
}

pub fn ask(host: &Host, files: &[Vec<u8>], before: Option<&Value>) -> Value {
    let files: Vec<_> = files.iter().map(Vec::as_slice).collect();
    let doubts = before.map(|answer| format!(r#""doubts": {}"#, answer["parameters"]["doubts"]));
    host.ask(&infer("net", &files, &doubts.unwrap_or_default(), "")).1
}

/// The values of all series of a metric, sorted by their labels.
pub fn metric(host: &Host, name: &str) -> Vec<f64> {
    let mut stream = host.connect();
    stream
        .write_all(b"GET /metrics HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
        .unwrap();
    let mut text = String::new();
    stream.read_to_string(&mut text).unwrap();
    let start = format!("imgcalc_host_{name}{{");
    let mut lines: Vec<_> = text.lines().filter(|line| line.starts_with(&start)).collect();
    lines.sort_unstable();
    lines
        .iter()
        .map(|line| line.rsplit_once(' ').unwrap().1.parse().unwrap())
        .collect()
}

#[test]
fn the_first_sure_step_answers_and_the_model_gets_the_image_as_it_was_sent() {
    for kind in [Kind::Classifier, Kind::Labels] {
        let host = Host::start_file(&file(&described(kind, true), 1.0), &["--audit", "0"]);
        let shares = |answer: &Value| output(answer, "probabilities").clone();
        let originals = shares(&ask(&host, &LEVELS.map(png), None));
        assert_eq!(metric(&host, "answers_total"), [1.0; 3]);
        let stored = shares(&ask(&host, &LEVELS.map(converted), None));
        assert_eq!(originals[..4], stored[..4]);
        assert!(originals[4].as_f64() > Some(0.55) && stored[4].as_f64() < Some(0.51));
        assert_eq!(shares(&ask(&host, &part(&LEVELS, 0..8), None)), stored);

        for (rest, expected) in [
            ([png(LEVELS[2])], &originals),
            (part(&LEVELS[2..], 2..8), &stored),
        ] {
            let first = ask(&host, &part(&LEVELS, 0..1), None);
            assert_eq!(*output(&first, "sure"), [true, false, false]);
            let second = ask(&host, &part(&LEVELS[1..], 1..2), Some(&first));
            assert_eq!(*output(&second, "sure"), [true, false]);
            assert_eq!(shares(&ask(&host, &rest, Some(&second))), expected[4..]);
        }
        // No student can be skipped.
        ask(&host, &part(&LEVELS, 0..2), None);
        assert_eq!(metric(&host, "answers_total"), [6.0, 6.0, 5.0]);
    }
}

#[test]
fn a_deferred_answer_goes_straight_to_the_model_and_is_no_change() {
    let mut package = described(Kind::Classifier, true);
    package.students.as_mut().unwrap().deferred = vec![vec![0]];
    let host = Host::start_file(&file(&package, 1.0), &["--audit", "0"]);
    ask(&host, &LEVELS.map(png), None);
    assert_eq!(metric(&host, "answers_total"), [0.0, 1.0, 2.0]);
    assert_eq!(metric(&host, "images_total"), [2.0, 3.0, 2.0]);
    assert_eq!(
        *output(&ask(&host, &part(&LEVELS, 0..2), None), "sure"),
        [false, true, false]
    );

    let host = Host::start_file(&file(&package, -1.0), &["--audit", "1"]);
    ask(&host, &LEVELS.map(png), None);
    assert_eq!(metric(&host, "audit_class_images_total"), [2.0, 1.0]);
    assert_eq!(metric(&host, "audit_class_changes_total"), [0.0; 2]);
}

#[test]
fn a_protected_class_has_its_own_alarm() {
    let mut package = described(Kind::Classifier, true);
    let students = package.students.as_mut().unwrap();
    students.changes_max = 0.5;
    students.protected = vec![(1, 0.95)];
    let host = Host::start_file(&file(&package, -1.0), &["--audit", "1"]);
    ask(&host, &[96; 12].map(png), None);
    assert_eq!(metric(&host, "audit_alarm"), [1.0]);
    eventually("the class is named", || host.log().contains("dark"));
}

#[test]
fn what_was_not_proved_or_does_not_match_is_refused() {
    let host = Host::start_file(&file(&described(Kind::Classifier, false), 1.0), &[]);
    let first = ask(&host, &part(&LEVELS[1..], 0..1), None);
    for (files, before, why) in [
        ([converted(248)], None, "send the original"),
        (part(&LEVELS, 0..8), None, "send the original"),
        (part(&LEVELS[1..], 1..8), Some(&first), "send the original"),
        (part(&LEVELS, 0..3), None, "the net needs"),
        ([png(96)], Some(&first), "the step before left 2"),
        ([png(96)], Some(&first), "no longer available"),
    ] {
        let answer = ask(&host, &files, before);
        assert!(answer["error"].to_string().contains(why), "{why}: {answer}");
    }
}

#[test]
fn a_package_opens_only_with_its_own_intact_students() {
    let package = described(Kind::Classifier, true);
    let model = body(8, 1.0);
    let [first, second] = [1, 2].map(|keep| student(keep, 1.0));
    let reason = |file: &[u8]| Package::open(file).unwrap_err().to_string();
    assert!(reason(&package.around_with(&model, &[&first])).contains("but has 1"));
    assert!(reason(&package.around_with(&model, &[&second, &first])).contains("for keep 1"));
    let mut whole = package.around_with(&model, &[&first, &second]);
    assert_eq!(Package::open(&whole), Ok(package));
    whole[model.len() + 100] ^= 1;
    assert!(reason(&whole).contains("checksum"));
}

#[test]
fn changed_answers_send_everything_to_the_model_until_the_package_is_replaced() {
    let package = described(Kind::Classifier, false);
    let host = Host::start_file(&file(&package, -1.0), &["--audit", "1"]);
    ask(&host, &LEVELS.map(png), None);
    assert_eq!(metric(&host, "audit_images_total"), [3.0]);
    assert_eq!(metric(&host, "audit_changes_total"), [1.0]);
    assert_eq!(metric(&host, "audit_alarm"), [0.0]);

    let early = ask(&host, &part(&[96; 12], 0..2), None);
    assert_eq!(*output(&early, "sure"), [false; 12]);
    assert_eq!(*output(&early, "class"), ["bright"; 12]);
    ask(&host, &[96; 12].map(png), Some(&early));
    assert_eq!(metric(&host, "audit_alarm"), [1.0]);
    assert!(metric(&host, "audit_rate_low")[0] > 0.01);
    eventually("the alarm is logged", || host.log().contains("audit alarm"));
    let (_, answer) = host.ask(&post("/v2/models/net/classify", "", &png(96)));
    assert_eq!(answer["class"], "dark");
    assert_eq!(
        *output(&ask(&host, &part(&LEVELS, 0..2), None), "sure"),
        [false; 3]
    );

    std::fs::write(
        host.path("net.onnx"),
        file(&described(Kind::Classifier, true), 1.0),
    )
    .unwrap();
    eventually("the alarm ends", || metric(&host, "audit_alarm") == [0.0]);
}
