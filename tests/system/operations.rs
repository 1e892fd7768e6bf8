//! Upgrades, copies, backups, moves and replaced disks lose nothing.

mod copies;
mod disks;
mod upgrades;

use imgcalc_tests::programs;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;
use std::path::PathBuf;
use std::process::Command;

/// A sandbox with a dataset and `spec.toml`.
fn prepared() -> Sandbox {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 200);
    sandbox.spec("spec.toml", &Spec::smallest());
    sandbox
}

/// A sandbox whose data directory `data` holds the finished build `tiny`.
fn finished() -> Sandbox {
    let sandbox = prepared();
    sandbox.built("data", "spec.toml", &[]);
    sandbox
}

fn weights(sandbox: &Sandbox, base: &str) -> Vec<PathBuf> {
    let mut all = sandbox.objects(base, "tasks/", ".safetensors");
    all.retain(|file| file.to_string_lossy().contains("/weights-"));
    all
}

/// Copies a folder as an operator would.
fn copy(sandbox: &Sandbox, from: &str, to: &str) {
    programs::run(&mut sandbox.marked(Command::new("cp"), &["-a", from, to])).ok();
}
