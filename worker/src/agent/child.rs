//! The runner as the agent sees it: a child process that receives jobs, sends events, and may die at any
//! time.

use crate::hardware::Device;
use crate::runner::protocol::{self, Event, LINE_BYTES_MAX, Request};
use crate::stages::Cadence;
use imgcalc_data::Reach;
use std::collections::VecDeque;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::mpsc;

/// Time allowed for a runner to exit after its stdin is closed.
const END_LIMIT: Duration = Duration::from_secs(2);
/// Longer lines on the runner's stderr are split into pieces of this length.
const LOG_LINE_BYTES_MAX: u64 = 8 << 10;
/// How much is logged of a line that is not an event.
const NONSENSE_BYTES_MAX: usize = 400;
/// The runner blocks when this many of its messages are unread.
const OUTPUT_MAX: usize = 1024;
/// How many of the last stderr lines are searched for the cause of a crash.
const LAST_LINES: usize = 20;

/// How to start runners.
#[derive(Clone, Debug)]
pub(super) struct Recipe {
    /// The program with the `runner` subcommand.
    pub(super) program: PathBuf,
    pub(super) device: Device,
    pub(super) threads: u16,
    pub(super) devices: u16,
    /// The GPUs that runners may use; `None` means all that this process may use.
    pub(super) gpus: Option<String>,
    /// Hardware class of this machine.
    pub(super) hardware: String,
    pub(super) cache: Option<PathBuf>,
    pub(super) cache_bytes_max: u64,
    pub(super) cadence: Cadence,
    pub(super) measure_limit: Duration,
}

impl Recipe {
    /// For a runner that also uses these GPUs of other workers.
    pub(super) fn with_lent(&self, lent_gpus: &[String]) -> Recipe {
        let Some(own) = self.gpus.as_ref().filter(|_| !lent_gpus.is_empty()) else {
            return self.clone();
        };
        let devices = 1 + lent_gpus.len() as u16;
        Recipe {
            devices,
            gpus: Some(format!("{own},{}", lent_gpus.join(","))),
            hardware: imgcalc_shared::profile::hardware_class_devices(self.hardware.clone(), devices),
            ..self.clone()
        }
    }
}

/// A runner, alive or dead. Dropping it kills the process.
#[derive(Debug)]
pub(super) struct Runner {
    pub(super) is_trainer: bool,
    child: Child,
    /// Lines for its stdin, which is closed when this is dropped. A hung runner may not be reading them.
    stdin: mpsc::UnboundedSender<Vec<u8>>,
    output: mpsc::Receiver<RunnerOutput>,
    last_lines: VecDeque<String>,
}

/// Output of a runner.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "it is moved only once")]
pub(super) enum RunnerOutput {
    Event(Event),
    /// A line on stderr.
    Line(String),
    /// A line on stdout that is not an event.
    Nonsense(String),
}

/// How a runner exited.
#[derive(Clone, Debug)]
pub(super) struct Death {
    /// For example `exit status: 1` or `signal: 9 (SIGKILL)`.
    pub(super) how: String,
    /// Whether the last lines report a failed allocation.
    pub(super) out_of_memory: bool,
    /// The last line, if the runner exited on its own. That happens only when it cannot start.
    pub(super) reason: Option<String>,
}

impl Death {
    /// For the other jobs of a runner in which one did not stop.
    pub(super) fn killed() -> Death {
        Death {
            how: "killed, because another of its jobs did not stop".into(),
            out_of_memory: false,
            reason: None,
        }
    }
}

