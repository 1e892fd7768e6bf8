//! Compares the memory that decoding allocates with the sizes in the header.
//!
//! Memory that Zstandard allocates itself is not counted. It holds a context that each thread creates only once.

use peak_alloc::PeakAlloc;

#[global_allocator]
static MEMORY: PeakAlloc = PeakAlloc;

/// Inputs with more values are not decoded. This is several times the number of values that are decoded at a time.
pub const VALUES_MAX: usize = 1 << 17;
/// Size in bytes of a workspace, which does not depend on the number of values.
pub const WORKSPACE_BYTES: usize = 84 << 10;
/// Bytes per value for decoding a run: 2 for the value, up to 4 for its bytes in a frame or its symbol and low bits.
pub const BYTES_PER_VALUE: usize = 6;

/// Maximum number of bytes that decoding a run of this many values may allocate.
pub fn decoding_bytes_max(values: usize) -> usize {
    BYTES_PER_VALUE * values + WORKSPACE_BYTES
}

/// Runs `work` and panics if it ever uses more than `bound` bytes of memory. No other thread may run at the same time.
pub fn within<T>(bound: usize, what: &str, work: impl FnOnce() -> T) -> T {
    let before = MEMORY.current_usage();
    MEMORY.reset_peak_usage();
    let done = work();
    let used = MEMORY.peak_usage() - before;
    assert!(
        used <= bound,
        "{what}: {used} bytes of memory were used, but at most {bound} are allowed"
    );
    done
}

/// Panics if an error message is too short or too long, for example because it quotes a large part of the input.
pub fn assert_readable(error: &impl std::fmt::Display) {
    let message = error.to_string();
    let length = message.chars().count();
    assert!(
        (5..400).contains(&length),
        "an error of {length} characters: {message:.200}"
    );
}
