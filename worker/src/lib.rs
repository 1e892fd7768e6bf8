//! The worker: executes the tasks that the coordinators assign. This crate is all of it that needs no libtorch.
//!
//! - [`stages`]: one function for each kind of task.
//! - [`runner`]: the child process that runs stages. When it exits, all of its GPU memory is freed.
//! - [`agent`]: leases, heartbeats, supervision of the runner.
//! - [`trainer`]: starts the program for the remaining work.
//! - [`hardware`], [`gpus`], [`driver`]: which device a process uses.
//! - [`job`]: what `imgcalc` asks for directly, such as to [`add`] a model to a base.

pub mod stages;

pub mod runner;

pub mod agent;

pub mod add;
pub mod driver;
pub mod gpus;
pub mod hardware;
pub mod job;
pub mod onnx_runtime;
pub mod python;
pub mod tools;
pub mod trainer;
