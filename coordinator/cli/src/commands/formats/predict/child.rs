//! A worker process that runs nets for this command. It reads a task from each line, and writes its events as lines of JSON.

use super::device::Device;
use super::signals::Signals;
use crate::run::worker_program::DEVICE;
use crate::show::output::Exit;
use anyhow::{Context, bail};
use imgcalc_shared::attempt::Progress;
use imgcalc_shared::task::{Failure, FailureClass, Outcome, Task};
use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Split};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

/// Time that a process gets to save its work and to end, before it is killed.
const TIME_TO_END: Duration = Duration::from_secs(5);
/// The exit status of a Rust program that has panicked.
const PANICKED: i32 = 101;
/// The environment variable that lists the GPUs of a process.
const VISIBLE: &str = "CUDA_VISIBLE_DEVICES";

pub(super) struct WorkerProcess {
    program: PathBuf,
    child: Child,
    tasks: ChildStdin,
    events: Split<BufReader<ChildStdout>>,
}

/// The process was ended by a signal or a panic.
#[derive(Debug, thiserror::Error)]
#[error("the worker process has crashed ({0})")]
pub(super) struct Crash(ExitStatus);

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Event {
    Progress(Progress),
    Done { outcome: Box<Outcome> },
    Failed(Failure),
}

impl WorkerProcess {
    pub(super) fn for_answers(device: &Device) -> anyhow::Result<WorkerProcess> {
        let gpus = device.gpus().into_iter().map(|number| format!("--gpu={number}"));
        WorkerProcess::start(device, |command| command.arg("run-tasks").args(gpus))
    }

    pub(super) fn for_training(device: &Device) -> anyhow::Result<WorkerProcess> {
        // A training takes the first GPU that it sees.
        let first = device.gpus().first().map(|&number| match std::env::var(VISIBLE) {
            Ok(visible) => visible.split(',').nth(number.into()).unwrap_or_default().into(),
            Err(_) => number.to_string(),
        });
        WorkerProcess::start(device, |command| {
            command
                .arg("run-trainer-tasks")
                .envs(first.map(|gpu| (VISIBLE, gpu)))
        })
    }

    /// The process is killed when the calling thread ends.
    fn start(
        device: &Device,
        set_up: impl FnOnce(&mut Command) -> &mut Command,
    ) -> anyhow::Result<WorkerProcess> {
        let program = imgcalc_cluster::find_program()?;
        let mut child = set_up(&mut Command::new(&program))
            .env(DEVICE, device.kind())
            .envs(imgcalc_program::KEEP_MEMORY)
            .env("OMP_WAIT_POLICY", "PASSIVE")
            .env("RUST_LOG", std::env::var("RUST_LOG").unwrap_or("warn".into()))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .with_context(|| format!("cannot start {}", program.display()))?;
        Ok(WorkerProcess {
            tasks: child.stdin.take().expect("stdin is piped"),
            events: BufReader::new(child.stdout.take().expect("stdout is piped")).split(b'\n'),
            program,
            child,
        })
    }

    /// Runs one task. After an error, the process takes no other.
    pub(super) async fn run(
        &mut self,
        task: &Task,
        signals: &Signals,
        mut on_progress: impl FnMut(Progress),
    ) -> anyhow::Result<Outcome> {
        let line = serde_json::to_string(task)? + "\n";
        // If the process has ended, its status says why.
        let _ = self.tasks.write_all(line.as_bytes()).await;
        tokio::select! {
            biased;
            () = signals.wait() => {}
            outcome = self.outcome(&mut on_progress) => return outcome,
        }
        if let Some(id) = self.child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            let _ = kill_process(id, Signal::TERM);
        }
        let _ = timeout(TIME_TO_END, self.outcome(&mut on_progress)).await;
        let _ = self.child.kill().await;
        bail!(Exit::INTERRUPTED)
    }

    pub(super) async fn end(mut self) {
        drop(self.tasks);
        let _ = timeout(TIME_TO_END, self.child.wait()).await;
    }

    async fn outcome(&mut self, on_progress: &mut impl FnMut(Progress)) -> anyhow::Result<Outcome> {
        while let Some(line) = self.events.next_segment().await? {
            match serde_json::from_slice(&line) {
                Ok(Event::Progress(progress)) => on_progress(progress),
                Ok(Event::Done { outcome }) => return Ok(*outcome),
                Ok(Event::Failed(failure)) if failure.class == FailureClass::Preempted => {
                    bail!(Exit::INTERRUPTED)
                }
                Ok(Event::Failed(failure)) => bail!("{}", failure.message),
                // A training has further events, and a native library may print.
                Err(_) => {}
            }
        }
        let status = self.child.wait().await?;
        if matches!(status.code(), None | Some(PANICKED)) {
            bail!(Crash(status));
        }
        bail!("{} has failed ({status})", self.program.display())
    }
}
