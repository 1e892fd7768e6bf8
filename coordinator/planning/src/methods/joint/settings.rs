//! The settings of a joint search, which joins the searches over formats, nets and hyper-parameters under one budget.

use crate::time_budget::TimeBudget;
use imgcalc_shared::format::Size;
use imgcalc_shared::serving::ServingDevice;
use serde::{Deserialize, Serialize};

/// `[search.joint]`. The build's other searches give its spaces and its upper limits.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct JointSearch {
    /// The answer is the most accurate package within this time. Without one, it is the fastest within the allowed loss.
    pub time: Option<TimeBudget>,
    /// The epochs of the winner's training, if the budget pays for them.
    pub epochs: u32,
    /// Whether a tournament trains its winner beyond those for as long as that helps.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub beyond_epochs: bool,
    /// AdamW's peak learning rate for found nets that start from random weights. The spec's rate may not suit them.
    pub learning_rate: f64,
    /// The most accuracy that a smaller format may cost a tournament's winner, 0 to 1. `None` stands for a third of a point.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lose: Option<f64>,
    /// The most bytes for an image in that format.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<f64>,
    /// The device on which a tournament's `time` must hold. `None` stands for that of the workers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub serve_on: Option<ServingDevice>,
    /// The cores that serve with it. `None` stands for one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub serve_cores: Option<u16>,
    /// Whether a tournament on GPUs keeps the spec's batch size and precision, instead of large batches in 16 bits.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keep_batches: bool,
}

impl Default for JointSearch {
    fn default() -> Self {
        JointSearch {
            time: None,
            epochs: 40,
            beyond_epochs: false,
            learning_rate: 0.005,
            lose: None,
            bytes: None,
            serve_on: None,
            serve_cores: None,
            keep_batches: false,
        }
    }
}

/// On a CPU, larger batches than this take much of a small budget to time, and are hardly faster.
const CPU_BATCH_PIXELS: u32 = 16 * 64 * 64;
const CPU_BATCHES: [u32; 2] = [4, 16];

pub(crate) fn cpu_batch(size: Size) -> u32 {
    let [least, most] = CPU_BATCHES;
    (CPU_BATCH_PIXELS / size.height.saturating_mul(size.width).max(1)).clamp(least, most)
}
