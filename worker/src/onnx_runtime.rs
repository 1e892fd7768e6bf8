//! Finds ONNX Runtime for this program.

use anyhow::{Context, ensure};
use imgcalc_infer::{Device, Error, Runtime};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// The result of the trial on the GPU. There is only one, so that all answers and times of a process come from one device.
static TRIAL: OnceLock<Result<(), String>> = OnceLock::new();
static IS_GPU_REQUIRED: AtomicBool = AtomicBool::new(false);

/// Makes a fallback to the CPU an error in this process.
pub(crate) fn require_gpu() {
    IS_GPU_REQUIRED.store(true, Relaxed);
}

/// Why models run on the CPU, if they were meant for the GPU.
pub(crate) fn fallback() -> Option<String> {
    TRIAL
        .get()?
        .clone()
        .err()
        .filter(|_| !IS_GPU_REQUIRED.load(Relaxed))
}

/// On the GPU if that is wanted and the installed runtime can use it, and otherwise on the CPU.
pub(crate) fn load(wants_gpu: bool, threads: usize) -> anyhow::Result<Runtime> {
    let extra = if wants_gpu { "gpu" } else { "onnx" };
    let loaded = Runtime::load(None, Device::Cpu, threads).ok().with_context(|| {
        format!("ONNX Runtime cannot be loaded; install imgcalc with the extra `{extra}`, or set ORT_DYLIB_PATH to its library")
    })?;
    let device = match wants_gpu.then(|| TRIAL.get_or_init(|| try_gpu(&loaded))) {
        Some(Ok(())) => Device::Cuda(0),
        Some(Err(why)) => {
            ensure!(
                !IS_GPU_REQUIRED.load(Relaxed),
                "--device cuda requires a GPU, but {why}"
            );
            tracing::warn!("the model runs on the CPU: {why}");
            Device::Cpu
        }
        None => Device::Cpu,
    };
    Ok(loaded.on(device)?)
}

/// With all cores.
pub fn on_cpu() -> anyhow::Result<Runtime> {
    load(false, crate::hardware::cores().into())
}

fn try_gpu(loaded: &Runtime) -> Result<(), String> {
    let tried = loaded.on(Device::Cuda(0)).and_then(|runtime| runtime.check());
    tried.map_err(|why| {
        let cause = match why {
            Error::Gpu { cause, .. } | Error::Trial { cause } => cause,
            other => other.to_string(),
        };
        format!(
            "ONNX Runtime cannot use the GPU; it needs the extra `gpu`, CUDA 13, and one of the GPUs in docs/guide/gpu.md ({})",
            cause.trim()
        )
    })
}
