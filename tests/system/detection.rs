//! `imgcalc find` on a dataset with YOLO's labels, down to the boxes that clients get.

use image::{Rgb, RgbImage};
use imgcalc_shared::detection::Edges;
use imgcalc_tests::answers::{number, text};
use imgcalc_tests::dice::Dice;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::serving::host;
use imgcalc_tests::{programs, root};

/// Prints the best box as the Python client gets it for a file and for pixels, and as the host gives it for a file and an `.ic` file.
const CLIENTS: &str = "
import json, sys, urllib.request
import imgcalc, numpy, PIL.Image
address, path = sys.argv[1:]
host = imgcalc.Host(address)
boxes = [found[0].box for found in host.detect([path, numpy.asarray(PIL.Image.open(path))])]
encoded = imgcalc.encode(path, host.package['format'], size=(32, 32), fit='pad')
for query, file in [('', open(path, 'rb').read()), ('?size=16x32', encoded)]:
    boxes.append(json.load(urllib.request.urlopen(f'http://{address}/v2/models/wide/classify{query}', file))['objects'][0]['box'])
print(json.dumps(boxes))
";

#[test]
fn find_trains_a_detector_whose_served_boxes_fit_the_image_that_was_sent() {
    let sandbox = Sandbox::without_avif();
    let mut dice = Dice::new(0);
    std::fs::create_dir(sandbox.path("wide")).unwrap();
    // Each image has a bright square in its upper or lower half.
    for nth in 0..40 {
        let [left, top] = [nth * 7 % 25, nth % 2 * 8];
        let is_inside = |x, y| (left..left + 8).contains(&x) && (top..top + 8).contains(&y);
        let image = RgbImage::from_fn(32, 16, |x, y| {
            Rgb([40 + 180 * u8::from(is_inside(x, y)) + dice.below(20) as u8; 3])
        });
        image.save(sandbox.path(&format!("wide/{nth}.png"))).unwrap();
        std::fs::write(
            sandbox.path(&format!("wide/{nth}.txt")),
            format!(
                "0 {} {} 0.25 0.5",
                f64::from(left + 4) / 32.0,
                f64::from(top + 4) / 16.0
            ),
        )
        .unwrap();
    }
    let find = |net: &str| {
        sandbox.ask(
            "data",
            &[
                "find",
                "wide",
                net,
                "--fit=pad",
                "--size=32",
                "--epochs=25",
                "--lose=50%",
                "--json",
            ],
        )
    };
    assert!(find("--net=efficientnet_b3").refused().contains("backbone"));
    let found = find(r#"--net={"name": "small_resnet", "width": 4, "blocks": [1, 1]}"#).json();
    assert!(
        found["measure"] == "box mAP@50" && number(&found["reference"], "accuracy") > 0.8,
        "{found}"
    );
    let spec = std::fs::read_to_string(sandbox.path("data/specs/wide.toml")).unwrap();
    assert!(spec.contains("sizes = [0.25, 0.25, 0.25, 0.25]"), "{spec}");

    sandbox
        .ask(
            "data",
            &["deploy", "wide", "--format", text(&found["finalists"][0], "name")],
        )
        .ok();
    let (_host, address) = host(&sandbox, &["wide.onnx"]);
    let mut python = sandbox.marked(
        std::process::Command::new("python3"),
        &["-c", CLIENTS, &address, "wide/2.png"],
    );
    let packages = ["python-package", "python"].map(|name| root().join(".deps").join(name));
    let printed = programs::run(
        python
            .env("PYTHONPATH", std::env::join_paths(packages).unwrap())
            .env("NO_PROXY", "127.0.0.1"),
    );
    let mut boxes: Vec<Edges> = serde_json::from_value(printed.json()).unwrap();
    let own = sandbox
        .imgcalc(&["classify", "wide/2.png", "--json", "--host", &address])
        .json();
    boxes.push(serde_json::from_value(own[0]["objects"][0]["box"].clone()).unwrap());
    // In the padded picture, the top is at 0.25.
    let truth = Edges([14.0 / 32.0, 0.0, 22.0 / 32.0, 0.5]);
    assert!(
        boxes[0].overlap(truth) > 0.5
            && boxes[0].0[1] < 0.15
            && boxes.iter().all(|edges| edges.overlap(boxes[0]) > 0.999),
        "{boxes:?}"
    );
}
