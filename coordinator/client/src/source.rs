//! Where subcommands read builds from: running coordinators, or the ledger in a data directory.

use crate::data_dir::DataDir;
use crate::listed::{self, ListedBuild};
use crate::old_ledger;
use anyhow::{Context, bail};
use imgcalc_coordinator::ledger::State;
use imgcalc_coordinator::peer::{NodeError, read_state};
use imgcalc_coordinator::replica::log::LogError;
use imgcalc_coordinator::view::{self, BuildView, JobView, Members, Overview, Removal};
use imgcalc_data::space::Needs;
use imgcalc_planning::build::BuildId;
use imgcalc_proto::client::LeaderClient;
use imgcalc_proto::from_wire;
use imgcalc_proto::security::Credentials;
use imgcalc_proto::v1::builds_client::BuildsClient;
use imgcalc_proto::v1::peers_client::PeersClient;
use imgcalc_proto::v1::{
    GetJobRequest, GetRequest, MembersRequest, NeedsRequest, OverviewRequest, RemoveRequest,
};
use std::time::{Duration, Instant};

/// How long to wait for a process that holds the directory but has not published its address yet.
const ANNOUNCE_WAIT: Duration = Duration::from_secs(5);
/// How long to wait for the list of a group's members.
const MEMBERS_WAIT: Duration = Duration::from_secs(2);

pub enum Source {
    Running(LeaderClient),
    /// The state in the ledger of a data directory that no process holds.
    Offline(Box<State>),
}

