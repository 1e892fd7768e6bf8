//! Finds ONNX Runtime for this program.

use anyhow::Context;
use imgcalc_host::runtime::{Device, Runtime};
use std::path::PathBuf;
use std::sync::OnceLock;

/// Like [`load`], which works only once in a process. The arguments of the first call that succeeds count.
pub(crate) fn kept(wants_gpu: bool, threads: usize) -> anyhow::Result<&'static Runtime> {
    static KEPT: OnceLock<Runtime> = OnceLock::new();
    if let Some(runtime) = KEPT.get() {
        return Ok(runtime);
    }
    let runtime = load(wants_gpu, threads)?;
    Ok(KEPT.get_or_init(|| runtime))
}

/// On the GPU if that is wanted and the installed runtime can use it, and otherwise on the CPU.
pub(crate) fn load(wants_gpu: bool, threads: usize) -> anyhow::Result<Runtime> {
    let library = std::env::var_os("ORT_DYLIB_PATH").map(PathBuf::from);
    let on = |device: Device| Runtime::load(library.as_deref(), device, threads);
    match wants_gpu.then(|| on(Device::Cuda(0))) {
        Some(Ok(runtime)) => return Ok(runtime),
        Some(Err(why)) => tracing::warn!(
            "the model runs on the CPU; for the GPU, install onnxruntime-gpu instead of onnxruntime ({})",
            why.root_cause()
        ),
        None => {}
    }
    on(Device::Cpu).ok().context("ONNX Runtime cannot be loaded; install imgcalc with the extra `host`, or set ORT_DYLIB_PATH to its library")
}
