//! Trainings on several devices of one machine. Each device has its own process, which holds the whole net and
//! computes the gradients for its share of every batch. The gradients are averaged before the optimiser's step, so
//! the nets stay identical.

use crate::native::to_result;
use crate::optimizer::copy_each;
use crate::{EngineError, device};
use std::ffi::{CString, c_char, c_int, c_void};
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use tch::{Kind, Tensor};

/// The processes that train one net together, as seen by one of them. All of them must make the same calls in
/// the same order, because each call waits for the others.
#[derive(Debug)]
pub struct Team {
    native: *mut c_void,
    number: u16,
    size: u16,
}

#[allow(unsafe_code)] // C functions in team.cpp, which take a pointer that is valid until `leave`
mod native {
    use super::{Tensor, c_char, c_int, c_void};

    unsafe extern "C" {
        fn imgcalc_team_join(
            path: *const c_char,
            number: c_int,
            size: c_int,
            cuda: c_int,
            team: *mut *mut c_void,
        ) -> *const c_char;
        fn imgcalc_team_sum(team: *mut c_void, tensor: *const c_void) -> *const c_char;
        fn imgcalc_team_leave(team: *mut c_void);
    }

    pub(super) fn join(
        path: &std::ffi::CStr,
        number: u16,
        size: u16,
        cuda: bool,
    ) -> (*mut c_void, *const c_char) {
        let mut team = std::ptr::null_mut();
        // SAFETY: reads a string and writes to a local variable.
        let reason = unsafe {
            imgcalc_team_join(
                path.as_ptr(),
                number.into(),
                size.into(),
                cuda.into(),
                &raw mut team,
            )
        };
        (team, reason)
    }

    pub(super) fn sum(team: *mut c_void, tensor: &Tensor) -> *const c_char {
        // SAFETY: `team` comes from `join` and has not been passed to `leave`; the tensor outlives the call.
        unsafe { imgcalc_team_sum(team, tensor.as_ptr().cast()) }
    }

    pub(super) fn leave(team: *mut c_void) {
        // SAFETY: `team` comes from `join`, and this is its last use.
        unsafe { imgcalc_team_leave(team) }
    }
}

impl Team {
    /// Joins the team and waits until it is complete. Its processes run on one machine and use the same `file`,
    /// which must not exist beforehand and can be deleted afterwards. `number` is the zero-based index of this process.
    pub fn join(file: &Path, number: u16, size: u16) -> Result<Team, EngineError> {
        let file = CString::new(file.as_os_str().as_bytes())
            .map_err(|_| EngineError::Team(format!("{} contains a zero byte", file.display())))?;
        let (native, reason) = native::join(&file, number, size, device::device().is_cuda());
        to_result(reason).map_err(lost)?;
        let team = Team { native, number, size };
        // Once a sum has completed, every process has read the file.
        team.sum(&Tensor::f_zeros([1], (Kind::Float, device::device()))?)?;
        Ok(team)
    }

    pub(crate) fn size(&self) -> u16 {
        self.size
    }

    /// Whether the others take their state from this process.
    pub fn leads(&self) -> bool {
        self.number == 0
    }

    /// The index of the first batch that this process evaluates, and the number of processes that take turns.
    pub(crate) fn turns(&self) -> (usize, usize) {
        (self.number.into(), self.size.into())
    }

    /// This process's share of a batch. The shares differ in size by at most one image.
    pub(crate) fn share(&self, images: i64) -> Range<i64> {
        let (number, size) = (i64::from(self.number), i64::from(self.size));
        images * number / size..images * (number + 1) / size
    }

    /// Replaces a tensor with its sum across all processes.
    pub(crate) fn sum(&self, tensor: &Tensor) -> Result<(), EngineError> {
        to_result(native::sum(self.native, tensor)).map_err(lost)
    }

    /// Replaces tensors with their averages over all processes. `weight` is the share of this process, and all shares
    /// add up to 1. Each tensor must fill its memory without gaps, in the same order in all processes.
    pub(crate) fn average(&self, tensors: &[Tensor], weight: f64) -> Result<(), EngineError> {
        tch::no_grad(|| {
            let sizes: Vec<i64> = tensors.iter().map(|tensor| tensor.numel() as i64).collect();
            // In the order of their memory, which needs no copy in any layout.
            let parts = tensors.iter().zip(&sizes);
            let parts = parts.map(|(tensor, &size)| tensor.f_as_strided([size], [1], None));
            let parts = parts.collect::<Result<Vec<_>, _>>()?;
            let flat = Tensor::f_cat(&parts, 0)?.f_mul_scalar_(weight)?;
            self.sum(&flat)?;
            copy_each(&parts, &flat.f_split_with_sizes(sizes.as_slice(), 0)?)
        })
    }

    /// Makes all processes run out of memory if one has. Otherwise, those on other GPUs would wait for it forever.
    /// This waits for the device.
    pub(crate) fn agree<T>(&self, own: Result<T, EngineError>) -> Result<T, EngineError> {
        if !matches!(own, Ok(_) | Err(EngineError::OutOfMemory(_))) {
            return own;
        }
        let failed = Tensor::f_full([1], i64::from(own.is_err()), (Kind::Int64, device::device()))?;
        self.sum(&failed)?;
        match failed.f_int64_value(&[0])? {
            1.. if own.is_ok() => Err(EngineError::OutOfMemory(
                "on another device of this training".into(),
            )),
            _ => own,
        }
    }

    /// Returns the bytes passed by the first process; those passed by the others are ignored.
    pub(crate) fn bytes_of_first(&self, own: Vec<u8>) -> Result<Vec<u8>, EngineError> {
        let device = device::device();
        let own = if self.leads() { own } else { Vec::new() };
        let len = Tensor::f_from_slice(&[own.len() as i64])?.f_to_device(device)?;
        self.sum(&len)?;
        let len = len.f_int64_value(&[0])?;
        let bytes = match self.leads() {
            true => Tensor::f_from_slice(&own)?.f_to_device(device)?,
            false => Tensor::f_zeros([len], (Kind::Uint8, device))?,
        };
        self.sum(&bytes)?;
        Ok(Vec::<u8>::try_from(bytes)?)
    }
}

impl Drop for Team {
    fn drop(&mut self) {
        native::leave(self.native);
    }
}

fn lost(error: EngineError) -> EngineError {
    match error {
        EngineError::Torch(reason) => EngineError::Team(reason),
        error => error,
    }
}
