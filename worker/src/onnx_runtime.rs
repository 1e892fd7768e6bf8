//! Finds ONNX Runtime for this program, and the GPUs that it can use.

use anyhow::{Context, ensure};
use imgcalc_infer::{Device, Runtime};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

static GPUS: OnceLock<Vec<u8>> = OnceLock::new();
/// Each GPU has only one trial, so that all answers and times of a process come from one kind of device.
static TRIALS: Mutex<BTreeMap<u8, Result<(), String>>> = Mutex::new(BTreeMap::new());
static IS_GPU_REQUIRED: AtomicBool = AtomicBool::new(false);

/// Makes a fallback to the CPU an error in this process.
pub(crate) fn require_gpu() {
    IS_GPU_REQUIRED.store(true, Relaxed);
}

/// Sets the numbers of the GPUs for this process's models, once. Otherwise they have the first GPU.
pub(crate) fn set_gpus(numbers: Vec<u8>) {
    let _ = GPUS.set(numbers);
}

/// The GPUs that have failed their trial, with the reasons.
pub(crate) fn unusable_gpus() -> Vec<(u8, String)> {
    let failed = |(number, trial): (&u8, &Result<(), String>)| Some((*number, trial.clone().err()?));
    trials().iter().filter_map(failed).collect()
}

/// Why models run on the CPU, if they were meant for a GPU.
pub(crate) fn fallback() -> Option<String> {
    why_no_gpu().filter(|_| !IS_GPU_REQUIRED.load(Relaxed))
}

/// On the first GPU that the installed runtime can use, if one is wanted, and otherwise on the CPU.
pub(crate) fn load(wants_gpu: bool, threads: usize) -> anyhow::Result<Runtime> {
    load_on(wants_gpu.into(), threads)
}

/// The same on up to this number of GPUs.
pub(crate) fn load_on(gpus_max: usize, threads: usize) -> anyhow::Result<Runtime> {
    let extra = if gpus_max > 0 { "gpu" } else { "onnx" };
    let loaded = Runtime::load(None, Device::Cpu, threads).ok().with_context(|| {
        format!("ONNX Runtime cannot be loaded; install imgcalc with the extra `{extra}`, or set ORT_DYLIB_PATH to its library")
    })?;
    if gpus_max == 0 {
        return Ok(loaded);
    }
    let usable = usable_gpus(&loaded, gpus_max);
    if let Some(why) = why_no_gpu() {
        ensure!(
            !IS_GPU_REQUIRED.load(Relaxed),
            "--device cuda requires a GPU, but {why}"
        );
        tracing::warn!("the model runs on the CPU: {why}");
    }
    Ok(loaded.on_gpus(&usable))
}

/// With all cores.
pub fn on_cpu() -> anyhow::Result<Runtime> {
    load(false, crate::hardware::cores().into())
}

/// On the first usable GPU of this process. It never falls back to the CPU.
pub fn on_gpu(threads: usize) -> anyhow::Result<Runtime> {
    let runtime = on_cpu()?.with_threads(threads);
    let usable = usable_gpus(&runtime, 1);
    ensure!(!usable.is_empty(), "{}", why_no_gpu().unwrap_or_default());
    Ok(runtime.on_gpus(&usable))
}

fn gpus() -> &'static [u8] {
    GPUS.get()
        .filter(|gpus| !gpus.is_empty())
        .map_or(&[0], Vec::as_slice)
}

fn trials() -> MutexGuard<'static, BTreeMap<u8, Result<(), String>>> {
    TRIALS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A trial takes memory on a GPU, so no more are tried than are needed.
fn usable_gpus(runtime: &Runtime, most: usize) -> Vec<u8> {
    let mut trials = trials();
    let mut failures = Vec::new();
    loop {
        let has_not_failed = |number: &u8| trials.get(number).is_none_or(Result::is_ok);
        let chosen = Vec::from_iter(gpus().iter().copied().filter(has_not_failed).take(most));
        let untried = Vec::from_iter(
            chosen
                .iter()
                .copied()
                .filter(|number| !trials.contains_key(number)),
        );
        if untried.is_empty() {
            for (number, why) in failures.into_iter().filter(|_| !chosen.is_empty()) {
                tracing::warn!("{} is left out: {why}", Device::Cuda(number));
            }
            return chosen;
        }
        for (number, trial) in untried.iter().zip(runtime.check_gpus(&untried)) {
            let trial = trial.map_err(|why| why.cause());
            failures.extend(trial.clone().err().map(|why| (*number, why)));
            trials.insert(*number, trial);
        }
    }
}

/// `None` unless all GPUs have failed their trial.
fn why_no_gpu() -> Option<String> {
    let unusable = unusable_gpus();
    let (number, cause) = unusable.first().filter(|_| unusable.len() == gpus().len())?;
    Some(format!(
        "ONNX Runtime cannot use {}; it needs free memory, and an extra that suits the GPU and its driver, such as `gpu` for CUDA 13 or \
         `gpu-cuda12`, as docs/guide/gpu.md lists ({}: {cause})",
        if unusable.len() == 1 {
            "the GPU"
        } else {
            "any of the GPUs"
        },
        Device::Cuda(*number)
    ))
}
