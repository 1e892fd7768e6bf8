//! Colour photos in class folders: imported, encoded, and compared with JPEG.

use image::ImageFormat;
use imgcalc_tests::answers::{assert_candidate, list, number, text};
use imgcalc_tests::dice::Dice;
use imgcalc_tests::processes::{self, Role, within};
use imgcalc_tests::programs::{self, PATIENCE};
use imgcalc_tests::sandbox::{Sandbox, files};
use imgcalc_tests::spec::Spec;
use imgcalc_tests::{images, root, scenes, serving, trainings, twice};
use serde_json::json;

const FORMATS: usize = 16;

#[test]
fn encoded_images_are_decoded_with_little_loss() {
    let sandbox = Sandbox::new();
    images::class_folders(&sandbox.path("photos"), 2, ImageFormat::Png);
    let folder = sandbox.path("photos/checks").display().to_string();
    let encode = |format: &str, out: &str| {
        let rows = sandbox
            .imgcalc(&["encode", &folder, "--format", format, "--out", out, "--json"])
            .json();
        list(&rows)[0].clone()
    };
    // With all coefficients and a factor of 1, the only loss comes from rounding.
    let fine = encode("1x1-b8-k15-q1", "fine");
    let coarse = encode("4x4-b8-k2-q50", "coarse");
    assert!(
        number(&fine, "psnr_db") > 40.0 && number(&coarse, "psnr_db") < 30.0,
        "{fine} {coarse}"
    );
    assert!(
        number(&coarse, "bytes") * 10.0 < number(&fine, "bytes"),
        "{fine} {coarse}"
    );

    let inspected = sandbox
        .imgcalc(&["inspect", text(&fine, "output"), "--json"])
        .json();
    assert_eq!(inspected["format"], "1x1-b8-k15-q1");
    let decoded = list(
        &sandbox
            .imgcalc(&["decode", "fine", "--out", "back", "--json"])
            .json(),
    );
    assert_eq!(decoded[0]["format"], "1x1-b8-k15-q1");
    let back = image::open(sandbox.path(text(&decoded[0], "output")))
        .unwrap()
        .to_rgb8();
    let original = images::picture(0);
    assert_eq!(back.dimensions(), original.dimensions());
    let differences = back.iter().zip(original.iter()).map(|(a, b)| a.abs_diff(*b));
    assert!(
        differences.max().unwrap() <= 4,
        "an image stored with all coefficients must be restored almost exactly"
    );
}

#[test]
fn photos_are_compared_with_their_own_jpeg_files() {
    let sandbox = Sandbox::new();
    images::class_folders(&sandbox.path("photos"), 60, ImageFormat::Jpeg);
    let summary = import(&sandbox, &["--split", "70/30"]);
    assert_eq!(
        (&summary["channels"], &summary["classes"]),
        (&json!(3), &json!(["checks", "stripes"]))
    );
    assert_eq!(
        summary["splits"],
        json!({"train": 42, "validation": 18, "test": 0})
    );
    assert!(number(&summary, "jpeg_files_bytes") > 18.0 * 300.0, "{summary}");

    let spec = Spec::tiny()
        .with("dataset", "photos")
        .with("training.train_images", 42);
    let spec = spec
        .with("training.validation_images", 18)
        .with("training.test_images", 0)
        .with("baselines.files", vec!["webp-75/2", "jpeg-source"]);
    let spec = sandbox.spec(
        "spec.toml",
        &spec.with("training.epochs", 6).with("training.batch_size", 8),
    );
    let answer = sandbox.built("data", &spec, &["--json"]).json();
    let baselines = list(&answer["baselines"]);
    let files: Vec<_> = baselines.iter().map(|baseline| &baseline["files"]).collect();
    assert_eq!(files, ["jpeg-source", "webp-75/2"], "{answer}");
    let [whole, small] = [0, 1].map(|at| number(&baselines[at], "bytes"));
    assert!(whole > 300.0 && small < whole, "{answer}");
    for baseline in baselines {
        assert!(
            number(&baseline, "time_us") > 0.0 && number(&baseline, "accuracy") > 0.0,
            "{answer}"
        );
    }
    let all = list(&sandbox.ask("data", &["explore", "--all", "--json"]).json());
    assert_eq!(all.len(), FORMATS);
    all.iter().for_each(assert_candidate);
    // The measured times decide which family the nets are trained on.
    let columns = sandbox.objects("base", "columns/", "/rg-00000");
    let columns = columns.first().expect("something was trained on columns");
    let columns = sandbox
        .imgcalc(&["inspect", &columns.display().to_string(), "--json"])
        .json();
    assert_eq!(
        (&columns["channels"], &columns["images"]),
        (&json!(3), &json!(60))
    );
}

#[test]
fn png_photos_are_compared_with_jpeg_files_made_from_them() {
    let sandbox = Sandbox::new();
    images::class_folders(&sandbox.path("photos"), 40, ImageFormat::Png);
    std::fs::write(
        sandbox.path("photos/checks/broken.png"),
        b"\x89PNG\r\n\x1a\nand no more",
    )
    .unwrap();
    let summary = import(&sandbox, &[]);
    assert_eq!(
        (&summary["skipped_count"], &summary["channels"]),
        (&json!(1), &json!(3))
    );
    assert!(
        text(&list(&summary["skipped"])[0], "name").ends_with("broken.png"),
        "{summary}"
    );

    let spec = Spec::tiny()
        .with("dataset", "photos")
        .with("training.train_images", 32);
    let spec = spec
        .with("training.validation_images", 8)
        .with("training.test_images", 0);
    let spec = sandbox.spec(
        "spec.toml",
        &spec.with("training.batch_size", 8).with("profile.batch", 8),
    );
    let answer = sandbox.built("data", &spec, &["--json"]).json();
    assert_eq!(list(&answer["baselines"])[0]["files"], "jpeg-75", "{answer}");
}

