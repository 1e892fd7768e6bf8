//! Draws a model's answers for the report, which cannot run the model itself.

use super::Loaded;
use imgcalc_infer::loss::{counted, pairs};
use imgcalc_infer::prediction::Prediction;
use imgcalc_shared::detection::{Edges, Instance};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::{Answer, Model, Parts};
use imgcalc_shared::task::{Sketch, Storage};

const SIDE: usize = Sketch::SIDE as usize;
/// Numbers with at least this many rows and columns are drawn as a map.
const MAP_SIDE_MIN: usize = 8;

/// Before and after.
pub(super) fn of(
    loaded: &mut Loaded,
    model: &Model,
    storage: Storage,
    image: u32,
) -> anyhow::Result<[Sketch; 2]> {
    let original = loaded.originals(image..image.saturating_add(1))?.remove(0);
    let coder = loaded.coder(storage)?;
    let stored = coder.read(&coder.write_for(&original, model)?, model)?;
    let predictions = loaded.predict([&original.input, &stored])?;
    let both = [&predictions[0], &predictions[1]];
    Ok([0, 1].map(|side| match model.answer() {
        Answer::Class | Answer::Neighbour | Answer::Labels | Answer::Text => Sketch::default(),
        Answer::Objects => objects(both, side, model),
        Answer::Numbers => numbers(both, side, model),
        Answer::Regions => Sketch {
            runs: runs(|row, column| {
                let size = Size::square(SIDE as u32);
                both[side]
                    .map()
                    .map_or(0, |map| map.at(row as u32, column as u32, size))
            }),
            ..Sketch::default()
        },
    }))
}

/// The colour 0 is left out.
fn runs(colour: impl Fn(usize, usize) -> u16) -> Vec<[u16; 4]> {
    let mut all = Vec::new();
    for row in 0..Sketch::SIDE {
        let cells: Vec<_> = (0..Sketch::SIDE)
            .map(|column| (column, colour(row.into(), column.into())))
            .collect();
        let runs = cells.chunk_by(|a, b| a.1 == b.1).filter(|run| run[0].1 > 0);
        all.extend(runs.map(|run| [row, run[0].0, run.len() as u16, run[0].1]));
    }
    all
}

fn objects(both: [&Prediction; 2], side: usize, model: &Model) -> Sketch {
    let kept = pairs(both, model.threshold);
    let place = |x: f32, y: f32| [x, y].map(|share| (1000.0 * share) as i16);
    let mut sketch = Sketch::default();
    let mut masked = Vec::new();
    for (at, one) in counted(both[side], model.threshold).iter().enumerate() {
        let points = both[side].part(at).into_iter().flat_map(|part| &part.points);
        let points: Vec<_> = points.map(|&[x, y, _]| place(x, y)).collect();
        let [left, top, right, bottom] = one.edges.0;
        let mut corners = [
            place(left, top),
            place(right, top),
            place(right, bottom),
            place(left, bottom),
        ];
        match model.rules.parts {
            Some(Parts::Angle) => corners.copy_from_slice(&points),
            Some(Parts::Points(..)) => sketch.points.extend(points),
            Some(Parts::Masks) => masked.push(Instance {
                class: one.class,
                edges: one.edges,
                crowd: false,
                mask: one.mask,
            }),
            None => {}
        }
        sketch
            .outlines
            .push((corners, kept.iter().all(|(pair, _)| pair[side] != at)));
    }
    sketch.runs = runs(|row, column| {
        let covering = masked
            .iter()
            .find(|one| one.covers(Edges::WHOLE.cell(SIDE, row, column)));
        covering.map_or(0, |one| one.class.saturating_add(1))
    });
    sketch
}

/// The second sketch of a map marks where it moves too far.
fn numbers(both: [&Prediction; 2], side: usize, model: &Model) -> Sketch {
    let [before, after] = both.map(Prediction::vector);
    let moves = before
        .iter()
        .zip(after)
        .map(|(a, b)| f64::from((a - b).abs()))
        .enumerate();
    let mut cells = vec![0; SIDE * SIDE];
    if let &[
        ..,
        height @ MAP_SIDE_MIN..=usize::MAX,
        width @ MAP_SIDE_MIN..=usize::MAX,
    ] = both[0].shape()
        && side == 1
    {
        let span = |at: usize, all: usize| at * SIDE / all..((at + 1) * SIDE).div_ceil(all);
        let first = moves.clone().take(both[0].shape().iter().product());
        for (at, _) in first.filter(|(_, moved)| Some(*moved) > model.rules.tolerance) {
            for row in span(at / width % height, height) {
                cells[row * SIDE..][span(at % width, width)].fill(1);
            }
        }
    }
    let largest = moves.max_by(|a, b| a.1.total_cmp(&b.1));
    Sketch {
        runs: runs(|row, column| cells[row * SIDE + column]),
        number: largest.map(|(at, _)| (at as u32, both[side].vector()[at].clamp(f32::MIN, f32::MAX))),
        ..Sketch::default()
    }
}
