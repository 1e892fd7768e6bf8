//! Fuzz targets for requests and image files. The targets use only the parsing modules, so that servers, runtimes and object
//! stores need not be compiled for fuzzing.

#[path = "../../src/server"]
#[allow(dead_code, reason = "the host uses the rest")]
mod server {
    pub mod message;
    pub mod tensor;
}
mod targets;

pub use targets::{check, write_seeds};
