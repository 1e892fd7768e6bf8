//! The black or white bar along the top or the bottom into which a camera writes the time. It differs in every frame.

use super::compare::Plane;
use super::{SIDE, Thumbnail};

/// The rows that a bar may reach after blurring.
const ROWS: usize = 5;
/// Levels within this distance look the same.
const LEVELS: u8 = 24;

/// Whether the top and the bottom have one.
pub(super) fn find(thumbnail: &Thumbnail) -> [bool; 2] {
    let (pixels, _) = thumbnail.samples.as_chunks::<3>();
    [false, true].map(|is_bottom| {
        let row = |depth: usize| pixels[start(depth, is_bottom)..][..SIDE].iter();
        let count = |depth: usize, ground: u8| {
            row(depth)
                .filter(|pixel| pixel.iter().all(|level| level.abs_diff(ground) <= LEVELS))
                .count()
        };
        let is_grey =
            row(0).all(|[red, green, blue]| red.abs_diff(*green).max(blue.abs_diff(*green)) <= LEVELS);
        // Unlike a plain background, it ends across the whole width.
        is_grey
            && [0, u8::MAX]
                .into_iter()
                .any(|ground| count(0, ground) >= SIDE / 8 && count(ROWS - 1, ground) < SIDE / 8)
    })
}

/// Replaces a bar with a mirror image of the rows beside it, which has the same noise as the rest.
pub(super) fn cover(plane: &mut Plane, is_bottom: bool) {
    for depth in 0..ROWS {
        let from = start(2 * ROWS - depth, is_bottom);
        plane.copy_within(from..from + SIDE, start(depth, is_bottom));
    }
}

/// The first pixel of the row at this distance from an edge.
fn start(depth: usize, is_bottom: bool) -> usize {
    SIDE * if is_bottom { SIDE - 1 - depth } else { depth }
}
