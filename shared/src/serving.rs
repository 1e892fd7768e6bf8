//! Where a net will be served. A search and `imgcalc deploy` both time its package in that way.

use serde::{Deserialize, Serialize};
use std::fmt;

/// What runs a package's net.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ServingDevice {
    /// The cores that also decode.
    Cpu,
    /// One NVIDIA GPU.
    Cuda,
}

/// The conditions under which a package is timed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Serving {
    /// What runs the net.
    pub device: ServingDevice,
    /// The cores that decode images, and that run the net on a CPU.
    pub cores: u16,
    /// The images in a request: at most [`Serving::BATCH_MAX`], or [`Serving::GPU_BATCH_MAX`] on a GPU.
    pub batch: u32,
}

impl Serving {
    /// The predictor divides larger requests into batches of this size.
    pub const BATCH_MAX: u32 = 32;
    /// The same for a classifier on a GPU, if its pictures are small enough.
    pub const GPU_BATCH_MAX: u32 = 512;
    /// The most cores that can be named.
    pub const CORES_MAX: u16 = 256;

    /// One core of a CPU.
    pub fn one_core(batch: u32) -> Serving {
        Serving {
            device: ServingDevice::Cpu,
            cores: 1,
            batch: batch.min(Serving::BATCH_MAX),
        }
    }

    /// Whether the net runs on a GPU.
    pub fn has_gpu(self) -> bool {
        self.device == ServingDevice::Cuda
    }
}

impl ServingDevice {
    /// As in a spec.
    pub fn name(self) -> &'static str {
        match self {
            ServingDevice::Cpu => "cpu",
            ServingDevice::Cuda => "cuda",
        }
    }
}

impl fmt::Display for Serving {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.has_gpu() {
            f.write_str("a GPU with ")?;
        }
        match self.cores {
            1 => f.write_str("one CPU core")?,
            cores => write!(f, "{cores} CPU cores")?,
        }
        match self.batch {
            1 => f.write_str(", one image at a time"),
            batch => write!(f, ", in batches of {batch}"),
        }
    }
}
