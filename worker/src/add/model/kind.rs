//! Tells from a model's outputs what they mean.

use anyhow::bail;
use imgcalc_host::model::Array;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{Kind, Settings};

/// Common lengths of embeddings. An output of such a length may as well be a classifier's, so its name or the user has to decide.
const EMBEDDING_LENGTHS: [usize; 11] = [64, 128, 192, 256, 384, 512, 768, 1024, 1280, 1536, 2048];

#[derive(Debug, PartialEq)]
pub(super) struct Reading {
    pub(super) kind: Kind,
    pub(super) outputs: Vec<String>,
    /// Whether another kind could have such outputs too.
    pub(super) is_guess: bool,
}

/// `arrays` are all outputs for a picture of this size.
pub(super) fn of(arrays: &[Array], settings: &Settings, size: Size) -> anyhow::Result<Reading> {
    let chosen = Vec::from_iter(
        arrays
            .iter()
            .filter(|array| settings.output.as_ref().is_none_or(|name| array.name == *name)),
    );
    let kind = settings
        .kind
        .map(|kind| (kind, false))
        .or_else(|| recognised(&chosen, settings, size));
    if let Some((kind, is_guess)) = kind
        && let Some(outputs) = outputs(kind, &chosen)
    {
        return Ok(Reading {
            kind,
            outputs: outputs.into_iter().map(|array| array.name.clone()).collect(),
            is_guess,
        });
    }
    bail!(
        "its outputs are {}; say what they mean with --kind ({}), and choose among several with --model-output NAME",
        Vec::from_iter(arrays.iter().map(Array::to_string)).join(", "),
        Kind::ALL.map(Kind::name).join(", ")
    )
}

/// The arrays that a kind reads, if there is no doubt about them.
fn outputs<'a>(kind: Kind, arrays: &[&'a Array]) -> Option<Vec<&'a Array>> {
    let only = |fits: &dyn Fn(&Array) -> bool| {
        let [one] = Vec::from_iter(arrays.iter().copied().filter(|array| fits(array)))[..] else {
            return None;
        };
        Some(one)
    };
    let is_boxes = |array: &Array| array.shape.len() > 1 && array.shape.last() == Some(&4);
    let boxes = only(&is_boxes).or_else(|| only(&|array| is_boxes(array) && array.name.contains("box")));
    let vector = only(&|array| array.vector_length().is_some());
    let table = only(&|array| array.shape.len() == 3);
    Some(match kind {
        Kind::Classifier => vec![vector?],
        Kind::Embedder => vec![vector.or(table.filter(|_| arrays.len() == 1))?],
        Kind::Detr | Kind::DetrSigmoid => {
            let boxes = boxes.filter(|boxes| boxes.shape.len() == 3)?;
            let is_logits = |array: &Array| {
                array.name != boxes.name && array.shape.len() == 3 && array.shape[..2] == boxes.shape[..2]
            };
            vec![
                only(&is_logits)
                    .or_else(|| only(&|array| is_logits(array) && array.name.contains("logits")))?,
                boxes,
            ]
        }
        Kind::Torchvision => {
            let objects = boxes?.shape.split_last()?.1;
            let column =
                |is_integer: bool| only(&|array| array.shape == objects && array.is_integer == is_integer);
            vec![boxes?, column(true)?, column(false)?]
        }
        Kind::Yolo | Kind::Yolov5 | Kind::YoloNms => vec![table?],
    })
}

