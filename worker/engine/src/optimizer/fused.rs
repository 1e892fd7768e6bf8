//! Bindings to `fused.cpp`.

#![allow(unsafe_code)] // C functions that take tensors by address; the slices outlive the call

use super::LossScale;
use crate::EngineError;
use crate::native::to_result;
use std::ffi::{c_char, c_void};
use tch::Tensor;

/// Hyper-parameters that all optimisers use.
#[derive(Clone, Copy, Debug)]
pub(super) struct Factors<'a> {
    pub(super) learning_rate: f64,
    /// Takes the place of the learning rate and of the step's number; see [`super::Optimizer::step_by`].
    pub(super) schedule: Option<&'a Tensor>,
    pub(super) weight_decay: f64,
    /// Momentum for SGD, or the decay rate for AdamW's first moment.
    pub(super) momentum: f64,
}

unsafe extern "C" {
    fn imgcalc_forget_gradients(leaves: *const *const c_void, count: usize) -> *const c_char;
    fn imgcalc_gradient_norm(leaves: *const *const c_void, count: usize, norm: *mut c_void) -> *const c_char;
    fn imgcalc_clip_gradients(leaves: *const *const c_void, count: usize, most: f64) -> *const c_char;
    fn imgcalc_unscale_gradients(
        leaves: *const *const c_void,
        count: usize,
        scale: *mut c_void,
        good_steps: *mut c_void,
        overflow: *mut c_void,
        interval: i64,
    ) -> *const c_char;
    fn imgcalc_copy_each(to: *const *const c_void, from: *const *const c_void, count: usize)
    -> *const c_char;
    fn imgcalc_sgd(
        leaves: *const *const c_void,
        momenta: *const *const c_void,
        count: usize,
        weight_decay: f64,
        momentum: f64,
        learning_rate: f64,
        schedule: *const c_void,
        overflow: *const c_void,
    ) -> *const c_char;
    fn imgcalc_adamw(
        leaves: *const *const c_void,
        first: *const *const c_void,
        second: *const *const c_void,
        count: usize,
        number: f64,
        weight_decay: f64,
        first_decay: f64,
        second_decay: f64,
        epsilon: f64,
        learning_rate: f64,
        schedule: *const c_void,
        overflow: *const c_void,
    ) -> *const c_char;
}

/// Removes the gradients. The leaves then have none, as before the first backward pass.
pub(super) fn forget_gradients(leaves: &[Tensor]) -> Result<(), EngineError> {
    let leaves = addresses(leaves);
    // SAFETY: the list holds `count` tensor addresses, none of which is retained.
    to_result(unsafe { imgcalc_forget_gradients(leaves.as_ptr(), leaves.len()) })
}

pub(super) fn clip_gradients(leaves: &[Tensor], most: f64) -> Result<(), EngineError> {
    let leaves = addresses(leaves);
    // SAFETY: the list holds `count` tensor addresses, none of which is retained.
    to_result(unsafe { imgcalc_clip_gradients(leaves.as_ptr(), leaves.len(), most) })
}

/// Takes the scale out of the leaves' gradients, and adapts it for the next step.
pub(super) fn unscale_gradients(leaves: &[Tensor], scale: &mut LossScale) -> Result<(), EngineError> {
    let leaves = addresses(leaves);
    // SAFETY: the list holds `count` tensor addresses; neither they nor the three other tensors are retained.
    to_result(unsafe {
        imgcalc_unscale_gradients(
            leaves.as_ptr(),
            leaves.len(),
            scale.factor.as_mut_ptr().cast(),
            scale.good_steps.as_mut_ptr().cast(),
            scale.overflow.as_mut_ptr().cast(),
            LossScale::GROWTH_STEPS,
        )
    })
}

/// Sets `norm` to the Euclidean norm of the leaves' gradients, if they have any.
pub(super) fn gradient_norm(leaves: &[Tensor], norm: &mut Tensor) -> Result<(), EngineError> {
    let leaves = addresses(leaves);
    // SAFETY: the list holds `count` tensor addresses, none of which is retained; `norm` is assigned to.
    to_result(unsafe { imgcalc_gradient_norm(leaves.as_ptr(), leaves.len(), norm.as_mut_ptr().cast()) })
}

/// Copies many tensors with a few launches.
pub(crate) fn copy_each(to: &[Tensor], from: &[Tensor]) -> Result<(), EngineError> {
    assert_eq!(to.len(), from.len());
    let (to, from) = (addresses(to), addresses(from));
    // SAFETY: both lists hold `count` tensor addresses, none of which is retained.
    to_result(unsafe { imgcalc_copy_each(to.as_ptr(), from.as_ptr(), to.len()) })
}

/// One SGD step over all leaves that have a gradient. `momenta` is in the same order as `leaves`. If `overflow` holds 1, the step is
/// skipped.
pub(super) fn sgd(
    leaves: &[Tensor],
    momenta: &[Tensor],
    factors: Factors,
    overflow: Option<&Tensor>,
) -> Result<(), EngineError> {
    assert_eq!(leaves.len(), momenta.len());
    let (leaves, momenta) = (addresses(leaves), addresses(momenta));
    // SAFETY: both lists hold `count` tensor addresses, none of which is retained.
    to_result(unsafe {
        imgcalc_sgd(
            leaves.as_ptr(),
            momenta.as_ptr(),
            leaves.len(),
            factors.weight_decay,
            factors.momentum,
            factors.learning_rate,
            address(factors.schedule),
            address(overflow),
        )
    })
}

/// One AdamW step over all leaves that have a gradient. `number` counts the steps from 1.
pub(super) fn adamw(
    leaves: &[Tensor],
    [first, second]: [&[Tensor]; 2],
    factors: Factors,
    (second_decay, epsilon): (f64, f64),
    number: u64,
    overflow: Option<&Tensor>,
) -> Result<(), EngineError> {
    assert!(leaves.len() == first.len() && leaves.len() == second.len());
    let (leaves, first, second) = (addresses(leaves), addresses(first), addresses(second));
    // SAFETY: all three lists hold `count` tensor addresses, none of which is retained.
    to_result(unsafe {
        imgcalc_adamw(
            leaves.as_ptr(),
            first.as_ptr(),
            second.as_ptr(),
            leaves.len(),
            number as f64,
            factors.weight_decay,
            factors.momentum,
            second_decay,
            epsilon,
            factors.learning_rate,
            address(factors.schedule),
            address(overflow),
        )
    })
}

fn address(tensor: Option<&Tensor>) -> *const c_void {
    tensor.map_or(std::ptr::null(), |tensor| tensor.as_ptr().cast())
}

fn addresses(tensors: &[Tensor]) -> Vec<*const c_void> {
    tensors.iter().map(|tensor| tensor.as_ptr().cast()).collect()
}
