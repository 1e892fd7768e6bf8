//! Operations on boxes, with the same results as torchvision's.

use crate::EngineError;
use crate::transfer::Upload;
use imgcalc_shared::detection::rules::{GROWTH_MAX, SAMPLES};
use imgcalc_shared::detection::{Anchors, Edges};
use imgcalc_shared::net::Heads;

use tch::Tensor;

/// The anchors of a feature map: row by row, with all shapes for each position.
pub(crate) fn anchors(shapes: &Anchors, rows: usize, columns: usize) -> Vec<Edges> {
    let mut all = Vec::with_capacity(rows * columns * Heads::ANCHORS);
    for at in 0..rows * columns {
        let x = ((at % columns) as f32 + 0.5) / columns as f32;
        let y = ((at / columns) as f32 + 0.5) / rows as f32;
        all.extend(shapes.sides().map(|sides| around([x, y], sides)));
    }
    all
}

fn around([x, y]: [f32; 2], [width, height]: [f32; 2]) -> Edges {
    Edges([
        x - width / 2.0,
        y - height / 2.0,
        x + width / 2.0,
        y + height / 2.0,
    ])
}

fn centre(edges: Edges) -> [f32; 2] {
    edges.cell(1, 0, 0)
}

/// The offsets that turn one box into another: the shift of the centre as a share of each side, and the logarithm
/// of each side's growth. The two pairs are multiplied by `factors`.
pub(super) fn encode(from: Edges, to: Edges, factors: [f32; 2]) -> [f32; 4] {
    let shift = |axis: usize| factors[0] * (centre(to)[axis] - centre(from)[axis]) / from.sides()[axis];
    let growth = |axis: usize| factors[1] * (to.sides()[axis] / from.sides()[axis]).ln();
    [shift(0), shift(1), growth(0), growth(1)]
}

/// The inverse of [`encode`]. Only the first four offsets are read.
pub(super) fn decode(from: Edges, offsets: &[f32], factors: [f32; 2]) -> Edges {
    let moved = |axis: usize| centre(from)[axis] + offsets[axis] / factors[0] * from.sides()[axis];
    let side = |axis: usize| (offsets[axis + 2] / factors[1]).min(GROWTH_MAX).exp() * from.sides()[axis];
    around([0, 1].map(moved), [0, 1].map(side))
}

/// Non-maximum suppression: of boxes in descending order of their scores, keeps at most `wanted` that overlap no
/// earlier kept box by more than `overlap_max`. Empty boxes are dropped.
pub(super) fn suppress<T>(
    boxes: impl Iterator<Item = (T, Edges)>,
    overlap_max: f32,
    wanted: usize,
) -> Vec<(T, Edges)> {
    let mut kept: Vec<(T, Edges)> = Vec::new();
    for (name, edges) in boxes.filter(|(_, edges)| edges.is_valid()) {
        if kept.iter().all(|(_, other)| edges.overlap(*other) <= overlap_max) {
            kept.push((name, edges));
        }
        if kept.len() == wanted {
            break;
        }
    }
    kept
}

/// RoIAlign: resamples the features in each box to boxes × `side` × `side` × channels. Every image has the same
/// number of boxes. Bilinear interpolation is separable, so this takes two matrix products, whose gradients are
/// deterministic on every device.
pub(super) fn align(features: &Tensor, boxes: &[Edges], side: usize) -> Result<Tensor, EngineError> {
    let (images, channels, rows, columns) = features.size4()?;
    let weights = |axis: usize, positions: i64| {
        let weights = interpolation(boxes, axis, side, positions as usize);
        Tensor::f_from_slice(&weights)?.upload(features.device())
    };
    let (count, side) = (boxes.len() as i64, side as i64);
    let features = features
        .f_permute([0, 2, 3, 1])?
        .f_reshape([images, rows, columns * channels])?;
    let strips = weights(1, rows)?.f_view([images, -1, rows])?.f_bmm(&features)?;
    let strips = strips.f_view([count, side, columns, channels])?;
    Ok(weights(0, columns)?
        .f_view([count, 1, side, columns])?
        .f_matmul(&strips)?)
}

/// Boxes × cells × positions: the weight of each position along an axis in each cell of a box.
fn interpolation(boxes: &[Edges], axis: usize, cells: usize, positions: usize) -> Vec<f32> {
    let mut weights = vec![0.0; boxes.len() * cells * positions];
    for (edges, weights) in boxes.iter().zip(weights.chunks_mut(cells * positions)) {
        for sample in 0..cells * SAMPLES {
            let share = edges.cell(cells * SAMPLES, sample, sample)[axis];
            let at = (share * positions as f32 - 0.5).clamp(0.0, (positions - 1) as f32);
            let cell = &mut weights[sample / SAMPLES * positions..];
            cell[at as usize] += (1.0 - at.fract()) / SAMPLES as f32;
            cell[(at as usize + 1).min(positions - 1)] += at.fract() / SAMPLES as f32;
        }
    }
    weights
}

#[cfg(test)]
mod tests {
    use super::super::{BOX_FACTORS, numbers};
    use super::*;
    use serde::Deserialize;
    use tch::{Device, Kind};

    #[derive(Deserialize)]
    struct Golden {
        boxes: Vec<Edges>,
        /// From each box to the next.
        offsets: Vec<[f32; 4]>,
        kept: Vec<usize>,
        /// For the first four boxes, two in each image.
        aligned: Vec<f32>,
    }

    fn assert_close(found: &[f32], expected: &[f32]) {
        assert_eq!(found.len(), expected.len());
        let mut pairs = found.iter().zip(expected);
        assert!(
            pairs.all(|(a, b)| (a - b).abs() < 1e-4),
            "{found:?}, not {expected:?}"
        );
    }

    /// `tests/oracle/boxes.py` writes the golden file.
    #[test]
    fn offsets_suppression_and_alignment_are_those_of_torchvision() {
        let golden: Golden = serde_json::from_str(include_str!("../../tests/golden/boxes.json")).unwrap();
        for (pair, offsets) in golden.boxes.windows(2).zip(&golden.offsets) {
            assert_close(&encode(pair[0], pair[1], BOX_FACTORS), offsets);
            assert_close(&decode(pair[0], offsets, BOX_FACTORS).0, &pair[1].0);
        }
        let kept = suppress(golden.boxes.iter().copied().enumerate(), 0.3, usize::MAX);
        assert_eq!(kept.iter().map(|(at, _)| *at).collect::<Vec<_>>(), golden.kept);
        let features = Tensor::arange(2 * 2 * 5 * 7, (Kind::Float, Device::Cpu)).sin();
        let aligned = align(&features.view([2, 2, 5, 7]), &golden.boxes[..4], 3).unwrap();
        assert_close(&numbers(&aligned).unwrap(), &golden.aligned);
    }
}
