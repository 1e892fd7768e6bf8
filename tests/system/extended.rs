//! Tests that need root or user namespaces, a cluster or a browser.

mod faults;
mod faults_support;
mod full_disk;
mod kubernetes;
mod slurm;
mod wasm;
mod web;
mod web_support;
