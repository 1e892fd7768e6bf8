//! Masks that are the product of one factor per row and one per column.

use super::Layout;
use super::draw::Draw;
use crate::EngineError;
use crate::transfer::Upload;
use tch::{Device, Tensor};

/// The outer product of `along` for rows (axis 0) and columns (axis 1): images × 1 × rows × columns.
pub(super) fn outer<I: Iterator<Item = f32>>(
    draws: &[Draw],
    layout: &Layout,
    device: Device,
    along: impl Fn(usize, &Draw) -> I,
) -> Result<Tensor, EngineError> {
    let side = |axis| -> Result<Tensor, EngineError> {
        let factors: Vec<f32> = draws.iter().flat_map(|draw| along(axis, draw)).collect();
        Ok(Tensor::f_from_slice(&factors)?.upload(device)?)
    };
    let (images, [height, width]) = (draws.len() as i64, layout.sides());
    let rows = side(0)?.f_view([images, 1, height, 1])?;
    let columns = side(1)?.f_view([images, 1, 1, width])?;
    Ok(rows.f_mul(&columns)?)
}

/// 0 inside each image's cutout and 1 elsewhere: images × 1 × rows × columns.
pub(super) fn cutout(draws: &[Draw], layout: &Layout, device: Device) -> Result<Tensor, EngineError> {
    let inside = outer(draws, layout, device, |axis, draw| {
        let (start, size) = (draw.cutout.start[axis], draw.cutout.size[axis]);
        let side = layout.side;
        (0..layout.sides()[axis])
            .map(move |place| f32::from(u8::from((start..start + size).contains(&(place / side)))))
    })?;
    Ok(inside.f_neg()?.f_add_scalar(1.0)?)
}
