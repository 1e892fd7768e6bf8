//! Recognises the detectors whose layout the shapes alone do not show: YOLOX, and scores beside boxes.

use super::kind::is_named;
use super::rules::are_shares;
use anyhow::{Context, ensure};
use imgcalc_infer::model::{Array, are_in_pixels, check_box_unit, grid_anchors};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{Blank, BoxForm, BoxLayout, Kind, Rules, Settings};

/// The probabilities of a box add up to 1 within this, if one of them is the background's.
const SUM_TOLERANCE: f32 = 0.02;
/// Decoded boxes lie about this near to their own cells, as a share of the picture.
const NEAR: f32 = 0.1;

/// Whether it has a row for each cell of YOLOX's grids, whose box is neither in pixels nor in shares of the picture.
pub(super) fn has_offsets(array: &Array, size: Size) -> bool {
    let [_, count, columns @ (6..)] = array.shape[..] else {
        return false;
    };
    grid_anchors(size, count).is_some_and(|anchors| {
        let rows = array.values.chunks_exact(columns).zip(anchors);
        let distance: f32 = rows
            .map(|(row, [x, _, stride])| (row[0] - (x + 0.5) * stride / size.width as f32).abs())
            .sum();
        distance > NEAR * count as f32
            && check_box_unit(Kind::Yolov5, &array.shape, &[&array.values], size).is_err()
    })
}

/// The probabilities and the boxes, if these are the two outputs.
pub(super) fn scores_and_boxes<'a>(arrays: &[&'a Array]) -> Option<Vec<&'a Array>> {
    let [first, second] = *arrays else {
        return None;
    };
    let is_pair = |[scores, boxes]: &[&Array; 2]| {
        let ([_, count, 4] | [_, count, 1, 4]) = boxes.shape[..] else {
            return false;
        };
        // With four classes, the scores have the shape of boxes.
        // DETR's four logits beside its boxes in shares must not pass for boxes in pixels beside probabilities.
        let are_swapped = is_named(scores, &["box", "dets"]) || is_named(boxes, &["logit"]);
        let is_boxes = scores.shape != boxes.shape
            || is_named(boxes, &["box"])
            || is_named(scores, &["score", "conf", "prob"])
            || !are_shares(boxes) && !are_swapped;
        scores.shape.len() == 3
            && scores.shape[1..].contains(&count)
            && is_boxes
            && are_shares(scores)
            && !is_named(scores, &["logit"])
    };
    [[first, second], [second, first]]
        .into_iter()
        .find(is_pair)
        .map(Vec::from)
}

/// Sets the rules for [`Kind::ScoredBoxes`]. Guesses are added to `assumed`.
pub(super) fn read_layout(
    arrays: &[&Array],
    settings: &Settings,
    rules: &mut Rules,
    assumed: &mut Vec<String>,
) -> anyhow::Result<()> {
    let [scores, boxes] = [arrays[0], arrays[1]];
    let count = boxes.shape[1];
    rules.classes_last = scores.shape[1] == count;
    let classes = scores.shape[if rules.classes_last { 2 } else { 1 }];
    let filled = Vec::from_iter(
        boxes
            .values
            .as_chunks::<4>()
            .0
            .iter()
            .filter(|numbers| **numbers != [0.0; 4]),
    );
    let holds_mostly = |holds: fn(&[f32; 4]) -> bool| {
        10 * filled.iter().filter(|numbers| holds(numbers)).count() >= 9 * filled.len()
    };
    let are_corners = holds_mostly(|&[left, top, right, bottom]| left <= right && top <= bottom);
    let are_centres = holds_mostly(|numbers| numbers.iter().all(|number| *number >= 0.0));
    let form = settings.boxes.unwrap_or(if are_corners {
        BoxForm::Xyxy
    } else {
        BoxForm::Cxcywh
    });
    ensure!(
        if form == BoxForm::Cxcywh {
            are_centres
        } else {
            are_corners
        },
        "many boxes in its output {boxes} have a negative width. If they are offsets from priors, export it with decoded boxes; otherwise, see --boxes"
    );
    assumed.extend(
        settings
            .boxes
            .is_none()
            .then(|| format!("--boxes {}", if are_corners { "xyxy" } else { "cxcywh" })),
    );

    let [across, between] = if rules.classes_last {
        [classes, 1]
    } else {
        [1, count]
    };
    let score = |at: usize, class: usize| scores.values[at * across + class * between];
    let sums = Vec::from_iter(
        (0..count)
            .map(|at| (0..classes).map(|class| score(at, class)).sum::<f32>())
            .filter(|sum| *sum > 0.0),
    );
    let is_softmax =
        classes > 1 && !sums.is_empty() && sums.iter().all(|sum| (sum - 1.0).abs() < SUM_TOLERANCE);
    // Most boxes are empty, at least in the test picture.
    let total = |class: usize| (0..count).map(|at| score(at, class)).sum::<f32>();
    let (usual, name) = if !is_softmax {
        (Blank::None, "none")
    } else if classes > 2 && 2.0 * total(classes - 1) > sums.len() as f32
        || sums.len() > 10 && total(classes - 1) > 9.0 * total(0)
    {
        (Blank::Last, "last")
    } else {
        (Blank::First, "first")
    };
    assumed.extend(
        settings
            .background
            .is_none()
            .then(|| format!("--background {name}")),
    );
    let background = match settings.background.unwrap_or(usual) {
        Blank::First => Some(0),
        Blank::Last => Some(classes as u16 - 1),
        Blank::None => None,
    };
    ensure!(
        classes > usize::from(background.is_some()),
        "its output {scores} has no class beside the background"
    );
    rules.boxes = Some(BoxLayout {
        form,
        is_in_pixels: are_in_pixels(&boxes.values).with_context(|| {
            format!("all boxes in its output {boxes} are empty on a test picture, so their unit is not known")
        })?,
        background,
    });
    Ok(())
}

/// The settings with a name for the background, if the user's names leave it out.
pub(super) fn naming_background(settings: &Settings, rules: &Rules, classes: Option<usize>) -> Settings {
    let mut settings = settings.clone();
    if let Some(background) = rules.boxes.and_then(|layout| layout.background)
        && let Some(names) = settings
            .names
            .as_mut()
            .filter(|names| Some(names.len() + 1) == classes)
    {
        names.insert(background.into(), "background".into());
    }
    settings
}
