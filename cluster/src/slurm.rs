//! Workers as Slurm batch jobs, through Slurm's own programs `sbatch`, `squeue` and `scancel`.
//!
//! A job is named after its worker, so no state has to be stored: another process finds the same jobs. The worker is
//! started by `exec srun`, because Slurm then signals it as soon as the job is pre-empted, rather than when its grace period
//! is over.

use crate::command::{quoted, run, run_fully};
use crate::{ClusterError, Listed, Provider, Worker, WorkerState};
use std::path::{Path, PathBuf};
use std::process::Command;

/// Runs workers on the nodes of a Slurm cluster. They keep running when this is dropped.
#[derive(Debug)]
pub(crate) struct Slurm {
    program: PathBuf,
    logs: PathBuf,
    arguments: Vec<String>,
}

impl Slurm {
    pub(crate) fn new(program: PathBuf, logs: PathBuf, arguments: Vec<String>) -> Slurm {
        Slurm {
            program,
            logs,
            arguments,
        }
    }

    /// The job script for a worker, which is passed to `sbatch` on stdin.
    fn script(&self, worker: &Worker) -> String {
        let program = quoted(&self.program.display().to_string());
        let arguments = worker.all_arguments();
        let arguments: Vec<String> = arguments.iter().map(|argument| quoted(argument)).collect();
        // Since Slurm 22.05, `srun` no longer takes the number of CPUs from the job.
        let cpus = "${SLURM_CPUS_PER_TASK:+--cpus-per-task=$SLURM_CPUS_PER_TASK}";
        // Idle threads would otherwise spin and take CPU time from others.
        format!(
            "#!/bin/sh\nexport OMP_WAIT_POLICY=PASSIVE OMP_NUM_THREADS={}\nexec srun --ntasks=1 {cpus} {program} {}\n",
            worker.threads,
            arguments.join(" ")
        )
    }

    fn sbatch(&self, worker: &Worker, more: &[&str]) -> Result<String, ClusterError> {
        let log = self.logs.join(format!("{}.log", worker.name));
        std::fs::create_dir_all(&self.logs).map_err(|error| ClusterError::Log {
            path: self.logs.clone(),
            error,
        })?;
        let mut command = Command::new("sbatch");
        // A requeued job waits for two minutes; a new worker does not.
        command.args(["--no-requeue", "--parsable", "--job-name", &worker.name]);
        command.arg("--output").arg(log).args(&self.arguments).args(more);
        // `sbatch --test-only` writes its result to stderr.
        run_fully(&mut command, &self.script(worker)).map(|(output, error)| output + &error)
    }
}

impl Provider for Slurm {
    fn start(&mut self, worker: &Worker) -> Result<(), ClusterError> {
        self.sbatch(worker, &[]).map(drop)
    }

    fn list(&mut self) -> Result<Vec<Listed>, ClusterError> {
        let mut command = Command::new("squeue");
        // Finished jobs stay listed for a few minutes.
        let listed = run(
            command.args(["--me", "--noheader", "--states=all", "--format=%j|%T|%r"]),
            "",
        )?;
        Ok(listed
            .lines()
            .filter_map(|line| listed_job(line, &self.logs))
            .collect())
    }

    fn stop(&mut self, name: &str) -> Result<(), ClusterError> {
        run(Command::new("scancel").args(["--me", "--name", name]), "").map(drop)
    }

    fn withdraw(&mut self, name: &str) -> Result<(), ClusterError> {
        let mut command = Command::new("scancel");
        run(command.args(["--me", "--state=PENDING", "--name", name]), "").map(drop)
    }

    fn preview(&self, worker: &Worker) -> Result<String, ClusterError> {
        let answer = self.sbatch(worker, &["--test-only"])?;
        let arguments = self.arguments.join(" ");
        Ok(format!("sbatch {arguments}\n{}{answer}", self.script(worker)))
    }
}

/// Parses a line of output from `squeue`: name, state and reason.
fn listed_job(line: &str, logs: &Path) -> Option<Listed> {
    let (rest, reason) = line.trim().rsplit_once('|')?;
    let (name, state) = rest.rsplit_once('|')?;
    let state = match state {
        "PENDING" | "CONFIGURING" | "REQUEUED" | "SUSPENDED" => WorkerState::Queued(match reason {
            "None" => String::new(),
            reason => reason.into(),
        }),
        "RUNNING" | "COMPLETING" | "SIGNALING" | "STAGE_OUT" => WorkerState::Running,
        "PREEMPTED" | "NODE_FAIL" | "BOOT_FAIL" => WorkerState::Preempted,
        ended => WorkerState::Ended(format!("{ended}; see {}/{name}.log", logs.display())),
    };
    Some(Listed {
        name: name.into(),
        state,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::provider::tests::worker;

    #[test]
    fn the_script_survives_any_argument_and_passes_on_the_cpus() {
        let folder = tempfile::tempdir().unwrap();
        let slurm = Slurm::new("/opt/it's here/worker".into(), folder.path().into(), Vec::new());
        let worker = Worker {
            arguments: vec!["--base".into(), "file:///a b/$HOME".into()],
            ..worker(1)
        };
        let script = slurm
            .script(&worker)
            .replace("exec srun --ntasks=1", "printf '%s\\n'");
        let mut shell = Command::new("sh");
        let output = shell
            .args(["-c", &script])
            .env("SLURM_CPUS_PER_TASK", "8")
            .output();
        let lines = String::from_utf8(output.unwrap().stdout).unwrap();
        let expected = "--cpus-per-task=8\n/opt/it's here/worker\n--coordinators\n127.0.0.1:1\n--threads\n1\n--name\nlocal-1\n--base\nfile:///a b/$HOME\n";
        assert_eq!(lines, expected);
    }

    #[test]
    fn a_job_is_queued_running_or_has_ended() {
        let state = |text: &str| {
            let line = format!("a-1|{text}|Resources");
            listed_job(&line, Path::new("/logs")).unwrap().state
        };
        assert_eq!(state("PENDING"), WorkerState::Queued("Resources".into()));
        assert_eq!(state("RUNNING"), WorkerState::Running);
        assert_eq!(state("PREEMPTED"), WorkerState::Preempted);
        for ended in ["COMPLETED", "FAILED", "TIMEOUT"] {
            assert_eq!(
                state(ended),
                WorkerState::Ended(format!("{ended}; see /logs/a-1.log"))
            );
        }
    }
}
