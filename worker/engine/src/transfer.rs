//! Copies from main memory to a GPU that do not wait for it.
//!
//! An ordinary copy returns only when the GPU has finished all earlier work, and the GPU is then idle until the next
//! kernels are launched. A copy from pinned memory is just queued. libtorch reuses pinned memory once its copy is done.

#![allow(unsafe_code)] // C functions in device.cpp and stream.cpp that take tensors by address, and the slice of a window

use crate::native::{to_result, to_text};
use crate::{EngineError, device};
use std::ffi::{c_char, c_void};
use std::ops::Range;
use tch::{Device, Kind, TchError, Tensor};

unsafe extern "C" {
    fn imgcalc_make_pinned(tensor: *mut c_void, elements: i64) -> *const c_char;
    fn imgcalc_upload_aside(tensor: *mut c_void) -> *const c_char;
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

/// A tensor in pinned memory, on the GPU. It travels on a stream of its own, while earlier kernels run.
fn upload_aside(mut pinned: Tensor) -> Result<Tensor, EngineError> {
    // SAFETY: assigns to a tensor that nothing else refers to.
    to_result(unsafe { imgcalc_upload_aside(pinned.as_mut_ptr().cast()) })?;
    Ok(pinned)
}

/// Tensors at fixed addresses on a GPU, as a graph needs them. One upload replaces all their values.
pub(crate) struct Mailbox {
    bytes: Tensor,
    /// The bytes of each tensor.
    places: Vec<Range<usize>>,
    pub(crate) tensors: Vec<Tensor>,
}

impl Mailbox {
    /// Each tensor starts at a multiple of this many bytes, which suits every type and vectorised kernels.
    const ALIGNMENT: usize = 16;

    /// Zeros with the shapes and types of these tensors.
    pub(crate) fn like(tensors: &[Tensor], device: Device) -> Result<Mailbox, EngineError> {
        let mut places = Vec::new();
        let mut end = 0;
        for tensor in tensors {
            let len = tensor.numel() * tensor.f_kind()?.elt_size_in_bytes();
            places.push(end..end + len);
            end += len.next_multiple_of(Mailbox::ALIGNMENT);
        }
        let bytes = Tensor::f_zeros([end as i64], (Kind::Uint8, device))?;
        let view = |(tensor, place): (&Tensor, &Range<usize>)| {
            let own = bytes.f_narrow(0, place.start as i64, place.len() as i64)?;
            own.f_view_dtype(tensor.f_kind()?)?
                .f_view(tensor.size().as_slice())
        };
        let tensors = tensors.iter().zip(&places).map(view).collect::<Result<_, _>>()?;
        Ok(Mailbox {
            bytes,
            places,
            tensors,
        })
    }

    /// Queues the upload of new values, from tensors in main memory with the same shapes and types.
    pub(crate) fn fill(&mut self, tensors: &[Tensor]) -> Result<(), EngineError> {
        assert_eq!(tensors.len(), self.places.len());
        let pinned = buffer(self.bytes.numel(), Kind::Uint8, self.bytes.device())?;
        for (tensor, place) in tensors
            .iter()
            .zip(&self.places)
            .filter(|(_, place)| !place.is_empty())
        {
            let tensor = tensor.f_contiguous()?;
            assert!(
                tensor.device() == Device::Cpu
                    && tensor.numel() * tensor.f_kind()?.elt_size_in_bytes() == place.len()
            );
            // SAFETY: the tensor has this many bytes in main memory, and the new buffer has room for them at this place.
            unsafe {
                let to = pinned.data_ptr().cast::<u8>().add(place.start);
                std::ptr::copy_nonoverlapping(tensor.data_ptr().cast::<u8>(), to, place.len());
            }
        }
        Ok(self.bytes.f_copy_(&upload_aside(pinned)?)?)
    }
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
        if device::device().is_cuda() {
            upload_aside(self.0)
        } else {
            Ok(self.0)
        }
    }
}
