//! Draws the augmentation of an image. The strengths are those of a build, but positions are pixels, not whole blocks.

use super::dice::Dice;
use imgcalc_codec::sparse::{Span, View};
use imgcalc_shared::format::Size;
use imgcalc_shared::training::Augment;

/// The proportions of a crop, and the number of tries to find one that fits, as in torchvision's `RandomResizedCrop`.
const RATIO_MAX: f64 = 4.0 / 3.0;
const TRIES: usize = 10;
/// A contrast of 0 would leave nothing to divide the brightness by.
const CONTRAST_MIN: f64 = 0.01;

/// `plane` is the size of the stored picture, `middle` that of the part which is used, and `size` that of the result.
pub(super) fn view(augment: &Augment, plane: Size, middle: Size, size: Size, dice: &mut Dice) -> View {
    let mut view = within(augment, middle, size, dice);
    for (span, rest) in view
        .spans
        .iter_mut()
        .zip([plane.height - middle.height, plane.width - middle.width])
    {
        // As torchvision's `CenterCrop` rounds.
        span.start += (f64::from(rest) / 2.0).round_ties_even() as i32;
    }
    view
}

fn within(augment: &Augment, plane: Size, size: Size, dice: &mut Dice) -> View {
    if augment.is_none() {
        return View::whole(plane);
    }
    let mut happens = |probability: f64| dice.between(0.0, 1.0) < probability;
    let [horizontal, vertical, is_turned] =
        [augment.horizontal_flip, augment.vertical_flip, augment.rotation].map(&mut happens);
    // An anticlockwise quarter turn is a transposition and then a vertical flip.
    let (is_transposed, flips) = match if is_turned { 1 + dice.below(3) } else { 0 } {
        0 => (false, [vertical, horizontal]),
        1 => (true, [!horizontal, vertical]),
        2 => (false, [!vertical, !horizontal]),
        _ => (true, [horizontal, !vertical]),
    };
    let (sides, lengths) = ([plane.height, plane.width], crop(augment.crop, plane, dice));
    let spans = [0, 1].map(|axis| {
        let most = ((augment.translation * f64::from(sides[axis])) as u32).min(sides[axis] - 1);
        let start = dice.below(sides[axis] - lengths[axis] + 1) + dice.below(2 * most + 1);
        Span {
            start: start as i32 - most as i32,
            length: lengths[axis],
            is_flipped: flips[axis],
        }
    });
    let cutout = [size.height, size.width].map(|side| {
        let length = (augment.cutout * f64::from(side)) as u32;
        let start = dice.below(side - length + 1);
        start..start + length
    });
    let mut change = |strength: f64| dice.between(-strength, strength);
    View {
        contrast: (1.0 + change(augment.contrast)).max(CONTRAST_MIN) as f32,
        chroma: (1.0 + change(augment.chroma)) as f32,
        brightness: (255.0 * change(augment.brightness)) as f32,
        is_transposed,
        spans,
        cutout,
    }
}

/// The rows and columns of a crop that removes up to this share of the area.
fn crop(strength: f64, plane: Size, dice: &mut Dice) -> [u32; 2] {
    let area = f64::from(plane.height) * f64::from(plane.width);
    let tries = (0..if strength > 0.0 { TRIES } else { 0 }).map(|_| {
        let (area, ratio) = (
            area * dice.between(1.0 - strength, 1.0),
            dice.between(-RATIO_MAX.ln(), RATIO_MAX.ln()).exp(),
        );
        [area / ratio, area * ratio].map(|square| square.sqrt().round() as u32)
    });
    let fits =
        |[rows, columns]: &[u32; 2]| (1..=plane.height).contains(rows) && (1..=plane.width).contains(columns);
    tries
        .into_iter()
        .find(fits)
        .unwrap_or([plane.height, plane.width])
}
