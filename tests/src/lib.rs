//! Tests the whole system from outside: real programs, real processes, real data, and only the loopback
//! network.
//!
//! This crate links neither the worker nor the engine, so it builds without libtorch. It starts the
//! programs from its own build profile.
//!
//! - [`programs`]: starts the programs, waits for them within time limits, and keeps their output.
//! - [`sandbox`]: the folder of one test, with bases, specs and data directories.
//! - [`store`]: a real S3 server, and a proxy that injects faults into requests to it.
//! - [`spec`]: specs for builds that take only seconds.
//! - [`profile`]: profiles with synthetic times, the same on every machine.
//! - [`trainings`]: the progress of trainings, and a build that is stopped in the middle of one.
//! - [`answers`]: what must be equal between two builds.
//! - [`twice`]: runs one build undisturbed, and again with processes killed in the middle of it.
//! - [`processes`]: finds and kills the processes of a test.
//! - [`line`](mod@line): connections between processes that can be cut, stalled and restored.
//! - [`group`]: coordinators and workers that are started, killed and restarted.
//! - [`slurm`]: a real Slurm cluster.
//! - [`kubernetes`]: a real Kubernetes control plane, with a node that runs containers as processes.
//! - [`scaling`]: the faults that a build must survive on every cluster.
//! - [`browser`]: a real browser, driven by keys, clicks and scripts.
//! - [`logs`]: finds unexpected warnings and errors in logs.
//! - [`images`]: colour images in class folders.
//! - [`scenes`]: images with boxes and masks.
//! - [`disk`]: a disk that is too small.
//! - [`serving`]: hosts, packages with arbitrary weights, and the example program of the C library.
//! - [`releases`]: what the programs of earlier releases stored.
//! - [`builds`]: the builds of a benchmark.
//! - [`dice`]: pseudo-random numbers that can be replayed from their seed.

pub mod dice;

pub mod line;
pub mod logs;
pub mod processes;
pub mod programs;

pub mod images;
pub mod scenes;
pub mod slurm;
pub mod spec;
pub mod store;

pub mod sandbox;

pub mod kubernetes;
pub mod scaling;
pub mod successors;

pub mod profile;
pub mod trainings;
pub mod twice;

pub mod group;

pub mod answers;
pub mod browser;
pub mod builds;
pub mod disk;
pub mod releases;
pub mod serving;

use std::path::Path;

/// The root of the repository.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .expect("the crate is in the workspace")
}

#[cfg(test)]
extern crate self as imgcalc_tests;
#[cfg(test)]
mod measures;
