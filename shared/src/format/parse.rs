//! Text form of formats and families, and its parser.

use super::{
    BLOCK_MAX, BLOCK_MIN, BlockShape, DEAD_ZONE_MAX, Family, Format, GROWTH_MAX, QUANT_MAX, Quantisation,
    Sampling, Table,
};
use std::fmt;
use std::str::FromStr;

/// Why a string, or a combination of values, is not a valid format.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadFormat {
    /// The text does not have the form `SAMPLING-bB-kK-qQ`.
    #[error("{text:?} is not a format; write SAMPLING-bBLOCK-kKEEP-qQUANT, for example 1x1-b32-k3-q50")]
    Form {
        /// The rejected text, truncated to 80 characters.
        text: String,
    },
    /// The text does not have the form `SAMPLING-bB`.
    #[error("{text:?} is not a family of formats; write SAMPLING-bBLOCK, for example 1x1-b32")]
    Family {
        /// The rejected text, truncated to 80 characters.
        text: String,
    },
    /// The sampling is unknown.
    #[error("sampling {text:?} is unknown; write 1x1, 2x2-r, 2x2-c or 4x4")]
    Sampling {
        /// The rejected text, truncated to 80 characters.
        text: String,
    },
    /// The shape is unknown.
    #[error(
        "shape {text:?} is unknown; write upper-left, square, wide, tall, upper-right, lower-left or lower-right"
    )]
    Shape {
        /// The rejected text, truncated to 80 characters.
        text: String,
    },
    /// The text describes a format, but is not the way in which that format is written.
    #[error("each format has one spelling; write this one as {format}")]
    Spelling {
        /// The format that the text describes.
        format: Format,
    },
    /// The block side is out of range.
    #[error("block size {block} is not between {BLOCK_MIN} and {BLOCK_MAX}")]
    Block {
        /// The rejected side, in pixels.
        block: u16,
    },
    /// The keep is 0 or larger than the block allows.
    #[error(
        "keep {keep} is not between 1 and {keep_max}, the largest keep for this shape in a block of size {block}"
    )]
    Keep {
        /// The rejected keep.
        keep: u16,
        /// Side of the block, in pixels.
        block: u16,
        /// Largest keep for this block and shape.
        keep_max: u16,
    },
    /// The quantisation factor is out of range.
    #[error("quantisation factor {quant} is not between 1 and {QUANT_MAX}")]
    Quant {
        /// The rejected factor.
        quant: u16,
    },
    /// The growth of the factors is out of range.
    #[error("growth {growth} is not between 0 and {GROWTH_MAX} percent")]
    Growth {
        /// The rejected growth, in percent.
        growth: u16,
    },
    /// The dead zone is out of range.
    #[error("dead zone {dead_zone} is not between 0 and {DEAD_ZONE_MAX} percent")]
    DeadZone {
        /// The rejected dead zone, in percent.
        dead_zone: u16,
    },
    /// The text after `-t` is not a table.
    #[error(
        "{text:?} is not a table: that is {} digits or lower-case letters, once or three times with dots between them; copy \
         the whole name of the format",
        Table::KNOTS
    )]
    Table {
        /// The rejected text, truncated to 80 characters.
        text: String,
    },
    /// The text after `-p` does not give factors for positions.
    #[error(
        "{text:?} are not factors for positions: those are five groups of five digits or letters up to o; copy the whole name of the format"
    )]
    Positions {
        /// The rejected text, truncated to 80 characters.
        text: String,
    },
    /// All three channels have a smaller keep than the format.
    #[error("no channel has keep {keep}; the keep of a format is the largest keep of its channels")]
    Limits {
        /// The keep of the format.
        keep: u16,
    },
}

pub(super) fn clipped(text: &str) -> String {
    text.chars().take(80).collect()
}

impl fmt::Display for Sampling {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Sampling::Full => "1x1",
            Sampling::Rows => "2x2-r",
            Sampling::Columns => "2x2-c",
            Sampling::Both => "4x4",
        })
    }
}

impl fmt::Display for BlockShape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(name(*self))
    }
}

fn name(shape: BlockShape) -> &'static str {
    match shape {
        BlockShape::Square => "square",
        BlockShape::UpperLeft => "upper-left",
        BlockShape::Wide => "wide",
        BlockShape::Tall => "tall",
        BlockShape::UpperRight => "upper-right",
        BlockShape::LowerLeft => "lower-left",
        BlockShape::LowerRight => "lower-right",
    }
}

