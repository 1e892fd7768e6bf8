//! The primitives of a format and their levels.

use imgcalc_shared::format::{BLOCK_MAX, BlockShape, Format, Sampling};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of levels of a primitive that is a number. Each additional level would need more trainings.
const LEVELS_MAX: usize = 4;

/// The level for a kept share of 1, where the keep equals the block size: see [`Primitive::level`].
pub(super) const TRIANGLE: u16 = BLOCK_MAX;

/// One of the choices that define a format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Primitive {
    Sampling,
    BlockSize,
    /// Keep ÷ block size. Unlike the keep itself, it means the same for every block size.
    KeptShare,
    Quantisation,
    Shape,
    /// The keeps of Y, Cb and Cr as percentages of the largest.
    Channels,
    Growth,
    DeadZone,
}

pub(super) const PRIMITIVES: usize = 8;

/// The levels of a format, in the order of [`Primitive::ALL`].
pub(super) type Levels = [u16; PRIMITIVES];

/// The levels of each primitive, ascending.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Grid(pub(super) [Vec<u16>; PRIMITIVES]);

impl Primitive {
    pub const ALL: [Primitive; PRIMITIVES] = [
        Primitive::Sampling,
        Primitive::BlockSize,
        Primitive::KeptShare,
        Primitive::Quantisation,
        Primitive::Shape,
        Primitive::Channels,
        Primitive::Growth,
        Primitive::DeadZone,
    ];

    pub fn words(self) -> &'static str {
        match self {
            Primitive::Sampling => "sampling",
            Primitive::BlockSize => "block size",
            Primitive::KeptShare => "kept share",
            Primitive::Quantisation => "quantisation",
            Primitive::Shape => "shape",
            Primitive::Channels => "channels",
            Primitive::Growth => "growth",
            Primitive::DeadZone => "dead zone",
        }
    }

    /// Whether its levels are numbers, so that there can be others between them.
    pub(super) fn is_number(self) -> bool {
        !matches!(self, Primitive::Sampling | Primitive::Shape | Primitive::Channels)
    }

    /// The level of a format as an integer: the index of its sampling or shape, the keep that it would have with the
    /// largest blocks, the result of [`of_channels`], or the number itself.
    pub(super) fn level(self, format: Format) -> u16 {
        match self {
            Primitive::Sampling => format.sampling() as u16,
            Primitive::BlockSize => format.block(),
            Primitive::KeptShare => share(format.keep(), format.block()),
            Primitive::Quantisation => format.quant().factor(),
            Primitive::Shape => format.shape() as u16,
            Primitive::Channels => of_channels(format.keeps().map(|keep| 100 * keep / format.keep())),
            Primitive::Growth => format.quant().growth,
            Primitive::DeadZone => format.quant().dead_zone,
        }
    }

    /// A level as users write it. Kept shares are fractions.
    pub(super) fn text(self, level: u16) -> String {
        match self {
            Primitive::Sampling => Sampling::ALL[usize::from(level)].to_string(),
            Primitive::BlockSize | Primitive::Quantisation | Primitive::Growth | Primitive::DeadZone => {
                level.to_string()
            }
            Primitive::Shape => BlockShape::ALL[usize::from(level)].to_string(),
            Primitive::Channels => {
                let kept = ["Y", "Cb", "Cr"].into_iter().zip(percentages(level));
                let words = kept.filter_map(|(name, share)| match share {
                    0 => None,
                    100 => Some(name.to_string()),
                    _ => Some(format!("{share} % {name}")),
                });
                words.collect::<Vec<_>>().join(" + ")
            }
            Primitive::KeptShare => {
                let common = 1 << level.trailing_zeros().min(TRIANGLE.trailing_zeros());
                match (level / common, TRIANGLE / common) {
                    (whole, 1) => whole.to_string(),
                    (part, of) => format!("{part}/{of}"),
                }
            }
        }
    }

    /// The position of a level on a scale on which equal distances are expected to have similar effects: log₂ of
    /// the level or, for a sampling, of the factor by which it reduces the number of pixels. Shapes are placed by how
    /// much of the low frequencies they lack.
    pub(super) fn place(self, level: u16) -> f64 {
        match self {
            Primitive::Sampling => {
                let sampling = Sampling::ALL[usize::from(level)];
                f64::from(sampling.row_step() * sampling.column_step()).log2()
            }
            Primitive::BlockSize | Primitive::KeptShare | Primitive::Quantisation => f64::from(level).log2(),
            Primitive::Growth | Primitive::DeadZone => f64::from(100 + level).log2(),
            Primitive::Channels => (300.0 / f64::from(percentages(level).iter().sum::<u16>())).log2(),
            Primitive::Shape => match BlockShape::ALL[usize::from(level)] {
                BlockShape::Square => 0.0,
                BlockShape::UpperLeft | BlockShape::Wide | BlockShape::Tall => 1.0,
                BlockShape::UpperRight | BlockShape::LowerLeft => 4.0,
                BlockShape::LowerRight => 5.0,
            },
        }
    }
}

/// The level of the kept share for this keep and block size, rounded down.
pub(super) fn share(keep: u16, block: u16) -> u16 {
    u16::try_from(u32::from(keep) * u32::from(TRIANGLE) / u32::from(block)).unwrap_or(u16::MAX)
}

/// The level for these percentages of the keep, one of which is 100. Its three digits in base 101 are the first
/// channel that is kept in full, and what each of the next two lacks.
pub(super) fn of_channels(mut shares: [u16; 3]) -> u16 {
    let full = shares.iter().position(|&share| share == 100).unwrap_or(0);
    shares.rotate_left(full);
    (full as u16 * 101 + (100 - shares[1])) * 101 + (100 - shares[2])
}

