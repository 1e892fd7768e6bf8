//! What `--version` prints. Each commit changes it, and cargo then compiles everything that uses this crate again. So only the
//! three programs do.

/// For example `0.4.0 (commit 1a2b3c4d)`.
pub const VERSION: &str = concat!(env!("CARGO_PKG_VERSION"), " (commit ", env!("SOURCE_COMMIT"), ")");
