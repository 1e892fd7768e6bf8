//! Workers started by a user-supplied program: in a cloud, on another batch system or anywhere else.
//!
//! The program is called in three ways:
//!
//! ```text
//! PROGRAM start NAME ARGUMENT…   starts `imgcalc-worker ARGUMENT…` under this name
//! PROGRAM list                   prints a line for each worker: NAME STATE[@TIME] [REASON], where STATE is
//!                                queued, setup, running, ended or preempted; a worker that remains unlisted has ended
//! PROGRAM stop NAME              stops a worker, or withdraws one that is queued
//! ```
//!
//! If `start` gets the variable `IMGCALC_SEND_CREDENTIALS`, that names a folder on this machine, and the last argument is
//! `--credentials=` with that folder. Unless the worker shares this disk, the program must copy the folder and change the argument.
//!
//! A machine is billed in the states `setup` and `running`. TIME is when it began to be, or when it ended if it has, in seconds since 1970.
//!
//! `list` must print nothing else on stdout. `stop` is not called for a worker that has ended, so the program frees its machine.
//! A non-zero exit status means failure, with the reason on stderr. A call that takes longer than 2 minutes fails.

use crate::command::{quoted, run};
use crate::provider::ms_of;
use crate::{ClusterError, Listed, Provider, Worker, WorkerState};
use std::process::Command;
use std::time::{Duration, Instant};

/// A list may be repeated for so many times as long as it took. A slow one probably asks a cloud about every machine.
const REUSE: u32 = 10;

/// Runs workers through a user-supplied program. They keep running when this is dropped.
#[derive(Debug)]
pub(crate) struct Custom {
    /// The program and its first arguments.
    program: Vec<String>,
    /// The latest list, with when it began and ended.
    latest: Option<([Instant; 2], Vec<Listed>)>,
}

impl Custom {
    pub(crate) fn new(program: Vec<String>) -> Custom {
        Custom {
            program,
            latest: None,
        }
    }

    fn call(&self, arguments: &[String]) -> Result<String, ClusterError> {
        run(&mut self.command(arguments), "")
    }

    fn command(&self, arguments: &[String]) -> Command {
        let mut words = self.program.iter();
        let mut command = Command::new(words.next().map_or("", String::as_str));
        command.args(words).args(arguments);
        command
    }

    /// Parses a line of output from `list`.
    fn listed<'a>(&self, line: &'a str) -> Result<Listed, ClusterError> {
        // Columns may be aligned with several spaces.
        let split = |text: &'a str| text.split_once(char::is_whitespace).unwrap_or((text, ""));
        let (name, rest) = split(line.trim());
        let (state, reason) = split(rest.trim_start());
        let reason = reason.trim_start();
        let refusal = || ClusterError::Command {
            command: format!("{} list", self.program.join(" ")),
            reason: format!(
                "the line {line:?} must be a name, then queued, setup, running, ended or preempted, which may end with @ and the \
                 seconds since 1970"
            ),
        };
        let (state, since_ms) = match state.split_once('@') {
            Some((state, seconds)) => (state, Some(ms_of(seconds).ok_or_else(refusal)?)),
            None => (state, None),
        };
        let state = match state {
            "queued" => WorkerState::Queued(reason.into()),
            "setup" => WorkerState::SettingUp(reason.into()),
            "running" => WorkerState::Running,
            "preempted" => WorkerState::Preempted,
            "ended" => WorkerState::Ended(reason.into()),
            _ => return Err(refusal()),
        };
        Ok(Listed {
            name: name.into(),
            state,
            since_ms,
        })
    }
}

/// The arguments that start a worker.
fn start(worker: &Worker) -> Vec<String> {
    let verb = ["start".to_string(), worker.name.clone()];
    verb.into_iter().chain(worker.all_arguments()).collect()
}

impl Provider for Custom {
    fn start(&mut self, worker: &Worker) -> Result<(), ClusterError> {
        let credentials = worker
            .credentials
            .iter()
            .map(|folder| ("IMGCALC_SEND_CREDENTIALS", folder));
        run(self.command(&start(worker)).envs(credentials), "").map(drop)
    }

    fn list(&mut self) -> Result<Vec<Listed>, ClusterError> {
        let listed = self.call(&["list".into()])?;
        let lines = listed.lines().filter(|line| !line.trim().is_empty());
        lines.map(|line| self.listed(line)).collect()
    }

    fn list_within(&mut self, age: Duration) -> Result<Vec<Listed>, ClusterError> {
        let is_fresh = |([began, ended], _): &([Instant; 2], Vec<Listed>)| {
            ended.elapsed() < age.min(REUSE * (*ended - *began))
        };
        let latest = match self.latest.take().filter(is_fresh) {
            Some(latest) => latest,
            None => {
                let began = Instant::now();
                let listed = self.list()?;
                ([began, Instant::now()], listed)
            }
        };
        Ok(self.latest.insert(latest).1.clone())
    }

    fn list_age(&self) -> Option<Duration> {
        self.latest.as_ref().map(|([began, _], _)| began.elapsed())
    }

    fn stop(&mut self, name: &str) -> Result<(), ClusterError> {
        self.call(&["stop".into(), name.into()]).map(drop)
    }

    fn withdraw(&mut self, name: &str) -> Result<(), ClusterError> {
        // If the worker has just started, it hands its task back.
        self.stop(name)
    }

    fn preview(&self, worker: &Worker) -> Result<String, ClusterError> {
        let words = self.program.iter().cloned().chain(start(worker));
        let words: Vec<String> = words.map(|word| quoted(&word)).collect();
        let listed = self.call(&["list".into()])?;
        Ok(format!("{}\nworkers now:\n{listed}", words.join(" ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_may_have_a_time() {
        let custom = Custom::new(vec!["program".into()]);
        let read = |line| custom.listed(line).ok().map(|one| (one.state, one.since_ms));
        let setting_up = WorkerState::SettingUp("apt @ 5".into());
        assert_eq!(read("a  setup apt @ 5"), Some((setting_up, None)));
        assert_eq!(
            read("a running@17.25"),
            Some((WorkerState::Running, Some(17_250)))
        );
        for line in ["a running@", "a running@-1", "a running@noon", "a up@17"] {
            assert_eq!(read(line), None, "{line}");
        }
    }
}