impl fmt::Display for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Family {
            sampling,
            block,
            shape,
        } = *self;
        f.pad(&match shape == BlockShape::UpperLeft {
            true => format!("{sampling}-b{block}"),
            false => format!("{sampling}-b{block}-{shape}"),
        })
    }
}

/// The numbers of Y, Cb and Cr, or a single one if they are equal.
fn by_channel([luma, blue, red]: [u16; 3]) -> String {
    match luma == blue && luma == red {
        true => luma.to_string(),
        false => format!("{luma}.{blue}.{red}"),
    }
}

/// Shows the division, such as `50.80.80-g200-z30`. The limits are written as part of a format's keep.
impl fmt::Display for Quantisation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = by_channel(self.factors);
        for (letter, number) in [('g', self.growth), ('z', self.dead_zone)] {
            if number > 0 {
                text += &format!("-{letter}{number}");
            }
        }
        if self.has_table() {
            text += &format!("-t{}", self.table);
        }
        f.pad(&text)
    }
}

impl Format {
    /// The keep as it is written in the format's name: `8`, or `8.4.4` if the channels differ.
    pub fn keeps_text(self) -> String {
        by_channel(self.keeps())
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{}-k{}-q{}", self.family, self.keeps_text(), self.quant))
    }
}

impl FromStr for BlockShape {
    type Err = BadFormat;

    fn from_str(text: &str) -> Result<Self, BadFormat> {
        BlockShape::ALL
            .into_iter()
            .find(|shape| name(*shape) == text)
            .ok_or_else(|| BadFormat::Shape { text: clipped(text) })
    }
}

impl FromStr for Sampling {
    type Err = BadFormat;

    fn from_str(text: &str) -> Result<Self, BadFormat> {
        Sampling::ALL
            .into_iter()
            .find(|sampling| sampling.to_string() == text)
            .ok_or_else(|| BadFormat::Sampling { text: clipped(text) })
    }
}

/// Each number has exactly one spelling: no sign and no leading zeros.
fn number(digits: &str) -> Option<u16> {
    let number: u16 = digits.parse().ok()?;
    (number.to_string() == digits).then_some(number)
}

/// Splits `-xNUMBER` off the end of a string, where x is `letter`.
fn take_number(text: &str, letter: char) -> Option<(&str, u16)> {
    let (rest, last) = text.rsplit_once('-')?;
    Some((rest, number(last.strip_prefix(letter)?)?))
}

/// Like [`take_number`], for one number or three: `-xY.CB.CR`.
fn take_by_channel(text: &str, letter: char) -> Option<(&str, [u16; 3])> {
    let (rest, last) = text.rsplit_once('-')?;
    let numbers: Option<Vec<u16>> = last.strip_prefix(letter)?.splitn(4, '.').map(number).collect();
    match numbers?[..] {
        [all] => Some((rest, [all; 3])),
        [luma, blue, red] => Some((rest, [luma, blue, red])),
        _ => None,
    }
}

/// Splits the name of a family into the text of its sampling, its block size and its shape.
fn split_family(text: &str) -> Option<(&str, u16, BlockShape)> {
    let named = |shape: BlockShape| Some((text.strip_suffix(name(shape))?.strip_suffix('-')?, shape));
    let (rest, shape) = BlockShape::ALL
        .into_iter()
        .find_map(named)
        .unwrap_or((text, BlockShape::UpperLeft));
    let (sampling, block) = take_number(rest, 'b')?;
    Some((sampling, block, shape))
}

impl FromStr for Family {
    type Err = BadFormat;

    fn from_str(text: &str) -> Result<Self, BadFormat> {
        let refused = || BadFormat::Family { text: clipped(text) };
        let (sampling, block, shape) = split_family(text).ok_or_else(refused)?;
        let family = Family {
            sampling: sampling.parse()?,
            block,
            shape,
        };
        family.format(1, Quantisation::NONE)?;
        (family.to_string() == text).then_some(family).ok_or_else(refused)
    }
}

impl FromStr for Format {
    type Err = BadFormat;

