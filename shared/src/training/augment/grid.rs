//! Converting shares of an image to whole blocks.

use super::Augment;

/// Maximum number of crop sizes in one training. Each size has its own resize matrices, whose memory grows with the
/// square of the side length.
pub const CROP_SIZES_MAX: usize = 16;

/// Tolerance for decimal fractions that miss a whole number of blocks by a rounding error.
const SLACK: f64 = 1e-9;

/// Number of blocks in an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grid {
    /// Number of blocks from top to bottom.
    pub rows: u32,
    /// Number of blocks from left to right.
    pub columns: u32,
}

impl Grid {
    /// All possible sizes of a crop, the whole image last. The longer side ranges from one block to its full length;
    /// the shorter side is as close to proportional as whole blocks allow.
    fn crops(self) -> impl DoubleEndedIterator<Item = Grid> {
        let (long, short) = (self.rows.max(self.columns), self.rows.min(self.columns));
        let other = move |blocks: u32| {
            let doubled = 2 * u64::from(blocks) * u64::from(short) + u64::from(long);
            (doubled / (2 * u64::from(long))).max(1) as u32
        };
        (1..=long).map(move |blocks| match self.rows >= self.columns {
            true => Grid {
                rows: blocks,
                columns: other(blocks),
            },
            false => Grid {
                rows: other(blocks),
                columns: blocks,
            },
        })
    }

    /// Share of the area of `whole` that this grid covers.
    fn share_of(self, whole: Grid) -> f64 {
        let area = |grid: Grid| f64::from(grid.rows) * f64::from(grid.columns);
        area(self) / area(whole)
    }

    /// The smallest share of the area that a crop can remove. `None` if there is only a single block.
    pub(super) fn least_crop(self) -> Option<f64> {
        let next = self.crops().rev().nth(1)?;
        Some(1.0 - next.share_of(self))
    }
}

impl Augment {
    /// The sizes from which a crop is drawn with equal probability, the whole image last: all sizes that the
    /// strength allows, or [`CROP_SIZES_MAX`] of them at even intervals.
    pub fn crop_sizes(&self, grid: Grid) -> Vec<Grid> {
        let allowed: Vec<Grid> = grid
            .crops()
            .filter(|size| size.share_of(grid) >= 1.0 - self.crop - SLACK)
            .collect();
        let count = allowed.len();
        if count <= CROP_SIZES_MAX {
            return allowed;
        }
        let spread = |i| i * (count - 1) / (CROP_SIZES_MAX - 1);
        (0..CROP_SIZES_MAX).map(|i| allowed[spread(i)]).collect()
    }

    /// Maximum shift of an image in blocks, vertically and horizontally. At least one block always stays visible.
    pub fn translation_max(&self, grid: Grid) -> Grid {
        let most = |blocks: u32| whole_blocks(self.translation, blocks).min(blocks.saturating_sub(1));
        Grid {
            rows: most(grid.rows),
            columns: most(grid.columns),
        }
    }

    /// Size of the rectangle that is set to mid-grey, in blocks.
    pub fn cutout_size(&self, grid: Grid) -> Grid {
        Grid {
            rows: whole_blocks(self.cutout, grid.rows),
            columns: whole_blocks(self.cutout, grid.columns),
        }
    }
}

fn whole_blocks(share: f64, blocks: u32) -> u32 {
    (share * f64::from(blocks) + SLACK) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    fn grid(rows: u32, columns: u32) -> Grid {
        Grid { rows, columns }
    }

    fn crops(crop: f64, whole: Grid) -> Vec<(u32, u32)> {
        let augment = Augment {
            crop,
            ..Augment::default()
        };
        let sizes = augment.crop_sizes(whole);
        sizes.into_iter().map(|size| (size.rows, size.columns)).collect()
    }

    #[test]
    fn crops_respect_the_share_and_nearly_keep_the_proportions() {
        assert_eq!(crops(0.5, grid(8, 8)), [(6, 6), (7, 7), (8, 8)]);
        assert_eq!(crops(0.4375, grid(4, 4)), [(3, 3), (4, 4)]);
        assert_eq!(crops(0.43, grid(4, 4)), [(4, 4)]);
        assert_eq!(
            crops(0.99, grid(2, 6)),
            [(1, 1), (1, 2), (1, 3), (1, 4), (2, 5), (2, 6)]
        );
        assert_eq!(crops(0.99, grid(6, 2))[4], (5, 2));
        assert_eq!(crops(0.0, grid(1, 1)), [(1, 1)]);
    }

    #[test]
    fn many_crop_sizes_are_reduced_to_evenly_spaced_ones() {
        let sizes = crops(0.75, grid(256, 256));
        assert_eq!(sizes.len(), CROP_SIZES_MAX);
        assert_eq!((sizes[0], sizes[15]), ((128, 128), (256, 256)));
        assert!(
            sizes
                .windows(2)
                .all(|pair| (8..=9).contains(&(pair[1].0 - pair[0].0)))
        );
    }

    #[test]
    fn the_least_crop_allows_exactly_one_smaller_size() {
        for whole in [
            grid(2, 2),
            grid(8, 8),
            grid(3, 7),
            grid(9, 2),
            grid(1, 2),
            grid(32, 32),
        ] {
            let least = whole.least_crop().unwrap();
            assert_eq!(crops(least, whole).len(), 2, "{whole:?}");
            assert_eq!(crops(least - 1e-6, whole).len(), 1, "{whole:?}");
        }
        assert_eq!(grid(1, 1).least_crop(), None);
    }

    #[test]
    fn shares_become_whole_blocks_despite_rounding_errors() {
        let augment = Augment {
            translation: 0.29,
            cutout: 0.7,
            ..Augment::default()
        };
        assert_eq!(augment.translation_max(grid(100, 3)), grid(29, 0));
        assert_eq!(augment.cutout_size(grid(10, 3)), grid(7, 2));
        let far = Augment {
            translation: 1.0,
            ..augment
        };
        assert_eq!(far.translation_max(grid(4, 1)), grid(3, 0));
    }
}
