//! Takes a net's input to a GPU, through NVIDIA's driver. ONNX Runtime would upload it on the stream that computes, from memory that
//! is not pinned.
//!
//! ```text
//! thread A   fill ─▶ upload ─▶ net ─────────▶ fill ─▶ upload ─▶
//! thread B           fill ───▶ upload ─▶ wait ─▶ net ─────────▶
//! ```
//!
//! The buffers are kept for later batches of any net. There are as many as there have been batches at the same time.

#![allow(unsafe_code)] // calls of the driver, and slices of the memory that it gives

use libloading::Library;
use ort::memory::{AllocationDevice, AllocatorType, MemoryInfo, MemoryType};
use ort::value::{Shape, TensorRefMut};
use std::collections::BTreeMap;
use std::ffi::{c_int, c_uint, c_void};
use std::ptr::null_mut;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

/// An address or a handle of the driver. Any thread may use it.
type Handle = usize;
type Status = c_int;

const OUT_OF_MEMORY: Status = 2;
/// `CU_MEMHOSTALLOC_PORTABLE`: pinned for all GPUs.
const PORTABLE: c_uint = 1;
/// `CU_STREAM_NON_BLOCKING`: it does not wait for the default stream.
const NON_BLOCKING: c_uint = 1;

static DRIVER: LazyLock<Result<Driver, String>> =
    LazyLock::new(|| Driver::load().map_err(|why| why.to_string()));
static CONTEXTS: Mutex<BTreeMap<u8, Handle>> = Mutex::new(BTreeMap::new());
static IDLE_PINNED: Mutex<Vec<Memory>> = Mutex::new(Vec::new());
/// For each GPU: its idle buffers, each with its stream.
static IDLE_ON_GPU: Mutex<BTreeMap<u8, Vec<(Memory, Handle)>>> = Mutex::new(BTreeMap::new());

struct Driver {
    init: unsafe extern "C" fn(c_uint) -> Status,
    device: unsafe extern "C" fn(*mut c_int, c_int) -> Status,
    retain_context: unsafe extern "C" fn(*mut Handle, c_int) -> Status,
    push_context: unsafe extern "C" fn(Handle) -> Status,
    pop_context: unsafe extern "C" fn(*mut Handle) -> Status,
    allocate_pinned: unsafe extern "C" fn(*mut Handle, usize, c_uint) -> Status,
    free_pinned: unsafe extern "C" fn(Handle) -> Status,
    allocate: unsafe extern "C" fn(*mut Handle, usize) -> Status,
    free: unsafe extern "C" fn(Handle) -> Status,
    create_stream: unsafe extern "C" fn(*mut Handle, c_uint) -> Status,
    upload: unsafe extern "C" fn(Handle, Handle, usize, Handle) -> Status,
    finish_stream: unsafe extern "C" fn(Handle) -> Status,
    _library: Library,
}

#[derive(Clone, Copy, Debug, Default)]
struct Memory {
    address: Handle,
    bytes: usize,
}

/// The planes of a batch in pinned memory. They hold whatever an earlier batch has left.
#[derive(Debug)]
pub(crate) struct Pinned {
    memory: Memory,
    sides: [usize; 4],
}

/// The same planes on a GPU.
pub(crate) struct Uploaded {
    gpu: u8,
    memory: Memory,
    stream: Handle,
    sides: [usize; 4],
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn checked(status: Status) -> Result<(), String> {
    match status {
        0 => Ok(()),
        OUT_OF_MEMORY => Err("CUDA is out of memory".into()),
        _ => Err(format!("a batch cannot be uploaded: CUDA error {status}")),
    }
}

impl Driver {
    fn load() -> Result<Driver, libloading::Error> {
        // SAFETY: the types are those of cuda.h, and the library stays loaded with its functions.
        unsafe {
            let library = Library::new("libcuda.so.1")?;
            Ok(Driver {
                init: *library.get("cuInit")?,
                device: *library.get("cuDeviceGet")?,
                retain_context: *library.get("cuDevicePrimaryCtxRetain")?,
                push_context: *library.get("cuCtxPushCurrent_v2")?,
                pop_context: *library.get("cuCtxPopCurrent_v2")?,
                allocate_pinned: *library.get("cuMemHostAlloc")?,
                free_pinned: *library.get("cuMemFreeHost")?,
                allocate: *library.get("cuMemAlloc_v2")?,
                free: *library.get("cuMemFree_v2")?,
                create_stream: *library.get("cuStreamCreate")?,
                upload: *library.get("cuMemcpyHtoDAsync_v2")?,
                finish_stream: *library.get("cuStreamSynchronize")?,
                _library: library,
            })
        }
    }

