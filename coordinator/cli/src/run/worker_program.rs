//! Starts `imgcalc-worker` for work that needs ONNX Runtime, Python or the trainer.

use crate::show::output::Exit;
use anyhow::{Context, bail};
use imgcalc_planning::build::Build;
use imgcalc_planning::plan::Prices;
use serde::de::DeserializeOwned;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Stdio;
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

/// The environment variable with the default of `--device`.
pub(crate) const DEVICE: &str = "IMGCALC_DEVICE";

/// Runs a subcommand of `imgcalc-worker` on a file and returns its JSON output. Its stderr is shown as it
/// arrives. If it fails, this program exits with the same status. SIGINT and SIGTERM stop both programs.
pub(crate) fn ask<T: DeserializeOwned>(
    verb: &str,
    options: impl IntoIterator<Item = (&'static str, String)>,
    file: &Path,
) -> anyhow::Result<T> {
    ask_with(Stdio::inherit(), verb, options, file)
}

/// Like [`ask`]. If `stderr` is a pipe, a failure is an ordinary error with the program's reason.
pub(crate) fn ask_with<T: DeserializeOwned>(
    stderr: Stdio,
    verb: &str,
    options: impl IntoIterator<Item = (&'static str, String)>,
    file: &Path,
) -> anyhow::Result<T> {
    let options = options
        .into_iter()
        .map(|(name, value)| format!("--{name}={value}"));
    tokio::runtime::Handle::current().block_on(async {
        let (mut interrupt, mut terminate) =
            (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
        let program = imgcalc_cluster::find_program()?;
        // Only `imgcalc predict` takes a list of GPUs.
        let lists_gpus = std::env::var(DEVICE).is_ok_and(|device| device.starts_with("cuda:"));
        let child = Command::new(&program)
            .arg(verb)
            .args(options)
            .arg("--")
            .arg(file)
            .envs(imgcalc_program::KEEP_MEMORY)
            .envs(lists_gpus.then_some((DEVICE, "cuda")))
            // As in a worker's tasks. On a busy machine, threads that spin make small steps many times slower.
            .env("OMP_WAIT_POLICY", "PASSIVE")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(stderr)
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("cannot start {}", program.display()))?;
        let report = async {
            loop {
                tokio::time::sleep(crate::show::watch::LINE_EVERY).await;
                imgcalc_program::note!("still {}", activity(verb));
            }
        };
        let output = tokio::select! {
            never = report => never,
            output = child.wait_with_output() => output?,
            _ = interrupt.recv() => bail!(Exit::INTERRUPTED),
            _ = terminate.recv() => bail!(Exit(143)),
        };
        match (output.status.code(), output.status.signal()) {
            (Some(0), _) => serde_json::from_slice(&output.stdout).with_context(|| {
                format!(
                    "the output of {} cannot be parsed; is it a different version?",
                    program.display()
                )
            }),
            (Some(1..128), _) if !output.stderr.is_empty() => {
                let said = String::from_utf8_lossy(&output.stderr);
                let reason = said.split_once("error: ").map_or(&*said, |(_, reason)| reason);
                bail!("{}", reason.trim())
            }
            // The worker program has already reported the reason.
            (Some(status), _) => bail!(Exit(status as u8)),
            // Ctrl-C reaches both programs.
            (None, Some(2)) => bail!(Exit::INTERRUPTED),
            (None, _) => bail!("{} was terminated: {}", program.display(), output.status),
        }
    })
}

/// Times a few training steps of a build's net, with the threads of one worker.
pub(crate) fn time_net(stderr: Stdio, build: &Build) -> anyhow::Result<Prices> {
    let options = [
        ("height", build.size.height.to_string()),
        ("width", build.size.width.to_string()),
        ("channels", build.channels.to_string()),
        ("classes", build.classes.max(2).to_string()),
        ("threads", build.threads.to_string()),
        ("base", build.base.clone()),
    ];
    let seconds = ask_with(
        stderr,
        "pace",
        options,
        Path::new(&serde_json::to_string(&build.net)?),
    )?;
    let mut prices = Prices::default();
    prices.note_step(build, &build.net, build.pixel_shape(), seconds);
    Ok(prices)
}

fn activity(verb: &str) -> &'static str {
    match verb {
        "add-model" => "loading and checking the model",
        "add-net" => "loading the net, and checking which image sizes it takes",
        "add-weights" => "getting the weights",
        "pace" => "timing the net",
        "quantise" => "converting the net to int8",
        "drop-in" | "export" | "export-model" | "package" => "writing the ONNX file",
        _ => "working",
    }
}
