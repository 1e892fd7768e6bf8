//! Where a speed-up comes from. The field names are part of the public interface.
//!
//! ```text
//! the spec's net,    packing    the spec's net,    format    the spec's net    net    the found net
//! file by file      ────────▶   packed files      ───────▶   on the format    ────▶   on the format
//!                               └─────────────────────── the speed-up ────────────────────────────┘
//! ```

use serde::{Deserialize, Serialize};

/// Reading file by file distorts a gain from this share of the reference's time.
const DISTORTING_SHARE: f64 = 0.2;

/// Factors by which inference gets faster.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct SpeedupParts {
    /// What the format gives the spec's net, and what the found net adds to that. `None` unless a search has replaced the net.
    pub format: Option<f64>,
    pub net: Option<f64>,
    /// The speed-up for images that are already in memory.
    pub without_reading: f64,
    /// What the reference gains if a batch is read as one object. It is no part of the speed-up. `None` if it was not measured.
    pub packing: Option<f64>,
}

/// Why a confirmation from before version 0.5.0 does not compare with what the user has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WrongReference {
    /// The reference had the net or the settings that a search found.
    FoundRecipe,
    /// Files were read one by one and formats in batches, and that made a difference.
    UnpackedFiles,
}

/// Whether files that take `time_us` were at a disadvantage, because they were read one by one.
pub fn is_distorted(time_us: f64, files_read_us: f64, format_read_us: f64) -> bool {
    files_read_us - format_read_us >= DISTORTING_SHARE * time_us
}

/// The median over the rounds of one time divided by the other; `None` without rounds.
pub(crate) fn median_ratio(
    times: impl Iterator<Item = f64>,
    others: impl Iterator<Item = f64>,
) -> Option<f64> {
    let mut ratios: Vec<f64> = times.zip(others).map(|(time, other)| time / other).collect();
    ratios.sort_by(f64::total_cmp);
    ratios.get(ratios.len() / 2).copied()
}
