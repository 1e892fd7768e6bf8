//! This user's jobs, as `squeue` lists them.
//!
//! Every call of `squeue` holds up the controller that all users of a cluster share. The pools of a process therefore share
//! its answers, failures included.

use super::site::Site;
use crate::command::run;
use crate::provider::ms_of;
use crate::{ClusterError, Listed, WorkerState};
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The last answer from each site.
static ANSWERS: Mutex<Vec<Answer>> = Mutex::new(Vec::new());

struct Answer {
    site: Site,
    received: Instant,
    /// The jobs, or why `squeue` failed.
    jobs: Result<Vec<Job>, String>,
}

#[derive(Clone)]
pub(super) struct Job {
    pub(super) name: String,
    pub(super) state: String,
    reason: String,
    /// In milliseconds since 1970. Until they have come, Slurm gives the times that it expects.
    start_ms: Option<u64>,
    end_ms: Option<u64>,
}

/// The jobs at a site, and when Slurm listed them. Asks Slurm unless its last answer is younger than `age`.
pub(super) fn jobs(site: &Site, age: Duration) -> Result<(Vec<Job>, Instant), ClusterError> {
    let mut answers = ANSWERS.lock().unwrap_or_else(PoisonError::into_inner);
    answers.retain(|answer| answer.site != *site || answer.received.elapsed() < age);
    let known = answers.iter().position(|answer| answer.site == *site);
    let at = known.unwrap_or_else(|| {
        answers.push(ask(site));
        answers.len() - 1
    });
    let jobs = answers[at].jobs.clone().map_err(|reason| ClusterError::Command {
        command: "squeue".into(),
        reason,
    })?;
    Ok((jobs, answers[at].received))
}

fn ask(site: &Site) -> Answer {
    let mut command = site.for_own_jobs("squeue");
    // Without `--all`, even a user's own jobs in hidden partitions are left out. Finished jobs stay listed for a few minutes.
    command.args(["--all", "--noheader", "--states=all", "--format=%j|%T|%r|%S|%e"]);
    command.env("SLURM_TIME_FORMAT", "%s");
    let jobs = match run(&mut command, "") {
        Ok(output) => Ok(output.lines().filter_map(Job::parse).collect()),
        Err(ClusterError::Command { reason, .. }) => Err(reason),
        Err(error) => Err(error.to_string()),
    };
    Answer {
        site: site.clone(),
        received: Instant::now(),
        jobs,
    }
}

impl Job {
    /// Returns `None` for other lines, such as the name of a cluster.
    fn parse(line: &str) -> Option<Job> {
        let (rest, end) = line.trim().rsplit_once('|')?;
        let (rest, start) = rest.rsplit_once('|')?;
        let (rest, reason) = rest.rsplit_once('|')?;
        let (name, state) = rest.rsplit_once('|')?;
        Some(Job {
            name: name.into(),
            state: state.into(),
            reason: reason.into(),
            start_ms: ms_of(start),
            end_ms: ms_of(end),
        })
    }

    pub(super) fn listed(&self, logs: &Path) -> Listed {
        let Job {
            name, state, reason, ..
        } = self;
        let state = match (state.as_str(), reason.as_str()) {
            ("PREEMPTED" | "NODE_FAIL" | "BOOT_FAIL", _) => WorkerState::Preempted,
            ("COMPLETED" | "CANCELLED" | "FAILED" | "TIMEOUT" | "DEADLINE" | "OUT_OF_MEMORY", _) => {
                WorkerState::Ended(format!("{state}; see {}/{name}.log", logs.display()))
            }
            // A revoked job is running on another cluster of the federation.
            (
                "RUNNING" | "COMPLETING" | "SIGNALING" | "STAGE_OUT" | "RESIZING" | "STOPPED" | "REVOKED",
                _,
            ) => WorkerState::Running,
            ("CONFIGURING", _) => WorkerState::SettingUp(state.clone()),
            ("PENDING", "None") => WorkerState::Queued(String::new()),
            ("PENDING", _) => WorkerState::Queued(reason.clone()),
            // Slurm keeps adding states. A job in any of them may still run, so it must not be replaced.
            (_, "None") => WorkerState::Queued(state.clone()),
            _ => WorkerState::Queued(format!("{state}, {reason}")),
        };
        let since_ms = match state {
            WorkerState::Queued(_) => None,
            WorkerState::SettingUp(_) | WorkerState::Running => self.start_ms,
            WorkerState::Ended(_) | WorkerState::Preempted => self.end_ms,
        };
        Listed {
            name: name.clone(),
            state,
            since_ms,
        }
    }
}
