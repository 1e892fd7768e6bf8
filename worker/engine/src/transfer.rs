//! Copies from main memory to a GPU that do not wait for it.
//!
//! An ordinary copy returns only when the GPU has finished all earlier work, and the GPU is then idle until the next
//! kernels are launched. A copy from pinned memory is just queued. libtorch reuses pinned memory once its copy is done.

#![allow(unsafe_code)] // C functions in device.cpp that take tensors by address, and the slice of a window

use crate::native::{to_result, to_text};
use crate::{EngineError, device};
use std::ffi::{c_char, c_void};
use tch::{Device, Kind, TchError, Tensor};

unsafe extern "C" {
    fn imgcalc_make_pinned(tensor: *mut c_void, elements: i64) -> *const c_char;
    fn imgcalc_queue_copy(to: *const c_void, from: *const c_void) -> *const c_char;
}

/// Uninitialised main memory from which this device can be filled without waiting.
fn buffer(elements: usize, kind: Kind, device: Device) -> Result<Tensor, TchError> {
    if !device.is_cuda() {
        return Tensor::f_empty([elements as i64], (kind, device));
    }
    let mut tensor = Tensor::f_empty([0], (kind, Device::Cpu))?;
    // SAFETY: assigns to a tensor that nothing else refers to.
    let reason = unsafe { imgcalc_make_pinned(tensor.as_mut_ptr().cast(), elements as i64) };
    to_text(reason).map_err(TchError::Torch)?;
    Ok(tensor)
}

fn queue_copy(to: &Tensor, from: &Tensor) -> *const c_char {
    // SAFETY: both tensors outlive the call.
    unsafe { imgcalc_queue_copy(to.as_ptr().cast(), from.as_ptr().cast()) }
}

pub(crate) trait Upload {
    /// A tensor in main memory, on the device.
    fn upload(&self, device: Device) -> Result<Tensor, TchError>;
}

impl Upload for Tensor {
    fn upload(&self, device: Device) -> Result<Tensor, TchError> {
        if !device.is_cuda() {
            return Ok(self.shallow_clone());
        }
        let (size, kind) = (self.size(), self.f_kind()?);
        let mut pinned = buffer(self.numel(), kind, device)?.f_view(size.as_slice())?;
        pinned.f_copy_(self)?;
        let uploaded = Tensor::f_empty(size, (kind, device))?;
        to_text(queue_copy(&uploaded, &pinned)).map_err(TchError::Torch)?;
        Ok(uploaded)
    }
}

/// A slice as a tensor on the device. It is copied only once in main memory.
pub(crate) fn upload_slice<T: tch::kind::Element>(
    values: &[T],
    device: Device,
) -> Result<Tensor, EngineError> {
    if !device.is_cuda() || values.is_empty() {
        return Ok(Tensor::f_from_slice(values)?.upload(device)?);
    }
    let pinned = buffer(values.len(), T::KIND, device)?;
    // SAFETY: the new buffer has room for exactly these elements.
    unsafe { std::ptr::copy_nonoverlapping(values.as_ptr(), pinned.data_ptr().cast(), values.len()) };
    let uploaded = Tensor::f_empty([values.len() as i64], (T::KIND, device))?;
    to_result(queue_copy(&uploaded, &pinned))?;
    Ok(uploaded)
}

/// The values of some images in main memory, on their way to the device. Any thread can fill it.
#[derive(Debug)]
pub struct Window(Tensor);

impl Window {
    pub fn zeros(values: usize) -> Result<Window, EngineError> {
        let tensor = buffer(values, Kind::Int16, device::device())?;
        if values > 0 {
            // SAFETY: the new buffer has room for exactly these elements.
            unsafe { tensor.data_ptr().cast::<i16>().write_bytes(0, values) };
        }
        Ok(Window(tensor))
    }

    pub fn values(&mut self) -> &mut [i16] {
        match self.len() {
            0 => &mut [],
            // SAFETY: the tensor is contiguous, initialised and in main memory, and only this window refers to it.
            len => unsafe { std::slice::from_raw_parts_mut(self.0.data_ptr().cast(), len) },
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.0.numel()
    }

    /// Copies the values into a flat tensor of the same length on the device.
    pub(crate) fn copy_to(self, to: &Tensor) -> Result<(), EngineError> {
        to_result(queue_copy(to, &self.0))
    }

    /// The values as a flat tensor on the device.
    pub(crate) fn upload(self) -> Result<Tensor, EngineError> {
        let device = device::device();
        if !device.is_cuda() {
            return Ok(self.0);
        }
        let uploaded = Tensor::f_empty([self.len() as i64], (Kind::Int16, device))?;
        self.copy_to(&uploaded)?;
        Ok(uploaded)
    }
}