    fn from_str(text: &str) -> Result<Self, BadFormat> {
        // Of the other parts only a shape starts with `t`, and it comes before the factor.
        let (rest, table) = match text.rsplit_once("-t") {
            Some((rest, table)) if rest.contains("-q") => (rest, table.parse()?),
            _ => (text, Table::FLAT),
        };
        let (rest, dead_zone) = take_number(rest, 'z').unwrap_or((rest, 0));
        let (rest, growth) = take_number(rest, 'g').unwrap_or((rest, 0));
        let parts = || {
            let (rest, factors) = take_by_channel(rest, 'q')?;
            let (rest, keeps) = take_by_channel(rest, 'k')?;
            Some((split_family(rest)?, keeps, factors))
        };
        let ((sampling, block, shape), keeps, factors) =
            parts().ok_or_else(|| BadFormat::Form { text: clipped(text) })?;
        let family = Family {
            sampling: sampling.parse()?,
            block,
            shape,
        };
        let quant = Quantisation {
            factors,
            growth,
            dead_zone,
            table,
            ..Quantisation::NONE
        };
        let format = family.format_by_channel(keeps, quant)?;
        match format.to_string() == text {
            true => Ok(format),
            false => Err(BadFormat::Spelling { format }),
        }
    }
}

/// Serialises types as strings, using their `Display` and `FromStr` implementations.
macro_rules! serialize_as_text {
    ($($name:ty),*) => {$(
        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = <String as serde::Deserialize>::deserialize(deserializer)?;
                text.parse().map_err(serde::de::Error::custom)
            }
        }
    )*};
}
pub(crate) use serialize_as_text;
serialize_as_text!(Sampling, BlockShape, Family, Format);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_format_survives_a_round_trip_through_text() {
        for sampling in Sampling::ALL {
            for (block, keep, quant) in [(8, 1, 20), (8, 15, 1), (256, 256, 100), (64, 127, 4096)] {
                let format = Format::new(sampling, block, keep, quant).unwrap();
                assert_eq!(format.to_string().parse(), Ok(format));
                assert_eq!(format.family().to_string().parse(), Ok(format.family()));
            }
        }
        for text in [
            "2x2-r-b14-lower-left-k27-q5",
            "1x1-b16-square-k8.4.0-q50.80.50-g200-z30",
        ] {
            let format: Format = text.parse().unwrap();
            assert_eq!(format.to_string(), text);
            assert_eq!(format.family().to_string().parse(), Ok(format.family()));
            let quant = serde_json::to_string(&format.quant()).unwrap();
            assert_eq!(
                serde_json::from_str::<Quantisation>(&quant).unwrap(),
                format.quant()
            );
        }
        assert_eq!(
            Format::new(Sampling::Full, 32, 3, 50).unwrap().to_string(),
            "1x1-b32-k3-q50"
        );
    }

    #[test]
    fn the_error_names_the_invalid_part() {
        let error = |text: &str| text.parse::<Format>().unwrap_err();
        for text in [
            "",
            "1x1",
            "1x1-b8-k1",
            "1x1-b8-k1-q",
            "1x1-b08-k1-q5",
            "1x1-b8-k+1-q5",
            "1x1-b8-k1-q5-",
            "1x1-b8-k1-q99999",
            "1x1-b8-k2.1-q5",
            "1x1-b8-round-k2-q5",
            "1x1-b8-k1-q5-z30-g200",
        ] {
            assert!(matches!(error(text), BadFormat::Form { .. }), "{text}");
        }
        assert!(matches!(error("3x3-b8-k1-q5"), BadFormat::Sampling { .. }));
        assert!(matches!(error("1x1-b1-k1-q5"), BadFormat::Block { block: 1 }));
        assert!(matches!(
            error("1x1-b8-square-k9-q5"),
            BadFormat::Keep { keep_max: 8, .. }
        ));
        assert!(matches!(error("1x1-b8-k1-q5-g2001"), BadFormat::Growth { .. }));
        assert!(matches!(error("1x1-b8-k1-q5-z101"), BadFormat::DeadZone { .. }));
        for text in [
            "upper-left-k2-q5",
            "k2.2.2-q5",
            "k2-q5.5.5",
            "k2-q5-g0",
            "k2-q5-z0",
        ] {
            let error = error(&format!("1x1-b8-{text}")).to_string();
            assert!(error.ends_with("as 1x1-b8-k2-q5"), "{text}: {error}");
        }
        assert!(
            error("1x1-b8-k0.2.0-q5.8.8")
                .to_string()
                .ends_with("as 1x1-b8-k0.2.0-q8")
        );
        assert!(matches!(error("1x1-b8-k16-q5"), BadFormat::Keep { keep: 16, .. }));
        assert!(matches!(error("1x1-b8-k0-q5"), BadFormat::Keep { keep: 0, .. }));
        assert!(matches!(error("1x1-b8-k1-q0"), BadFormat::Quant { quant: 0 }));
    }
}
