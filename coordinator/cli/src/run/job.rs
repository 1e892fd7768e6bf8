//! Runs a prediction or a conversion on a group, or on the workers of `--pools`.

use crate::run::pools::{self, Fleet};
use crate::show::job::JobWatch;
use crate::show::output::{Exit, Output};
use anyhow::{Context, bail, ensure};
use imgcalc_client::control::direct;
use imgcalc_client::job::{self, unfinished};
use imgcalc_client::source::Source;
use imgcalc_client::target::Target;
use imgcalc_cluster::scale::{PoolSpec, PoolsFile};
use imgcalc_coordinator::ledger::{BuildPhase, Ending, Wanted};
use imgcalc_coordinator::view::JobView;
use imgcalc_planning::budget::Limit;
use imgcalc_planning::job::{Job, JobWork};
use imgcalc_program::{note, printable};
use serde_json::json;
use std::path::Path;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::block_in_place;

const POLL: Duration = Duration::from_millis(250);

#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct JobArgs {
    /// Submit the job to a group, print the id of its build, and return at once.
    #[arg(long)]
    pub(crate) detach: bool,
    /// Priority on a group; builds with higher priority get workers first [default: 0].
    #[arg(long, allow_negative_numbers = true)]
    pub(crate) priority: Option<i32>,
    /// The most worker time or money that a group or --pools may spend on this run, such as 30min, 400h or 50USD.
    #[arg(long, value_name = "AMOUNT")]
    pub(crate) budget: Option<Limit>,
}

/// A job that has failed, or has used up its budget, with its results.
#[derive(Debug)]
pub(crate) struct JobFailed(pub(crate) Box<JobView>);

impl std::fmt::Display for JobFailed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let JobView { id, phase, .. } = &*self.0;
        write!(
            f,
            "build {id} has {phase}: {}",
            printable(phase.reason().unwrap_or_default())
        )
    }
}

impl std::error::Error for JobFailed {}

/// The coordinators that run a job.
pub(crate) struct JobSite {
    arguments: JobArgs,
    target: Target,
    /// With pools, this process is the coordinator.
    pools: Option<PoolsFile>,
}

impl JobSite {
    /// `None` if the job runs on this machine, without a coordinator. One that uses the data directory gets the job only if an
    /// option needs it.
    pub(crate) fn of(
        arguments: &JobArgs,
        pools: Option<&Path>,
        target: &Target,
    ) -> anyhow::Result<Option<JobSite>> {
        if let Some(path) = pools {
            ensure!(
                !arguments.detach,
                "--detach cannot be used with --pools, because this command is then the coordinator; leave --detach out, or use a \
                 running group with --to"
            );
            return Ok(Some(JobSite {
                arguments: arguments.clone(),
                target: target.for_pools()?,
                pools: Some(pools::read(path)?),
            }));
        }
        if target.is_local() {
            let (option, alternative) = if arguments.detach {
                ("--detach", "")
            } else if arguments.priority.is_some() {
                ("--priority", "")
            } else if arguments.budget.is_some() {
                ("a budget", ", use --pools")
            } else {
                return Ok(None);
            };
            ensure!(
                target.data_dir.holder()?.is_some(),
                "{option} needs a coordinator; name a running group with --to{alternative}, or start `imgcalc coordinator` and a worker"
            );
        }
        Ok(Some(JobSite {
            arguments: arguments.clone(),
            target: target.clone(),
            pools: None,
        }))
    }

    /// Submits the job, and returns it with its results once it is done. With `--detach`, prints its id and returns `None`.
    /// The workers of pools may reach `places`.
    pub(crate) async fn run(
        &self,
        work: impl Into<JobWork>,
        places: &[String],
        output: Output,
    ) -> anyhow::Result<Option<JobView>> {
        let job = Job::new(work, self.arguments.budget);
        let id = job.id();
        if let Some(file) = &self.pools {
            let base = file
                .pool
                .iter()
                .find_map(PoolSpec::base)
                .unwrap_or_else(|| job.run().base.clone());
            let what = format!("imgcalc {} {}", job.kind().command(), printable(job.source()));
            let fleet = block_in_place(|| Fleet::prepare(file, &base, places, &what, &self.target))?;
            return fleet.serve(Some(&id), self.run_on_pools(&job)).await.map(Some);
        }
        self.submit(&job).await?;
        if self.arguments.detach {
            output.print(&json!({ "build": id }), |_| &id)?;
            note!("watch it: imgcalc status {id}{}", self.target.flag());
            return Ok(None);
        }
        follow(&job, &self.target).await.map(Some)
    }

