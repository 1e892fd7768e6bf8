//! Random draws for each image, made on the CPU.

use imgcalc_shared::random::Random;
use imgcalc_shared::training::{Augment, Grid};

/// Distance from black to white in pixel values.
const PIXEL_RANGE: f64 = 255.0;

/// A rectangle of blocks. Index 0 refers to rows, index 1 to columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Window {
    pub(super) start: [i64; 2],
    pub(super) size: [i64; 2],
}

/// The augmentations for one image.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Draw {
    /// Whether the image is flipped vertically, and whether it is flipped horizontally.
    pub(super) flips: [bool; 2],
    /// Anticlockwise quarter turns, after the flips.
    pub(super) turns: u8,
    /// Blocks by which the image moves down and right.
    pub(super) shift: [i64; 2],
    /// Window that is resized to the full image.
    pub(super) crop: Window,
    /// Window that becomes mid-grey; its size is 0 if there is no cutout.
    pub(super) cutout: Window,
    /// Added to every pixel value.
    pub(super) brightness: f64,
    /// Factor applied to differences from the mean luma.
    pub(super) contrast: f64,
    /// Factor applied to chroma.
    pub(super) chroma: f64,
}

pub(super) struct Ranges {
    augment: Augment,
    blocks: [i64; 2],
    crops: Vec<[i64; 2]>,
    shifts: [i64; 2],
    cutout: [i64; 2],
}

fn sides(grid: Grid) -> [i64; 2] {
    [grid.rows.into(), grid.columns.into()]
}

#[cfg(test)]
impl Draw {
    /// Leaves an image of this many blocks unchanged.
    pub(super) fn nothing(blocks: [i64; 2]) -> Draw {
        let window = |size| Window { start: [0; 2], size };
        Draw {
            flips: [false; 2],
            turns: 0,
            shift: [0; 2],
            crop: window(blocks),
            cutout: window([0; 2]),
            brightness: 0.0,
            contrast: 1.0,
            chroma: 1.0,
        }
    }
}

impl Ranges {
    pub(super) fn new(augment: &Augment, grid: Grid) -> Ranges {
        Ranges {
            augment: *augment,
            blocks: sides(grid),
            crops: augment.crop_sizes(grid).into_iter().map(sides).collect(),
            shifts: sides(augment.translation_max(grid)),
            cutout: sides(augment.cutout_size(grid)),
        }
    }

    /// Draws the augmentations for one image. Always consumes the same number of random values, in the same order.
    pub(super) fn draw(&self, random: &mut Random) -> Draw {
        let augment = &self.augment;
        let horizontal = unit(random) < augment.horizontal_flip;
        let vertical = unit(random) < augment.vertical_flip;
        let turned = unit(random) < augment.rotation;
        let turns = 1 + below(random, 3) as u8;
        let shift = self.shifts.map(|most| below(random, 2 * most + 1) - most);
        let size = self.crops[below(random, self.crops.len() as i64) as usize];
        Draw {
            flips: [vertical, horizontal],
            turns: if turned { turns } else { 0 },
            shift,
            crop: self.window(size, random),
            cutout: self.window(self.cutout, random),
            brightness: random.symmetric(augment.brightness) * PIXEL_RANGE,
            contrast: 1.0 + random.symmetric(augment.contrast),
            chroma: 1.0 + random.symmetric(augment.chroma),
        }
    }

    /// A window of this size at a random position within the image.
    fn window(&self, size: [i64; 2], random: &mut Random) -> Window {
        let start = [0, 1].map(|axis| below(random, self.blocks[axis] - size[axis] + 1));
        Window { start, size }
    }
}

/// Uniform in [0, 1).
fn unit(random: &mut Random) -> f64 {
    random.symmetric(0.5) + 0.5
}

/// Uniform in 0..n. Always consumes one random value. The resulting bias is far too small to notice for the
/// small n used here.
fn below(random: &mut Random, n: i64) -> i64 {
    ((unit(random) * n as f64) as i64).min(n - 1)
}
