//! What NVIDIA's driver says about this machine. Asking it needs none of CUDA's libraries, and takes no memory on a GPU.

#![allow(unsafe_code)] // C functions that write to local variables

use libloading::Library;
use std::ffi::{CStr, c_char, c_int, c_uint};
use std::fmt;
use std::sync::LazyLock;

/// Values of `CUdevice_attribute`.
const MULTIPROCESSORS: c_int = 16;
const CAPABILITY_MAJOR: c_int = 75;
const CAPABILITY_MINOR: c_int = 76;

#[derive(Clone, Debug, thiserror::Error)]
pub enum DriverError {
    #[error(
        "NVIDIA's driver cannot be loaded ({0}). Install it; in a container, add the folder of its libcuda.so.1 to \
         LD_LIBRARY_PATH, such as /usr/local/nvidia/lib64"
    )]
    Unloadable(String),
    #[error("NVIDIA's driver offers no GPU ({0}). Check `nvidia-smi` and CUDA_VISIBLE_DEVICES")]
    NoGpu(String),
}

/// A version of CUDA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CudaVersion {
    pub major: u32,
    pub minor: u32,
}

impl CudaVersion {
    /// From CUDA's own notation, in which 12.8 is 12080.
    pub fn of(number: u32) -> CudaVersion {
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
    pub(crate) fn open() -> Result<Driver, DriverError> {
        // The driver starts threads, so it must never be unloaded.
        static LOADED: LazyLock<Result<Functions, DriverError>> = LazyLock::new(|| {
            Functions::load()
                .map_err(|error| DriverError::Unloadable(anyhow::Error::new(error).root_cause().to_string()))
        });
        LOADED.as_ref().map_err(DriverError::clone)?.driver()
    }
}

/// Each returns 0, or the number of an error.
struct Functions {
    version: extern "C" fn(&mut c_int) -> c_int,
    init: extern "C" fn(c_uint) -> c_int,
    count: extern "C" fn(&mut c_int) -> c_int,
    device: extern "C" fn(&mut c_int, c_int) -> c_int,
    name: unsafe extern "C" fn(*mut c_char, c_int, c_int) -> c_int,
    attribute: extern "C" fn(&mut c_int, c_int, c_int) -> c_int,
    explain: extern "C" fn(c_int, &mut *const c_char) -> c_int,
    _library: Library,
}

impl Functions {
    fn load() -> Result<Functions, libloading::Error> {
        // SAFETY: the signatures are those in cuda.h, and the library stays loaded as long as the pointers exist.
        unsafe {
            let library = Library::new("libcuda.so.1")?;
            Ok(Functions {
                version: *library.get("cuDriverGetVersion")?,
                init: *library.get("cuInit")?,
                count: *library.get("cuDeviceGetCount")?,
                device: *library.get("cuDeviceGet")?,
                name: *library.get("cuDeviceGetName")?,
                attribute: *library.get("cuDeviceGetAttribute")?,
                explain: *library.get("cuGetErrorString")?,
                _library: library,
            })
        }
    }

    fn driver(&self) -> Result<Driver, DriverError> {
        let version = self.number("cuDriverGetVersion", |out| (self.version)(out))?;
        self.check("cuInit", (self.init)(0))?;
        let count = self.number("cuDeviceGetCount", |out| (self.count)(out))?;
        if count < 1 {
            return Err(DriverError::NoGpu("the driver reports no GPU".into()));
        }
        Ok(Driver {
            cuda: CudaVersion::of(version as u32),
            gpus: (0..count)
                .map(|position| self.gpu(position))
                .collect::<Result<_, _>>()?,
        })
    }

    fn gpu(&self, position: c_int) -> Result<Gpu, DriverError> {
        let device = self.number("cuDeviceGet", |out| (self.device)(out, position))?;
        let mut name = [0_u8; 256];
        let length = name.len() as c_int;
        // SAFETY: writes a string to a local array, whose length it is given.
        let status = unsafe { (self.name)(name.as_mut_ptr().cast(), length, device) };
        self.check("cuDeviceGetName", status)?;
        let attribute = |which| {
            self.number("cuDeviceGetAttribute", |out| (self.attribute)(out, which, device))
                .map(|number| number as u32)
        };
        Ok(Gpu {
            model: CStr::from_bytes_until_nul(&name)
                .unwrap_or_default()
                .to_string_lossy()
                .into(),
            multiprocessors: attribute(MULTIPROCESSORS)?,
            capability: (attribute(CAPABILITY_MAJOR)?, attribute(CAPABILITY_MINOR)?),
        })
    }

    fn number(&self, function: &str, call: impl FnOnce(&mut c_int) -> c_int) -> Result<c_int, DriverError> {
        let mut number = 0;
        self.check(function, call(&mut number))?;
        Ok(number)
    }

    fn check(&self, function: &str, status: c_int) -> Result<(), DriverError> {
        if status == 0 {
            return Ok(());
        }
        let mut text = std::ptr::null();
        (self.explain)(status, &mut text);
        // SAFETY: the driver's explanations are static strings.
        let text = (!text.is_null()).then(|| unsafe { CStr::from_ptr(text) });
        let text = text.unwrap_or(c"unknown").to_string_lossy();
        Err(DriverError::NoGpu(format!(
            "{function} failed with error {status}, {text}"
        )))
    }
}
