//! One storage format: sampling × block size × keep × quantisation factor, written `1x1-b32-k3-q50`.

mod features;
mod parse;

use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::collections::BTreeMap;

pub use features::{FEATURES, spread};
pub use parse::BadFormat;
pub(crate) use parse::serialize_as_text;

/// Maximum side of a block in pixels. Up to this size, every rounded coefficient fits in an `i16` after the level shift.
pub const BLOCK_MAX: u16 = 256;

/// Maximum quantisation factor.
pub const QUANT_MAX: u16 = 4096;

/// Which rows and columns of the image are stored; the same for all three channels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Sampling {
    /// `1x1`: every pixel.
    Full,
    /// `2x2-r`: every other row.
    Rows,
    /// `2x2-c`: every other column.
    Columns,
    /// `4x4`: every other row and every other column.
    Both,
}

/// Size of an image in pixels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Size {
    /// Number of rows.
    pub height: u32,
    /// Number of columns.
    pub width: u32,
}

/// Sampling × block size. All formats of a family have the same coefficients, and those with the same
/// quantisation factor share one set of columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Family {
    /// Which rows and columns of the image are stored.
    pub sampling: Sampling,
    /// Side B of a block, in pixels of the sampled image: a power of two from 8 to [`BLOCK_MAX`].
    pub block: u16,
}

/// One storage format, valid by construction: create it with [`Format::new`] or parse it from text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Format {
    family: Family,
    keep: u16,
    quant: u16,
}

impl Sampling {
    /// All samplings, densest first.
    pub const ALL: [Sampling; 4] = [Sampling::Full, Sampling::Rows, Sampling::Columns, Sampling::Both];

    /// Distance between stored rows, in pixels.
    pub fn row_step(self) -> u32 {
        match self {
            Sampling::Full | Sampling::Columns => 1,
            Sampling::Rows | Sampling::Both => 2,
        }
    }

    /// Distance between stored columns, in pixels.
    pub fn column_step(self) -> u32 {
        match self {
            Sampling::Full | Sampling::Rows => 1,
            Sampling::Columns | Sampling::Both => 2,
        }
    }

    /// Size of the sampled image, which consists of rows 0, step, 2·step, …; columns are selected likewise.
    pub fn sampled(self, size: Size) -> Size {
        Size {
            height: size.height.div_ceil(self.row_step()),
            width: size.width.div_ceil(self.column_step()),
        }
    }
}

impl Family {
    /// The format of this family with the given keep and quantisation factor, or the reason why there is none.
    pub fn format(self, keep: u16, quant: u16) -> Result<Format, BadFormat> {
        Format::new(self.sampling, self.block, keep, quant)
    }
}

impl Format {
    /// Creates a format, or returns an error that names the first invalid argument.
    pub fn new(sampling: Sampling, block: u16, keep: u16, quant: u16) -> Result<Format, BadFormat> {
        if !(8..=BLOCK_MAX).contains(&block) || !block.is_power_of_two() {
            return Err(BadFormat::Block { block });
        }
        if keep == 0 || keep > 2 * block - 1 {
            return Err(BadFormat::Keep {
                keep,
                block,
                keep_max: 2 * block - 1,
            });
        }
        if quant == 0 || quant > QUANT_MAX {
            return Err(BadFormat::Quant { quant });
        }
        Ok(Format {
            family: Family { sampling, block },
            keep,
            quant,
        })
    }

    /// The sampling and the block size.
    pub fn family(self) -> Family {
        self.family
    }

    /// Which rows and columns of the image are stored.
    pub fn sampling(self) -> Sampling {
        self.family.sampling
    }

    /// Side B of a block, in pixels of the sampled image.
    pub fn block(self) -> u16 {
        self.family.block
    }

    /// Coefficient (i, j) of a block is kept if i + j < keep.
    pub fn keep(self) -> u16 {
        self.keep
    }

    /// The factor q by which every rounded coefficient is divided.
    pub fn quant(self) -> u16 {
        self.quant
    }

    /// Side of the square that a block occupies in the net's input: `min(keep, block)`.
    pub fn side(self) -> u16 {
        self.keep.min(self.family.block)
    }

    /// Number of coefficients kept per block and channel.
    pub fn kept_in_block(self) -> u32 {
        kept_in_block(self.family.block, self.keep)
    }

    /// Number of values kept per channel of an image of this size. The blocks must tile the sampled image exactly.
    pub fn values(self, size: Size) -> u64 {
        let sampled = self.sampling().sampled(size);
        let block = u32::from(self.block());
        u64::from(sampled.height / block) * u64::from(sampled.width / block) * u64::from(self.kept_in_block())
    }

    /// Whether columns stored in this format contain everything that `wanted` needs. A larger keep includes
    /// every smaller one, and coefficients with factor 1 can be divided by any factor later.
    pub fn serves(self, wanted: Format) -> bool {
        self.family == wanted.family
            && self.keep >= wanted.keep
            && (self.quant == wanted.quant || self.quant == 1)
    }

    /// Height and width of the net's input for an image of this size: `H/B·side × W/B·side`.
    pub fn plane(self, size: Size) -> Size {
        let sampled = self.sampling().sampled(size);
        let (block, side) = (u32::from(self.block()), u32::from(self.side()));
        Size {
            height: sampled.height / block * side,
            width: sampled.width / block * side,
        }
    }

