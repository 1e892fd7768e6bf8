//! The trainer: the part of a worker that needs libtorch.
//!
//! - [`stages`]: trainings, and the other tasks that run our own nets.
//! - [`device`], [`doctor`], [`pace`]: where the engine computes, whether that works, and how fast.
//! - [`add`]: checks nets and weights, and adds them to a base.
//! - [`package`]: writes trained nets to packages, and measures those.

pub mod add;
pub mod device;
pub mod doctor;
pub mod pace;
pub mod package;
pub mod stages;