impl Runner {
    pub(super) fn spawn(recipe: &Recipe, base: &str, is_trainer: bool) -> io::Result<Runner> {
        let threads = recipe.threads.to_string();
        let seconds = |duration: Duration| duration.as_secs_f64().to_string();
        let cache = recipe
            .cache
            .iter()
            .flat_map(|folder| ["--cache".as_ref(), folder.as_os_str()]);
        let reach = Reach::enforced().into_iter().flat_map(Reach::urls);
        let mut child = Command::new(&recipe.program)
            .arg("runner")
            .args((!is_trainer).then_some("--without-trainer"))
            .args(cache)
            .args(reach.map(|url| format!("--reach={url}")))
            .args(["--cache-bytes-max", &recipe.cache_bytes_max.to_string()])
            .args(["--threads", &threads, "--base", base])
            .args(["--devices", &recipe.devices.to_string()])
            .args(["--device", recipe.device.name()])
            .args(["--hardware", &recipe.hardware])
            .args(["--checkpoint-seconds-min", &seconds(recipe.cadence.min)])
            .args(["--checkpoint-seconds-max", &seconds(recipe.cadence.max)])
            .args(["--measure-seconds", &seconds(recipe.measure_limit)])
            // Idle threads that spin would take cores from other workers.
            .env("OMP_WAIT_POLICY", "PASSIVE")
            // Without this, cuBLAS has no deterministic algorithms, which a training may request.
            .env("CUBLAS_WORKSPACE_CONFIG", ":4096:8")
            // By default, the streams of trainings that run side by side would share eight queues, and wait for each other.
            .env("CUDA_DEVICE_MAX_CONNECTIONS", "32")
            .env("OMP_NUM_THREADS", &threads)
            .envs(imgcalc_program::KEEP_MEMORY)
            .env("RAYON_NUM_THREADS", &threads)
            // NCCL would print its diagnostics to stdout, which carries the events.
            .env(
                "NCCL_DEBUG_FILE",
                std::env::var_os("NCCL_DEBUG_FILE").unwrap_or("/dev/stderr".into()),
            )
            .envs(recipe.gpus.iter().map(|gpus| (crate::gpus::VISIBLE, gpus)))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            // Ctrl-C in a terminal must reach only the agent, which then stops the runner cleanly.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()?;
        let missing = || io::Error::other("a pipe to the runner is missing");
        let (stdin, lines) = mpsc::unbounded_channel();
        tokio::spawn(write_lines(child.stdin.take().ok_or_else(missing)?, lines));
        let stdout = child.stdout.take().ok_or_else(missing)?;
        let stderr = child.stderr.take().ok_or_else(missing)?;
        let (sender, output) = mpsc::channel(OUTPUT_MAX);
        tokio::spawn(read_events(stdout, sender.clone()));
        tokio::spawn(read_log(stderr, sender));
        Ok(Runner {
            is_trainer,
            child,
            stdin,
            output,
            last_lines: VecDeque::new(),
        })
    }

    /// Sends a request. A dead runner is not an error here: [`Runner::next`] reports it.
    pub(super) fn send(&self, request: &Request) {
        let mut line = Vec::new();
        if protocol::write_line(&mut line, request).is_ok() {
            let _ = self.stdin.send(line);
        }
    }

    /// The next output, or `None` when the runner is gone. Safe to cancel.
    pub(super) async fn next(&mut self) -> Option<RunnerOutput> {
        let output = self.output.recv().await;
        if let Some(RunnerOutput::Line(line)) = &output {
            if self.last_lines.len() == LAST_LINES {
                self.last_lines.pop_front();
            }
            self.last_lines.push_back(line.clone());
            let _ = writeln!(io::stderr(), "{line}");
        }
        output
    }