    /// Area of the net's input divided by the area of the image, for images of this size.
    pub fn area_share(self, size: Size) -> f64 {
        let area = |size: Size| f64::from(size.height) * f64::from(size.width);
        area(self.plane(size)) / area(size)
    }

    /// Orders formats by density, densest first: more kept values per pixel, then finer quantisation. Ties are broken
    /// by the formats' natural order.
    pub fn density_order(self, other: Format) -> Ordering {
        // Compares kept / (B² · row step · column step) as fractions of integers, so that equal densities
        // compare as equal.
        let weight = |format: Format| {
            let area = u64::from(format.block()) * u64::from(format.block());
            let steps = u64::from(format.sampling().row_step() * format.sampling().column_step());
            (u64::from(format.kept_in_block()), area * steps)
        };
        let ((kept, area), (kept_other, area_other)) = (weight(self), weight(other));
        (kept_other * area)
            .cmp(&(kept * area_other))
            .then(self.quant.cmp(&other.quant))
            .then(self.cmp(&other))
    }
}

/// Groups formats by family. Within a family they stay in the given order.
pub fn by_family(formats: &[Format]) -> BTreeMap<Family, Vec<Format>> {
    let mut families: BTreeMap<Family, Vec<Format>> = BTreeMap::new();
    for &format in formats {
        families.entry(format.family()).or_default().push(format);
    }
    families
}

/// Number of coefficients (i, j) of a B × B block with i + j < keep.
pub fn kept_in_block(block: u16, keep: u16) -> u32 {
    let (block, keep) = (u32::from(block), u32::from(keep));
    if keep <= block {
        keep * (keep + 1) / 2
    } else {
        let missing = 2 * block - 1 - keep.min(2 * block - 1);
        block * block - missing * (missing + 1) / 2
    }
}

/// Number of coefficients (i, j) of a B × B block with i + j = diagonal.
pub fn diagonal_length(block: u16, diagonal: u16) -> u16 {
    debug_assert!(diagonal < 2 * block - 1);
    (diagonal + 1).min(2 * block - 1 - diagonal)
}

/// The coefficients (i, j) of an anti-diagonal in storage order: ascending i.
pub fn diagonal_positions(block: u16, diagonal: u16) -> impl Iterator<Item = (u16, u16)> {
    let first = diagonal.saturating_sub(block - 1);
    (first..first + diagonal_length(block, diagonal)).map(move |i| (i, diagonal - i))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn format(text: &str) -> Format {
        text.parse().unwrap()
    }

    #[test]
    fn the_number_of_kept_coefficients_matches_a_count_of_pairs() {
        for block in [8u16, 16, 32] {
            for keep in 1..2 * block {
                let count = (0..block)
                    .flat_map(|i| (0..block).map(move |j| i + j))
                    .filter(|&d| d < keep)
                    .count();
                assert_eq!(
                    kept_in_block(block, keep) as usize,
                    count,
                    "block {block} keep {keep}"
                );
                let positions: usize = (0..keep).map(|d| diagonal_positions(block, d).count()).sum();
                assert_eq!(positions, count);
            }
        }
    }

    #[test]
    fn planes_follow_sampling_block_and_keep() {
        let size = Size {
            height: 256,
            width: 128,
        };
        assert_eq!(
            format("1x1-b32-k3-q50").plane(size),
            Size {
                height: 24,
                width: 12
            }
        );
        assert_eq!(
            format("2x2-r-b32-k3-q50").plane(size),
            Size {
                height: 12,
                width: 12
            }
        );
        assert_eq!(
            format("2x2-c-b32-k3-q50").plane(size),
            Size { height: 24, width: 6 }
        );
        assert_eq!(
            format("4x4-b64-k64-q50").plane(size),
            Size {
                height: 128,
                width: 64
            }
        );
        assert_eq!(format("1x1-b8-k15-q1").plane(size), size);
    }

    #[test]
    fn columns_serve_smaller_keeps_and_undivided_columns_serve_every_factor() {
        let stored = format("1x1-b8-k6-q50");
        for served in ["1x1-b8-k6-q50", "1x1-b8-k1-q50"] {
            assert!(stored.serves(format(served)), "{served}");
        }
        for other in [
            "1x1-b8-k7-q50",
            "1x1-b8-k6-q100",
            "1x1-b8-k6-q1",
            "1x1-b16-k6-q50",
            "4x4-b8-k6-q50",
        ] {
            assert!(!stored.serves(format(other)), "{other}");
        }
        assert!(format("1x1-b8-k6-q1").serves(stored));
    }

    #[test]
    fn density_falls_with_sampling_quantisation_and_smaller_keeps() {
        let mut formats = [
            "4x4-b8-k8-q20",
            "1x1-b8-k8-q20",
            "1x1-b8-k8-q50",
            "1x1-b8-k1-q20",
            "2x2-r-b8-k8-q20",
        ]
        .map(format);
        formats.sort_by(|a, b| a.density_order(*b));
        let texts: Vec<String> = formats.iter().map(Format::to_string).collect();
        assert_eq!(
            texts,
            [
                "1x1-b8-k8-q20",
                "1x1-b8-k8-q50",
                "2x2-r-b8-k8-q20",
                "4x4-b8-k8-q20",
                "1x1-b8-k1-q20"
            ]
        );
    }
}
