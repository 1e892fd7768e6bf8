//! Compares a detector's package in ONNX Runtime with the engine.

use imgcalc_engine::{Blocks, Planes, Predictor};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::package::Package;
use imgcalc_shared::training::Net;
use serde_json::json;
use std::process::Command;

const PROGRAM: &str = "
import json, numpy, onnx, onnxruntime
onnx.checker.check_model('net.onnx', full_check=True)
net, (values, expected) = onnxruntime.InferenceSession('net.onnx'), json.load(open('engine.json'))
planes = numpy.int16(values).reshape(-1, *net.get_inputs()[0].shape[1:])
run = lambda planes: list(zip(*net.run(['boxes', 'scores', 'labels', 'masks'], {'planes': planes})))
for found in [run(planes), [run(image[None])[0] for image in planes]]:
    for objects, (boxes, scores, labels, masks) in zip(expected, found, strict=True):
        assert (scores > 0).sum() == len(objects), (scores, objects)
        for one in objects:
            # Nearly equal scores may come in either order.
            distances = abs(numpy.c_[boxes, scores, labels] - [*one['edges'], one['score'], one['class']]).max(1)
            assert distances.min() < 1e-4, (one, boxes, scores, labels)
            cells, logits = numpy.array(one['mask'])[:, None] >> numpy.arange(32) & 1, masks[distances.argmin()]
            assert (abs(logits[cells != (logits > 0)]) < 1e-3).all()
";

/// `values` are images of 24×24. They are also cut into lower ones, some of which show nothing.
pub fn assert_finds_the_same(net: &Net, weights: &[u8], values: &[i16]) {
    // Without noise, the anchors on a plain background would tie.
    let values = Vec::from_iter(
        values
            .iter()
            .zip(0_u32..)
            .map(|(value, at)| value + (at * at % 1009 % 9) as i16 - 4),
    );
    for height in [24, 8] {
        let (folder, digest) = (tempfile::tempdir().unwrap(), Digest::of(b""));
        let package = json!({
            "name": "n", "format": "1x1-b8-k8-q1", "size": {"height": height, "width": 24}, "channels": 1, "classes": ["a", "b"],
            "accuracy": 0, "images": 0, "dataset": digest, "task": digest,
            "variant": {"finds": "masks", "precision": "float32", "input": "int16"},
        });
        let package: Package = serde_json::from_value(package).unwrap();
        let planes = Planes::new(&values, package.shape(), Blocks::PIXELS).unwrap();
        let predictor = Predictor::new(&net.into(), weights, &planes, 2).unwrap();
        let expected = predictor.detect(&planes).unwrap();
        assert!(expected.concat().len() >= 40 && (height == 24 || expected.contains(&Vec::new())));
        let file = predictor.package(&package, net, &predictor.body(&package, net).unwrap());
        std::fs::write(folder.path().join("net.onnx"), file.unwrap()).unwrap();
        std::fs::write(
            folder.path().join("engine.json"),
            json!([values, expected]).to_string(),
        )
        .unwrap();
        let packages = ["onnxruntime", "pretrained", "python"]
            .map(|name| format!("{}/../../.deps/{name}", env!("CARGO_MANIFEST_DIR")));
        let mut python = Command::new("python3");
        python
            .args(["-c", PROGRAM])
            .current_dir(&folder)
            .env("PYTHONPATH", packages.join(":"));
        let output = python.output().unwrap();
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
    }
}
