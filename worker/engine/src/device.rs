//! The device the engine computes on, and a fingerprint of everything that bit-identical results depend on.

use crate::native::{to_result, to_text};
use crate::{EngineError, stream};
use std::ffi::{CStr, c_char, c_int, c_long};
use tch::{Cuda, Device, Kind, Tensor};

#[allow(unsafe_code)] // C functions in device.cpp: they take numbers or local buffers, and return numbers or static text
mod native {
    use super::{CStr, DeviceMemory, EngineError, c_char, c_int, c_long, to_result, to_text};

    unsafe extern "C" {
        fn imgcalc_torch_version() -> *const c_char;
        fn imgcalc_cpu_capability() -> *const c_char;
        fn imgcalc_load_cuda(version: *mut c_long) -> *const c_char;
        fn imgcalc_allow_tf32(on: c_int);
        fn imgcalc_synchronize() -> *const c_char;
        fn imgcalc_gpu_has_bfloat16() -> c_int;
        fn imgcalc_autocast_enter(cuda: c_int, float16: c_int);
        fn imgcalc_autocast_leave(cuda: c_int);
        fn imgcalc_set_deterministic(on: c_int);
        fn imgcalc_device_memory(free_bytes: *mut usize, all_bytes: *mut usize) -> c_int;
        fn imgcalc_device_bus(text: *mut c_char, length: c_int) -> c_int;
        fn imgcalc_free_unused() -> c_int;
    }

    pub(super) fn gpu_has_bfloat16() -> bool {
        // SAFETY: only reads the properties of the device.
        unsafe { imgcalc_gpu_has_bfloat16() != 0 }
    }

    pub(super) fn autocast_enter(cuda: bool, float16: bool) {
        // SAFETY: sets only thread-local variables.
        unsafe { imgcalc_autocast_enter(cuda.into(), float16.into()) }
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

    pub(super) fn load_cuda() -> Result<u32, String> {
        let mut version = 0;
        // SAFETY: loads a library that registers itself with libtorch; called before any other use of libtorch.
        to_text(unsafe { imgcalc_load_cuda(&raw mut version) })?;
        Ok(version as u32)
    }

    pub(super) fn allow_tf32(on: bool) {
        // SAFETY: sets a global variable in libtorch.
        unsafe { imgcalc_allow_tf32(on.into()) }
    }

    pub(super) fn synchronize() -> Result<(), EngineError> {
        // SAFETY: only waits.
        to_result(unsafe { imgcalc_synchronize() })
    }
}

/// Loads libtorch's CUDA library, and returns the version that it was built for, such as 13000, or the loader's error.
/// From then on, the engine computes on the first GPU, if there is one. This must come before any use of libtorch: once it has found no
/// CUDA, it does not look again in this process.
pub fn load_cuda() -> Result<u32, String> {
    native::load_cuda()
}

/// Runs one of libtorch's own kernels, a convolution and a matrix product on the GPU. Each needs another library.
pub fn try_gpu() -> Result<(), EngineError> {
    let ones = Tensor::f_ones([4, 4, 4, 4], (Kind::Float, Device::Cuda(0)))?;
    let sums = ones.f_conv2d(&ones, None::<&Tensor>, [1; 2], [0; 2], [1; 2], 1)?;
    let sums = sums.f_reshape([4, 4])?;
    let found = sums.f_mm(&sums)?.f_double_value(&[0, 0])?;
    if found != 4.0 * 64.0 * 64.0 {
        return Err(EngineError::Device(format!(
            "a trial sum is {found} instead of 16384"
        )));
    }
    Ok(())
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
        free_unused_memory();
    }
}

/// Returns the GPU memory that libtorch keeps for later tensors to the driver, so that it counts as free.
pub fn free_unused_memory() {
    if device().is_cuda() {
        let _no_capture = stream::shared();
        native::free_unused();
    }
}

/// The same for a thread that has the GPU to itself.
pub(crate) fn free_unused_memory_within(_: &stream::Exclusive) {
    native::free_unused();
}

/// Whether the device computes in bfloat16 at full speed. A T4 or a V100 has only float16.
pub(crate) fn has_bfloat16() -> bool {
    !device().is_cuda() || native::gpu_has_bfloat16()
}

/// While this exists, the thread's convolutions and linear layers compute in 16 bits, as with PyTorch's autocast.
pub(crate) struct Autocast {
    cuda: bool,
}

impl Autocast {
    /// In float16, or else in bfloat16.
    pub(crate) fn enter(is_float16: bool) -> Self {
        let cuda = device().is_cuda();
        native::autocast_enter(cuda, is_float16);
        Autocast { cuda }
    }
}

impl Drop for Autocast {
    fn drop(&mut self) {
        native::autocast_leave(self.cuda);
    }
}

pub(crate) fn device() -> Device {
    Device::cuda_if_available()
}

/// While this exists, a GPU's convolutions may round their inputs to TF32. Otherwise they use all 32 bits, as a host does.
pub(crate) struct Tf32(());

impl Tf32 {
    pub(crate) fn allow() -> Option<Self> {
        device().is_cuda().then(|| {
            native::allow_tf32(true);
            Tf32(())
        })
    }
}

impl Drop for Tf32 {
    fn drop(&mut self) {
        native::allow_tf32(false);
    }
}

/// Waits until the device has finished all queued work. A CPU never has any.
pub(crate) fn synchronize() -> Result<(), EngineError> {
    if device().is_cuda() {
        native::synchronize()?;
    }
    Ok(())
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
