//! The GPUs of this machine that can run models.

use imgcalc_program::{note, printable};
use serde::Deserialize;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::LazyLock;

/// The result of a tiny model on one GPU.
#[derive(Debug, Deserialize)]
pub(crate) struct Trial {
    /// What selects the GPU in `CUDA_VISIBLE_DEVICES`.
    pub(crate) gpu: String,
    pub(crate) failure: Option<String>,
}

/// Makes the worker program print a [`Trial`] for each GPU, as a JSON list.
pub(crate) fn trial_command(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.arg("try-gpus").stdin(Stdio::null());
    command
}

/// One for each GPU that this process was given.
fn all_trials() -> &'static [Trial] {
    static TRIALS: LazyLock<Vec<Trial>> = LazyLock::new(|| {
        let ask = || {
            let output = trial_command(&imgcalc_cluster::find_program().ok()?)
                .output()
                .ok()?;
            serde_json::from_slice(&output.stdout).ok()
        };
        ask().unwrap_or_default()
    });
    &TRIALS
}

/// Empty unless models can use at least one GPU. Workers then say for themselves what is wrong.
pub(crate) fn trials() -> &'static [Trial] {
    let all = all_trials();
    if all.iter().any(|trial| trial.failure.is_none()) {
        all
    } else {
        &[]
    }
}

/// The number of GPUs that are not left out. Training needs no ONNX Runtime, so all count if that can use none.
pub(crate) fn count() -> u16 {
    let left_out = trials().iter().filter(|trial| trial.failure.is_some());
    (all_trials().len() - left_out.count()) as u16
}

/// Names the GPUs that models cannot use, and returns the environment variable that hides them. `None` if there are none.
pub(crate) fn leave_out_bad() -> Option<(String, String)> {
    let trials = trials();
    let mut usable = Vec::new();
    for Trial { gpu, failure } in trials {
        match failure {
            Some(why) => note!("warning: GPU {} is left out: {}", printable(gpu), printable(why)),
            None => usable.push(gpu.as_str()),
        }
    }
    (usable.len() < trials.len()).then(|| ("CUDA_VISIBLE_DEVICES".into(), usable.join(",")))
}
