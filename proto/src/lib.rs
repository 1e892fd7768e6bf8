//! Messages between coordinators, workers and clients, and their conversion to and from the types in
//! `shared`. The [`security`] module handles authentication, and [`client`] finds the leader.

#![warn(missing_docs)]

pub mod client;
mod convert;
pub mod security;

/// The messages and services generated from `proto/imgcalc.proto`.
#[allow(missing_docs, clippy::all)]
pub mod v1 {
    tonic::include_proto!("imgcalc.v1");
}

/// The Open Inference Protocol, generated from `proto/inference.proto`. Hosts and their clients speak it.
#[allow(missing_docs, clippy::all)]
pub mod inference {
    tonic::include_proto!("inference");
}

pub use convert::{BadField, from_wire, required, task_id_from_wire, to_wire};

/// Version of the protocol. Both sides must use the same one, so raising it would rule out rolling upgrades. Add
/// optional fields and new methods instead.
pub const PROTOCOL: u32 = 1;

/// Maximum size of a message in bytes. The view of a build with ten thousand trainings is smaller.
pub const MESSAGE_BYTES_MAX: usize = 256 << 20;
