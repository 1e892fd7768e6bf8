//! Tables with one number for each row and each column of an image, and the masks that are their products.

use super::Layout;
use super::draw::Draw;
use crate::EngineError;
use tch::Tensor;
use tch::kind::Element;

/// The numbers of `along` for the rows (axis 0) and then the columns (axis 1): images × (rows + columns).
pub(super) fn table<T: Element, I: Iterator<Item = T>>(
    draws: &[Draw],
    along: impl Fn(usize, &Draw) -> I,
) -> Result<Tensor, EngineError> {
    let numbers = Vec::from_iter(draws.iter().flat_map(|draw| along(0, draw).chain(along(1, draw))));
    Ok(Tensor::f_from_slice(&numbers)?.f_view([draws.len() as i64, -1])?)
}

/// A [`table`] as images × 1 × rows × 1 and images × 1 × 1 × columns.
pub(super) fn axes(table: &Tensor, layout: &Layout) -> Result<[Tensor; 2], EngineError> {
    let [height, width] = layout.sides();
    Ok([
        table.f_narrow(1, 0, height)?.f_view([-1, 1, height, 1])?,
        table.f_narrow(1, height, width)?.f_view([-1, 1, 1, width])?,
    ])
}

/// The outer product of a [`table`]: images × 1 × rows × columns.
pub(super) fn outer(table: &Tensor, layout: &Layout) -> Result<Tensor, EngineError> {
    let [rows, columns] = axes(table, layout)?;
    Ok(rows.f_mul(&columns)?)
}

/// A [`table`] with 1 where each image's cutout is, and 0 elsewhere.
pub(super) fn cutouts(draws: &[Draw], layout: &Layout) -> Result<Tensor, EngineError> {
    table(draws, |axis, draw| {
        let (start, size) = (draw.cutout.start[axis], draw.cutout.size[axis]);
        let side = layout.side;
        (0..layout.sides()[axis])
            .map(move |place| f32::from(u8::from((start..start + size).contains(&(place / side)))))
    })
}
