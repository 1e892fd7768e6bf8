//! Makes the engine compute on the device that the worker has chosen.

use imgcalc_engine::EngineError;
use imgcalc_worker::driver::{CudaVersion, Driver, DriverError};
use imgcalc_worker::hardware::{self, Cuda, Device, Refusal, Unusable};

/// Returns the GPUs and the version that libtorch was built for; `None` means the CPU. This must come before any other use of
/// the engine. It takes no memory on a GPU.
pub fn load(device: Device) -> Result<Option<(Cuda, CudaVersion)>, Refusal> {
    let Some(cuda) = hardware::choose(device)? else {
        return Ok(None);
    };
    match load_cuda(&cuda.driver) {
        Ok(built) => Ok(Some((cuda, built))),
        Err(why) => Err(cuda.refusal(why)),
    }
}

/// Like [`load`], and runs a few kernels on the GPU.
pub fn load_and_try(device: Device) -> Result<(), Refusal> {
    let Some((cuda, built)) = load(device)? else {
        return Ok(());
    };
    let reason = match imgcalc_engine::try_gpu() {
        Ok(()) => return Ok(()),
        Err(EngineError::Device(reason)) => reason,
        Err(error) => error.to_string(),
    };
    let gpu = cuda.driver.gpus[0].clone();
    let why = if reason.contains("no kernel image") {
        Unusable::NoKernels { gpu, built }
    } else {
        Unusable::Trial { gpu, reason }
    };
    Err(cuda.refusal(why))
}

fn load_cuda(driver: &Driver) -> Result<CudaVersion, Unusable> {
    let built = CudaVersion::of(imgcalc_engine::load_cuda().map_err(Unusable::NoLibraries)?);
    // A driver runs all minor versions of its CUDA.
    if driver.cuda.major < built.major {
        return Err(Unusable::OldDriver {
            driver: driver.cuda,
            built,
        });
    }
    if imgcalc_engine::gpus() == 0 {
        return Err(DriverError::NoGpu(format!("CUDA {built} finds none")).into());
    }
    Ok(built)
}
