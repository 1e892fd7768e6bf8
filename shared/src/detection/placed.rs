//! Moves boxes and masks with an image that is cropped or padded, and back.

use super::{Detection, Edges, MASK_SIDE, Mask};
use crate::fit::{Fit, Placement, Window};
use crate::format::Size;

impl Placement {
    /// Where a point of the placed image lies in the original. It is outside 0 to 1 if it is in the padding.
    pub fn before(self, point: [f32; 2], original: Size, fitted: Size) -> [f32; 2] {
        let source = shares(self.source, original);
        let target = shares(self.target, fitted);
        [0, 1]
            .map(|axis| (point[axis] - target[axis][0]) / target[axis][1] * source[axis][1] + source[axis][0])
    }

    /// An object after its image of the size `from` has been placed in one of the size `to`. `None` if it is cropped away.
    pub fn moved(
        self,
        edges: Edges,
        mask: Option<&Mask>,
        from: Size,
        to: Size,
    ) -> Option<(Edges, Option<Mask>)> {
        let source = shares(self.source, from);
        let target = shares(self.target, to);
        let moved = Edges(std::array::from_fn(|edge| {
            let [start, length] = source[edge % 2];
            let [new_start, new_length] = target[edge % 2];
            (edges.0[edge] - start) / length * new_length + new_start
        }));
        let visible = Some(moved.clipped()).filter(|edges| edges.is_valid())?;
        if visible == moved {
            return Some((moved, mask.copied()));
        }
        let cut = |mask: &Mask| {
            Mask::of(|row, column| {
                let centre = visible.cell(MASK_SIDE, row, column);
                let cell = |axis: usize| {
                    ((centre[axis] - moved.0[axis]) / moved.sides()[axis] * MASK_SIDE as f32) as usize
                };
                mask.has(cell(1).min(MASK_SIDE - 1), cell(0).min(MASK_SIDE - 1))
            })
        };
        Some((visible, mask.map(cut)))
    }
}

impl Detection {
    /// The same object in the image of the size `original`, which was brought to the size `fitted`. `None` if it lies in the padding.
    pub fn before(&self, fit: Fit, original: Size, fitted: Size) -> Option<Detection> {
        let Placement { source, target } = fit.placement(original, fitted);
        let back = Placement {
            source: target,
            target: source,
        };
        let (edges, mask) = back.moved(self.edges, self.mask.as_ref(), fitted, original)?;
        Some(Detection { edges, mask, ..*self })
    }
}

/// The start and the length of a window, across and then down.
fn shares(window: Window, room: Size) -> [[f32; 2]; 2] {
    let axis = |start: u32, length: u32, room: u32| [start, length].map(|pixels| pixels as f32 / room as f32);
    [
        axis(window.left, window.size.width, room.width),
        axis(window.top, window.size.height, room.height),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_box_goes_back_to_the_wide_image_that_it_was_found_in() {
        let wide = Size {
            height: 64,
            width: 128,
        };
        let square = Size::square(32);
        let before = |fit: &str, edges| {
            let mask = Some(Mask::of(|row, _| row >= MASK_SIDE / 2));
            let found = Detection {
                class: 0,
                score: 1.0,
                edges: Edges(edges),
                mask,
            };
            found
                .before(fit.parse().unwrap(), wide, square)
                .map(|one| (one.edges.0, one.mask.unwrap().share()))
        };
        let corner = [0.0, 0.0, 0.5, 0.5];
        assert_eq!(before("stretch", corner), Some((corner, 0.5)));
        assert_eq!(before("crop", corner), Some(([0.25, 0.0, 0.5, 0.5], 0.5)));
        for fit in ["pad", "letterbox:opencv"] {
            assert_eq!(
                before(fit, [0.0, 0.25, 1.0, 0.375]),
                Some(([0.0, 0.0, 1.0, 0.25], 0.5))
            );
            assert_eq!(before(fit, corner), Some((corner, 1.0)));
            assert_eq!(before(fit, [0.0, 0.0, 1.0, 0.2]), None);
        }
    }
}