    /// Runs `work` in the GPU's primary context, which is also that of ONNX Runtime.
    fn on<T>(gpu: u8, work: impl FnOnce(&Driver) -> Result<T, String>) -> Result<T, String> {
        let driver = DRIVER.as_ref()?;
        let context = {
            let mut contexts = locked(&CONTEXTS);
            let context = contexts.entry(gpu).or_default();
            if *context == 0 {
                let mut device = 0;
                // SAFETY: these write to a local variable and to the entry. The context is never released.
                unsafe {
                    checked((driver.init)(0))?;
                    checked((driver.device)(&raw mut device, gpu.into()))?;
                    checked((driver.retain_context)(context, device))?;
                }
            }
            *context
        };
        // SAFETY: the context is retained.
        checked(unsafe { (driver.push_context)(context) })?;
        let result = work(driver);
        // SAFETY: removes the context that was pushed above.
        unsafe { (driver.pop_context)(null_mut()) };
        result
    }
}

impl Pinned {
    /// For images × channels × rows × columns. `gpu` is any that works.
    pub(crate) fn take(gpu: u8, sides: [usize; 4]) -> Result<Pinned, String> {
        let bytes = size_of::<i16>() * sides.iter().product::<usize>();
        let memory = locked(&IDLE_PINNED).pop().unwrap_or_default();
        let mut pinned = Pinned { memory, sides };
        if memory.bytes < bytes {
            pinned.memory = Memory::default();
            // SAFETY: nothing else refers to the old memory, and the new one has this many bytes.
            pinned.memory = Driver::on(gpu, |driver| unsafe {
                if memory.bytes > 0 {
                    checked((driver.free_pinned)(memory.address))?;
                }
                let mut address = 0;
                checked((driver.allocate_pinned)(&raw mut address, bytes, PORTABLE))?;
                (address as *mut u8).write_bytes(0, bytes);
                Ok(Memory { address, bytes })
            })?;
        }
        Ok(pinned)
    }

    pub(crate) fn values(&mut self) -> &mut [i16] {
        // SAFETY: the memory is aligned, initialised and large enough, and only this value refers to it.
        unsafe {
            std::slice::from_raw_parts_mut(self.memory.address as *mut i16, self.sides.iter().product())
        }
    }

    /// Returns when the planes have arrived.
    pub(crate) fn upload(&self, gpu: u8) -> Result<Uploaded, String> {
        let bytes = size_of::<i16>() * self.sides.iter().product::<usize>();
        let (memory, stream) = locked(&IDLE_ON_GPU)
            .entry(gpu)
            .or_default()
            .pop()
            .unwrap_or_default();
        let mut uploaded = Uploaded {
            gpu,
            memory,
            stream,
            sides: self.sides,
        };
        // SAFETY: nothing else refers to the old memory or the stream. Both buffers have this many bytes, and outlive the copy.
        Driver::on(gpu, |driver| unsafe {
            if stream == 0 {
                checked((driver.create_stream)(&raw mut uploaded.stream, NON_BLOCKING))?;
            }
            if memory.bytes < bytes {
                uploaded.memory = Memory::default();
                if memory.bytes > 0 {
                    checked((driver.free)(memory.address))?;
                }
                let mut address = 0;
                checked((driver.allocate)(&raw mut address, bytes))?;
                uploaded.memory = Memory { address, bytes };
            }
            checked((driver.upload)(
                uploaded.memory.address,
                self.memory.address,
                bytes,
                uploaded.stream,
            ))?;
            checked((driver.finish_stream)(uploaded.stream))
        })?;
        Ok(uploaded)
    }
}

impl Uploaded {
    pub(crate) fn tensor(&mut self) -> ort::Result<TensorRefMut<'_, i16>> {
        let place = MemoryInfo::new(
            AllocationDevice::CUDA,
            self.gpu.into(),
            AllocatorType::Device,
            MemoryType::Default,
        )?;
        let shape = Shape::new(self.sides.map(|side| side as i64));
        // SAFETY: the GPU has so many values at this address for as long as the tensor borrows them.
        unsafe { TensorRefMut::from_raw(place, self.memory.address as *mut c_void, shape) }
    }
}

impl Drop for Pinned {
    fn drop(&mut self) {
        locked(&IDLE_PINNED).push(self.memory);
    }
}

impl Drop for Uploaded {
    fn drop(&mut self) {
        locked(&IDLE_ON_GPU)
            .entry(self.gpu)
            .or_default()
            .push((self.memory, self.stream));
    }
}
