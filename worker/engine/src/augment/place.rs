//! Flips, quarter turns, translation and cropping: every block moves to a new position, and some signs change.
//!
//! The cosines of a DCT are even or odd about the middle of a block. Mirroring an axis therefore changes the
//! sign of every coefficient whose frequency along that axis is odd. A quarter turn is a transposition, which
//! exchanges the two frequencies, followed by a reflection. So the source of a row depends on that row alone,
//! the source of a column on that column alone, and a value's source index is the sum of the two.

use super::draw::Draw;
use super::{Layout, masks};
use crate::EngineError;
use tch::Tensor;

/// One of the eight symmetries of a square: transpose first, then mirror.
struct Symmetry {
    transposed: bool,
    mirrored: [bool; 2],
}

fn symmetry(draw: &Draw) -> Symmetry {
    let [rows, columns] = draw.flips;
    // An anticlockwise quarter turn is a transposition followed by a vertical flip.
    let (transposed, mirrored) = match draw.turns % 4 {
        0 => (false, [rows, columns]),
        1 => (true, [!columns, rows]),
        2 => (false, [!rows, !columns]),
        _ => (true, [columns, !rows]),
    };
    Symmetry { transposed, mirrored }
}

/// For each position along an axis, its source position and a factor: the sign, or 0 if the source is outside the
/// image.
fn along(axis: usize, draw: &Draw, layout: &Layout) -> impl Iterator<Item = (i64, f32)> + use<> {
    let (blocks, side) = (layout.blocks[axis], layout.side);
    let mirrored = symmetry(draw).mirrored[axis];
    let offset = draw.crop.start[axis] - draw.shift[axis];
    (0..blocks * side).map(move |place| {
        let (block, frequency) = (place / side + offset, place % side);
        if !(0..blocks).contains(&block) {
            return (0, 0.0);
        }
        let block = if mirrored { blocks - 1 - block } else { block };
        let odd = mirrored && frequency % 2 == 1;
        (block * side + frequency, if odd { -1.0 } else { 1.0 })
    })
}

/// A [`masks::table`] whose sum for a row and a column is the index of that value's source.
pub(super) fn sources(draws: &[Draw], layout: &Layout) -> Result<Tensor, EngineError> {
    masks::table(draws, |axis, draw| {
        // A row of the turned image was a column before the turn.
        let rows = (axis == 0) != symmetry(draw).transposed;
        let step = if rows { layout.sides()[1] } else { 1 };
        along(axis, draw, layout).map(move |(place, _)| place * step)
    })
}

/// Moves every value from its place in [`sources`]. Signs and zeros are left to [`factors`].
pub(super) fn gather(values: &Tensor, sources: &Tensor, layout: &Layout) -> Result<Tensor, EngineError> {
    let [height, width] = layout.sides();
    let images = values.size()[0];
    let [rows, columns] = masks::axes(sources, layout)?;
    let index = rows.f_add(&columns)?.f_reshape([images, 1, height * width])?;
    let index = index.f_expand([images, layout.channels, height * width], false)?;
    let moved = values
        .f_reshape([images, layout.channels, height * width])?
        .f_gather(2, &index, false)?;
    Ok(moved.f_view([images, layout.channels, height, width])?)
}

/// A [`masks::table`] of the factors to multiply by after [`gather`].
pub(super) fn factors(draws: &[Draw], layout: &Layout) -> Result<Tensor, EngineError> {
    masks::table(draws, |axis, draw| {
        along(axis, draw, layout).map(|(_, factor)| factor)
    })
}
