//! The design space: the formats that a build considers, and which of them are feasible for images of a given size.

use crate::format::{BlockShape, Family, Format, Quantisation, Sampling, Size};
use serde::{Deserialize, Serialize};

/// Maximum number of combinations in a space. Every feasible format is profiled and predicted.
pub const FORMATS_MAX: u64 = 100_000;

/// Percentages that treat Y, Cb and Cr alike.
pub const ALIKE: [u16; 3] = [100; 3];

/// A design space, defined as the Cartesian product of its fields.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Space {
    /// The samplings to consider.
    pub samplings: Vec<Sampling>,
    /// The block sides to consider, in pixels.
    pub blocks: Vec<u16>,
    /// The keeps to consider for each block side.
    pub keeps: Keeps,
    /// The quantisation factors to consider.
    pub quants: Vec<u16>,
    /// The shapes to consider.
    #[serde(default = "triangle", skip_serializing_if = "is_triangle")]
    pub shapes: Vec<BlockShape>,
    /// The keeps of Y, Cb and Cr to consider, as percentages of the keep, rounded up.
    #[serde(default = "alike", skip_serializing_if = "is_alike")]
    pub channel_keeps: Vec<[u16; 3]>,
    /// The factors of Y, Cb and Cr to consider, as percentages of the quantisation factor, rounded up.
    #[serde(default = "alike", skip_serializing_if = "is_alike")]
    pub channel_quants: Vec<[u16; 3]>,
    /// The growths to consider: see [`Quantisation::growth`].
    #[serde(default = "zero", skip_serializing_if = "is_zero")]
    pub growths: Vec<u16>,
    /// The dead zones to consider: see [`Quantisation::dead_zone`].
    #[serde(default = "zero", skip_serializing_if = "is_zero")]
    pub dead_zones: Vec<u16>,
    /// The sides of the planes that the net takes. Empty if that rules out no format.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sides: Vec<Sides>,
}

/// A range of image sides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sides {
    /// Smallest side of the range.
    pub first: u16,
    /// Largest side of the range.
    pub last: u16,
}

impl Sides {
    /// Whether a side is in one of these ranges.
    pub fn contain(ranges: &[Sides], side: u32) -> bool {
        ranges
            .iter()
            .any(|range| (range.first.into()..=range.last.into()).contains(&side))
    }
}

fn triangle() -> Vec<BlockShape> {
    vec![BlockShape::UpperLeft]
}

fn is_triangle(shapes: &[BlockShape]) -> bool {
    shapes == [BlockShape::UpperLeft]
}

fn alike() -> Vec<[u16; 3]> {
    vec![ALIKE]
}

fn is_alike(percentages: &[[u16; 3]]) -> bool {
    percentages == [ALIKE]
}

fn zero() -> Vec<u16> {
    vec![0]
}

fn is_zero(percentages: &[u16]) -> bool {
    percentages == [0]
}

/// These percentages of a number, rounded up.
pub fn percentages(number: u16, percentages: [u16; 3]) -> [u16; 3] {
    let of = |percentage: u16| (u32::from(number) * u32::from(percentage)).div_ceil(100);
    percentages.map(|percentage| u16::try_from(of(percentage)).unwrap_or(u16::MAX))
}

/// Rule that selects the keeps for a block of side B. Squares and rectangles have no keeps above B.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Keeps {
    /// 1 to B: at most the upper-left triangle.
    Triangle,
    /// 1 to 2B − 1: up to the whole block.
    Whole,
    /// The values in this list that are valid for the block, that is, at most 2B − 1.
    List(Vec<u16>),
    /// All keeps between these two percentages of B, inclusive, but at most 2B − 1.
    Percent([u16; 2]),
}

/// Why a format is not feasible for images of some size.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Infeasible {
    /// The block is larger than the sampled image.
    #[error("a block of size {block} does not fit into the sampled image of {height}x{width}")]
    TooLarge {
        /// Side of the block.
        block: u16,
        /// Rows of the sampled image.
        height: u32,
        /// Columns of the sampled image.
        width: u32,
    },
    /// The image does not consist of whole blocks.
    #[error("a block covers {rows}x{columns} pixels, so blocks do not tile an image of {height}x{width}")]
    Ragged {
        /// Rows of the image that a block covers.
        rows: u32,
        /// Columns of the image that a block covers.
        columns: u32,
        /// Rows of the image.
        height: u32,
        /// Columns of the image.
        width: u32,
    },
    /// The net does not take planes of this size, for example because its patches do not tile them.
    #[error("the net does not take an input of {}x{}", .0.height, .0.width)]
    Plane(Size),
}

/// Name and description of each preset.
pub const PRESETS: [(&str, &str); 3] = [
    (
        "sigmod24",
        "4 samplings x 6 block sizes x keeps 1..B x 3 factors: the published space of 6,048 formats",
    ),
    (
        "sigmod24-whole",
        "sigmod24 with keeps 1..2B-1, up to the whole block",
    ),
    (
        "pictures",
        "42 formats whose small pictures a pretrained net can read: coarse factors, half the keep for colour",
    ),
];

