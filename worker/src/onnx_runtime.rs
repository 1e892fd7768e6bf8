//! Finds ONNX Runtime for this program.

use anyhow::Context;
use imgcalc_host::runtime::{Device, Runtime};
use std::path::PathBuf;
use std::sync::LazyLock;

/// It is kept, because it cannot be loaded again for the next model.
static LOADED: LazyLock<Option<Runtime>> = LazyLock::new(|| {
    let library = std::env::var_os("ORT_DYLIB_PATH").map(PathBuf::from);
    Runtime::load(library.as_deref(), Device::Cpu, 1).ok()
});

/// On the GPU if that is wanted and the installed runtime can use it, and otherwise on the CPU.
pub(crate) fn load(wants_gpu: bool, threads: usize) -> anyhow::Result<Runtime> {
    let loaded = LOADED.as_ref().context("ONNX Runtime cannot be loaded; install imgcalc with the extra `host`, or set ORT_DYLIB_PATH to its library")?;
    let on = |device: Device| anyhow::Ok(loaded.on(device)?.with_threads(threads));
    match wants_gpu.then(|| on(Device::Cuda(0))) {
        Some(Ok(runtime)) => return Ok(runtime),
        Some(Err(why)) => tracing::warn!(
            "the model runs on the CPU; for the GPU, install onnxruntime-gpu instead of onnxruntime ({})",
            why.root_cause()
        ),
        None => {}
    }
    on(Device::Cpu)
}
