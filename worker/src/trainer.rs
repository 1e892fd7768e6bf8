//! Finds and starts `imgcalc-trainer`, the only program that links libtorch.

use crate::hardware::Device;
use anyhow::{Context, anyhow, bail, ensure};
use std::io;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

pub const NAME: &str = "imgcalc-trainer";
/// The subcommands that the worker leaves to the trainer.
pub const VERBS: [&str; 8] = [
    "add-net",
    "add-weights",
    "doctor",
    "export-model",
    "pace",
    "package",
    "run-trainer-tasks",
    "trial",
];

const PROGRAM_VARIABLE: &str = "IMGCALC_TRAINER";
/// Tells a trainer the version of the worker that has started it.
const VERSION_VARIABLE: &str = "IMGCALC_WORKER_VERSION";
/// The exit status of a program whose libraries are missing, or lack a symbol.
const UNLOADABLE: i32 = 127;

/// The program of this name next to the running one, or else in PATH.
pub fn sibling(name: &str) -> PathBuf {
    let beside = std::env::current_exe().map(|this| this.with_file_name(name));
    beside
        .ok()
        .filter(|program| program.is_file())
        .unwrap_or(name.into())
}

fn program() -> PathBuf {
    let named = std::env::var_os(PROGRAM_VARIABLE).filter(|file| !file.is_empty());
    named.map_or_else(|| sibling(NAME), PathBuf::from)
}

fn command(version: &str) -> Command {
    let mut command = Command::new(program());
    command.env(VERSION_VARIABLE, version);
    command
}

fn cannot_start(error: io::Error) -> anyhow::Error {
    anyhow!(
        "training or running a net needs the trainer, but {} cannot be started: {error}. Install {NAME} next to imgcalc-worker or in \
         PATH, or set {PROGRAM_VARIABLE} to its path",
        program().display()
    )
}

/// Becomes the trainer of this version, with the same arguments. Returns only if that fails.
pub fn exec(version: &str) -> anyhow::Error {
    cannot_start(command(version).args(std::env::args_os().skip(1)).exec())
}

/// Fails in a trainer that a worker of another version has started. Its results would be stored as those of that version.
pub fn check_version(own: &str) -> anyhow::Result<()> {
    match std::env::var(VERSION_VARIABLE) {
        Ok(worker) if worker != own => bail!(
            "{NAME} has version {own}, but imgcalc-worker has {worker}. Install both from one release, and check {PROGRAM_VARIABLE}"
        ),
        _ => Ok(()),
    }
}

/// Fails if the trainer cannot compute on the GPU. A machine without a trainer or without libtorch passes, because it can
/// still run models.
pub fn try_gpu(version: &str, device: Device) -> anyhow::Result<()> {
    let output = match command(version)
        .args(["try-gpu", "--device", device.name()])
        .output()
    {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Ok(output) if output.status.code() == Some(UNLOADABLE) => return Ok(()),
        started => started.map_err(cannot_start)?,
    };
    let said = String::from_utf8_lossy(&output.stderr);
    let reason = said
        .lines()
        .last()
        .unwrap_or("no output")
        .trim_start_matches("error: ");
    ensure!(
        output.status.success(),
        "the trial on the GPU failed ({}): {reason}",
        output.status
    );
    let refusal: Option<String> = serde_json::from_slice(&output.stdout)
        .with_context(|| format!("the output of {NAME} cannot be parsed"))?;
    refusal.map_or(Ok(()), |why| Err(anyhow!(why)))
}
