//! Serves packages: trained nets with their formats, over the Open Inference Protocol. These are the queues and routes around
//! the parts of [`imgcalc_infer`].
//!
//! - [`arrival`]: when the machine received a request.
//! - [`admission`]: which requests can be answered in time, and when the others are refused.
//! - [`engine`]: runs nets on batches of images. A batch is whatever is waiting when the previous one finishes.
//! - [`doubts`]: values of images about which a first net was unsure, kept until clients send the rest.
//! - [`limits`]: limits on what a client can use.
//! - [`nets`]: the packages, reloaded when they change on disk.
//! - [`server`]: HTTP and gRPC in front of the nets.

pub mod admission;
pub mod arrival;
mod compression;
pub mod doubts;
pub mod engine;
mod error;
pub mod limits;
pub mod nets;
pub mod server;