    pub(super) fn is_alive(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    /// Shuts down the runner, by force if necessary, and waits until it is gone: its memory must be free before
    /// another runner starts.
    pub(super) async fn end(self) {
        let Runner {
            mut child,
            stdin,
            output,
            ..
        } = self;
        drop((stdin, output));
        if tokio::time::timeout(END_LIMIT, child.wait()).await.is_err() {
            kill(&mut child).await;
        }
    }

    pub(super) async fn kill(mut self) {
        kill(&mut self.child).await;
    }

    /// Finds out how a runner that closed its stdout exited.
    pub(super) async fn autopsy(mut self) -> Death {
        let status = match tokio::time::timeout(END_LIMIT, self.child.wait()).await {
            Ok(status) => status,
            Err(_) => {
                kill(&mut self.child).await;
                self.child.wait().await
            }
        };
        let allocation = |line: &String| line.starts_with("memory allocation of ");
        let exited = matches!(&status, Ok(status) if status.code().is_some());
        Death {
            reason: exited.then(|| self.last_lines.back().cloned().unwrap_or_default()),
            how: status.map_or_else(|error| error.to_string(), |status: ExitStatus| status.to_string()),
            out_of_memory: self.last_lines.iter().any(allocation),
        }
    }
}

async fn kill(child: &mut Child) {
    if let Err(error) = child.kill().await {
        tracing::warn!("cannot kill the runner: {error}");
    }
}

async fn write_lines(mut stdin: ChildStdin, mut lines: mpsc::UnboundedReceiver<Vec<u8>>) {
    while let Some(line) = lines.recv().await {
        let _ = stdin.write_all(&line).await;
        let _ = stdin.flush().await;
    }
}

async fn read_events(stdout: impl AsyncRead + Unpin, sender: mpsc::Sender<RunnerOutput>) {
    let mut reader = BufReader::new(stdout);
    let mut line = Vec::new();
    loop {
        line.clear();
        let read = (&mut reader)
            .take(LINE_BYTES_MAX as u64 + 1)
            .read_until(b'\n', &mut line)
            .await;
        if read.is_err() || line.is_empty() {
            return;
        }
        let ends = line.pop() == Some(b'\n');
        let output = match protocol::parse_line(&line) {
            Ok(event) => RunnerOutput::Event(event),
            Err(error) => {
                let start = &line[..line.len().min(NONSENSE_BYTES_MAX)];
                RunnerOutput::Nonsense(format!("{error}: {}", imgcalc_program::printable(start)))
            }
        };
        // A line without a line break is either too long or the last output of a dying runner.
        if !ends || sender.send(output).await.is_err() {
            return;
        }
    }
}

async fn read_log(stderr: impl AsyncRead + Unpin, sender: mpsc::Sender<RunnerOutput>) {
    let mut reader = BufReader::new(stderr);
    let mut line = Vec::new();
    loop {
        line.clear();
        let read = (&mut reader)
            .take(LOG_LINE_BYTES_MAX)
            .read_until(b'\n', &mut line)
            .await;
        if read.is_err() || line.is_empty() {
            return;
        }
        let text = String::from_utf8_lossy(&line).trim_end().to_string();
        if sender.send(RunnerOutput::Line(text)).await.is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn last_of(script: &str) -> (Vec<String>, Death) {
        let folder = tempfile::tempdir().unwrap();
        let program = folder.path().join("runner.sh");
        // Written by another process. Otherwise, a child that another test starts at the same time could
        // inherit the open file, and a file that is open for writing cannot be executed.
        let write = std::process::Command::new("sh")
            .args(["-c", r#"printf '#!/bin/sh\n%s\n' "$1" > "$0" && chmod 755 "$0""#])
            .args([program.as_os_str(), script.as_ref()])
            .status();
        assert!(write.unwrap().success());
        let recipe = Recipe {
            program,
            device: Device::Cpu,
            threads: 1,
            devices: 1,
            gpus: None,
            hardware: "test".into(),
            cache: None,
            cache_bytes_max: 1 << 30,
            cadence: Cadence {
                min: Duration::ZERO,
                max: Duration::ZERO,
            },
            measure_limit: Duration::ZERO,
        };
        let mut runner = Runner::spawn(&recipe, "memory://", false).unwrap();
        let mut output = Vec::new();
        while let Some(next) = runner.next().await {
            output.push(format!("{next:?}"));
        }
        (output, runner.autopsy().await)
    }

    #[tokio::test]
    async fn a_death_is_reported_with_its_signal_and_a_failed_allocation_is_recognised() {
        let (output, death) = last_of("echo 'memory allocation of 99 bytes failed' >&2; kill -ABRT $$").await;
        assert_eq!(output, [r#"Line("memory allocation of 99 bytes failed")"#]);
        assert!(
            death.out_of_memory && death.how.contains("signal: 6"),
            "{death:?}"
        );
        assert_eq!(death.reason, None);
        let (_, death) = last_of("echo 'no cache' >&2; exit 3").await;
        assert!(!death.out_of_memory && death.how == "exit status: 3", "{death:?}");
        assert_eq!(death.reason.unwrap(), "no cache");
    }

    #[tokio::test]
    async fn a_line_that_is_not_an_event_does_not_hide_the_next() {
        let (output, _) =
            last_of(r#"echo hello; echo '{"failed":{"class":"storage","message":"full"}}'"#).await;
        assert!(
            output[0].starts_with("Nonsense")
                && output[0].contains("hello")
                && output[1].starts_with("Event(Failed"),
            "{output:?}"
        );
    }
}
