//! Starts workers on machines. A [`Place`] specifies where, its [`Provider`] starts, lists and stops workers
//! there, and a [`Pool`] keeps them running. A [`Scaler`] decides how many are needed.
//!
//! This crate only runs the worker as a separate program and never links it, so programs that start workers
//! do not need libtorch.

mod command;
mod custom;
mod error;
mod kubernetes;
mod local;
mod place;
mod pool;
mod program;
mod provider;
pub mod scale;
mod slurm;

pub use command::quoted;
pub use error::ClusterError;
pub use kubernetes::PodSpec;
pub use place::Place;
pub use pool::{Pool, Report};
pub use program::{PROGRAM_VARIABLE, find_beside, find_program, hardware_class};
pub use provider::{Listed, Provider, Worker, WorkerState};
pub use scale::{Decision, Limits, QUEUED_MAX, READY_AFTER, Scaler, Seen, workers_for};