/// The kind, and whether that is a guess.
fn recognised(arrays: &[&Array], settings: &Settings, size: Size) -> Option<(Kind, bool)> {
    let classes = settings.names.as_ref().map(Vec::len);
    if outputs(Kind::Torchvision, arrays).is_some() {
        return Some((Kind::Torchvision, false));
    }
    if let Some(found) = outputs(Kind::Detr, arrays) {
        // Independent logits are mostly far below zero, while "no object" is above it.
        let is_sigmoid = classes.map_or_else(
            || found[0].values.iter().all(|logit| *logit < 0.0),
            |classes| classes == found[0].shape[2],
        );
        return Some((
            if is_sigmoid { Kind::DetrSigmoid } else { Kind::Detr },
            classes.is_none(),
        ));
    }
    let array = outputs(Kind::Embedder, arrays)?[0];
    let is_named = |words: &[&str]| words.iter().any(|word| array.name.to_lowercase().contains(word));
    if is_named(&["embed", "feat", "pool", "hidden", "vector"]) {
        return Some((Kind::Embedder, false));
    }
    if let Some(length) = array.vector_length() {
        let is_sure = classes.is_some() || is_named(&["logit", "prob", "score", "class", "softmax"]);
        return (is_sure || arrays.len() == 1 && !EMBEDDING_LENGTHS.contains(&length))
            .then_some((Kind::Classifier, !is_sure));
    }
    let cells = [8, 16, 32]
        .iter()
        .map(|&stride| size.height.div_ceil(stride) * size.width.div_ceil(stride))
        .sum::<u32>() as usize;
    match array.shape[1..] {
        [rows @ (5..), anchors] if anchors == cells || classes == Some(rows - 4) => Some((Kind::Yolo, false)),
        [anchors, (6..)] if anchors == 3 * cells => Some((Kind::Yolov5, false)),
        [_, 6]
            if array
                .values
                .iter()
                .skip(5)
                .step_by(6)
                .all(|class| class.fract() == 0.0) =>
        {
            Some((Kind::YoloNms, false))
        }
        [rows @ (5..), columns @ (6..)] if array.name == "output0" => {
            Some((if rows < columns { Kind::Yolo } else { Kind::Yolov5 }, true))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(outputs: &[(&str, &[usize])], settings: &Settings) -> Result<String, String> {
        let array = |&(name, shape): &(&str, &[usize])| Array {
            name: name.into(),
            shape: shape.into(),
            values: vec![1.0; 12],
            is_integer: name == "labels",
        };
        let found = of(
            &Vec::from_iter(outputs.iter().map(array)),
            settings,
            Size::square(640),
        )
        .map_err(|why| why.to_string())?;
        Ok(format!(
            "{}{} {}",
            found.kind.name(),
            if found.is_guess { "?" } else { "" },
            found.outputs.join(" ")
        ))
    }

    #[test]
    fn the_usual_exports_are_recognised() {
        let kind = |outputs: &[(&str, &[usize])]| read(outputs, &Settings::default()).unwrap();
        assert_eq!(kind(&[("logits", &[1, 512])]), "classifier logits");
        assert_eq!(kind(&[("495", &[1, 1000, 1, 1])]), "classifier? 495");
        assert_eq!(
            kind(&[("last_hidden_state", &[1, 257, 384])]),
            "embedder last_hidden_state"
        );
        assert_eq!(
            kind(&[
                ("last_hidden_state", &[1, 257, 384]),
                ("pooler_output", &[1, 384])
            ]),
            "embedder pooler_output"
        );
        assert_eq!(
            kind(&[("pred_boxes", &[1, 100, 4]), ("logits", &[1, 100, 4])]),
            "detr? logits pred_boxes"
        );
        assert_eq!(
            kind(&[("b", &[0, 4]), ("s", &[0]), ("labels", &[0])]),
            "torchvision b labels s"
        );
        assert_eq!(kind(&[("o", &[1, 84, 8400])]), "yolo o");
        assert_eq!(kind(&[("o", &[1, 25200, 6])]), "yolov5 o");
        assert_eq!(kind(&[("o", &[1, 300, 6])]), "yolo-nms o");
    }

    #[test]
    fn other_outputs_are_refused_with_their_shapes_until_the_user_decides() {
        for shape in [&[1, 21, 640, 640][..], &[1, 512], &[1, 1], &[1, 257, 384], &[]] {
            let why = read(&[("y", shape)], &Settings::default()).unwrap_err();
            assert!(
                why.contains(&format!("\"y\" {shape:?}")) && why.contains("--kind"),
                "{why}"
            );
        }
        let two: [(&str, &[usize]); 2] = [("a", &[1, 512]), ("b", &[1, 10])];
        let mut settings = Settings {
            kind: Some(Kind::Embedder),
            ..Settings::default()
        };
        assert!(read(&two, &settings).unwrap_err().contains("--model-output"));
        settings.output = Some("a".into());
        assert_eq!(read(&two, &settings).unwrap(), "embedder a");
    }
}
