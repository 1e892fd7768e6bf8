//! The form in which a net receives an image.

use super::InputShape;
use crate::field::{FieldError, ensure};
use serde::{Deserialize, Serialize};

/// The form in which a net receives an image.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Representation {
    /// The coefficients. Each frequency is standardised over the training images; for a net on pixels, each channel is
    /// standardised.
    #[default]
    Coefficients,
    /// A small picture of the same shape: the inverse transform of the coefficients. Nets that were trained on pictures can
    /// read it.
    Picture(Normalisation),
    /// The coefficients with one channel for each frequency, so that a block is a single position (Gueguen et al., "Faster Neural
    /// Networks Straight from JPEG", 2018).
    Channels,
    /// As [`Representation::Channels`], behind a gate that learns which channels to select (Xu et al., "Learning in the
    /// Frequency Domain", 2020). The other channels are zero by the end of the training.
    Gated {
        /// Number of channels that are selected.
        selected: u16,
    },
}

/// The normalisation of the pictures on which weights were trained: pixels are scaled to 0..1, `mean` is subtracted,
/// and the result is divided by `std`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Normalisation {
    /// Mean of red, green and blue.
    pub mean: [f64; 3],
    /// Standard deviation of red, green and blue; above 0.
    pub std: [f64; 3],
}

impl Representation {
    /// Its name in a spec.
    pub fn name(&self) -> &'static str {
        match self {
            Representation::Coefficients => "coefficients",
            Representation::Picture(_) => "picture",
            Representation::Channels => "channels",
            Representation::Gated { .. } => "selected channels",
        }
    }

    /// Shape of the net's input for planes of this shape, in which each block fills a square with this side length.
    pub fn shape(&self, planes: InputShape, side: u16) -> InputShape {
        match self {
            Representation::Coefficients | Representation::Picture(_) => planes,
            Representation::Channels | Representation::Gated { .. } => InputShape {
                channels: planes.channels * side * side,
                height: planes.height / side,
                width: planes.width / side,
            },
        }
    }
}

impl Default for Normalisation {
    /// The normalisation used by torchvision's weights and by most other weights trained on ImageNet.
    fn default() -> Self {
        Normalisation {
            mean: [0.485, 0.456, 0.406],
            std: [0.229, 0.224, 0.225],
        }
    }
}

impl Normalisation {
    /// Returns an error if a value makes no sense for pixels from 0 to 1.
    pub fn check(&self) -> Result<(), FieldError> {
        for value in self.mean {
            let allowed = "must be from 0 to 1, the range of the pixels";
            ensure((0.0..=1.0).contains(&value), "mean", value, allowed)?;
        }
        for value in self.std {
            let allowed = "must be above 0 and at most 1, because pixels range from 0 to 1";
            ensure(value > 0.0 && value <= 1.0, "std", value, allowed)?;
        }
        Ok(())
    }
}
