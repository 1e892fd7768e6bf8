//! An object store for whole-system tests: a real S3 server, and a proxy that injects faults
//! into requests to it.
//!
//! Programs find it through their environment: [`S3Server::env`], or [`env()`] with the address of a
//! [`FaultProxy`] in front of it.

#[path = "../../shared/data/tests/integration/base_support/faults.rs"]
mod faults;
#[path = "../../shared/data/tests/integration/base_support/http.rs"]
mod http;
#[path = "../../shared/data/tests/integration/base_support/server.rs"]
mod server;

pub use faults::{Answered, Fault, FaultProxy, Plan};
pub use server::{PLACE, S3Server, env};
