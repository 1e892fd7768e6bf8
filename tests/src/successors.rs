//! Workers whose successors have another hardware class, as on a cluster with several kinds of machine.

use crate::images::{jpeg, shard};
use crate::processes::{self, Role, within};
use crate::programs::{self, PATIENCE, Running};
use crate::root;
use crate::sandbox::{Sandbox, files};
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

/// While a file of this name exists, a new worker has two threads instead of one.
const OTHER: &str = "other-class";
const IMAGES: u32 = 6000;

/// Writes a program in the place of `imgcalc-worker`, and returns its path.
///
/// # Panics
/// If it cannot be written.
pub fn install(sandbox: &Sandbox) -> PathBuf {
    let [worker, other] = [programs::program("imgcalc-worker"), sandbox.path(OTHER)]
        .map(|path| format!("'{}'", path.display()));
    let script = format!(
        "#!/bin/bash\n[[ -e {other} && $3 == --threads ]] && set -- \"${{@:1:3}}\" 2 \"${{@:5}}\"\nexec {worker} \"$@\"\n"
    );
    let path = sandbox.path("bin/imgcalc-worker");
    std::fs::create_dir_all(sandbox.path("bin")).expect("a folder");
    std::fs::write(&path, script).expect("the program is written");
    std::fs::set_permissions(&path, Permissions::from_mode(0o755)).expect("its mode");
    path
}

/// Gives the next workers the other one of the two classes.
///
/// # Panics
/// If the sandbox cannot be written.
pub fn change_class(sandbox: &Sandbox) {
    let path = sandbox.path(OTHER);
    std::fs::remove_file(&path)
        .or_else(|_| std::fs::write(&path, ""))
        .expect("the class is changed");
}

/// Kills all workers.
///
/// # Panics
/// If there is none.
pub fn kill(sandbox: &Sandbox) {
    let mut workers = sandbox.processes();
    workers.retain(|process| process.role == Role::Worker);
    assert!(!workers.is_empty());
    workers.into_iter().for_each(processes::kill);
}

/// Runs `predict --faster` on the file `pools.toml`, and kills its first worker. `logs` gives what the workers have printed.
///
/// # Panics
/// Unless a worker of the other class completes the table.
pub fn predict(sandbox: &Sandbox, start: impl Fn(&mut Command) -> Running, logs: impl Fn() -> String) {
    let archive = root()
        .join("tests/releases/2a150bc2/faster.tar.gz")
        .display()
        .to_string();
    programs::run(&mut sandbox.marked(Command::new("tar"), &["-xf", &archive, "classifier.onnx"])).ok();
    let pictures: Vec<Vec<u8>> = (0..50).map(jpeg).collect();
    shard(
        &sandbox.path("many/all.tar"),
        (0..IMAGES).map(|key| (key, 0, pictures[key as usize % 50].clone())),
    );
    let predict = [
        "predict",
        "many",
        "--model=classifier.onnx",
        "--mean=0.485,0.456,0.406",
        "--std=0.229,0.224,0.225",
        "--json",
    ];
    let running =
        start(
            sandbox
                .command(&predict)
                .args(["--faster", "--out=table/pools.csv", "--pools=pools.toml"]),
        );
    let notes = sandbox.path("table/.pools.csv.imgcalc/answers");
    assert!(
        within(PATIENCE, || notes.exists() && !files(&notes).is_empty()),
        "{}\n{}",
        running.stderr(),
        logs()
    );
    change_class(sandbox);
    kill(sandbox);
    let summary = running.finish(PATIENCE).json();
    let printed = logs();
    assert!(printed.contains("-t1") && printed.contains("-t2"), "{printed}");
    let here = programs::run(sandbox.command(&predict).arg("--out=here.csv")).json();
    assert!(
        summary["rows"] == IMAGES && summary["errors"] == 0 && summary["classes"] == here["classes"],
        "{summary}"
    );
    sandbox.assert_nothing_runs("the command");
}
