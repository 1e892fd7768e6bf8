//! How rounded coefficients become stored values.

use super::{BadFormat, Family, Positions, Table};
use serde::{Deserialize, Serialize};

/// Maximum quantisation factor.
pub const QUANT_MAX: u16 = 4096;

/// Maximum growth of the factors with frequency, in percent.
pub const GROWTH_MAX: u16 = 2000;

/// Maximum dead zone, in percent. With this one, magnitudes are rounded down.
pub const DEAD_ZONE_MAX: u16 = 100;

/// The limit of a channel that keeps as many rings as its format does.
const UNLIMITED: u16 = u16::MAX;

/// What is done to each rounded coefficient. Nothing here depends on the keep, so the values for a smaller keep are a
/// prefix of those for a larger one. A number converts to the quantisation that divides everything by that factor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "Persisted", into = "Persisted")]
pub struct Quantisation {
    /// The factors of Y, Cb and Cr at frequency (0, 0).
    pub factors: [u16; 3],
    /// Percentage by which the factors have grown where the two frequencies add up to the block size.
    pub growth: u16,
    /// Percentage by which the interval that rounds to zero is widened, for all frequencies but (0, 0).
    pub dead_zone: u16,
    /// For Y, Cb and Cr, the ring from which only zeros are stored; `u16::MAX` if there is none.
    pub limits: [u16; 3],
    /// What the factors are multiplied by, for each channel and frequency.
    pub table: Table,
}

/// The division of one coefficient: its magnitude becomes (magnitude + `offset`) / `factor`, rounded down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// At least 1. Multiplying a stored value by it gives an estimate of the coefficient.
    pub factor: u16,
    /// Half the factor, or less with a dead zone.
    pub offset: u16,
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Persisted {
    Factor(u16),
    Whole([u16; 3], u16, u16, [u16; 3]),
    WithTable([u16; 3], u16, u16, [u16; 3], Table),
}

impl Quantisation {
    /// Leaves every coefficient as it is.
    pub const NONE: Quantisation = Quantisation::by(1);

    /// Divides every coefficient by the same factor and rounds to the nearest integer.
    pub const fn by(factor: u16) -> Quantisation {
        Quantisation {
            factors: [factor; 3],
            growth: 0,
            dead_zone: 0,
            limits: [UNLIMITED; 3],
            table: Table::FLAT,
        }
    }

    /// The factor of luma at frequency (0, 0), before the table is applied.
    pub fn factor(self) -> u16 {
        self.factors[0]
    }

    /// Whether [`Quantisation::factor`] says everything.
    pub fn is_plain(self) -> bool {
        self == Quantisation::by(self.factor())
    }

    /// Whether the table changes any factor.
    pub fn has_table(self) -> bool {
        self.table != Table::FLAT
    }

    /// Whether the table has factors for positions. In a block with multiplier m, all but the first coefficient are then divided
    /// by m times the factor of their [`Step`], and the quotient is multiplied by m. Readers need not know m.
    pub fn has_positions(self) -> bool {
        self.table.positions() != Positions::EVEN
    }

    /// Whether all coefficients have the same factor.
    pub fn is_uniform(self) -> bool {
        self.factors == [self.factor(); 3] && self.growth == 0 && !self.has_table()
    }

    /// Whether the channels are treated differently, which requires colour images.
    pub fn is_by_channel(self) -> bool {
        self.factors != [self.factor(); 3] || self != self.division() || self.table.is_by_channel()
    }

    /// The same without limits.
    pub fn division(self) -> Quantisation {
        Quantisation {
            limits: [UNLIMITED; 3],
            ..self
        }
    }

    /// The keeps of Y, Cb and Cr in a format with this keep.
    pub fn keeps(self, keep: u16) -> [u16; 3] {
        self.limits.map(|limit| limit.min(keep))
    }

