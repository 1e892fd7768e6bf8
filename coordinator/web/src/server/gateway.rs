//! Access to the coordinators, and a cache of builds.

use super::latest::{Latest, PAUSE_MAX};
use super::reply::Problem;
use super::tasks::{self, Keys};
use axum::extract::{FromRequestParts, Path};
use axum::http::header;
use axum::http::request::Parts;
use imgcalc_client::job_status::JobStatus;
use imgcalc_client::listed::{self, ListedBuild, not_a_search};
use imgcalc_client::logs;
use imgcalc_client::missing_worker::waits_for;
use imgcalc_client::source::Source;
use imgcalc_client::target::Target;
use imgcalc_coordinator::ledger::{Attempt, BuildPhase};
use imgcalc_coordinator::view::{BuildSummary, BuildView, Overview, TaskAttempts, WorkerView};
use imgcalc_data::show::Gallery;
use imgcalc_planning::build::BuildId;
use imgcalc_planning::explore::Answer;
use imgcalc_planning::plan::Plan;
use imgcalc_proto::client::LeaderClient;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};
use tokio::task::block_in_place;

/// Pause between two reads of a running build, for each of its tasks. The leader sends all of them every time.
const PAUSE_PER_TASK: Duration = Duration::from_millis(3);

pub(super) struct Gateway {
    pub(super) target: Target,
    client: Mutex<Option<LeaderClient>>,
    overview: Mutex<Arc<Latest<Ledger>>>,
    builds: Mutex<BTreeMap<String, Arc<Latest<AnySeen>>>>,
    logs: Mutex<BTreeMap<BuildId, Arc<Latest<Vec<String>>>>>,
    /// The dataset whose images were last shown.
    gallery: Mutex<Option<Arc<Gallery>>>,
}

/// All builds and workers.
pub(super) struct Ledger {
    pub(super) overview: Overview,
    /// Whether a coordinator is running.
    pub(super) coordinator: bool,
}

/// A build of any kind.
#[derive(Clone)]
pub(super) enum AnySeen {
    Search(Arc<Seen>),
    Job(Arc<JobStatus>),
}

impl AnySeen {
    pub(super) fn id(&self) -> &BuildId {
        match self {
            AnySeen::Search(seen) => &seen.view.id,
            AnySeen::Job(status) => &status.build,
        }
    }

    /// Refuses a job.
    fn search(&self) -> anyhow::Result<Arc<Seen>> {
        match self {
            AnySeen::Search(seen) => Ok(seen.clone()),
            AnySeen::Job(status) => Err(not_a_search(&status.build, status.kind)),
        }
    }
}

/// A search and the data derived from it.
pub(super) struct Seen {
    pub(super) view: BuildView,
    pub(super) plan: Plan,
    pub(super) answer: Answer,
    /// What tasks are filtered and sorted by, in the order of `view.attempts`.
    pub(super) keys: Vec<Keys>,
    /// The summary that the page shows. Computed on the first request.
    pub(super) brief: OnceLock<Box<RawValue>>,
    /// The worker that it is waiting for.
    pub(super) waits: Option<String>,
    /// Whether a coordinator is running.
    pub(super) coordinator: bool,
    /// Names the coordinators that do not answer.
    pub(super) group_warning: Option<String>,
    /// Workers that were heard from recently.
    pub(super) workers: Vec<WorkerView>,
    summary: Option<BuildSummary>,
    read_at: Instant,
}

impl Seen {
    /// Time since the build was read.
    pub(super) fn age(&self) -> Duration {
        self.read_at.elapsed()
    }

    /// Minimum time until the build is read again, unless its phase changes.
    pub(super) fn pause(&self) -> Duration {
        PAUSE_PER_TASK.mul_f64(self.view.attempts.len() as f64)
    }
}

/// When an attempt ended, in milliseconds since 1970; `None` if it has not, or if that is not known.
pub(super) fn ended_ms(view: &BuildView, task: &TaskAttempts, attempt: &Attempt) -> Option<u64> {
    let is_last = task
        .attempts
        .last()
        .is_some_and(|last| last.token == attempt.token);
    let took = || view.results.get(&task.task)?.took.as_ref();
    let end = || took()?.1.spans.iter().map(|(_, until)| *until).max();
    attempt.failed_at_ms.or_else(|| end().filter(|_| is_last))
}

