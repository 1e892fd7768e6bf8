//! The objects in a detector's outputs, as each family's own library reads them.

use super::outputs::softmax;
use imgcalc_shared::detection::{Detection, Edges};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{Kind, Model};

/// Maximum number of objects in an image, as in YOLO.
const OBJECTS_MAX: usize = 300;

/// The objects in one picture, the most confident first. `shape` is that of the first output. `None` if the shapes do not fit the kind.
pub(super) fn read(model: &Model, shape: &[usize], outputs: &[&[f32]], size: Size) -> Option<Vec<Detection>> {
    let in_pixels =
        |edges: [f32; 4]| std::array::from_fn(|at| edges[at] / [size.width, size.height][at % 2] as f32);
    let mut found = Vec::new();
    let mut add = |(class, score): (u16, f32), edges: [f32; 4]| {
        if f64::from(score) >= model.threshold / 2.0 {
            found.push(Detection {
                class,
                score,
                edges: Edges(edges),
                mask: None,
            });
        }
    };
    match (model.kind, shape, outputs) {
        (Kind::Detr | Kind::DetrSigmoid, &[_, queries, classes @ (1..)], [logits, boxes])
            if boxes.len() == 4 * queries =>
        {
            for (logits, own) in logits.chunks(classes).zip(boxes.as_chunks().0) {
                if model.kind == Kind::Detr {
                    add(
                        best(softmax(logits).into_iter().take(classes - 1))?,
                        corners(*own),
                    );
                } else {
                    (0..=u16::MAX)
                        .zip(logits)
                        .for_each(|(class, logit)| add((class, 1.0 / (1.0 + (-logit).exp())), corners(*own)));
                }
            }
        }
        (Kind::Torchvision, _, [boxes, labels, scores])
            if [boxes.len(), 4 * labels.len()] == [4 * scores.len(); 2] =>
        {
            for (at, own) in boxes.as_chunks().0.iter().enumerate() {
                add((labels[at] as u16, scores[at]), in_pixels(*own));
            }
        }
        (Kind::Yolo, &[_, rows @ (5..), anchors], [values]) => {
            for anchor in 0..anchors {
                let row = |row: usize| values[row * anchors + anchor];
                add(
                    best((4..rows).map(row))?,
                    in_pixels(corners(std::array::from_fn(row))),
                );
            }
        }
        (Kind::Yolov5, &[_, _, columns @ (6..)], [values]) => {
            for row in values.chunks_exact(columns) {
                add(
                    best(row[5..].iter().map(|score| score * row[4]))?,
                    in_pixels(corners(*row.first_chunk()?)),
                );
            }
        }
        (Kind::YoloNms, [.., 6], [values]) => {
            for &[edges @ .., score, class] in values.as_chunks::<6>().0 {
                add((class as u16, score), in_pixels(edges));
            }
        }
        (Kind::Classifier | Kind::Embedder | Kind::Detr | Kind::DetrSigmoid, ..)
        | (Kind::Torchvision | Kind::Yolo | Kind::Yolov5 | Kind::YoloNms, ..) => return None,
    }
    Some(suppressed(found, model.kind))
}

fn best(scores: impl Iterator<Item = f32>) -> Option<(u16, f32)> {
    (0..=u16::MAX).zip(scores).max_by(|a, b| a.1.total_cmp(&b.1))
}

fn corners([x, y, width, height]: [f32; 4]) -> [f32; 4] {
    [
        x - width / 2.0,
        y - height / 2.0,
        x + width / 2.0,
        y + height / 2.0,
    ]
}

/// Non-maximum suppression within each class, with the default of the kind's library.
fn suppressed(mut all: Vec<Detection>, kind: Kind) -> Vec<Detection> {
    let overlap_max = kind.facts().overlap_max;
    all.sort_by(|a, b| b.score.total_cmp(&a.score));
    let mut kept: Vec<Detection> = Vec::new();
    for one in all {
        if kept.len() < OBJECTS_MAX
            && !kept
                .iter()
                .any(|other| other.class == one.class && other.edges.overlap(one.edges) > overlap_max)
        {
            kept.push(one);
        }
    }
    kept
}
