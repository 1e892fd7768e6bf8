//! Runs a program that prints credentials.

use super::reason::short;
use super::settings::Setting;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::Command;

/// The programs of the clouds take seconds to start, and then ask a service.
const RUN_MAX: Duration = Duration::from_secs(60);
/// Credentials take a few kilobytes.
const OUTPUT_BYTES_MAX: u64 = 1 << 20;
const POLL: Duration = Duration::from_millis(5);

#[derive(Clone)]
pub(super) struct Program {
    /// A line for the shell. It may contain a secret, so it is never shown.
    pub command: String,
    /// Added to the environment of this process.
    pub variables: Vec<Setting>,
}

impl Program {
    /// Returns what the program prints. An error quotes its last complaint, and never its output.
    pub(super) async fn run(&self) -> Result<Vec<u8>, String> {
        let run = async {
            let mut child = Command::new("/bin/sh")
                .args(["-c", &self.command])
                .envs(self.variables.iter().cloned())
                .stdin(Stdio::null())
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .kill_on_drop(true)
                .spawn()?;
            let (output, errors) = tokio::try_join!(all(child.stdout.take()), all(child.stderr.take()))?;
            // `wait` may rely on a pipe for signals, which a forked Python process shares with its parent.
            loop {
                match child.try_wait()? {
                    Some(status) => return std::io::Result::Ok((status, output, errors)),
                    None => tokio::time::sleep(POLL).await,
                }
            }
        };
        let (status, output, errors) = tokio::time::timeout(RUN_MAX, run)
            .await
            .map_err(|_| format!("its program did not finish in {} s", RUN_MAX.as_secs()))?
            .map_err(|error| format!("its program cannot be run: {error}"))?;
        if status.success() {
            return Ok(output);
        }
        let errors = String::from_utf8_lossy(&errors);
        let complaint = errors.trim().lines().last().unwrap_or("it gave no reason");
        Err(format!("its program failed ({status}): {}", short(complaint)))
    }
}

async fn all(pipe: Option<impl AsyncRead + Unpin>) -> std::io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe {
        pipe.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes).await?;
    }
    Ok(bytes)
}