impl Gateway {
    pub(super) fn new(target: Target) -> Gateway {
        Gateway {
            target,
            client: Mutex::default(),
            overview: Mutex::default(),
            builds: Mutex::default(),
            logs: Mutex::default(),
            gallery: Mutex::default(),
        }
    }

    /// The coordinators, through the same connection as before if possible.
    pub(super) async fn source(&self) -> anyhow::Result<Source> {
        let known = lock(&self.client).clone();
        if let Some(client) = known
            && self.is_current(&client)?
        {
            return Ok(Source::Running(client));
        }
        let source = self.target.source().await?;
        if let Source::Running(client) = &source {
            *lock(&self.client) = Some(client.clone());
        }
        Ok(source)
    }

    /// Whether the same coordinator is still running on the data directory; always true if no data directory is used.
    fn is_current(&self, client: &LeaderClient) -> anyhow::Result<bool> {
        if !self.target.is_local() {
            return Ok(true);
        }
        let address = self.target.data_dir.holder()?.and_then(|holder| holder.address);
        Ok(address.is_some_and(|address| client.addresses().contains(&address)))
    }

    pub(super) async fn overview(self: &Arc<Self>) -> anyhow::Result<Arc<Ledger>> {
        let (latest, gateway) = (lock(&self.overview).clone(), self.clone());
        let read = async move |_| {
            let mut source = gateway.source().await?;
            Ok(Arc::new(Ledger {
                overview: source.overview().await?,
                coordinator: matches!(source, Source::Running(_)),
            }))
        };
        latest.get(false, read).await
    }

    /// Like [`Gateway::any_build`], for a search.
    pub(super) async fn build(self: &Arc<Self>, build: &str, old_will_do: bool) -> anyhow::Result<Arc<Seen>> {
        self.any_build(build, old_will_do).await?.search()
    }

    /// The build that `build` refers to, as described in [`listed::find`]. A running build may be out of date by up to
    /// [`PAUSE_MAX`], or with `old_will_do` by [`Seen::pause`].
    async fn any_build(self: &Arc<Self>, build: &str, old_will_do: bool) -> anyhow::Result<AnySeen> {
        let will_do = move |seen: &Arc<Seen>| {
            old_will_do || seen.view.phase != BuildPhase::Running || seen.age() < PAUSE_MAX
        };
        let (gateway, name) = (self.clone(), build.to_string());
        let read = async move |before: Option<Arc<AnySeen>>| {
            let before = before.and_then(|before| before.search().ok()).filter(will_do);
            gateway.read(&name, before).await.map(Arc::new)
        };
        let seen = latest(&self.builds, build.to_string())
            .get(old_will_do, read)
            .await?;
        match &*seen {
            // A page has just accepted this old state.
            AnySeen::Search(search) if !will_do(search) => self.read(build, None).await,
            seen => Ok(seen.clone()),
        }
    }

    async fn read(&self, build: &str, before: Option<Arc<Seen>>) -> anyhow::Result<AnySeen> {
        let mut source = self.source().await?;
        let overview = source.overview().await?;
        let builds = Vec::from_iter(overview.builds.iter().map(ListedBuild::from));
        let ListedBuild { id, job, .. } = listed::find(&builds, Some(build))?.clone();
        let summary = overview.builds.iter().find(|summary| summary.id == id).cloned();
        let coordinator = matches!(source, Source::Running(_));
        let group_warning = source.group_warning().await;
        if job.is_some() {
            let mut status = JobStatus::new(&source.job_view(&id, false).await?, coordinator);
            status.group_warning = group_warning;
            return Ok(AnySeen::Job(Arc::new(status)));
        }
        let will_do = |seen: &Arc<Seen>| {
            let view = &seen.view;
            let is_current = match view.phase {
                BuildPhase::Running => {
                    let runs = summary
                        .as_ref()
                        .is_some_and(|now| now.phase == BuildPhase::Running);
                    runs && seen.age() < seen.pause()
                }
                // Once all workers have stopped, nothing happens to the build unless its summary changes.
                _ => view.running.is_empty() && seen.summary == summary,
            };
            is_current
                && view.id == id
                && seen.coordinator == coordinator
                && seen.group_warning == group_warning
        };
        if let Some(seen) = before.filter(will_do) {
            return Ok(AnySeen::Search(seen));
        }
        let view = source.view(&id).await?;
        // This takes seconds for a long search.
        let (plan, answer, keys) = block_in_place(|| {
            let plan = view.plan();
            let answer = plan.answer(&view.build);
            (plan, answer, tasks::keys(&view))
        });
        let waits = waits(&view, &plan, &overview).filter(|_| coordinator);
        Ok(AnySeen::Search(Arc::new(Seen {
            view,
            plan,
            answer,
            keys,
            brief: OnceLock::new(),
            waits,
            coordinator,
            group_warning,
            workers: overview.workers,
            summary,
            read_at: Instant::now(),
        })))
    }