/// The inverse of [`of_channels`].
fn percentages(level: u16) -> [u16; 3] {
    let mut shares = [100, 100 - level / 101 % 101, 100 - level % 101];
    shares.rotate_right(usize::from(level / (101 * 101)));
    shares
}

pub(super) fn levels(format: Format) -> Levels {
    Primitive::ALL.map(|primitive| primitive.level(format))
}

/// The levels that these formats have, for each primitive with more than one, in words.
pub fn levels_in_words(formats: &[Format]) -> String {
    let grid = Grid::of(formats);
    let varied = Primitive::ALL
        .into_iter()
        .filter(|primitive| grid.levels(*primitive).len() > 1);
    let words = varied.map(|primitive| {
        let levels = grid.levels(primitive).iter().map(|&level| primitive.text(level));
        format!("{} {}", primitive.words(), levels.collect::<Vec<_>>().join(", "))
    });
    words.collect::<Vec<_>>().join("; ")
}

impl Grid {
    /// All levels of these formats.
    pub(super) fn of(formats: &[Format]) -> Grid {
        Grid(Primitive::ALL.map(|primitive| {
            let levels: BTreeSet<u16> = formats.iter().map(|&format| primitive.level(format)).collect();
            levels.into_iter().collect()
        }))
    }

    /// At most [`LEVELS_MAX`] levels of each number, spread over those of the formats. The kept shares are
    /// those that as many block sizes as possible have in common, because otherwise the effects of share and block
    /// size could not be told apart.
    pub(super) fn spread_over(formats: &[Format]) -> Grid {
        let mut grid = Grid::of(formats);
        for primitive in [
            Primitive::BlockSize,
            Primitive::Quantisation,
            Primitive::Growth,
            Primitive::DeadZone,
        ] {
            grid.0[primitive as usize] = spread(primitive, grid.levels(primitive));
        }
        let mut blocks_of: BTreeMap<u16, BTreeSet<u16>> = BTreeMap::new();
        for format in formats
            .iter()
            .filter(|format| grid.levels(Primitive::BlockSize).contains(&format.block()))
        {
            let share = Primitive::KeptShare.level(*format);
            blocks_of.entry(share).or_default().insert(format.block());
        }
        let in_common = |blocks: usize| -> Vec<u16> {
            let shares = blocks_of.iter().filter(|(_, of)| of.len() >= blocks);
            shares.map(|(share, _)| *share).collect()
        };
        let most = (1..=grid.levels(Primitive::BlockSize).len()).rev();
        let shares = most.map(in_common).find(|shares| shares.len() > 1);
        let shares = shares.unwrap_or_else(|| in_common(1));
        grid.0[Primitive::KeptShare as usize] = spread(Primitive::KeptShare, &shares);
        grid
    }

    pub(super) fn levels(&self, primitive: Primitive) -> &[u16] {
        &self.0[primitive as usize]
    }

    pub(super) fn holds(&self, format: Format) -> bool {
        let of = |primitive: Primitive| self.levels(primitive).contains(&primitive.level(format));
        Primitive::ALL.into_iter().all(of)
    }
}

/// Picks at most [`LEVELS_MAX`] levels at even intervals, including the first and the last.
fn spread(primitive: Primitive, levels: &[u16]) -> Vec<u16> {
    if levels.len() <= LEVELS_MAX {
        return levels.to_vec();
    }
    let place = |level: u16| primitive.place(level);
    let (first, last) = (place(levels[0]), place(levels[levels.len() - 1]));
    let picked = (0..LEVELS_MAX).filter_map(|index| {
        let wanted = first + (last - first) * index as f64 / (LEVELS_MAX - 1) as f64;
        let distance = |level: u16| (place(level) - wanted).abs();
        levels
            .iter()
            .copied()
            .min_by(|a, b| distance(*a).total_cmp(&distance(*b)))
    });
    picked.collect::<BTreeSet<u16>>().into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::format::Size;
    use imgcalc_shared::space::Space;

    fn grid(preset: &str, side: u32) -> Grid {
        let size = Size::square(side);
        Grid::spread_over(&Space::preset(preset).unwrap().split(size).0)
    }

    #[test]
    fn a_grid_has_few_levels_and_both_ends() {
        let small = grid("sigmod24", 32);
        let expected = [
            vec![0, 1, 2, 3],
            vec![8, 16, 32],
            vec![32, 64, 128, 256],
            vec![20, 50, 100],
        ];
        assert_eq!(small.0[..4], expected);
        assert_eq!(
            grid("sigmod24", 256).levels(Primitive::BlockSize),
            [8, 32, 64, 256]
        );
        // Only the share 1/2 is common to all three block sizes, so shares that two of them have are used too.
        assert_eq!(
            grid("pictures", 128).levels(Primitive::KeptShare),
            [64, 96, 192, 256]
        );
    }

    #[test]
    fn levels_are_written_as_users_know_them() {
        let format: Format = "2x2-r-b32-wide-k2.4.0-q50-g200-z30".parse().unwrap();
        let texts = Primitive::ALL.map(|primitive| primitive.text(primitive.level(format)));
        assert_eq!(
            texts,
            ["2x2-r", "32", "1/8", "50", "wide", "50 % Y + Cb", "200", "30"]
        );
        assert_eq!(
            [96, 256, 480, 512].map(|level| Primitive::KeptShare.text(level)),
            ["3/8", "1", "15/8", "2"]
        );
        let formats = ["1x1-b8-k8-q20", "1x1-b8-k4-q20", "1x1-b16-k8-q20"].map(|text| text.parse().unwrap());
        assert_eq!(levels_in_words(&formats), "block size 8, 16; kept share 1/2, 1");
    }
}
