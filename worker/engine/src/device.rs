//! The device the engine computes on, and a fingerprint of everything that bit-identical results depend on.

use std::ffi::{CStr, c_char, c_int};
use tch::{Cuda, Device};

#[allow(unsafe_code)] // C functions in device.cpp: they take numbers or local buffers, and return numbers or static text
mod native {
    use super::{CStr, DeviceMemory, c_char, c_int};

    unsafe extern "C" {
        fn imgcalc_torch_version() -> *const c_char;
        fn imgcalc_cpu_capability() -> *const c_char;
        fn imgcalc_load_cuda() -> c_int;
        fn imgcalc_autocast_enter(cuda: c_int);
        fn imgcalc_autocast_leave(cuda: c_int);
        fn imgcalc_set_deterministic(on: c_int);
        fn imgcalc_device_memory(free_bytes: *mut usize, all_bytes: *mut usize) -> c_int;
        fn imgcalc_device_bus(text: *mut c_char, length: c_int) -> c_int;
        fn imgcalc_free_unused() -> c_int;
    }

    pub(super) fn autocast_enter(cuda: bool) {
        // SAFETY: sets only thread-local variables.
        unsafe { imgcalc_autocast_enter(cuda.into()) }
    }

    pub(super) fn autocast_leave(cuda: bool) {
        // SAFETY: sets only thread-local variables, and frees copies that only autocast uses.
        unsafe { imgcalc_autocast_leave(cuda.into()) }
    }

    pub(super) fn set_deterministic(on: bool) {
        // SAFETY: sets global variables in libtorch.
        unsafe { imgcalc_set_deterministic(on.into()) }
    }

    pub(super) fn device_memory() -> Option<DeviceMemory> {
        let (mut free_bytes, mut all_bytes) = (0_usize, 0_usize);
        // SAFETY: writes to two local variables.
        let known = unsafe { imgcalc_device_memory(&raw mut free_bytes, &raw mut all_bytes) } != 0;
        known.then_some(DeviceMemory {
            free_bytes: free_bytes as u64,
            all_bytes: all_bytes as u64,
        })
    }

    pub(super) fn device_bus() -> Option<String> {
        let mut text = [0_u8; 32];
        // SAFETY: writes a null-terminated string to a local array, whose length it is given.
        let known = unsafe { imgcalc_device_bus(text.as_mut_ptr().cast(), text.len() as c_int) } != 0;
        let text = CStr::from_bytes_until_nul(&text).ok()?.to_str().ok()?;
        known.then(|| text.to_string())
    }

    pub(super) fn free_unused() {
        // SAFETY: frees memory that no tensor uses, under libtorch's own locks.
        unsafe { imgcalc_free_unused() };
    }

    pub(super) fn torch_version() -> &'static CStr {
        // SAFETY: returns a string literal.
        unsafe { CStr::from_ptr(imgcalc_torch_version()) }
    }

    pub(super) fn cpu_capability() -> &'static CStr {
        // SAFETY: returns a static string, initialised once under C++'s own lock.
        unsafe { CStr::from_ptr(imgcalc_cpu_capability()) }
    }

    pub(super) fn load_cuda() -> bool {
        // SAFETY: loads a library that registers itself with libtorch; called before any other use of libtorch.
        unsafe { imgcalc_load_cuda() != 0 }
    }
}

/// Loads libtorch's CUDA library if this machine has it; returns whether a GPU is usable. This must be the
/// first call into this crate: once libtorch has found no CUDA, it does not look again in this process.
pub fn load_cuda() -> bool {
    native::load_cuda() && Cuda::is_available()
}

/// Sets the number of CPU threads libtorch uses. Results are bit-identical only with the same number of
/// threads.
pub fn set_threads(n: usize) {
    tch::set_num_threads(n.clamp(1, 1024) as i32);
}

/// The device the engine computes on: `cuda` or `cpu`.
pub fn device_name() -> &'static str {
    if device().is_cuda() { "cuda" } else { "cpu" }
}

/// Number of GPUs that this process can use.
pub fn gpus() -> u16 {
    u16::try_from(Cuda::device_count()).unwrap_or(0)
}

/// Library version, device, instruction set and number of threads. CPU results are bit-identical whenever this
/// text is the same.
pub fn fingerprint() -> String {
    format!(
        "libtorch {} {} {} threads {}",
        native::torch_version().to_string_lossy(),
        device_name(),
        native::cpu_capability().to_string_lossy(),
        tch::get_num_threads()
    )
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeviceMemory {
    pub free_bytes: u64,
    pub all_bytes: u64,
}

pub fn device_memory() -> Option<DeviceMemory> {
    device().is_cuda().then(native::device_memory).flatten()
}

/// PCI address of the GPU the engine computes on; `None` if it computes on the CPU.
pub fn gpu_bus() -> Option<String> {
    device().is_cuda().then(native::device_bus).flatten()
}

/// Restricts a GPU to deterministic algorithms, or lifts the restriction. A CPU always uses them.
pub(crate) fn set_deterministic(on: bool) {
    native::set_deterministic(on);
}

/// Returns GPU memory to the driver when dropped. Otherwise libtorch would hold on to a training's memory, leaving
/// it unavailable to other programs on this machine. Declare this before anything that allocates GPU
/// memory, so that it is dropped last.
pub(crate) struct FreesMemory;

impl Drop for FreesMemory {
    fn drop(&mut self) {
        if device().is_cuda() {
            native::free_unused();
        }
    }
}

/// While this exists, the thread's convolutions and linear layers compute in bfloat16, as with PyTorch's
/// autocast.
pub(crate) struct Bfloat16 {
    cuda: bool,
}

impl Bfloat16 {
    pub(crate) fn enter() -> Self {
        let cuda = device().is_cuda();
        native::autocast_enter(cuda);
        Bfloat16 { cuda }
    }
}

impl Drop for Bfloat16 {
    fn drop(&mut self) {
        native::autocast_leave(self.cuda);
    }
}

pub(crate) fn device() -> Device {
    Device::cuda_if_available()
}

/// Waits until the device has finished all queued work. A CPU never has any.
pub(crate) fn synchronize(device: Device) {
    if let Device::Cuda(index) = device {
        Cuda::synchronize(index as i64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fingerprint_names_version_instructions_and_threads() {
        let text = fingerprint();
        assert!(text.starts_with("libtorch 2."), "{text}");
        assert!(
            ["AVX512", "AVX2", "DEFAULT", "NO AVX"]
                .iter()
                .any(|set| text.contains(set)),
            "{text}"
        );
        assert!(
            text.ends_with(&format!("threads {}", tch::get_num_threads())),
            "{text}"
        );
    }
}