    /// All lines of the log of a build, in chronological order.
    pub(super) async fn log(self: &Arc<Self>, id: &BuildId) -> anyhow::Result<Arc<Vec<String>>> {
        let latest = latest(&self.logs, id.clone());
        let (gateway, id) = (self.clone(), id.clone());
        let read = async move |_| {
            let source = gateway.source().await?;
            Ok(Arc::new(logs::lines(&source, &id, &gateway.target).await?))
        };
        latest.get(false, read).await
    }

    /// The images of a build. Moving from one to the next reads only that image.
    pub(super) fn gallery(&self, seen: &Seen) -> anyhow::Result<Arc<Gallery>> {
        let build = &seen.view.build;
        let known = lock(&self.gallery).clone();
        if let Some(gallery) = known.filter(|gallery| gallery.is_of(&build.base, &build.dataset)) {
            return Ok(gallery);
        }
        let gallery = Arc::new(Gallery::open(&build.base, &build.dataset)?);
        *lock(&self.gallery) = Some(gallery.clone());
        Ok(gallery)
    }

    /// Makes the next request read everything again.
    pub(super) fn forget(&self) {
        lock(&self.builds).clear();
        lock(&self.logs).clear();
        *lock(&self.overview) = Arc::default();
    }
}

/// The search named in the request path.
pub(super) struct Found(pub(super) Arc<Seen>);

impl FromRequestParts<Arc<Gateway>> for Found {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, gateway: &Arc<Gateway>) -> Result<Found, Problem> {
        Ok(Found(
            AnySeen::from_request_parts(parts, gateway).await?.search()?,
        ))
    }
}

impl FromRequestParts<Arc<Gateway>> for AnySeen {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, gateway: &Arc<Gateway>) -> Result<AnySeen, Problem> {
        #[derive(Deserialize)]
        struct Named {
            build: String,
        }
        let Path(Named { build }) = Path::from_request_parts(parts, gateway).await?;
        // The page sends this, because it will soon ask again. Programs wait for current data.
        let asked = parts.headers.get(header::CACHE_CONTROL);
        let old_will_do = asked.is_some_and(|asked| asked.as_bytes().starts_with(b"max-stale"));
        Ok(gateway.any_build(&build, old_will_do).await?)
    }
}

fn waits(view: &BuildView, plan: &Plan, overview: &Overview) -> Option<String> {
    match view.phase {
        BuildPhase::Running => waits_for(view, plan, overview),
        _ => None,
    }
}

/// Returns the entry for `key`, and removes others that have not been used recently.
fn latest<K: Ord, T: Send + Sync + 'static>(
    all: &Mutex<BTreeMap<K, Arc<Latest<T>>>>,
    key: K,
) -> Arc<Latest<T>> {
    let mut all = lock(all);
    all.retain(|other, latest| *other == key || Arc::strong_count(latest) > 1 || latest.is_recent());
    all.entry(key).or_default().clone()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_not_read_and_is_not_in_use_is_dropped() {
        let all: Mutex<BTreeMap<u32, Arc<Latest<u32>>>> = Mutex::default();
        let _in_use = latest(&all, 1);
        for key in 2..5 {
            latest(&all, key);
        }
        assert!(lock(&all).keys().eq(&[1_u32, 4]));
    }
}
