//! Text form of formats and families, and its parser.

use super::{BLOCK_MAX, Family, Format, QUANT_MAX, Sampling};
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
    /// The block side is not a power of two, or out of range.
    #[error("block size {block} is not a power of two from 8 to {BLOCK_MAX}")]
    Block {
        /// The rejected side, in pixels.
        block: u16,
    },
    /// The keep is 0 or larger than the block allows.
    #[error(
        "keep {keep} is not between 1 and {keep_max}, the number of anti-diagonals in a block of size {block}"
    )]
    Keep {
        /// The rejected keep.
        keep: u16,
        /// Side of the block, in pixels.
        block: u16,
        /// Largest keep for this block: 2·block − 1.
        keep_max: u16,
    },
    /// The quantisation factor is out of range.
    #[error("quantisation factor {quant} is not between 1 and {QUANT_MAX}")]
    Quant {
        /// The rejected factor.
        quant: u16,
    },
}

fn clipped(text: &str) -> String {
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

impl fmt::Display for Family {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{}-b{}", self.sampling, self.block))
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{}-k{}-q{}", self.family, self.keep, self.quant))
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

/// Splits `-xNUMBER` off the end of a string, where x is `letter`. Each number has exactly one spelling: no
/// sign and no leading zeros.
fn take_number(text: &str, letter: char) -> Option<(&str, u16)> {
    let (rest, last) = text.rsplit_once('-')?;
    let digits = last.strip_prefix(letter)?;
    let number: u16 = digits.parse().ok()?;
    (number.to_string() == digits).then_some((rest, number))
}

impl FromStr for Family {
    type Err = BadFormat;

    fn from_str(text: &str) -> Result<Self, BadFormat> {
        let (sampling, block) =
            take_number(text, 'b').ok_or_else(|| BadFormat::Family { text: clipped(text) })?;
        Ok(Format::new(sampling.parse()?, block, 1, 1)?.family())
    }
}

impl FromStr for Format {
    type Err = BadFormat;

    fn from_str(text: &str) -> Result<Self, BadFormat> {
        let parts = || {
            let (rest, quant) = take_number(text, 'q')?;
            let (rest, keep) = take_number(rest, 'k')?;
            let (sampling, block) = take_number(rest, 'b')?;
            Some((sampling, block, keep, quant))
        };
        let (sampling, block, keep, quant) =
            parts().ok_or_else(|| BadFormat::Form { text: clipped(text) })?;
        Format::new(sampling.parse()?, block, keep, quant)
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
serialize_as_text!(Sampling, Family, Format);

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
        ] {
            assert!(matches!(error(text), BadFormat::Form { .. }), "{text}");
        }
        assert!(matches!(error("3x3-b8-k1-q5"), BadFormat::Sampling { .. }));
        assert!(matches!(error("1x1-b12-k1-q5"), BadFormat::Block { block: 12 }));
        assert!(matches!(error("1x1-b8-k16-q5"), BadFormat::Keep { keep: 16, .. }));
        assert!(matches!(error("1x1-b8-k0-q5"), BadFormat::Keep { keep: 0, .. }));
        assert!(matches!(error("1x1-b8-k1-q0"), BadFormat::Quant { quant: 0 }));
    }
}