impl Space {
    /// Returns a preset. `sigmod24` is the published design space (Sirin and Idreos, "The Image Calculator",
    /// SIGMOD 2024, the table of design primitives); `sigmod24-whole` has all 2B − 1 anti-diagonals. `pictures` is
    /// for nets that get small pictures: `coordinator/planning/DECISIONS.md` says why they need no factor below 50.
    pub fn preset(name: &str) -> Option<Space> {
        if name == "pictures" {
            return Some(Space {
                // Skipping only rows or only columns would squash the pictures.
                samplings: vec![Sampling::Full],
                blocks: vec![8, 16, 32],
                keeps: Keeps::List(vec![4, 6, 8, 12, 16]),
                quants: vec![50, 75, 100],
                channel_keeps: vec![[100, 50, 50]],
                ..Space::preset("sigmod24")?
            });
        }
        let keeps = match name {
            "sigmod24" => Keeps::Triangle,
            "sigmod24-whole" => Keeps::Whole,
            _ => return None,
        };
        Some(Space {
            samplings: Sampling::ALL.to_vec(),
            blocks: vec![8, 16, 32, 64, 128, 256],
            keeps,
            quants: vec![20, 50, 100],
            shapes: triangle(),
            channel_keeps: alike(),
            channel_quants: alike(),
            growths: zero(),
            dead_zones: zero(),
            sides: Vec::new(),
        })
    }

    /// All formats in the space, in the order of its fields, without duplicates.
    ///
    /// Combinations that are not valid formats (block size 1, factor 0) are left out. A spec that
    /// contains one is rejected earlier.
    pub fn formats(&self) -> Vec<Format> {
        let quants = self.quantisations();
        let mut formats = Vec::new();
        for family in self.families() {
            for keep in self.keeps.of(family.block) {
                for &shares in &self.channel_keeps {
                    let keeps = percentages(keep, shares);
                    let made = quants
                        .iter()
                        .filter_map(|&quant| family.format_by_channel(keeps, quant).ok());
                    formats.extend(made);
                }
            }
        }
        let mut seen = std::collections::HashSet::new();
        formats.retain(|format| seen.insert(*format));
        formats
    }

    /// Number of combinations of the fields, found without listing them. Some may be duplicates or not be formats.
    pub fn combinations(&self) -> u64 {
        let keeps: usize = self.blocks.iter().map(|&block| self.keeps.of(block).len()).sum();
        let lengths = [
            keeps,
            self.samplings.len(),
            self.shapes.len(),
            self.quants.len(),
            self.channel_keeps.len(),
            self.channel_quants.len(),
            self.growths.len(),
            self.dead_zones.len(),
        ];
        lengths
            .into_iter()
            .fold(1, |all: u64, length| all.saturating_mul(length as u64))
    }

    fn families(&self) -> Vec<Family> {
        let mut families = Vec::new();
        for &sampling in &self.samplings {
            for &block in &self.blocks {
                families.extend(self.shapes.iter().map(|&shape| Family {
                    sampling,
                    block,
                    shape,
                }));
            }
        }
        families
    }

    fn quantisations(&self) -> Vec<Quantisation> {
        let mut quants = Vec::new();
        for &quant in &self.quants {
            for &shares in &self.channel_quants {
                for &growth in &self.growths {
                    quants.extend(self.dead_zones.iter().map(|&dead_zone| Quantisation {
                        factors: percentages(quant, shares),
                        growth,
                        dead_zone,
                        ..Quantisation::NONE
                    }));
                }
            }
        }
        quants
    }

    /// Whether [`Space::sides`] allows planes of this size.
    pub fn takes(&self, plane: Size) -> bool {
        self.sides.is_empty()
            || [plane.height, plane.width]
                .into_iter()
                .all(|side| Sides::contain(&self.sides, side))
    }

    /// Splits the space for images of this size: the feasible formats, densest first, and the infeasible ones
    /// with the reason.
    pub fn split(&self, size: Size) -> (Vec<Format>, Vec<(Format, Infeasible)>) {
        let (mut feasible, mut infeasible) = (Vec::new(), Vec::new());
        for format in self.formats() {
            match feasibility(format.family(), size) {
                Ok(()) if self.takes(format.plane(size)) => feasible.push(format),
                Ok(()) => infeasible.push((format, Infeasible::Plane(format.plane(size)))),
                Err(why) => infeasible.push((format, why)),
            }
        }
        feasible.sort_by(|a, b| a.density_order(*b));
        (feasible, infeasible)
    }
}

