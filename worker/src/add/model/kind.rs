//! Tells from a model's outputs what they mean.

use super::rules::{Evidence, are_shares};
use super::{boxes, detector, scale};
use anyhow::{bail, ensure};
use imgcalc_infer::model::{Array, Element};
use imgcalc_shared::model::{Kind, Settings};

/// Common lengths of embeddings. An output of such a length may as well be a classifier's, so its name or the user has to decide.
const EMBEDDING_LENGTHS: [usize; 11] = [64, 128, 192, 256, 384, 512, 768, 1024, 1280, 1536, 2048];
const EMBEDDING_WORDS: [&str; 5] = ["embed", "feat", "pool", "hidden", "vector"];
const DECODED_YOLOX: &str = "--pad-side end --channel-order bgr --range 255";
const OTHER: &str =
    "If it is none of these, its layout is not supported; the guide to models lists those that are";
const SCORE_WORDS: [&str; 5] = ["logit", "prob", "score", "class", "softmax"];

#[derive(Debug, PartialEq)]
pub(super) struct Reading {
    pub(super) kind: Kind,
    pub(super) outputs: Vec<String>,
    /// Whether another kind could have such outputs too.
    pub(super) is_guess: bool,
}

/// `arrays` are all outputs for the test pictures.
pub(super) fn of(arrays: &[Array], settings: &Settings, evidence: &Evidence) -> anyhow::Result<Reading> {
    let chosen = Vec::from_iter(
        arrays
            .iter()
            .filter(|array| settings.output.as_ref().is_none_or(|name| array.name == *name)),
    );
    let all = Vec::from_iter(arrays.iter().map(Array::to_string)).join(", ");
    let is_class =
        |array: &Array| array.is_integer() && evidence.width(array) == 1 && scale::of_type(array).is_none();
    ensure!(
        evidence.others.is_empty()
            || !chosen
                .iter()
                .all(|one| is_class(one) && settings.tolerance.is_none()),
        "only tensors of numbers can be read, but it gives {}; export its scores as a tensor, as skl2onnx does with the option zipmap=False{}",
        evidence.others.join(", "),
        if arrays.iter().all(is_class) {
            String::new()
        } else {
            format!(", or choose one of {all}")
        }
    );
    if let Some(name) = settings.output.as_ref().filter(|_| chosen.is_empty()) {
        bail!("it has no output {name:?}; its outputs are {all}");
    }
    let implied = settings
        .tolerance
        .and(Some(Kind::Numbers))
        .or(settings.blank.and(Some(Kind::Text)));
    let named = settings.kind.or(implied).map(|kind| {
        let is_binary = matches!(chosen[..], [one] if evidence.width(one) == 1);
        if kind == Kind::Classifier && is_binary {
            Kind::Labels
        } else {
            kind
        }
    });
    if let [one] = chosen[..]
        && is_class(one)
        && matches!(named, None | Some(Kind::Labels))
    {
        let is_yes_or_no = are_shares(one) && settings.names.as_ref().is_none_or(|names| names.len() <= 2);
        ensure!(
            settings.percentages || is_yes_or_no,
            "its output {one} is a single integer, not a score for each class; export it with its scores, or take that integer with --kind numbers --tolerance 0.5"
        );
    }
    let kind = named
        .map(|kind| (kind, false))
        .or_else(|| recognised(&chosen, settings, evidence));
    if !evidence.is_rtdetr && kind.is_none_or(|(kind, _)| kind.detects() && kind != Kind::Yolox) {
        detector::check_layout(&chosen, evidence.size)?;
    }
    if let Some((kind, is_guess)) = kind
        && let Some(outputs) = outputs(kind, &chosen, evidence)
    {
        let is_ranking = |other: &Array| other.shape == outputs[0].shape && evidence.is_from(other, "TopK");
        ensure!(
            kind != Kind::Classifier && kind != Kind::Labels
                || settings.output.is_some() && !outputs[0].is_integer()
                || !arrays.iter().any(is_ranking),
            "its outputs are {all}, which list the best classes by rank; export it with a score for each class"
        );
        return Ok(Reading {
            kind,
            outputs: outputs.into_iter().map(|array| array.name.clone()).collect(),
            is_guess,
        });
    }
    let fits = |kind: &Kind| {
        outputs(*kind, &chosen, evidence).is_some()
            || chosen
                .iter()
                .any(|one| outputs(*kind, &[one], evidence).is_some())
    };
    // A detector whose boxes, scores and classes are in several outputs is none of the kinds that read just one.
    let is_likely = |kind: &Kind| {
        fits(kind)
            && (!kind.detects()
                || outputs(*kind, &chosen, evidence).is_some_and(|own| own.len() > 1 || chosen.len() == 1))
    };
    let kinds = Vec::from_iter(Kind::ALL.into_iter().filter(is_likely).map(Kind::name)).join(", ");
    let as_floats: Vec<Array> = chosen
        .iter()
        .map(|&one| Array {
            element: Element::Float32,
            ..one.clone()
        })
        .collect();
    match named {
        Some(Kind::Yolox) if fits(&Kind::Yolov5) => bail!(
            "its outputs are {all}, without offsets from YOLOX's grids. If it was exported with decoded boxes, use --kind yolov5 {DECODED_YOLOX}"
        ),
        Some(kind) if fits(&kind) => bail!("its outputs are {all}; choose one with --model-output NAME"),
        Some(kind) if outputs(kind, &as_floats.iter().collect::<Vec<_>>(), evidence).is_some() => bail!(
            "its outputs are {all}, but the kind {} cannot be read from these integers; export it with outputs of floats",
            kind.name()
        ),
        Some(kind) => bail!(
            "its outputs are {all}, which cannot be those of the kind {}; their shapes fit: {kinds}. {OTHER}",
            kind.name()
        ),
        None if evidence.is_deployed() => bail!(
            "it is a drop-in file, which is for other programs; give the package that `imgcalc deploy` writes without --drop-in"
        ),
        None if matches!(chosen[..], [one] if matches!(one.shape[..], [_, anchors, (6..)] if anchors == detector::grid_cells(evidence.size))) =>
        {
            bail!(
                "its outputs are {all}; say what they mean with --kind. For YOLOX with decoded boxes, use --kind yolov5 {DECODED_YOLOX}"
            )
        }
        None => bail!("its outputs are {all}; say what they mean with --kind ({kinds}). {OTHER}"),
    }
}

