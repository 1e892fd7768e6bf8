//! Object stores for whole-system tests: a server for each cloud, and a proxy that injects faults
//! into requests to one.
//!
//! Programs find a store through their environment: [`S3Server::env`], or [`env()`] with the address of a
//! [`FaultProxy`] in front of it.

#[path = "../../shared/data/tests/integration/base_support/emulator.rs"]
mod emulator;
#[path = "../../shared/data/tests/integration/base_support/faults.rs"]
mod faults;
#[path = "../../shared/data/tests/integration/base_support/http.rs"]
mod http;
#[path = "../../shared/data/tests/integration/base_support/server.rs"]
mod server;

pub use emulator::Emulator;
pub use faults::{Answered, Fault, FaultProxy, Plan};
pub use server::{PLACE, S3Server, env};