#[test]
fn a_build_of_a_detector_survives_a_kill_draws_its_boxes_and_is_served() {
    let sandbox = Sandbox::new();
    scenes::write(&sandbox.path("scenes"), 48, [24, 8]).unwrap();
    let base = format!("--base={}", sandbox.url("base"));
    let import = [
        "data",
        "import",
        "scenes",
        &base,
        "--name=scenes",
        "--size=32",
        "--json",
    ];
    let summary = sandbox.imgcalc(&import).json();
    assert_eq!(
        summary["splits"],
        json!({"train": 24, "validation": 8, "test": 0})
    );
    assert!(
        number(&summary, "masks") > 32.0 && summary["masks"] == summary["boxes"],
        "{summary}"
    );
    let inspected = sandbox.imgcalc(&["inspect", "scenes", &base, "--json"]).json();
    assert_eq!(inspected["masks"], summary["masks"]);

    let backbone = "name = 'small_resnet'\nwidth = 4\nblocks = [1, 1, 1]"
        .parse::<toml::Table>()
        .unwrap();
    let spec = Spec::smallest().keeping(&[6, 4]).with("dataset", "scenes");
    let spec = spec.without("net.width").without("net.blocks");
    let spec = spec.with("net.name", "mask_rcnn").with("net.backbone", backbone);
    let spec = spec
        .with("training.epochs", 20)
        .with("training.learning_rate", 0.01);
    let mut build = sandbox.build(
        "data",
        &sandbox.spec("spec.toml", &spec),
        &["--report", "report.html"],
    );
    let has_begun = || !trainings::checkpoints(&sandbox, "base").is_empty();
    assert!(
        within(PATIENCE, || has_begun() || build.is_over()) && !build.is_over(),
        "{}",
        build.stderr()
    );
    processes::kill(
        sandbox
            .a_process(Role::Worker, &mut Dice::new(0))
            .expect("a worker"),
    );
    build.finish(PATIENCE).ok();

    let chain = list(&twice::done(&sandbox, "data")["chain"]);
    assert_eq!(chain.len(), 2);
    for trained in chain.iter().chain(&list(
        &sandbox.ask("data", &["explore", "--all", "--json"]).json(),
    )) {
        assert_eq!(number(&trained["map"], "masks_50"), number(trained, "accuracy"));
    }
    let report = std::fs::read_to_string(sandbox.path("report.html")).unwrap();
    assert_eq!(report.matches("<image ").count(), 8);
    assert!(report.contains("<rect class=\"truth\"") && report.contains("mask mAP@75"));

    let refusal = sandbox
        .ask("data", &["deploy", "tiny", "--incremental"])
        .refused();
    assert!(refusal.contains("needs a classifier"), "{refusal}");
    let deployed = sandbox.ask("data", &["deploy", "tiny", "--json"]).json();
    assert_eq!(deployed["measure"], "mask mAP@50");
    let (_host, address) = serving::host(&sandbox, &["tiny.onnx"]);
    let mut scenes = files(&sandbox.path("scenes"));
    scenes.retain(|file| file.extension().is_some_and(|end| end != "json"));
    let printed = programs::run(
        sandbox
            .command(&["classify", "--json", "--host", &address])
            .args(&scenes[..8]),
    )
    .ok();
    std::fs::write(sandbox.path("objects.json"), printed.stdout).unwrap();
    let mut python = sandbox.marked(
        std::process::Command::new("python3"),
        &["-c", DETECTING_CLIENTS, &address],
    );
    let packages = ["python-package", "python", "onnxruntime"].map(|name| root().join(".deps").join(name));
    programs::run(python.env("PYTHONPATH", std::env::join_paths(packages).unwrap())).ok();
}

/// Checks that `imgcalc classify` and the Python client find what the package itself does.
const DETECTING_CLIENTS: &str = "
import json, sys
import imgcalc, numpy, onnxruntime
printed, host = json.load(open('objects.json')), imgcalc.Host(sys.argv[1])
files = [one['file'] for one in printed]
planes = numpy.stack([imgcalc.decode(imgcalc.encode(file, host.package['format'], size=(32, 32), channels=3)).planes for file in files])
outputs = onnxruntime.InferenceSession('tiny.onnx').run(['boxes', 'scores', 'labels', 'masks'], {'planes': planes})
assert outputs[1].any()
for shown, found, boxes, scores, labels, masks in zip(printed, host.detect(files), *outputs, strict=True):
    for at, one, other in zip(numpy.flatnonzero(scores), shown['objects'], found, strict=True):
        assert one['class'] == other.name == host.package['classes'][labels[at]]
        assert numpy.allclose([[*one['box'], one['confidence']], [*other.box, other.confidence]], [*boxes[at], scores[at]], atol=1e-5)
        assert (other.mask != (masks[at] > 0)).sum() <= 2
";

fn import(sandbox: &Sandbox, options: &[&str]) -> serde_json::Value {
    let command = ["data", "import", "photos", "--name=photos", "--size=32", "--json"];
    let base = ["--base", &sandbox.url("base")];
    sandbox.imgcalc(&[&command[..], &base, options].concat()).json()
}
