//! Runs the programs that control a cluster, such as `sbatch` and `kubectl`.

use crate::ClusterError;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

/// A program that runs for longer than this is killed.
const LIMIT: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(10);

/// Runs a program with this input and returns its output. Warnings on stderr are ignored if it succeeds.
pub(crate) fn run(command: &mut Command, input: &str) -> Result<String, ClusterError> {
    run_fully(command, input).map(|(output, _)| output)
}

/// Like [`run`], but also returns what the program wrote to stderr.
pub(crate) fn run_fully(command: &mut Command, input: &str) -> Result<(String, String), ClusterError> {
    let name = command.get_program().to_string_lossy().into_owned();
    let failed = |reason: String| ClusterError::Command {
        command: name.clone(),
        reason,
    };
    let (status, output, error) = finish(command, input).map_err(|error| failed(error.to_string()))?;
    match status {
        Some(status) if status.success() => Ok((output, error)),
        Some(status) => Err(failed(format!("{status}: {}", error.trim()))),
        None => Err(failed(format!("timed out after {} s", LIMIT.as_secs()))),
    }
}

/// Runs a program and returns its exit status, its output and its error output. The status is `None` if it was killed after
/// [`LIMIT`].
fn finish(command: &mut Command, input: &str) -> io::Result<(Option<ExitStatus>, String, String)> {
    // These are files, because a process that the program leaves behind may keep pipes open for hours.
    let (mut stdin, stdout, stderr) = (
        tempfile::tempfile()?,
        tempfile::tempfile()?,
        tempfile::tempfile()?,
    );
    stdin.write_all(input.as_bytes())?;
    stdin.rewind()?;
    command.stdin(stdin);
    command.stdout(stdout.try_clone()?).stderr(stderr.try_clone()?);
    let mut child = command.spawn()?;
    let end = Instant::now() + LIMIT;
    let status = loop {
        match child.try_wait()? {
            None if Instant::now() < end => std::thread::sleep(POLL),
            None => {
                child.kill()?;
                child.wait()?;
                break None;
            }
            status => break status,
        }
    };
    Ok((status, text(stdout)?, text(stderr)?))
}

fn text(mut file: File) -> io::Result<String> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Quotes a string, if necessary, so that a shell reads it as one argument.
pub fn quoted(text: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "/._-+,:@%=".contains(c);
    match !text.is_empty() && text.chars().all(is_plain) {
        true => text.to_string(),
        false => format!("'{}'", text.replace('\'', "'\\''")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_fails_or_is_missing_is_named() {
        let error = |program: &str| run(&mut Command::new(program), "").unwrap_err().to_string();
        assert!(error("/nowhere/sbatch").starts_with("`/nowhere/sbatch` failed"));
        assert!(error("false").contains("exit status: 1"));
    }

    #[test]
    fn a_process_that_a_program_leaves_behind_is_not_waited_for() {
        let shell = |script: &str| run(Command::new("sh").args(["-c", script]), "");
        let process = shell("sleep 60 & echo $!").unwrap();
        // Killing it succeeds only if it is still running.
        shell(&format!("kill {process}")).unwrap();
    }

    #[test]
    fn arguments_are_quoted_if_a_shell_would_change_them() {
        for (text, shown) in [
            ("/data/ü-1.0", "/data/ü-1.0"),
            ("/C# work", "'/C# work'"),
            ("/it's", "'/it'\\''s'"),
            ("", "''"),
        ] {
            assert_eq!(quoted(text), shown);
        }
    }
}
