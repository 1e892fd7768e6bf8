//! The minimum accuracy of a query: absolute, or relative to that of JPEG.

use crate::units;
use anyhow::Context;
use imgcalc_planning::explore::Answer;
use std::str::FromStr;

/// Accuracies are quotients of counts, so a format can lose exactly the allowed share. Rounding must not exclude it.
const ROUNDING: f64 = 1e-9;

/// All values are shares from 0 to 1.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum MinAccuracy {
    Share(f64),
    /// At most this much below the accuracy of full-size JPEG files.
    BelowJpeg(f64),
}

impl MinAccuracy {
    /// The minimum accuracy for this build, 0 to 1.
    pub fn share(self, answer: &Answer) -> anyhow::Result<f64> {
        match self {
            MinAccuracy::Share(share) => Ok(share),
            MinAccuracy::BelowJpeg(_) => {
                let jpeg = answer.reference().and_then(|jpeg| jpeg.accuracy);
                let jpeg = jpeg.with_context(|| {
                    format!(
                        "build {} has no accuracy for full-size JPEG files: their training has not finished, or they are \
                         not among its baselines; give an accuracy such as 85%",
                        answer.build
                    )
                })?;
                Ok(self.against(jpeg))
            }
        }
    }

    /// The minimum accuracy if JPEG files have this one.
    pub fn against(self, jpeg: f64) -> f64 {
        match self {
            MinAccuracy::Share(share) => share,
            MinAccuracy::BelowJpeg(loss) => (jpeg - loss - ROUNDING).max(0.0),
        }
    }
}

impl FromStr for MinAccuracy {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parsed = match text.trim().to_lowercase().strip_prefix("jpeg").map(str::trim) {
            None => units::parse_share(text).ok().map(MinAccuracy::Share),
            Some("") => Some(MinAccuracy::BelowJpeg(0.0)),
            // Without the per cent sign, `jpeg - 1` would mean a loss of 100 points.
            Some(rest) => rest
                .strip_prefix('-')
                .filter(|loss| loss.ends_with('%'))
                .and_then(|loss| units::parse_share(loss.trim()).ok())
                .map(MinAccuracy::BelowJpeg),
        };
        parsed.ok_or_else(|| {
            format!("{text:?} is not a share from 0 to 1; use a value such as 0.85, 85% or \"jpeg - 1%\"")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_accuracy_is_a_share_or_a_loss_against_jpeg() {
        for (text, expected) in [
            ("85%", MinAccuracy::Share(0.85)),
            ("jpeg", MinAccuracy::BelowJpeg(0.0)),
            ("jpeg - 1%", MinAccuracy::BelowJpeg(0.01)),
            ("JPEG-0.5%", MinAccuracy::BelowJpeg(0.005)),
        ] {
            assert_eq!(text.parse(), Ok(expected));
        }
        for text in ["85", "jpeg - 1", "jpeg + 1%", "jpeg-75", "webp - 1%"] {
            assert!(text.parse::<MinAccuracy>().is_err(), "{text}");
        }
    }
}
