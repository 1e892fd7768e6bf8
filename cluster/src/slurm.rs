//! Workers as Slurm batch jobs, through Slurm's own programs `sbatch`, `squeue` and `scancel`.
//!
//! A job is named after its worker, so no state has to be stored: another process finds the same jobs. The worker is
//! started by `exec srun`, because Slurm then signals it as soon as the job is pre-empted, rather than when its grace period
//! is over.

mod queue;
mod site;

use crate::command::{quoted, run, run_fully};
use crate::{ClusterError, Listed, Provider, Worker};
use site::{Site, Variables};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Runs workers on the nodes of a Slurm cluster. They keep running when this is dropped.
pub(crate) struct Slurm {
    program: PathBuf,
    logs: PathBuf,
    arguments: Vec<String>,
    site: Site,
    /// Jobs that `sbatch` has accepted and `squeue` has not shown, by worker. Their names may not find them.
    unlisted: BTreeMap<String, JobId>,
    /// Workers whose jobs were `PENDING` in the last list.
    pending: BTreeSet<String>,
    /// When Slurm made that list.
    listed_at: Option<Instant>,
}

struct JobId {
    number: u64,
    cluster: Option<String>,
}

impl JobId {
    /// Finds `NUMBER` or `NUMBER;CLUSTER` in the output of `sbatch --parsable`. A site's wrapper may print other lines.
    fn find(output: &str) -> Option<JobId> {
        output.lines().rev().find_map(|line| {
            let mut parts = line.trim().split(';');
            Some(JobId {
                number: parts.next()?.parse().ok()?,
                cluster: parts.next().map(String::from),
            })
        })
    }
}

impl Slurm {
    /// `variables` is the environment of this process.
    pub(crate) fn new(
        program: PathBuf,
        logs: PathBuf,
        arguments: Vec<String>,
        variables: Variables,
    ) -> Slurm {
        Slurm {
            program,
            logs,
            site: Site::new(&arguments, variables),
            arguments,
            unlisted: BTreeMap::new(),
            pending: BTreeSet::new(),
            listed_at: None,
        }
    }

    /// The job script for a worker, which is passed to `sbatch` on stdin.
    fn script(&self, worker: &Worker) -> String {
        let program = quoted(&self.program.display().to_string());
        let arguments = worker.all_arguments();
        let arguments: Vec<String> = arguments.iter().map(|argument| quoted(argument)).collect();
        let own = worker
            .env
            .iter()
            .map(|(name, value)| (name.as_str(), value.clone()));
        let variables = worker.default_env().into_iter().chain(own);
        let exports: String = variables
            .map(|(name, value)| format!("export {name}={}\n", quoted(&value)))
            .collect();
        // Since Slurm 22.05, `srun` no longer takes the number of CPUs from the job.
        let cpus = "${SLURM_CPUS_PER_TASK:+--cpus-per-task=$SLURM_CPUS_PER_TASK}";
        // `srun` would inherit the job's `--export=NONE`, and drop the variables.
        format!(
            "#!/bin/sh\n{exports}exec srun --ntasks=1 --export=ALL {cpus} {program} {}\n",
            arguments.join(" ")
        )
    }

    /// The user's arguments for `sbatch`, after a request for the worker's CPUs if they contain none.
    fn request(&self, worker: &Worker) -> Vec<String> {
        let cpus = worker.cpus.filter(|_| !self.site.requests_cpus(&self.arguments));
        let cpus = cpus.map(|cpus| format!("--cpus-per-task={cpus}"));
        cpus.into_iter().chain(self.arguments.iter().cloned()).collect()
    }

    /// Returns the output and the error output.
    fn sbatch(&self, worker: &Worker, more: &[&str]) -> Result<(String, String), ClusterError> {
        let log = self.logs.join(format!("{}.log", worker.name));
        std::fs::create_dir_all(&self.logs).map_err(|error| ClusterError::Log {
            path: self.logs.clone(),
            error,
        })?;
        let mut command = self.site.command("sbatch");
        // A requeued job waits for two minutes; a new worker does not.
        command.args(["--no-requeue", "--parsable"]);
        command.arg("--output").arg(log);
        // The last name wins, and jobs are found by this one.
        command
            .args(self.request(worker))
            .args(["--job-name", &worker.name]);
        run_fully(command.args(more), &self.script(worker))
    }

    fn scancel(&self, name: &str, filters: &[&str]) -> Result<(), ClusterError> {
        let mut command = self.site.for_own_jobs("scancel");
        run(command.args(filters).args(["--name", name]), "").map(drop)
    }
}

impl Provider for Slurm {
    fn start(&mut self, worker: &Worker) -> Result<(), ClusterError> {
        let (output, _) = self.sbatch(worker, &[])?;
        if let Some(id) = JobId::find(&output) {
            self.unlisted.insert(worker.name.clone(), id);
        }
        Ok(())
    }

    fn list(&mut self) -> Result<Vec<Listed>, ClusterError> {
        self.list_within(Duration::ZERO)
    }

    fn list_within(&mut self, age: Duration) -> Result<Vec<Listed>, ClusterError> {
        let (jobs, listed_at) = queue::jobs(&self.site, age)?;
        self.listed_at = Some(listed_at);
        self.pending.clear();
        for job in &jobs {
            self.unlisted.remove(&job.name);
            if job.state == "PENDING" {
                self.pending.insert(job.name.clone());
            }
        }
        Ok(jobs.iter().map(|job| job.listed(&self.logs)).collect())
    }

    fn list_age(&self) -> Option<Duration> {
        self.listed_at.map(|at| at.elapsed())
    }

    fn stop(&mut self, name: &str) -> Result<(), ClusterError> {
        let Some(JobId { number, cluster }) = self.unlisted.remove(name) else {
            return self.scancel(name, &[]);
        };
        let mut command = self.site.command("scancel");
        let cluster = cluster.or_else(|| self.site.clusters.clone());
        command.args(cluster.map(|cluster| format!("--clusters={cluster}")));
        run(command.arg(number.to_string()), "").map(drop)
    }

    fn withdraw(&mut self, name: &str) -> Result<(), ClusterError> {
        if self.pending.contains(name) {
            // This spares a job that has started in the meantime.
            self.scancel(name, &["--state=PENDING"])
        } else {
            // The filter would miss a job that is suspended or whose node is booting.
            self.stop(name)
        }
    }

    fn preview(&self, worker: &Worker) -> Result<String, ClusterError> {
        // `sbatch --test-only` writes its result to stderr.
        let (output, error) = self.sbatch(worker, &["--test-only"])?;
        // A pool whose jobs cannot be listed starts none.
        queue::jobs(&self.site, Duration::ZERO)?;
        let arguments = self.request(worker).join(" ");
        Ok(format!(
            "sbatch {arguments}\n{}{output}{error}",
            self.script(worker)
        ))
    }
}

#[cfg(test)]
mod tests;
