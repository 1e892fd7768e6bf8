//! Where the rounds of a table run: in processes on this machine, or as the tasks of a build.

use crate::run::pass::{self, Watch};
use crate::run::pools::{self, Fleet};
use anyhow::{Context, bail, ensure};
use imgcalc_client::target::Target;
use imgcalc_cluster::scale::{PoolSpec, PoolsFile};
use imgcalc_data::pass::Pass;
use imgcalc_data::predict::Table;
use imgcalc_planning::build::{Build, BuildId};
use imgcalc_program::{note, printable};
use imgcalc_proto::to_wire;
use imgcalc_proto::v1::SubmitRequest;
use imgcalc_proto::v1::builds_client::BuildsClient;
use imgcalc_shared::task::ConvertStep;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::Command;
use tokio::task::block_in_place;

const LOOK_EVERY: Duration = Duration::from_millis(500);
/// Seconds within which a new leader has heard from its workers and scalers.
const REPORT_SECONDS: usize = 10;

pub(super) struct Site {
    target: Target,
    pools: Option<PoolsFile>,
    /// Once it has been submitted.
    build: Option<BuildId>,
}

impl Site {
    pub(super) fn of(pools: Option<&Path>, target: Target) -> anyhow::Result<Site> {
        Ok(Site {
            target: if pools.is_some() {
                target.for_pools()?
            } else {
                target
            },
            pools: pools.map(pools::read).transpose()?,
            build: None,
        })
    }

    pub(super) fn after_signal(&self) -> &'static str {
        if self.target.is_local() {
            "stopped; the same command continues"
        } else {
            "stopped; the workers end their round unless you run `imgcalc cancel predict`, and the same command continues"
        }
    }

    /// The pools, with workers that may reach these places: the source, the table's base and any columns.
    pub(super) fn fleet(&self, places: &[String]) -> anyhow::Result<Option<Fleet>> {
        let what = format!("imgcalc predict {}", places[0]);
        let prepare = |file: &PoolsFile| {
            Fleet::prepare(
                file,
                &base_of_pools(file, &places[1]),
                places,
                &what,
                &self.target,
            )
        };
        self.pools.as_ref().map(prepare).transpose()
    }

    /// Does what is missing of the current round. `url` is that of the table's base.
    pub(super) async fn work(&mut self, table: &Table, step: ConvertStep, url: &str) -> anyhow::Result<()> {
        if self.pools.is_none() && self.target.is_local() {
            return here(table, step, url).await;
        }
        let id = match self.build.take() {
            Some(id) => id,
            None => self.submit(url).await?,
        };
        pass::work(table, step, url, self.build.insert(id), &self.target).await
    }

    async fn submit(&self, url: &str) -> anyhow::Result<BuildId> {
        let base = match &self.pools {
            Some(file) => base_of_pools(file, url),
            None => self.base_of_group().await?.unwrap_or(url.into()),
        };
        let request = SubmitRequest {
            build_json: to_wire(&Build::of_table(url, &base).map_err(anyhow::Error::msg)?),
            priority: 0,
        };
        let id = BuildId(
            self.target
                .group()
                .await?
                .call(BuildsClient::submit, request)
                .await?
                .build,
        );
        if self.pools.is_none() {
            note!(
                "the tasks are those of build {id}; this command must run for each round to begin, and for the table"
            );
        }
        Ok(id)
    }

    /// Nothing is stored there, but workers that are bound to a base take only the builds of that one.
    async fn base_of_group(&self) -> anyhow::Result<Option<String>> {
        let mut source = self.target.source().await?;
        let mut overview = source.overview().await?;
        for _ in 0..REPORT_SECONDS {
            if overview.workers.is_empty() && overview.pools.is_empty() {
                tokio::time::sleep(Duration::from_secs(1)).await;
                overview = source.overview().await?;
            }
        }
        ensure!(
            !overview.workers.is_empty() || !overview.pools.is_empty(),
            "the group has no worker and no pool yet; start one"
        );
        let bases = overview
            .workers
            .into_iter()
            .map(|worker| worker.base)
            .chain(overview.pools.into_iter().map(|pool| pool.base));
        let mut bases: BTreeSet<String> = bases.flatten().collect();
        let first = bases.pop_first();
        if let Some(first) = first.as_ref().filter(|_| !bases.is_empty()) {
            note!(
                "warning: the workers have several bases; those with {} do the work",
                printable(first)
            );
        }
        Ok(first)
    }
}

fn base_of_pools(file: &PoolsFile, url: &str) -> String {
    file.pool.iter().find_map(PoolSpec::base).unwrap_or(url.into())
}

/// One process has all cores or GPUs, but each training has its own.
async fn here(table: &Table, step: ConvertStep, url: &str) -> anyhow::Result<()> {
    let [all, left] = block_in_place(|| table.left(step))?;
    if left == 0 {
        return Ok(());
    }
    let request = block_in_place(|| table.hand_out())?;
    let program = imgcalc_cluster::find_program()?;
    let count = if step == ConvertStep::Learn { all } else { 1 };
    let start = |index: usize| {
        let child = Command::new(&program)
            .args([
                format!("{step}-portion"),
                format!("--out={url}"),
                format!("--request={request}"),
                format!("--portion={index}/{count}"),
            ])
            .envs(imgcalc_program::KEEP_MEMORY)
            .env("OMP_WAIT_POLICY", "PASSIVE")
            .env("RUST_LOG", std::env::var("RUST_LOG").unwrap_or("warn".into()))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .kill_on_drop(true)
            .spawn();
        child.with_context(|| format!("cannot start {}", program.display()))
    };
    let children: Vec<_> = (0..count).map(start).collect::<anyhow::Result<_>>()?;
    let mut watch = Watch::new(table, step, all)?;
    let mut failure = None;
    for mut child in children {
        let status = loop {
            match tokio::time::timeout(LOOK_EVERY, child.wait()).await {
                Ok(status) => break status?,
                Err(_) => watch.count(),
            }
        };
        failure = failure.or((!status.success()).then_some(status));
    }
    if let Some(status) = failure {
        bail!(
            "{} has failed ({status}); what is done is kept, and the same command continues",
            program.display()
        );
    }
    watch.end();
    Ok(())
}
