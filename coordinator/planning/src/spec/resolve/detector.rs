//! Checks that the net predicts what the dataset records, and that a detector is used only where it works.

use crate::search::NetName;
use crate::spec::{Method, Spec};
use imgcalc_shared::dataset::Truth;
use imgcalc_shared::field::{FieldError, ensure};
use imgcalc_shared::training::Detector;

/// Hyper-parameters that a search must not vary for a detector.
const FIXED: [&str; 4] = [
    "label_smoothing",
    "augment.rotation",
    "augment.crop",
    "augment.translation",
];

pub(super) fn check(spec: &Spec, recorded: Truth) -> Result<(), FieldError> {
    let mismatch = match (spec.net.truth(), recorded) {
        (Truth::Classes, Truth::Classes) => return Ok(()),
        (Truth::Boxes, Truth::Boxes | Truth::Masks) | (Truth::Masks, Truth::Masks) => None,
        (Truth::Classes, _) => {
            Some("has boxes, which a classifier cannot learn; use faster_rcnn or mask_rcnn")
        }
        (_, Truth::Classes) => {
            Some("has no boxes; use a classifier, or import a dataset with COCO, YOLO or VOC labels")
        }
        (Truth::Masks, Truth::Boxes) => Some("has boxes but no masks; use faster_rcnn"),
    };
    if let Some(why) = mismatch {
        let allowed = format!("the dataset {:?} {why}", spec.dataset);
        return Err(FieldError::new(
            "net.name",
            format!("{:?}", spec.net.name()),
            allowed,
        ));
    }
    let allowed = "it measures a classifier, so it does not work for a detector; use \"chain\"";
    ensure(
        !matches!(spec.method, Method::Embedding | Method::EmbeddingAndChain),
        "method",
        format!("{:?}", spec.method.name()),
        allowed,
    )?;
    let allowed = "a detector is always measured by its mAP";
    ensure(
        spec.training.measure.is_plain(),
        "training.measure",
        "\"balanced_accuracy\"",
        allowed,
    )?;
    if let Some(search) = &spec.search.nets {
        let allowed = "the backbone of a detector must be a small_resnet; write [\"small_resnet\"]";
        let are_backbones = search.space.names == [NetName::SmallResnet];
        ensure(are_backbones, "search.nets.space.names", "[…]", allowed)?;
        let allowed = "it scores untrained classifiers; for a detector, use `random`, or `proxies` by `flops` or `parameters`";
        ensure(
            !search.algorithm.needs_proxies(),
            "search.nets.algorithm",
            search.algorithm,
            allowed,
        )?;
    }
    let mut searched = spec
        .search
        .hyper
        .iter()
        .flat_map(|search| search.parameters.0.keys());
    if let Some(name) = searched.find(|name| FIXED.contains(&name.as_str())) {
        let allowed = "must be 0 for a detector, so it cannot be searched";
        return Err(FieldError::new("search.hyper.parameters", name, allowed));
    }
    let (smoothing, allowed) = (spec.training.label_smoothing, "must be 0 for a detector");
    ensure(smoothing == 0.0, "training.label_smoothing", smoothing, allowed)?;
    Detector::check_augment(&spec.training.augment).map_err(|error| error.of("training.augment"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::testing::surroundings;

    #[test]
    fn a_detector_is_refused_where_it_cannot_work() {
        let resolve = |net: &str, (top, more): (&str, &str), truth: Truth| {
            let backbone = if net.ends_with("rcnn") {
                "backbone = { name = 'resnet18' }"
            } else {
                ""
            };
            let text = format!(
                "name = 'a'\nbase = 'b'\ndataset = 'c'\n{top}\n[net]\nname = '{net}'\n{backbone}\n{more}"
            );
            let mut surroundings = surroundings(32);
            surroundings.dataset.truth = truth;
            Spec::parse(&text).unwrap().resolve(&surroundings)
        };
        let plain = ("", "");
        resolve("faster_rcnn", plain, Truth::Masks).unwrap();
        resolve(
            "mask_rcnn",
            ("", "[training.augment]\nhorizontal_flip = 0.5"),
            Truth::Masks,
        )
        .unwrap();
        for (net, more, truth, expected) in [
            (
                "resnet18",
                plain,
                Truth::Boxes,
                "has boxes, which a classifier cannot learn",
            ),
            ("faster_rcnn", plain, Truth::Classes, "has no boxes"),
            ("mask_rcnn", plain, Truth::Boxes, "no masks"),
            (
                "faster_rcnn",
                ("method = 'embedding'", ""),
                Truth::Boxes,
                "does not work for a detector",
            ),
            (
                "faster_rcnn",
                ("", "[training.augment]\ncrop = 0.5"),
                Truth::Boxes,
                "boxes follow only flips",
            ),
            (
                "faster_rcnn",
                ("", "[baselines]\nfiles = ['jpeg-dct-75']"),
                Truth::Boxes,
                "not a detector",
            ),
        ] {
            let error = resolve(net, more, truth).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}
