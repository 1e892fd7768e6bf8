//! The GPUs of this machine that can run models.

use imgcalc_program::{note, printable};
use serde::Deserialize;
use std::path::Path;
use std::process::{Command, Stdio};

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

/// Empty unless models can use at least one GPU. Workers then say for themselves what is wrong.
pub(crate) fn trials() -> Vec<Trial> {
    let ask = || {
        let output = trial_command(&imgcalc_cluster::find_program().ok()?)
            .output()
            .ok()?;
        serde_json::from_slice::<Vec<Trial>>(&output.stdout).ok()
    };
    let has_usable = |trials: &Vec<Trial>| trials.iter().any(|trial| trial.failure.is_none());
    ask().filter(has_usable).unwrap_or_default()
}

/// Names the GPUs that models cannot use, and returns the environment variable that hides them. `None` if there are none.
pub(crate) fn leave_out_bad() -> Option<(String, String)> {
    let trials = trials();
    let mut usable = Vec::new();
    for Trial { gpu, failure } in &trials {
        match failure {
            Some(why) => note!("warning: GPU {} is left out: {}", printable(gpu), printable(why)),
            None => usable.push(gpu.as_str()),
        }
    }
    (usable.len() < trials.len()).then(|| ("CUDA_VISIBLE_DEVICES".into(), usable.join(",")))
}
