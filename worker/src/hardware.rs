//! Chooses the device that a process computes on, names its hardware class, and explains why a GPU cannot be used.

use crate::driver::{CudaVersion, Driver, DriverError, Gpu};
use crate::gpus;
use imgcalc_shared::profile::{hardware_class, hardware_class_devices, hardware_class_gpu};
use rustix::io::Errno;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Device {
    /// A GPU if this process was given one, and an error if that cannot be used; otherwise the CPU.
    Auto,
    /// The CPU, even if there is a GPU.
    Cpu,
    /// An NVIDIA GPU, or an error.
    Cuda,
}

impl Device {
    /// The value on a command line.
    pub fn name(self) -> &'static str {
        match self {
            Device::Auto => "auto",
            Device::Cpu => "cpu",
            Device::Cuda => "cuda",
        }
    }

    /// The device that a hardware class names.
    pub fn of_class(class: &str) -> Device {
        match class.split('-').next() {
            Some("cpu") => Device::Cpu,
            Some("gpu") => Device::Cuda,
            _ => Device::Auto,
        }
    }
}

/// Why a GPU cannot be used, with the remedy. Each message is one line.
#[derive(Debug, thiserror::Error)]
pub enum Unusable {
    #[error(transparent)]
    Driver(#[from] DriverError),
    #[error(
        "libtorch's CUDA libraries cannot be loaded ({0}). In a checkout, run `make build GPU=1`; with pip, install \
         a build of torch for CUDA, with its dependencies"
    )]
    NoLibraries(String),
    #[error(
        "the driver supports only CUDA {driver}, and libtorch was built for CUDA {built}. Upgrade the driver, or use a build of \
         torch for CUDA {}, as docs/guide/gpu.md describes", driver.major
    )]
    OldDriver { driver: CudaVersion, built: CudaVersion },
    #[error(
        "libtorch for CUDA {built} has no kernels for the {gpu}. Use another build of torch, as docs/guide/gpu.md describes: \
         V100 and P100 need the one for CUDA 12.6"
    )]
    NoKernels { gpu: Gpu, built: CudaVersion },
    #[error(
        "a trial on the {gpu} failed ({reason}). Check `nvidia-smi` for errors, and for programs that occupy the GPU"
    )]
    Trial { gpu: Gpu, reason: String },
}

#[derive(Debug, thiserror::Error)]
#[error("{wanted}, but {why}. To compute on the CPU instead, set IMGCALC_DEVICE=cpu")]
pub struct Refusal {
    /// Why a GPU is expected.
    wanted: String,
    why: Unusable,
}

/// The GPUs that a process was given. It computes on the first.
#[derive(Debug)]
pub struct Cuda {
    pub driver: Driver,
    wanted: String,
}

impl Cuda {
    pub fn refusal(self, why: Unusable) -> Refusal {
        Refusal {
            wanted: self.wanted,
            why,
        }
    }
}

static USES_GPU: AtomicBool = AtomicBool::new(false);

/// Whether [`choose`] has chosen a GPU for this process.
pub fn uses_gpu() -> bool {
    USES_GPU.load(Relaxed)
}

/// Makes this process run models on this device; `None` means the CPU. It takes no memory on a GPU.
pub fn choose(device: Device) -> Result<Option<Cuda>, Refusal> {
    if device == Device::Cpu {
        return Ok(None);
    }
    let driver = Driver::open();
    let visible = std::env::var(gpus::VISIBLE).ok();
    let wanted = match (device, &driver) {
        (Device::Cuda, _) => Some("a GPU is required".into()),
        (_, Ok(driver)) => Some(format!("this machine has a GPU, {}", driver.gpus[0].model)),
        (_, Err(_)) => sign_of_gpu(visible.as_deref(), Path::new("/dev")),
    };
    let Some(wanted) = wanted else {
        return Ok(None);
    };
    match driver {
        Ok(driver) => {
            USES_GPU.store(true, Relaxed);
            Ok(Some(Cuda { driver, wanted }))
        }
        Err(error) => Err(Refusal {
            wanted,
            why: error.into(),
        }),
    }
}

pub fn cores() -> u16 {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    u16::try_from(cores).unwrap_or(1024).min(1024)
}

/// What shows that this process was given a GPU, although the driver offers none. `visible` is [`gpus::VISIBLE`].
fn sign_of_gpu(visible: Option<&str>, devices: &Path) -> Option<String> {
    if let Some(visible) = visible {
        // Other values, such as -1 or Slurm's NoDevFiles, hide all GPUs.
        let names_one = visible.starts_with(|c: char| c.is_ascii_digit())
            || visible.starts_with("GPU-")
            || visible.starts_with("MIG-");
        return names_one.then(|| format!("{}={visible} names a GPU", gpus::VISIBLE));
    }
    let mut files = std::fs::read_dir(devices).ok()?.flatten();
    let given = files.find(|file| {
        let name = file.file_name();
        let number = name.to_str().and_then(|name| name.strip_prefix("nvidia"));
        // A control group forbids the GPUs of other jobs with this error.
        let is_forbidden = |error: std::io::Error| Errno::from_io_error(&error) == Some(Errno::PERM);
        number.is_some_and(|number| number.parse::<u16>().is_ok())
            && !std::fs::File::open(file.path()).is_err_and(is_forbidden)
    });
    Some(format!("this machine has a GPU, {}", given?.path().display()))
}

/// The hardware class of a worker with these threads and devices.
pub fn class(cuda: Option<&Cuda>, threads: u16, devices: u16) -> anyhow::Result<String> {
    let cpuinfo = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let mut class = hardware_class(&cpuinfo, threads);
    if let Some(Cuda { driver, .. }) = cuda {
        gpus::check_count(devices.into(), driver.gpus.len())?;
        class = hardware_class_gpu(&driver.gpus[0].model, driver.gpus[0].multiprocessors, &class);
    }
    Ok(hardware_class_devices(class, devices))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gpu_was_given_if_the_variable_names_one_or_else_if_its_device_file_exists() {
        let folder = tempfile::tempdir().unwrap();
        let is_given = |visible| sign_of_gpu(visible, folder.path()).is_some();
        std::fs::write(folder.path().join("nvidiactl"), "").unwrap();
        assert!(!is_given(None));
        for visible in ["0", "2,3", "GPU-8932f937", "MIG-41b3359c"] {
            assert!(is_given(Some(visible)), "{visible}");
        }
        std::fs::write(folder.path().join("nvidia3"), "").unwrap();
        assert!(is_given(None));
        for visible in ["", "-1", "NoDevFiles"] {
            assert!(!is_given(Some(visible)), "{visible}");
        }
    }
}
