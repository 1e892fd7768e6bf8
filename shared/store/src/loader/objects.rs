//! The boxes and masks of an image after its augmentation.

use imgcalc_codec::sparse::View;
use imgcalc_shared::detection::{Instance, MASK_SIDE};
use imgcalc_shared::format::Size;

/// Boxes of which less than this many pixels a side remain are left out.
const SIDE_MIN: f32 = 0.5;

/// The objects in one picture.
#[derive(Debug, Default)]
pub struct Objects {
    /// Left, top, right and bottom, in pixels.
    pub boxes: Vec<[f32; 4]>,
    pub labels: Vec<u16>,
    pub crowds: Vec<bool>,
    /// Objects × rows × columns of 0 and 1, if the dataset has masks. An object without one has only zeros.
    pub masks: Option<Vec<u8>>,
}

/// `plane` is the size of the stored picture, and `size` that of the result.
pub(super) fn seen(instances: &[Instance], view: &View, plane: Size, size: Size, has_masks: bool) -> Objects {
    let (sides, pixels) = (
        [plane.height, plane.width],
        [size.height as usize, size.width as usize],
    );
    let mut objects = Objects {
        masks: has_masks.then(Vec::new),
        ..Objects::default()
    };
    for instance in instances {
        let [left, top, right, bottom] = instance.edges.0;
        let edges = if view.is_transposed {
            [[left, right], [top, bottom]]
        } else {
            [[top, bottom], [left, right]]
        };
        // Along each axis of the result, where the first and the last cell of the mask end up.
        let ends = [0, 1].map(|axis| {
            let span = view.spans[axis];
            edges[axis].map(|edge| {
                let share = (edge * sides[axis] as f32 - span.start as f32) / span.length as f32;
                pixels[axis] as f32 * if span.is_flipped { 1.0 - share } else { share }
            })
        });
        let [rows, columns] = [0, 1].map(|axis| {
            let [one, other] = ends[axis].map(|end| end.clamp(0.0, pixels[axis] as f32));
            [one.min(other), one.max(other)]
        });
        let is_cut = |[from, to]: [f32; 2], [one, other]: [f32; 2]| {
            to - from < SIDE_MIN.min(0.99 * (other - one).abs())
        };
        if is_cut(rows, ends[0]) || is_cut(columns, ends[1]) {
            continue;
        }
        objects.boxes.push([columns[0], rows[0], columns[1], rows[1]]);
        objects.labels.push(instance.class);
        objects.crowds.push(instance.crowd);
        let Some(masks) = &mut objects.masks else { continue };
        let start = masks.len();
        masks.resize(start + pixels[0] * pixels[1], 0);
        let Some(mask) = &instance.mask else { continue };
        let cells = |axis: usize, [from, to]: [f32; 2]| {
            let cell = move |pixel: usize| {
                ((pixel as f32 + 0.5 - ends[axis][0]) / (ends[axis][1] - ends[axis][0]) * MASK_SIDE as f32)
                    as usize
            };
            (from.round() as usize..to.round() as usize)
                .map(move |pixel| (pixel, cell(pixel).min(MASK_SIDE - 1)))
        };
        for (row, down) in cells(0, rows) {
            for (column, across) in cells(1, columns) {
                let is_covered = if view.is_transposed {
                    mask.has(across, down)
                } else {
                    mask.has(down, across)
                };
                masks[start + row * pixels[1] + column] = is_covered.into();
            }
        }
    }
    objects
}
