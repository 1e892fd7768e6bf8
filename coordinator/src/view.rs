//! Builds, workers and members as users see them: plain values that are sent as JSON.

mod job;
mod needs;

pub use imgcalc_cluster::scale::{
    Demand, HoursBudget, ONLOOKER, PoolView, Scope, Trouble, Waiting, WorkerView, allocation_of, pool_of,
};
pub(crate) use job::JobTally;
pub use job::{FailedAttempt, JobSummary, JobView};
pub use needs::{Removal, build_needs, needs};

use crate::ledger::{Attempt, BuildPhase, Ending, State, TaskRecord, TaskState, plan_of};
use crate::replica::PeerId;
use imgcalc_planning::any_build::AnyBuild;
use imgcalc_planning::budget::Spending;
use imgcalc_planning::build::{Amendment, Build, BuildId};
use imgcalc_planning::plan::{Ended, Plan, Planned, Results, plan};
use imgcalc_planning::stored::StoredAnswer;
use imgcalc_shared::attempt::{Progress, Reads, Warnings};
use imgcalc_shared::task::{FailureClass, TaskId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Everything known about one search; enough to derive its plan and its answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BuildView {
    pub id: BuildId,
    pub build: Build,
    pub phase: BuildPhase,
    /// `None` until a search of an earlier release is migrated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answer: Option<StoredAnswer>,
    /// Time of the first submission, in milliseconds since 1970.
    pub submitted_at_ms: u64,
    /// How tasks ended: those in the build's plan, and the task whose weights the build starts from, if any.
    pub results: BTreeMap<TaskId, Ended>,
    /// Tasks in its plan that were leased or adopted.
    pub attempts: Vec<TaskAttempts>,
    pub running: Vec<RunningAttempt>,
    /// Workers that hold its tasks, but have stopped reporting. Their attempts are not among the running ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub silent_workers: Vec<String>,
    /// Number of confirmations of other builds on the same dataset.
    #[serde(default)]
    pub other_looks: usize,
    /// What workers have reported to this leader.
    #[serde(default)]
    pub warnings: Warnings,
    pub spending: Spending,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TaskAttempts {
    pub task: TaskId,
    /// Description of the task.
    pub what: String,
    pub status: TaskStatus,
    pub attempts: Vec<Attempt>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TaskStatus {
    /// It has a result.
    Done,
    Leased,
    /// It can be leased again.
    Waiting,
    /// It failed too often and gets no more attempts. Users read "abandoned"; JSON keeps the released word.
    #[serde(alias = "abandoned")]
    Quarantined,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RunningAttempt {
    /// Description of the task.
    pub what: String,
    pub worker: String,
    /// `None` until a training has begun.
    #[serde(flatten)]
    pub progress: Option<Progress>,
    /// Epochs that were reported to this leader, each with its validation accuracy.
    pub curve: Vec<(u32, f64)>,
    /// What the attempt has read so far, as reported by the worker.
    pub reads: Reads,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Overview {
    /// In the order of their latest submissions.
    pub builds: Vec<BuildSummary>,
    /// Workers that were heard from recently.
    pub workers: Vec<WorkerView>,
    /// Pools whose scalers were heard from recently.
    pub pools: Vec<PoolView>,
    /// The term of the leader that produced this view; 0 without a leader.
    pub term: u64,
}

/// What monitoring sees. Counting failures means looking at every attempt, so an overview does not contain them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Metrics {
    pub overview: Overview,
    pub waiting: Vec<Waiting>,
    /// Number of failed attempts across all tasks.
    pub failures: BTreeMap<FailureClass, usize>,
}

/// A summary of one build.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BuildSummary {
    pub id: BuildId,
    /// Name of the dataset, or the source of a job.
    pub dataset: String,
    /// Whether it searches for a faster model.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub faster: bool,
    /// `None` for a search.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<JobSummary>,
    /// See [`BuildSummary::state()`]; empty if `phase` says the same.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub state: String,
    /// In the terms of all releases: a job that has failed or was stopped is refused.
    pub phase: BuildPhase,
    /// Time of the first submission, in milliseconds since 1970.
    pub submitted_at_ms: u64,
    /// Higher-priority builds get workers first.
    pub priority: i32,
    /// Number of tasks that have ended.
    pub done: usize,
    /// Expected total number of tasks. Some may not be planned yet.
    pub expected: usize,
}

/// The members of the group, as seen by one of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    pub group: String,
    /// The peer that produced this view.
    pub answered_by: PeerId,
    /// Whether a membership change is under way.
    pub changing: bool,
    pub members: Vec<MemberView>,
}

/// One coordinator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberView {
    pub id: PeerId,
    pub address: String,
    /// Whether it votes; otherwise it is a learner.
    pub votes: bool,
    pub leads: bool,
    /// The last log entry that it is known to have; `None` unless the leader answered.
    pub entry: Option<u64>,
    /// Whether it was heard from recently; `None` unless the leader answered.
    pub heard: Option<bool>,
    /// The highest format of the ledger that it reads; `None` if it has sent nothing to the peer that answered.
    #[serde(default)]
    pub format: Option<u32>,
}

impl TaskAttempts {
    fn of(task: TaskId, record: &TaskRecord) -> TaskAttempts {
        let status = match &record.state {
            TaskState::Open => TaskStatus::Waiting,
            TaskState::Leased => TaskStatus::Leased,
            TaskState::Ended(ended) if ended.outcome.is_some() => TaskStatus::Done,
            TaskState::Ended(_) => TaskStatus::Quarantined,
        };
        TaskAttempts {
            task,
            what: record.task.to_string(),
            status,
            attempts: record.attempts.clone(),
        }
    }
}

impl BuildView {
    /// The view of a build in the ledger. Only a live coordinator knows what is `running`.
    pub fn of(state: &State, id: &BuildId, running: Vec<RunningAttempt>) -> Option<BuildView> {
        let plan = state.plan(id)?;
        BuildView::with_tasks(state, id, running, &plan.tasks)
    }

    /// Like [`BuildView::of`], but with the tasks already planned. Planning them takes a while for a long search.
    pub fn with_tasks(
        state: &State,
        id: &BuildId,
        running: Vec<RunningAttempt>,
        tasks: &[Planned],
    ) -> Option<BuildView> {
        let build = state.builds().get(id)?;
        // The same images at another size are another dataset, but they keep their name and their splits.
        let own = build.build.search()?;
        let has_same_images = |other: &Build| {
            other.dataset == own.dataset
                || (&other.base, &other.dataset_name) == (&own.base, &own.dataset_name)
        };
        let others = state.builds().iter().filter_map(|(other_id, other)| {
            let search = other.build.search()?;
            let is_request = |amendment: &Amendment| !matches!(amendment, Amendment::Cutoff(_));
            let has_run =
                matches!(other.phase, BuildPhase::Ended { .. }) || search.amendments.iter().any(is_request);
            // Such a build ended before its last test, or before its only one.
            let is_of_budget =
                |amendment: &Amendment| matches!(amendment, Amendment::Cutoff(_) | Amendment::Grant(_));
            let is_untested = matches!(
                other.phase,
                BuildPhase::Ended {
                    ending: Ending::Refused(_),
                    ..
                }
            ) && search.amendments.iter().all(is_of_budget);
            (other_id != id && has_run && has_same_images(search))
                .then(|| search.looks().saturating_sub(is_untested.into()))
        });
        let mut view = BuildView {
            other_looks: others.sum(),
            id: id.clone(),
            build: own.clone(),
            phase: build.phase.clone(),
            answer: build.answer.clone(),
            submitted_at_ms: build.submitted_at_ms,
            results: BTreeMap::new(),
            attempts: Vec::new(),
            running,
            silent_workers: Vec::new(),
            warnings: Warnings::default(),
            spending: state.spending(id),
        };
        let start = own.start.parent();
        for task in start.into_iter().chain(tasks.iter().map(|planned| planned.id)) {
            if let Some(ended) = state.ended(&task) {
                view.results.insert(task, ended.clone());
            }
        }
        for planned in tasks {
            let Some(record) = state.tasks().get(&planned.id) else {
                continue;
            };
            view.attempts.push(TaskAttempts::of(planned.id, record));
        }
        Some(view)
    }

    /// Its phase in one word.
    pub fn state(&self) -> String {
        state_word(Some(&self.build), &self.phase)
    }

    /// Whether today's planner finds the same answer in its results. Otherwise, to measure its times again would repeat its search.
    pub fn can_be_retimed(&self) -> bool {
        !self.plan().complete || plan(&self.build, &self.results).complete
    }

    /// Its tasks and findings: the stored ones if it is sealed.
    pub fn plan(&self) -> Plan {
        let mut plan = plan_of(&self.build, self.answer.as_ref(), &self.results);
        if let Some(found) = plan.findings.faster_mut() {
            found.looks += self.other_looks;
            found.search_seconds = found.measured.as_ref().map(|measured| {
                let spans = self
                    .results
                    .values()
                    .flat_map(|ended| &ended.took)
                    .flat_map(|(_, took)| &took.spans);
                let ms: u64 = spans.map(|(start, end)| end.saturating_sub(*start)).sum();
                let threads = measured
                    .on_source
                    .times
                    .conditions
                    .decoders
                    .map_or(self.build.threads, |_| 1);
                ms as f64 / 1e3 * f64::from(threads)
            });
        }
        if let Some(found) = &mut plan.findings.confirmation {
            found.looks += self.other_looks;
        }
        plan
    }

    /// Tasks that used up a failure budget.
    pub fn quarantined(&self) -> impl Iterator<Item = &TaskId> {
        let given_up = self.results.iter().filter(|(_, ended)| ended.outcome.is_none());
        given_up.map(|(task, _)| task)
    }
}

impl Overview {
    /// The builds in the ledger; only a live coordinator knows about workers and pools. `known` returns a build's
    /// number of ended tasks and expected total, if available. Otherwise they are derived from its plan,
    /// which takes a while for a build with a thousand trainings.
    pub fn of(state: &State, known: impl Fn(&BuildId) -> Option<(usize, usize)>) -> Overview {
        let builds: Vec<BuildSummary> = state
            .builds_as_asked()
            .into_iter()
            .map(|(id, build)| {
                let (done, expected) = match (&build.phase, known(id)) {
                    (
                        BuildPhase::Ended {
                            tasks,
                            ending: Ending::Done | Ending::Refused(_),
                            ..
                        },
                        _,
                    ) => (*tasks, *tasks),
                    (_, Some(counts)) => counts,
                    (_, None) => match &build.build {
                        AnyBuild::Search(search) => plan_of(search, build.answer.as_ref(), state).counts(),
                        AnyBuild::Job(job) => JobTally::of(state, id, job).counts(),
                    },
                };
                let search = build.build.search();
                let phase = released_phase(&build.phase);
                let word = state_word(search, &build.phase);
                BuildSummary {
                    id: id.clone(),
                    dataset: match &build.build {
                        AnyBuild::Search(search) => search.dataset_name.clone(),
                        AnyBuild::Job(job) => job.source().into(),
                    },
                    faster: search.and_then(Build::faster).is_some(),
                    job: build.build.job().map(JobSummary::of),
                    state: if word == phase.to_string() {
                        String::new()
                    } else {
                        word
                    },
                    phase,
                    submitted_at_ms: build.submitted_at_ms,
                    priority: build.priority,
                    done,
                    expected,
                }
            })
            .collect();
        Overview {
            builds,
            ..Overview::default()
        }
    }
}

impl BuildSummary {
    /// Its phase in one word.
    pub fn state(&self) -> String {
        if self.state.is_empty() {
            self.phase.to_string()
        } else {
            self.state.clone()
        }
    }
}

/// In version 0.4 the client wrote the table of a prediction, so the ledger cannot tell whether that exists.
fn state_word(search: Option<&Build>, phase: &BuildPhase) -> String {
    let has_ended = matches!(phase, BuildPhase::Ended { .. });
    match search.filter(|build| has_ended && build.table.is_some()) {
        Some(build) if build.table_failure().is_some() => "failed".into(),
        Some(_) => "ended".into(),
        None => phase.to_string(),
    }
}

/// A phase that clients of every release can read.
fn released_phase(phase: &BuildPhase) -> BuildPhase {
    let mut released = phase.clone();
    if let (BuildPhase::Ended { ending, .. }, Some(reason)) = (&mut released, phase.reason()) {
        *ending = Ending::Refused(reason.into());
    }
    released
}

impl std::fmt::Display for TaskStatus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            TaskStatus::Done => "done",
            TaskStatus::Leased => "leased",
            TaskStatus::Waiting => "waiting",
            TaskStatus::Quarantined => "abandoned",
        })
    }
}

impl std::fmt::Display for BuildPhase {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            BuildPhase::Running => "running",
            BuildPhase::Paused => "paused",
            BuildPhase::Cancelled => "cancelled",
            BuildPhase::Ended { ending, .. } => match ending {
                Ending::Done => "done",
                Ending::Refused(_) => "refused",
                Ending::Failed(_) => "failed",
                Ending::Stopped(_) => "stopped",
            },
        })
    }
}
