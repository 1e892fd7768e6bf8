//! What NVIDIA's driver says about this machine. Bindings to `driver.cpp`.

#![allow(unsafe_code)] // C functions that write to local variables

use crate::native::to_text;
use std::ffi::{CStr, c_char, c_int};
use std::fmt;

unsafe extern "C" {
    fn imgcalc_driver_open(version: *mut c_int, gpus: *mut c_int) -> *const c_char;
    fn imgcalc_driver_gpu(
        position: c_int,
        name: *mut c_char,
        length: c_int,
        numbers: *mut c_int,
    ) -> *const c_char;
}

/// A version of CUDA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CudaVersion {
    pub major: u32,
    pub minor: u32,
}

impl CudaVersion {
    /// From CUDA's own notation, in which 12.8 is 12080.
    pub(crate) fn of(number: u32) -> CudaVersion {
        CudaVersion {
            major: number / 1000,
            minor: number % 1000 / 10,
        }
    }
}

impl fmt::Display for CudaVersion {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{}.{}", self.major, self.minor)
    }
}

/// A GPU, or a slice of one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gpu {
    pub model: String,
    pub multiprocessors: u32,
    /// The compute capability, such as 9.0.
    pub capability: (u32, u32),
}

impl fmt::Display for Gpu {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let (major, minor) = self.capability;
        write!(f, "{} (compute capability {major}.{minor})", self.model)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Driver {
    /// The newest CUDA that it supports.
    pub cuda: CudaVersion,
    /// The GPUs that this process may use; at least one.
    pub gpus: Vec<Gpu>,
}

impl Driver {
    /// Asks the driver. The error is its own message, or that of the loader.
    pub fn open() -> Result<Driver, String> {
        let (mut version, mut count) = (0, 0);
        // SAFETY: writes to two local variables.
        to_text(unsafe { imgcalc_driver_open(&raw mut version, &raw mut count) })?;
        if count < 1 {
            return Err("the driver reports no GPU".into());
        }
        Ok(Driver {
            cuda: CudaVersion::of(version as u32),
            gpus: (0..count).map(gpu).collect::<Result<_, _>>()?,
        })
    }
}

fn gpu(position: c_int) -> Result<Gpu, String> {
    let (mut name, mut numbers) = ([0_u8; 256], [0; 3]);
    let length = name.len() as c_int;
    // SAFETY: writes a string to a local array, whose length it is given, and three numbers to another.
    to_text(unsafe { imgcalc_driver_gpu(position, name.as_mut_ptr().cast(), length, numbers.as_mut_ptr()) })?;
    let [multiprocessors, major, minor] = numbers.map(|number| number as u32);
    Ok(Gpu {
        model: CStr::from_bytes_until_nul(&name)
            .unwrap_or_default()
            .to_string_lossy()
            .into(),
        multiprocessors,
        capability: (major, minor),
    })
}