impl Keeps {
    /// The keeps for a block of this size, in ascending order.
    pub fn of(&self, block: u16) -> Vec<u16> {
        match self {
            Keeps::Triangle => (1..=block).collect(),
            Keeps::Whole => (1..2 * block).collect(),
            Keeps::List(list) => {
                let mut keeps: Vec<u16> = list
                    .iter()
                    .copied()
                    .filter(|&keep| keep >= 1 && keep < 2 * block)
                    .collect();
                keeps.sort_unstable();
                keeps.dedup();
                keeps
            }
            Keeps::Percent([from, to]) => {
                let [from, to, side] = [*from, *to, block].map(u32::from);
                let is_inside = |keep: &u16| (from * side..=to * side).contains(&(100 * u32::from(*keep)));
                (1..2 * block).filter(is_inside).collect()
            }
        }
    }
}

/// Checks whether images of this size can be stored in formats of this family.
pub fn feasibility(family: Family, size: Size) -> Result<(), Infeasible> {
    let sampled = family.sampling.sampled(size);
    let (block, Size { height, width }) = (family.block, sampled);
    let side = u32::from(block);
    if height < side || width < side {
        return Err(Infeasible::TooLarge { block, height, width });
    }
    let Size { height, width } = size;
    let (rows, columns) = (
        side * family.sampling.row_step(),
        side * family.sampling.column_step(),
    );
    match height.is_multiple_of(rows) && width.is_multiple_of(columns) {
        true => Ok(()),
        false => Err(Infeasible::Ragged {
            rows,
            columns,
            height,
            width,
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(preset: &str, side: u32) -> (usize, usize) {
        let (feasible, infeasible) = Space::preset(preset).unwrap().split(Size::square(side));
        (feasible.len(), infeasible.len())
    }

    #[test]
    fn the_published_space_has_6048_formats_of_which_3744_fit_256() {
        assert_eq!(Space::preset("sigmod24").unwrap().formats().len(), 6048);
        assert_eq!(counts("sigmod24", 256), (3744, 6048 - 3744));
        assert_eq!(counts("sigmod24", 32), (384, 6048 - 384));
        assert_eq!(counts("sigmod24", 512), (6048, 0));
        assert_eq!(counts("sigmod24", 4), (0, 6048));
        assert_eq!(counts("pictures", 128), (42, 0));
    }

    #[test]
    fn the_whole_space_has_all_anti_diagonals() {
        let per_sampling: usize = [8, 16, 32, 64, 128, 256].iter().map(|b| 2 * b - 1).sum();
        assert_eq!(
            Space::preset("sigmod24-whole").unwrap().formats().len(),
            4 * per_sampling * 3
        );
    }

    #[test]
    fn the_error_says_why_a_size_is_infeasible() {
        let family: Family = "1x1-b8".parse().unwrap();
        assert!(matches!(
            feasibility(
                family,
                Size {
                    height: 28,
                    width: 28
                }
            ),
            Err(Infeasible::Ragged { .. })
        ));
        let family: Family = "4x4-b32".parse().unwrap();
        assert!(matches!(
            feasibility(
                family,
                Size {
                    height: 32,
                    width: 32
                }
            ),
            Err(Infeasible::TooLarge { .. })
        ));
    }

    #[test]
    fn percentages_mean_the_same_share_of_every_block() {
        assert_eq!(Keeps::Percent([12, 38]).of(8), [1, 2, 3]);
        assert_eq!(Keeps::Percent([50, 63]).of(16), [8, 9, 10]);
        for block in [8, 256] {
            assert_eq!(Keeps::Percent([0, 100]).of(block), Keeps::Triangle.of(block));
            assert_eq!(Keeps::Percent([0, 200]).of(block), Keeps::Whole.of(block));
        }
    }

    #[test]
    fn a_custom_space_combines_all_its_fields_and_its_formats_have_distinct_features() {
        let space = Space {
            samplings: vec![Sampling::Full],
            blocks: vec![14],
            keeps: Keeps::List(vec![5, 20]),
            quants: vec![25],
            shapes: BlockShape::ALL.to_vec(),
            channel_keeps: vec![ALIKE, [100, 50, 50], [0, 100, 0], [0, 0, 100]],
            channel_quants: vec![ALIKE, [100, 150, 150]],
            growths: vec![0, 200],
            dead_zones: vec![0, 30],
            sides: Vec::new(),
        };
        let formats = space.formats();
        // The three rectangles have no keep of 20.
        assert_eq!((space.combinations(), formats.len()), (14 * 32, 11 * 32));
        assert!(formats.contains(&"1x1-b14-wide-k5.3.3-q25.38.38-g200-z30".parse().unwrap()));
        let points = formats.iter().map(|format| format.features().map(f64::to_bits));
        assert_eq!(
            points.collect::<std::collections::HashSet<_>>().len(),
            formats.len()
        );
    }

    #[test]
    fn duplicate_values_do_not_create_duplicate_formats() {
        let mut space = Space::preset("sigmod24").unwrap();
        space.quants = vec![50, 50];
        assert_eq!(space.formats().len(), 6048 / 3);
    }
}
