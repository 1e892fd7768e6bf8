//! Sensitivity analysis: which primitives of the format matter for a dataset, and which design space to use next.
//!
//! ```text
//! primitive           sampling, block size, kept share (keep ÷ block size), quantisation factor, shape,
//!                     channels (the share of the keep that each has), growth, dead zone
//! level               a value of a primitive; the grid is the product of all levels considered
//! design              the formats that are trained, all for the same number of epochs
//! effect              how much a primitive alone changes accuracy, time or bytes
//! interaction         how much the effect of one primitive depends on another
//! recommended space   drops unneeded levels and adds new ones where formats are still improving at its edge
//! ```
//!
//! The design is chosen when the spec is resolved, so it belongs to the build and not to its plan.

mod analysis;
mod design;
#[cfg(test)]
pub(crate) mod examples;
mod grid;
pub(crate) mod method;
mod model;
mod recommended;
#[cfg(test)]
mod tests;

use imgcalc_shared::format::Format;
use serde::{Deserialize, Serialize};

pub use analysis::{
    Effect, Estimate, InteractionFacts, LevelFacts, PrimitiveFacts, SensitivityFacts, analyse,
};
pub use design::{BadDesign, choose};
pub use grid::{Primitive, levels_in_words};
pub use recommended::{Change, Recommended, Why};

/// Probability that the true value lies beyond a given end of an interval.
const RISK: f64 = 0.025;

/// Which formats are trained.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Design {
    /// A balanced subset of the grid, in which all primitives change at the same time.
    #[default]
    Factorial,
    /// One format, and those that differ from it in one primitive.
    OneAtATime,
}

/// A sensitivity analysis with its design.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sensitivity {
    pub design: Design,
    /// The formats to train. A repeated format is trained again with the next seed.
    pub formats: Vec<Format>,
    /// Largest difference in accuracy that is considered negligible, 0 to 1.
    pub difference: f64,
    /// Largest loss of accuracy that is acceptable for a faster or smaller format, 0 to 1.
    pub loss: f64,
}

/// A format with its measured costs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Cost {
    pub format: Format,
    /// Inference time in µs per image.
    pub time_us: f64,
    /// Bytes per image.
    pub bytes: f64,
}

impl Design {
    pub fn words(self) -> &'static str {
        match self {
            Design::Factorial => "factorial",
            Design::OneAtATime => "one at a time",
        }
    }
}
