//! Streams and graphs on a GPU. Several threads can train on one GPU, each on a stream of its own.

#![allow(unsafe_code)] // C functions in stream.cpp

use crate::native::to_result;
use crate::{EngineError, device};
use std::cell::Cell;
use std::ffi::{c_char, c_int, c_void};
use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

// SAFETY: these are their declarations in stream.cpp. The safe ones change only the state of the calling thread.
unsafe extern "C" {
    safe fn imgcalc_finish_stream() -> *const c_char;
    safe fn imgcalc_use_own_stream(on: c_int) -> *const c_char;
    fn imgcalc_capture_begin(made: *mut *mut c_void) -> *const c_char;
    fn imgcalc_capture_end(graph: *mut c_void) -> *const c_char;
    fn imgcalc_graph_replay(graph: *mut c_void) -> *const c_char;
    fn imgcalc_graph_free(graph: *mut c_void) -> *const c_char;
}

/// CUDA breaks off a capture if another thread waits for the whole GPU, as it does to free memory.
static GPU: RwLock<()> = RwLock::new(());
/// The number of threads that are on their own streams.
static OWN_STREAMS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static HAS_OWN_STREAM: Cell<bool> = const { Cell::new(false) };
}

/// While this exists, the thread queues its work on a stream that no other thread uses.
#[derive(Debug)]
pub struct OwnStream(PhantomData<*const ()>);

impl OwnStream {
    /// `None` on a CPU, and if the thread is on its own stream already.
    pub fn enter() -> Result<Option<OwnStream>, EngineError> {
        if !device::device().is_cuda() || HAS_OWN_STREAM.replace(true) {
            return Ok(None);
        }
        OWN_STREAMS.fetch_add(1, Relaxed);
        let stream = OwnStream(PhantomData);
        to_result(imgcalc_use_own_stream(1))?;
        Ok(Some(stream))
    }
}

impl Drop for OwnStream {
    fn drop(&mut self) {
        // A broken GPU fails the next operation too.
        imgcalc_use_own_stream(0);
        OWN_STREAMS.fetch_sub(1, Relaxed);
        HAS_OWN_STREAM.set(false);
    }
}

/// Whether several threads compute on the GPU at present.
pub(crate) fn is_crowded() -> bool {
    OWN_STREAMS.load(Relaxed) > 1
}

/// Waits for this thread's work on a GPU. Other threads may then read what it has written.
pub fn finish_stream() -> Result<(), EngineError> {
    if device::device().is_cuda() {
        to_result(imgcalc_finish_stream())?;
    }
    Ok(())
}

/// While this exists, no thread has [`Exclusive`].
pub(crate) fn shared() -> RwLockReadGuard<'static, ()> {
    GPU.read().unwrap_or_else(PoisonError::into_inner)
}

/// While this exists, no other thread captures or replays a graph, or returns memory to the driver.
pub(crate) struct Exclusive {
    _guard: RwLockWriteGuard<'static, ()>,
}

impl Exclusive {
    pub(crate) fn acquire() -> Exclusive {
        Exclusive {
            _guard: GPU.write().unwrap_or_else(PoisonError::into_inner),
        }
    }
}

/// Kernels that are launched together. It reads and writes the very memory that they used during the capture.
pub(crate) struct CudaGraph(*mut c_void);

impl CudaGraph {
    /// Records the kernels of `work` without running them. The thread must be on its own stream, and must have run `work` there before.
    /// The graph must not be dropped while the thread is [`Exclusive`].
    pub(crate) fn capture<T>(
        &mut self,
        _: &Exclusive,
        work: impl FnOnce() -> Result<T, EngineError>,
    ) -> Result<T, EngineError> {
        assert!(self.0.is_null(), "a graph is captured only once");
        // SAFETY: writes the address of a new graph, which `drop` frees.
        to_result(unsafe { imgcalc_capture_begin(&raw mut self.0) })?;
        // tch panics if an operation with a scalar fails, and the capture must still end.
        let result = catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| {
            Err(EngineError::Torch(
                "an operation has failed in the capture".into(),
            ))
        });
        // SAFETY: the graph exists, and its capture has begun on this thread.
        let ended = to_result(unsafe { imgcalc_capture_end(self.0) });
        result.and_then(|value| ended.map(|()| value))
    }

    pub(crate) fn empty() -> CudaGraph {
        CudaGraph(std::ptr::null_mut())
    }

    /// Queues the kernels. The tensors that they use must still exist.
    pub(crate) fn replay(&self) -> Result<(), EngineError> {
        assert!(!self.0.is_null(), "the graph has been captured");
        // SAFETY: the graph exists.
        to_result(unsafe { imgcalc_graph_replay(self.0) })
    }
}

impl Drop for CudaGraph {
    fn drop(&mut self) {
        if !self.0.is_null() {
            imgcalc_finish_stream();
            let _exclusive = Exclusive::acquire();
            // SAFETY: the graph exists, none of its kernels is running, and it is not used again.
            unsafe { imgcalc_graph_free(self.0) };
        }
    }
}