pub(super) fn is_named(array: &Array, words: &[&str]) -> bool {
    words.iter().any(|word| array.name.to_lowercase().contains(word))
}

/// The arrays that a kind reads, if there is no doubt about them.
fn outputs<'a>(kind: Kind, arrays: &[&'a Array], evidence: &Evidence) -> Option<Vec<&'a Array>> {
    let only = |fits: &dyn Fn(&Array) -> bool| {
        let [one] = Vec::from_iter(arrays.iter().copied().filter(|array| fits(array)))[..] else {
            return None;
        };
        Some(one)
    };
    let is_boxes = |array: &Array| array.shape.len() > 1 && array.shape.last() == Some(&4);
    let boxes =
        only(&is_boxes).or_else(|| only(&|array| is_boxes(array) && is_named(array, &["box", "dets"])));
    let vector = only(&|array| array.vector_length() == Some(evidence.width(array)));
    let table = only(&|array| array.shape.len() == 3 && !array.is_integer());
    let planes = only(&|array| array.shape.len() == 4);
    let is_no_embedding = |array: &&Array| !is_named(array, &EMBEDDING_WORDS);
    let scores = vector.filter(is_no_embedding).or_else(|| {
        only(&|array| {
            // Detectors have outputs of three axes, and wide integers are usually the numbers of classes.
            let is_usual = array.shape.len() != 3 && (!array.is_integer() || scale::of_type(array).is_some());
            array.has_scores(evidence.width(array))
                && !is_named(array, &EMBEDDING_WORDS)
                && (is_usual || arrays.len() == 1 && !is_named(array, &["output0", "ids", "indices"]))
        })
    });
    Some(match kind {
        Kind::Classifier => vec![scores.or(vector)?],
        Kind::Embedder => vec![vector.or(table.filter(|one| {
            arrays.len() == 1 && (!evidence.is_map(&one.shape[1..]) || is_named(one, &EMBEDDING_WORDS))
        }))?],
        Kind::Detr | Kind::DetrSigmoid => {
            let boxes = boxes.filter(|boxes| boxes.shape.len() == 3)?;
            let is_logits = |array: &Array| {
                (!are_shares(array) || is_named(array, &["logit"]))
                    && array.name != boxes.name
                    && array.shape.len() == 3
                    && array.shape[..2] == boxes.shape[..2]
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
                |is_integer: bool| only(&|array| array.shape == objects && array.is_integer() == is_integer);
            let masks = planes.filter(|one| one.shape[..1] == *objects && one.shape[1] == 1);
            let points = table.filter(|one| one.shape[..1] == *objects && one.shape[2] == 3);
            [boxes?, column(true)?, column(false)?]
                .into_iter()
                .chain(masks.or(points))
                .collect()
        }
        Kind::Yolo | Kind::Yolov5 | Kind::YoloNms => {
            let prototypes = planes.filter(|one| is_named(one, &["output1", "proto"]));
            [table?].into_iter().chain(prototypes).collect()
        }
        Kind::Rtdetr => vec![table.filter(|one| one.shape[2] == 6)?],
        Kind::RtdetrScores => vec![table?],
        Kind::Yolox => vec![table.filter(|one| boxes::has_offsets(one, evidence.size))?],
        Kind::ScoredBoxes => boxes::scores_and_boxes(arrays)?,
        Kind::Labels => {
            let is_single = |array: &Array| evidence.width(array) == 1;
            let floats =
                only(&|array| array.vector_length().is_some() || is_single(array) && !array.is_integer());
            let has_no_rival = arrays.iter().all(|array| array.is_integer() || !is_single(array));
            let single = only(&|array| array.vector_length().is_some() || is_single(array));
            let scores = floats.filter(is_no_embedding).or(scores.filter(|_| has_no_rival));
            vec![scores.or(single)?]
        }
        Kind::Numbers => Some(arrays.to_vec()).filter(|all| !all.is_empty())?,
        Kind::Segmenter => {
            let is_map = |array: &Array| match array.shape[..] {
                [_, _, 2..=usize::MAX, _] => true,
                [_, height, width] | [height, width] => evidence.is_map(&[height, width]),
                _ => false,
            };
            vec![only(&is_map).or_else(|| only(&|array| is_map(array) && !is_named(array, &["aux"])))?]
        }
        Kind::Text => vec![table.or_else(|| only(&|array| array.is_integer() && array.shape.len() == 2))?],
    })
}