    /// How the coefficient in a cell of this channel is divided, provided that it is within the channel's limit. The
    /// factor is round(q · (1 + growth/100 · (sum of the frequencies)/B) · the table's multiplier), from 1 to [`QUANT_MAX`].
    pub fn step(self, family: Family, channel: usize, cell: (u16, u16)) -> Step {
        let (vertical, horizontal) = family.frequencies(cell);
        let (sum, whole) = (u64::from(vertical + horizontal), 100 * u64::from(family.block));
        let grown = u64::from(self.factors[channel]) * (whole + u64::from(self.growth) * sum);
        let multiplier = self
            .table
            .multiplier(channel, family.block, (vertical, horizontal));
        let whole = whole * Table::ONE;
        let factor = ((grown * multiplier + whole / 2) / whole).clamp(1, QUANT_MAX.into());
        let dead_zone = if sum == 0 { 0 } else { u64::from(self.dead_zone) };
        Step {
            factor: factor as u16,
            offset: (factor * 100_u64.saturating_sub(dead_zone) / 200) as u16,
        }
    }

    /// What must still be done to values that were quantised like this to obtain those of `wanted`. `None` if they
    /// were divided differently. Whether they have enough rings is not checked.
    pub fn rest(self, wanted: Quantisation) -> Option<Quantisation> {
        let limits = [0, 1, 2].map(|channel: usize| match wanted.limits[channel] {
            limit if limit < self.limits[channel] => limit,
            _ => UNLIMITED,
        });
        let of = |quant: Quantisation, channel: usize| (quant.factors[channel], quant.table.0[channel]);
        let agrees = |channel: usize| wanted.limits[channel] == 0 || of(self, channel) == of(wanted, channel);
        let is_done = (0..3).all(agrees)
            && self.table.positions() == wanted.table.positions()
            && (self.growth, self.dead_zone) == (wanted.growth, wanted.dead_zone);
        let division = match self.division() {
            _ if is_done => Quantisation::NONE,
            Quantisation::NONE => wanted,
            _ => return None,
        };
        Some(Quantisation { limits, ..division })
    }

    /// Checks all fields and returns the one form that a format with this keep uses: a limit that removes nothing
    /// is dropped, and a channel without any values takes the factor and the table of the first channel that has some.
    pub(super) fn checked(mut self, keep: u16) -> Result<Quantisation, BadFormat> {
        if let Some(quant) = self
            .factors
            .into_iter()
            .find(|factor| !(1..=QUANT_MAX).contains(factor))
        {
            return Err(BadFormat::Quant { quant });
        }
        if self.growth > GROWTH_MAX {
            return Err(BadFormat::Growth { growth: self.growth });
        }
        if self.dead_zone > DEAD_ZONE_MAX {
            return Err(BadFormat::DeadZone {
                dead_zone: self.dead_zone,
            });
        }
        if !self.keeps(keep).contains(&keep) {
            return Err(BadFormat::Limits { keep });
        }
        let first = self.limits.iter().position(|&limit| limit > 0).unwrap_or(0);
        let like = [0, 1, 2].map(|channel: usize| if self.limits[channel] > 0 { channel } else { first });
        self.factors = like.map(|channel| self.factors[channel]);
        self.table.0 = like.map(|channel| self.table.0[channel]);
        self.limits = self
            .limits
            .map(|limit| if limit < keep { limit } else { UNLIMITED });
        Ok(self)
    }
}

impl From<u16> for Quantisation {
    fn from(factor: u16) -> Self {
        Quantisation::by(factor)
    }
}

impl From<Persisted> for Quantisation {
    fn from(persisted: Persisted) -> Self {
        match persisted {
            Persisted::Factor(factor) => Quantisation::by(factor),
            Persisted::Whole(factors, growth, dead_zone, limits) => Quantisation {
                factors,
                growth,
                dead_zone,
                limits,
                table: Table::FLAT,
            },
            Persisted::WithTable(factors, growth, dead_zone, limits, table) => Quantisation {
                table,
                ..Persisted::Whole(factors, growth, dead_zone, limits).into()
            },
        }
    }
}

impl From<Quantisation> for Persisted {
    fn from(quant: Quantisation) -> Self {
        match quant.is_plain() {
            true => Persisted::Factor(quant.factor()),
            false if quant.has_table() => Persisted::WithTable(
                quant.factors,
                quant.growth,
                quant.dead_zone,
                quant.limits,
                quant.table,
            ),
            false => Persisted::Whole(quant.factors, quant.growth, quant.dead_zone, quant.limits),
        }
    }
}