impl Source {
    /// Finds the coordinator that is running on a data directory or, if there is none, reads the ledger.
    pub async fn of(data_dir: &DataDir, credentials: Option<&Credentials>) -> anyhow::Result<Source> {
        let since = Instant::now();
        loop {
            match data_dir.holder()? {
                Some(holder) => {
                    if let Some(group) = holder.client(credentials)? {
                        return Ok(Source::Running(group));
                    }
                }
                None if !data_dir.ledger().exists() => {
                    bail!(
                        "there is no build in {}; start one with `imgcalc find`, or name running coordinators with --to",
                        data_dir.0.display()
                    )
                }
                None => match read_state(&data_dir.0) {
                    Ok(state) => return Ok(Source::Offline(Box::new(state))),
                    // Another subcommand is reading the ledger, or a build has just started.
                    Err(NodeError::Log(LogError::Busy { .. })) => {}
                    Err(error) => return old_ledger::refuse_old(data_dir).and(Err(error.into())),
                },
            }
            anyhow::ensure!(
                since.elapsed() < ANNOUNCE_WAIT,
                "the data directory {} is busy; try again",
                data_dir.0.display()
            );
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    pub async fn overview(&mut self) -> anyhow::Result<Overview> {
        match self {
            Source::Running(group) => {
                let reply = group.call(BuildsClient::overview, OverviewRequest {}).await?;
                Ok(from_wire("overview", &reply.overview_json)?)
            }
            Source::Offline(state) => Ok(Overview::of(state, |_| None)),
        }
    }

    /// A warning about dead coordinators. Only the leader knows of them, so call this after a request that has found the leader.
    pub async fn group_warning(&self) -> Option<String> {
        let Source::Running(group) = self else {
            return None;
        };
        let reply = group
            .call_once(MEMBERS_WAIT, PeersClient::members, MembersRequest {})
            .await
            .ok()?;
        let members: Members = from_wire("members", &reply.members_json).ok()?;
        crate::progress::group_warning(&members.members)
    }

    /// What the builds need from their bases.
    pub async fn needs(&mut self) -> anyhow::Result<Needs> {
        match self {
            Source::Running(group) => {
                let reply = group.call(BuildsClient::needs, NeedsRequest {}).await?;
                Ok(from_wire("needs", &reply.needs_json)?)
            }
            Source::Offline(state) => Ok(view::needs(state)),
        }
    }

    /// What would be removed with these builds.
    pub async fn removal(&mut self, builds: &[BuildId]) -> anyhow::Result<Removal> {
        match self {
            Source::Running(group) => remove(group, builds, true).await,
            Source::Offline(state) => Removal::of(state, builds).map_err(anyhow::Error::msg),
        }
    }

    /// The view of a search.
    pub async fn view(&mut self, build: &BuildId) -> anyhow::Result<BuildView> {
        match self {
            Source::Running(group) => {
                let build = build.to_string();
                let reply = group.call(BuildsClient::get, GetRequest { build }).await?;
                Ok(from_wire("view", &reply.view_json)?)
            }
            Source::Offline(state) => {
                BuildView::of(state, build, Vec::new()).with_context(|| format!("there is no build {build}"))
            }
        }
    }

    /// The view of a prediction or a conversion. Its results and attempts can be many, so they come only on request.
    pub async fn job_view(&mut self, build: &BuildId, with_results: bool) -> anyhow::Result<JobView> {
        match self {
            Source::Running(group) => {
                let request = GetJobRequest {
                    build: build.to_string(),
                    with_results,
                };
                let reply = group.call(BuildsClient::get_job, request).await?;
                Ok(from_wire("view", &reply.view_json)?)
            }
            Source::Offline(state) => {
                JobView::of(state, build, with_results).with_context(|| format!("there is no build {build}"))
            }
        }
    }

    /// Finds a build of any kind; see [`listed::find`].
    pub async fn find_any(&mut self, text: Option<&str>) -> anyhow::Result<ListedBuild> {
        listed::find(&self.builds().await?, text).cloned()
    }

    /// Finds a search. Without `text`, returns the latest one.
    pub async fn find(&mut self, text: Option<&str>) -> anyhow::Result<BuildId> {
        listed::find_search(&self.builds().await?, text)
    }

    /// The same for a command that needs a search with `--faster`, or one without. A name then never stands for the other kind
    /// if the same images have had both.
    pub async fn find_search(&mut self, text: &str, is_faster: bool) -> anyhow::Result<BuildId> {
        let second = second_name(text, is_faster);
        let fits = |(id, kind): &(BuildId, bool)| *kind == is_faster && [text, &second].contains(&id.name());
        match self.searches().await?.into_iter().rfind(fits) {
            Some((id, _)) => Ok(id),
            None => self.find(Some(text)).await,
        }
    }

    /// All searches in the order of their latest submissions, each with whether it searches for a faster model.
    pub async fn searches(&mut self) -> anyhow::Result<Vec<(BuildId, bool)>> {
        let searches = self
            .builds()
            .await?
            .into_iter()
            .filter(|build| build.job.is_none());
        Ok(searches.map(|build| (build.id, build.is_faster)).collect())
    }

    /// All builds in the order of their latest submissions.
    pub async fn builds(&mut self) -> anyhow::Result<Vec<ListedBuild>> {
        let overview = match self {
            // Counting the tasks would plan every build.
            Source::Offline(state) => Overview::of(state, |_| Some((0, 0))),
            Source::Running(_) => self.overview().await?,
        };
        Ok(overview.builds.iter().map(ListedBuild::from).collect())
    }
}

/// What a search with or without `--faster` is called if the other one has its default name.
pub fn second_name(name: &str, is_faster: bool) -> String {
    format!("{name}-{}", if is_faster { "faster" } else { "smaller" })
}

/// Removes builds from the ledger of running coordinators. A dry run changes nothing.
pub async fn remove(group: &LeaderClient, builds: &[BuildId], dry_run: bool) -> anyhow::Result<Removal> {
    let request = RemoveRequest {
        builds: builds.iter().map(BuildId::to_string).collect(),
        dry_run,
    };
    let reply = group.call(BuildsClient::remove, request).await?;
    Ok(from_wire("removal", &reply.removal_json)?)
}