/// The kind, and whether that is a guess.
fn recognised(arrays: &[&Array], settings: &Settings, evidence: &Evidence) -> Option<(Kind, bool)> {
    let size = evidence.size;
    let outputs = |kind| outputs(kind, arrays, evidence);
    let classes = settings.names.as_ref().map(Vec::len);
    if outputs(Kind::Torchvision).is_some() {
        return Some((Kind::Torchvision, false));
    }
    if outputs(Kind::ScoredBoxes).is_some() {
        return Some((Kind::ScoredBoxes, false));
    }
    if arrays.len() == 1 && !evidence.is_rtdetr && outputs(Kind::Yolox).is_some() {
        return Some((Kind::Yolox, true));
    }
    if let Some(found) = outputs(Kind::Detr) {
        // The last ids may be unused, so names with ids cannot show that there is a spare logit.
        let classes =
            classes.filter(|classes| settings.names_by_id.is_none() && classes + 1 >= found[0].shape[2]);
        let is_last_named = settings.names_by_id.as_ref().map(Vec::len) == Some(found[0].shape[2]);
        // Independent logits are mostly far below zero, while "no object" is above it. RF-DETR calls its boxes `dets`.
        let is_sigmoid = classes.map_or_else(
            || is_last_named || found[1].name == "dets" || found[0].values.iter().all(|logit| *logit < 0.0),
            |classes| classes == found[0].shape[2] || found[1].name == "dets",
        );
        return Some((
            if is_sigmoid { Kind::DetrSigmoid } else { Kind::Detr },
            classes.is_none(),
        ));
    }
    if let Some(found) = outputs(Kind::Embedder)
        && is_named(found[0], &EMBEDDING_WORDS)
        && outputs(Kind::Classifier).is_none_or(|scores| scores[0].name == found[0].name)
    {
        return Some((Kind::Embedder, false));
    }
    if let Some(found) = outputs(Kind::Classifier).or_else(|| outputs(Kind::Labels)) {
        let array = found[0];
        let length = evidence.width(array);
        let is_sure = classes.is_some() || is_named(array, &SCORE_WORDS);
        if !evidence.is_sigmoid(array) && scale::of_softmax(array, length).is_some() {
            // Rounding leaves so much room that a few labels can seem to add up too.
            let is_rough = array.is_integer() && !evidence.has_operator("Softmax");
            return Some((Kind::Classifier, !is_sure || is_rough));
        }
        // Quantised logits look like quantised probabilities of labels.
        if array.is_integer() && length > 1 {
            return is_named(array, &["logit"]).then_some((Kind::Classifier, true));
        }
        // Positions also end in a sigmoid, similarities also lie between 0 and 1, and a regression's output may be called `logits`.
        if evidence.are_independent(array, length) {
            return Some((Kind::Labels, !(is_sure && evidence.is_sigmoid(array))));
        }
        if length == 1 {
            return is_named(array, &["logit"]).then_some((Kind::Labels, true));
        }
        return (is_sure || arrays.len() == 1 && !EMBEDDING_LENGTHS.contains(&length))
            .then_some((Kind::Classifier, !is_sure));
    }
    if let Some(found) = outputs(Kind::Segmenter) {
        if is_named(found[0], &["depth"]) {
            return Some((Kind::Numbers, false));
        }
        if found[0].is_integer() || found[0].name == "out" || is_named(found[0], &["logit", "seg", "mask"]) {
            return Some((Kind::Segmenter, true));
        }
    }
    let found = outputs(Kind::Yolo).filter(|found| found.len() == arrays.len())?;
    let array = found[0];
    let more = detector::part_values(settings.parts, &found);
    let rows = || array.values.chunks_exact(array.shape[2].max(6));
    let has_classes = array.shape[2] == 6 + more && rows().all(|row| row[5].fract() == 0.0);
    let are_shares = rows().all(|row| row[..4].iter().all(|value| (0.0..=1.0).contains(value)));
    let are_centres = are_shares && rows().any(|row| row[2] < row[0]);
    if evidence.is_rtdetr || are_centres && (has_classes || array.name == "output0" && array.shape[1] == 300)
    {
        return Some((
            if has_classes {
                Kind::Rtdetr
            } else {
                Kind::RtdetrScores
            },
            !evidence.is_rtdetr,
        ));
    }
    let cells = detector::grid_cells(size);
    match array.shape[1..] {
        [rows @ (5..), anchors]
            if anchors == cells || classes.is_some_and(|classes| rows == 4 + classes + more) =>
        {
            Some((Kind::Yolo, false))
        }
        [anchors, (6..)] if anchors == 3 * cells => Some((Kind::Yolov5, false)),
        _ if has_classes => Some((Kind::YoloNms, false)),
        [rows @ (5..), columns @ (6..)] if array.name == "output0" => {
            Some((if rows < columns { Kind::Yolo } else { Kind::Yolov5 }, true))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::format::Size;

    fn read(outputs: &[(&str, &[usize])], settings: &Settings) -> Result<String, String> {
        let array = |&(name, shape): &(&str, &[usize])| Array {
            name: name.into(),
            shape: shape.into(),
            values: vec![if name == "probs" { 0.25 } else { 2.0 }; 12],
            element: match name {
                "labels" => Element::Int64,
                "bytes" => Element::Uint8,
                _ => Element::Float32,
            },
        };
        let found = of(
            &Vec::from_iter(outputs.iter().map(array)),
            settings,
            &Evidence {
                size: Size::square(640),
                batch: 1,
                file: b"",
                is_rtdetr: false,
                others: Vec::new(),
            },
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
    fn four_logits_are_not_taken_for_boxes() {
        let settings = Settings {
            names: Some(["a", "b", "c"].map(String::from).into()),
            ..Settings::default()
        };
        let evidence = Evidence {
            size: Size::square(640),
            batch: 1,
            file: b"",
            is_rtdetr: false,
            others: Vec::new(),
        };
        let logits = [-9.0, 3.0, -9.0, -9.0];
        for (shares, others, values, kind, expected) in [
            ("dets", "labels", logits, Kind::DetrSigmoid, ["labels", "dets"]),
            (
                "pred_boxes",
                "logits",
                logits,
                Kind::Detr,
                ["logits", "pred_boxes"],
            ),
            (
                "box_scores",
                "places",
                [8.0, 8.0, 90.0, 90.0],
                Kind::ScoredBoxes,
                ["box_scores", "places"],
            ),
            ("a", "b", [8.0, 8.0, 90.0, 90.0], Kind::ScoredBoxes, ["a", "b"]),
        ] {
            let arrays = [(shares, [0.25; 4]), (others, values)].map(|(name, values)| Array {
                name: name.into(),
                shape: vec![1, 3, 4],
                values: values.repeat(3),
                element: Element::Float32,
            });
            let found = of(&arrays, &settings, &evidence).unwrap();
            assert_eq!(found.kind, kind, "{shares}");
            assert_eq!(found.outputs, expected);
        }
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
        assert_eq!(kind(&[("probs", &[1, 4])]), "classifier probs");
        assert_eq!(kind(&[("probs", &[1, 6])]), "labels? probs");
        assert_eq!(kind(&[("probs", &[1, 1])]), "labels? probs");
        assert_eq!(
            kind(&[("out", &[1, 21, 640, 640]), ("aux", &[1, 21, 640, 640])]),
            "segmenter? out"
        );
        assert_eq!(kind(&[("o", &[1, 84, 8400])]), "yolo o");
        assert_eq!(kind(&[("o", &[1, 25200, 6])]), "yolov5 o");
        assert_eq!(kind(&[("o", &[1, 300, 6])]), "yolo-nms o");
    }

    #[test]
    fn scores_are_found_in_any_type_and_shape_and_beside_other_outputs() {
        let as_kind = |kind, outputs: &[(&str, &[usize])]| {
            read(
                outputs,
                &Settings {
                    kind: Some(kind),
                    ..Settings::default()
                },
            )
        };
        for kind in [Kind::Classifier, Kind::Labels] {
            for outputs in [
                &[("bytes", &[1_usize, 3][..])][..],
                &[("bytes", &[1, 1, 1, 3]), ("labels", &[1])],
                &[("bytes", &[1, 3]), ("features", &[1, 64])],
                &[("y", &[1, 3, 1])],
                &[("y", &[1, 3]), ("labels", &[1])],
                &[("y", &[1, 3]), ("features", &[1, 64])],
            ] {
                assert_eq!(
                    as_kind(kind, outputs),
                    Ok(format!("{} {}", kind.name(), outputs[0].0))
                );
            }
            assert!(
                as_kind(kind, &[("labels", &[1])])
                    .unwrap_err()
                    .contains("single integer")
            );
        }
        let why = as_kind(Kind::Embedder, &[("bytes", &[1, 64])]).unwrap_err();
        assert!(why.contains("uint8") && why.contains("floats"), "{why}");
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