    async fn run_on_pools(&self, job: &Job) -> anyhow::Result<JobView> {
        let mut source = self.target.source().await?;
        // The command of an earlier run has ended, and the source may have changed since. A new run keeps the finished work.
        for earlier in unfinished(&mut source).await? {
            // A new run would spend the budget again.
            let shares_budget =
                earlier.job.limit().is_some() && job.limit().is_some() && earlier.job.asks_same(job);
            if earlier.id == job.id() && !shares_budget {
                direct(&earlier.id.0, Some(Wanted::Cancel), None, &self.target).await?;
            }
        }
        // Prices come with the scaler's first report.
        while job.limit().is_some_and(Limit::is_money) && source.overview().await?.pools.is_empty() {
            tokio::time::sleep(POLL).await;
        }
        self.submit(job).await?;
        wait(job, &self.target).await
    }

    async fn submit(&self, job: &Job) -> anyhow::Result<()> {
        let group = self.target.group().await?;
        let (id, has_joined) = job::submit(job, self.arguments.priority, &group).await?;
        if !has_joined {
            note!("submitted build {id}");
            return Ok(());
        }
        let view = Source::Running(group).job_view(&id, false).await?;
        if matches!(
            view.phase,
            BuildPhase::Ended {
                ending: Ending::Stopped(_),
                ..
            }
        ) {
            bail!(JobFailed(Box::new(view)));
        }
        note!("continuing build {id}, which has begun the same work");
        let kept = view.job.limit();
        if let Some(limit) = kept.filter(|_| kept != job.limit()) {
            note!("the build keeps its budget of {limit}; a budget can only be raised");
        }
        Ok(())
    }
}

/// Shows a job's progress until it is done. A signal ends only the waiting.
pub(crate) async fn follow(job: &Job, target: &Target) -> anyhow::Result<JobView> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        view = wait(job, target) => return view,
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    let id = job.id();
    let flag = target.flag();
    note!("no longer watching; build {id} continues");
    note!("watch it: imgcalc status {id}{flag}");
    note!("stop it: imgcalc cancel {id}{flag}");
    bail!(Exit::INTERRUPTED)
}

async fn wait(job: &Job, target: &Target) -> anyhow::Result<JobView> {
    let id = job.id();
    let mut source = Source::Running(target.group().await?);
    let mut watch = JobWatch::new();
    let mut with_results = false;
    loop {
        let view = source.job_view(&id, with_results).await;
        let view =
            view.with_context(|| format!("build {id} can no longer be watched, which does not stop it"))?;
        ensure!(
            view.job.asks_same(job),
            "another command has since started build {id} with other options, so {} will hold its result",
            printable(job.out())
        );
        watch.show(&view);
        match view.phase {
            BuildPhase::Ended { .. } if !with_results => with_results = true,
            BuildPhase::Ended {
                ending: Ending::Done, ..
            } => return Ok(view),
            BuildPhase::Ended { .. } => bail!(JobFailed(Box::new(view))),
            BuildPhase::Cancelled => {
                bail!("build {id} was cancelled; what is done is kept, and the same command continues")
            }
            BuildPhase::Running | BuildPhase::Paused => {
                with_results = false;
                tokio::time::sleep(POLL).await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detaching_needs_a_coordinator_that_outlives_the_command() {
        let folder = tempfile::tempdir().unwrap();
        let target = Target::in_folder(folder.path());
        let detached = JobArgs {
            detach: true,
            ..JobArgs::default()
        };
        let refusal = |pools| JobSite::of(&detached, pools, &target).err().unwrap().to_string();
        assert!(refusal(None).starts_with("--detach needs a coordinator"));
        assert!(refusal(Some(Path::new("pools.toml"))).starts_with("--detach cannot be used with --pools"));
        let _lock = target.data_dir.lock("imgcalc coordinator").unwrap();
        assert!(JobSite::of(&detached, None, &target).unwrap().is_some());
        assert!(JobSite::of(&JobArgs::default(), None, &target).unwrap().is_none());
    }
}
