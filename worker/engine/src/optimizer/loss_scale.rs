//! Dynamic loss scaling (Micikevicius et al., "Mixed Precision Training", 2018). Small gradients would vanish in float16, so the loss is
//! multiplied by a factor that is as large as possible. A step that overflows is skipped.

use crate::EngineError;
use tch::{Device, Kind, Tensor};

/// Each overflow halves the factor and loses a step, so short trainings need a lower start than PyTorch's 65,536.
const FIRST_FACTOR: f64 = 4096.0;

/// All its numbers stay on the device, so no step waits for them.
pub(super) struct LossScale {
    pub(super) factor: Tensor,
    /// The steps since the factor last changed.
    pub(super) good_steps: Tensor,
    /// 1 if a gradient of the latest step was not finite, and otherwise 0.
    pub(super) overflow: Tensor,
}

impl LossScale {
    /// The factor doubles after this many steps without an overflow.
    pub(super) const GROWTH_STEPS: i64 = 500;

    pub(super) fn new(device: Device) -> Result<LossScale, EngineError> {
        Ok(LossScale {
            factor: Tensor::f_full([], FIRST_FACTOR, (Kind::Float, device))?,
            good_steps: Tensor::f_zeros([], (Kind::Int, device))?,
            overflow: Tensor::f_zeros([], (Kind::Float, device))?,
        })
    }
}
