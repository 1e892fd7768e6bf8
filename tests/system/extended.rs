//! Tests that need root or user namespaces, a cluster or a browser.

mod clouds;
mod faults;
mod faults_support;
mod full_disk;
mod gpu;
mod gpu_support;
mod kubernetes;
mod mock_gpus;
mod slurm;
mod wasm;
mod web;
mod web_support;
