//! One storage format: sampling × block size × keep × quantisation factor, written `1x1-b32-k3-q50`.
//!
//! A format can also have a shape other than the triangle, a keep and a factor for each channel, factors that grow with
//! frequency, and a dead zone: `1x1-b16-square-k8.4.4-q50.80.80-g200-z30`. A learned [`Table`] comes last.

mod features;
mod parse;
mod positions;
mod quantisation;
mod shape;
mod table;

use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::collections::BTreeMap;

pub use features::{FEATURES, spread};
pub use parse::BadFormat;
pub(crate) use parse::serialize_as_text;
pub use positions::Positions;
pub use quantisation::{DEAD_ZONE_MAX, GROWTH_MAX, QUANT_MAX, Quantisation, Step};
pub use shape::BlockShape;
pub use table::Table;

/// Minimum side of a block in pixels.
pub const BLOCK_MIN: u16 = 2;

/// Maximum side of a block in pixels. Up to this size, every rounded coefficient fits in an `i16` after the level shift.
pub const BLOCK_MAX: u16 = 256;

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

impl Size {
    /// Equal height and width.
    pub const fn square(side: u32) -> Size {
        Size {
            height: side,
            width: side,
        }
    }
}

/// Sampling × block size × shape. All formats of a family have the same coefficients, and those with the same
/// quantisation factor share one set of columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Family {
    /// Which rows and columns of the image are stored.
    pub sampling: Sampling,
    /// Side B of a block, in pixels of the sampled image: from [`BLOCK_MIN`] to [`BLOCK_MAX`].
    pub block: u16,
    /// Which coefficients of a block are kept first.
    pub shape: BlockShape,
}

/// One storage format, valid by construction: create it with [`Format::new`] or parse it from text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Format {
    family: Family,
    keep: u16,
    quant: Quantisation,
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
    /// The format of this family with the given keep and quantisation, or the reason why there is none.
    pub fn format(self, keep: u16, quant: impl Into<Quantisation>) -> Result<Format, BadFormat> {
        let block = self.block;
        if !(BLOCK_MIN..=BLOCK_MAX).contains(&block) {
            return Err(BadFormat::Block { block });
        }
        let keep_max = self.rings();
        if keep == 0 || keep > keep_max {
            return Err(BadFormat::Keep {
                keep,
                block,
                keep_max,
            });
        }
        Ok(Format {
            family: self,
            keep,
            quant: quant.into().checked(keep)?,
        })
    }

    /// Like [`Family::format`], with a keep for each of Y, Cb and Cr. They replace the limits of `quant`.
    pub fn format_by_channel(self, keeps: [u16; 3], quant: Quantisation) -> Result<Format, BadFormat> {
        let keep = keeps.into_iter().fold(0, u16::max);
        self.format(
            keep,
            Quantisation {
                limits: keeps,
                ..quant
            },
        )
    }
}

impl Format {
    /// Creates a format that keeps the upper-left triangle and has a single factor, or returns an error that names the
    /// first invalid argument. [`Family::format`] creates all others.
    pub fn new(sampling: Sampling, block: u16, keep: u16, quant: u16) -> Result<Format, BadFormat> {
        Family::new(sampling, block).format(keep, quant)
    }

    /// The sampling, the block size and the shape.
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

    /// Which coefficients of a block are kept first.
    pub fn shape(self) -> BlockShape {
        self.family.shape
    }

    /// Number of rings that are kept: in a triangle, the cells (i, j) with i + j < keep. If the channels have
    /// different keeps, this is the largest.
    pub fn keep(self) -> u16 {
        self.keep
    }

    /// The keeps of Y, Cb and Cr.
    pub fn keeps(self) -> [u16; 3] {
        self.quant.keeps(self.keep)
    }

    /// How the rounded coefficients become the stored values.
    pub fn quant(self) -> Quantisation {
        self.quant
    }

    /// Whether its factors are changed by a table.
    pub fn has_table(self) -> bool {
        self.quant.has_table()
    }

    /// Whether its table has factors for positions.
    pub fn has_positions(self) -> bool {
        self.quant.has_positions()
    }

    /// The format whose values are the first `keep` rings of this one's; `None` unless `keep` is from 1 to this
    /// format's keep.
    pub fn prefix(self, keep: u16) -> Option<Format> {
        self.family
            .format(keep, self.quant)
            .ok()
            .filter(|_| keep <= self.keep)
    }

    /// Side of the square that a block occupies in the net's input: `min(keep, block)`.
    pub fn side(self) -> u16 {
        self.keep.min(self.family.block)
    }

    /// Number of coefficients stored per block and channel, including the zeros beyond a channel's own keep.
    pub fn kept_in_block(self) -> u32 {
        self.family.kept(self.keep)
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
            && self
                .keeps()
                .into_iter()
                .zip(wanted.keeps())
                .all(|(own, wanted)| own >= wanted)
            && self.quant.rest(wanted.quant).is_some()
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
            let [luma, blue, red] = format.keeps();
            let kept = format.family.kept(luma) + format.family.kept(blue) + format.family.kept(red);
            (u64::from(kept), area * steps)
        };
        let ((kept, area), (kept_other, area_other)) = (weight(self), weight(other));
        (kept_other * area)
            .cmp(&(kept * area_other))
            .then_with(|| (self.quant, self).cmp(&(other.quant, other)))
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

#[cfg(test)]
mod tests {
    use super::*;

    fn format(text: &str) -> Format {
        text.parse().unwrap()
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
        for (stored, wanted, serves) in [
            ("k8.4.4-q50", "k6.3.3-q50", true),
            ("k8.4.4-q50", "k4-q50", true),
            ("k8.4.4-q50", "k5-q50", false),
            ("k8.4.4-q1", "k8.4.0-q50.80.50-g200-z30", true),
            ("k8-q50.80.80", "k0.8.0-q80", true),
            ("k8-q50.80.80", "k8-q50", false),
            ("k8-q50-g200", "k8-q50", false),
            ("k8-q50", "k8-q50-z30", false),
            ("k8-q1-g200", "k8-q50-g200", false),
            ("square-k8-q1", "k4-q1", false),
        ] {
            let [stored, wanted] = [stored, wanted].map(|rest| format(&format!("1x1-b8-{rest}")));
            assert_eq!(stored.serves(wanted), serves, "{stored} for {wanted}");
        }
        let by_channel = format("1x1-b8-k8.4.4-q50");
        let prefixes = [4, 6, 9].map(|keep| by_channel.prefix(keep));
        assert_eq!(
            prefixes,
            [
                Some(format("1x1-b8-k4-q50")),
                Some(format("1x1-b8-k6.4.4-q50")),
                None
            ]
        );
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
