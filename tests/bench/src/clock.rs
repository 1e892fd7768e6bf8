//! Two clocks: the CPU time of this thread, which other programs hardly affect, and wall time.

use rustix::time::{ClockId, clock_gettime};
use std::hint::black_box;
use std::time::Instant;

/// Returns the result of a call, and its CPU time in seconds.
pub fn timed<T>(call: impl FnOnce() -> T) -> (T, f64) {
    let now = || {
        let time = clock_gettime(ClockId::ThreadCPUTime);
        time.tv_sec as f64 + time.tv_nsec as f64 * 1e-9
    };
    let start = now();
    let result = black_box(call());
    (result, now() - start)
}

/// Like [`timed`], but measures a second call: the first call warms up memory and caches.
pub fn timed_again<T>(mut call: impl FnMut() -> T) -> (T, f64) {
    black_box(call());
    timed(call)
}

/// Returns the result of a call, and its wall time in seconds.
pub fn wall<T>(call: impl FnOnce() -> T) -> (T, f64) {
    let start = Instant::now();
    let result = black_box(call());
    (result, start.elapsed().as_secs_f64())
}
