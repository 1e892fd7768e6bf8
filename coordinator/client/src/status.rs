//! The progress and the results of a build, as `--json` and the page's API give them.

use crate::lead::Summary;
use crate::progress::{self, Cost};
use imgcalc_coordinator::ledger::{BuildPhase, Ending};
use imgcalc_coordinator::view::{BuildView, RunningAttempt, TaskAttempts};
use imgcalc_planning::build::BuildId;
use imgcalc_planning::confirm::result::Confirmation;
use imgcalc_planning::explore::{
    Answer, BestSoFar, BytesRead, ChainLink, NetSearchFacts, SearchFacts, StrategyFacts,
};
use imgcalc_planning::methods::chain::control::Control;
use imgcalc_planning::methods::design::DesignFacts;
use imgcalc_planning::methods::embedding::EmbeddingFacts;
use imgcalc_planning::methods::students::Speedup;
use imgcalc_planning::plan::Plan;
use imgcalc_planning::research::sensitivity::SensitivityFacts;
use imgcalc_planning::versions::BuildVersions;
use imgcalc_shared::task::TaskId;
use serde::Serialize;

/// How far a build has come. The field names are part of the public interface.
#[derive(Serialize)]
pub struct Headline<'a> {
    build: &'a BuildId,
    lead: Option<Summary>,
    state: String,
    /// Why a prediction of version 0.4.0 has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'a str>,
    refused: Option<&'a str>,
    tasks_done: usize,
    tasks_expected: usize,
    #[serde(flatten)]
    pub cost: Cost,
    /// The work that the budget did not pay for.
    #[serde(skip_serializing_if = "Option::is_none")]
    left_out: Option<String>,
    bytes_read: u64,
    running: &'a [RunningAttempt],
    waits_for: Option<&'a str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    worker_warnings: Vec<String>,
    missing: &'a [String],
}

/// The progress and the results of a build. The field names are part of the public interface.
#[derive(Serialize)]
pub struct Status<'a> {
    #[serde(flatten)]
    pub headline: Headline<'a>,
    confirmation: Option<&'a Confirmation>,
    /// The net that `deploy` would give, until there is a confirmation.
    best_so_far: Option<&'a BestSoFar>,
    #[serde(skip_serializing_if = "Option::is_none")]
    faster: Option<&'a Speedup>,
    guessing: Option<f64>,
    /// Whether a coordinator is running.
    coordinator: bool,
    /// Names the coordinators that do not answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group_warning: Option<&'a str>,
    bytes_beside: BytesRead,
    batch_size: u32,
    chain: &'a [ChainLink],
    control: Option<Control>,
    strategies: &'a [StrategyFacts],
    design: Option<&'a DesignFacts>,
    embedding: Option<&'a EmbeddingFacts>,
    sensitivity: Option<&'a SensitivityFacts>,
    nets: Option<&'a NetSearchFacts>,
    search: Option<&'a SearchFacts>,
    times_doubtful: usize,
    versions: &'a BuildVersions,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempts: Option<&'a [TaskAttempts]>,
    /// The abandoned tasks.
    quarantined: Vec<&'a TaskId>,
}

impl<'a> Headline<'a> {
    /// `waits` describes the worker that the build is waiting for.
    pub fn new(view: &'a BuildView, plan: &Plan, answer: &'a Answer, waits: Option<&'a str>) -> Self {
        let (tasks_done, tasks_expected) = plan.counts();
        Headline {
            build: &view.id,
            lead: Summary::of(answer),
            state: view.state(),
            reason: view.build.table_failure(),
            refused: refusal(&view.phase),
            tasks_done,
            tasks_expected,
            cost: Cost::of(view, plan),
            left_out: plan.left_out(&view.build),
            bytes_read: progress::bytes_read(view),
            running: &view.running,
            waits_for: waits,
            worker_warnings: progress::warnings(view),
            missing: &answer.missing,
        }
    }
}

impl<'a> Status<'a> {
    pub fn new(
        view: &'a BuildView,
        plan: &Plan,
        answer: &'a Answer,
        waits: Option<&'a str>,
        coordinator: bool,
    ) -> Self {
        Status {
            headline: Headline::new(view, plan, answer, waits),
            confirmation: answer.confirmation.as_ref(),
            best_so_far: answer.best_so_far.as_ref(),
            faster: answer.faster.as_ref(),
            guessing: answer.guessing,
            coordinator,
            group_warning: None,
            bytes_beside: progress::bytes_beside(view, plan),
            batch_size: plan.findings.batch.unwrap_or(view.build.scratch.batch_size),
            chain: &answer.chain,
            control: answer.control,
            strategies: &answer.strategies,
            design: answer.design.as_ref(),
            embedding: answer.embedding.as_ref(),
            sensitivity: answer.sensitivity.as_ref(),
            nets: answer.nets.as_ref(),
            search: answer.hyper.as_ref(),
            times_doubtful: answer.doubtful().0,
            versions: &view.build.versions,
            attempts: Some(&view.attempts),
            quarantined: view.quarantined().collect(),
        }
    }
}

/// Why the build cannot be done.
pub fn refusal(phase: &BuildPhase) -> Option<&str> {
    match phase {
        BuildPhase::Ended {
            ending: Ending::Refused(reason),
            ..
        } => Some(reason),
        _ => None,
    }
}
