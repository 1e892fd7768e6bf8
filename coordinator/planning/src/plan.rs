//! The plan: what a build still needs, derived from its results each time and never stored.
//!
//! [`plan`] is pure and deterministic, so a new leader, a resumed build and a replayed log derive the same
//! tasks. A task that reads columns also adds the task that makes them.
//!
//! ```text
//! the build's method ─▶ final trainings · baselines ─▶ the method's confirmation ─▶ later requests
//! ```
//!
//! This module has what all methods share, and names none of them. It reaches them through [`method::Method`].

mod baselines;
mod columns;
pub(crate) mod confirm;
mod cutoff;
pub(crate) mod deploy;
pub(crate) mod draft;
pub(crate) mod forecast;
pub(crate) mod method;
mod outlook;
mod pace;
mod path;
pub(crate) mod pending;
pub(crate) mod prices;
pub(crate) mod profile;
pub(crate) mod recipe;
pub(crate) mod rehearsal;
mod results;
mod resumable;
pub(crate) mod retime;
mod scaling;
mod stage;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod work;

use crate::build::Build;
use crate::findings::Findings;
pub use confirm::ConfirmProgress;
use draft::Draft;
pub use forecast::Forecast;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Input, Outcome, Start, Task, TaskId, TrainTask};
use imgcalc_shared::training::Representation;
pub use outlook::{Outlook, Ruling, Situation};
pub use pace::Pace;
pub use prices::{PartDone, Prices};
pub use rehearsal::{Rehearsal, Unrehearsed, ready_after, rehearse, rehearse_at};
pub use results::{Ended, Results};
pub use resumable::Resumable;
pub use scaling::{Scaling, Timeline};
use serde::{Deserialize, Serialize};
pub use stage::Stage;
use std::collections::{BTreeMap, BTreeSet};
pub use work::Work;

/// A task of the plan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Planned {
    pub id: TaskId,
    pub task: Task,
    pub stage: Stage,
    /// Whether its result can change the plan on its own: see [`Stage::decides`].
    pub decides: bool,
    /// Tasks whose results it needs before it can start.
    pub needs: Vec<TaskId>,
    pub status: Readiness,
    /// Estimated work: see [`Task::cost`].
    #[serde(skip)]
    pub cost: f64,
    /// Estimated work from the start of this task to the end of the build, along the longest path of tasks
    /// that depend on it. Placement starts the tasks with the longest paths first.
    #[serde(skip)]
    pub path: f64,
}

/// The state of a planned task, according to the results so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Readiness {
    /// Is waiting for the result of another task.
    Blocked,
    /// Can start now.
    Ready,
    /// Has a committed result.
    Done,
    /// Failed permanently.
    Quarantined,
}

/// The tasks of a build and its findings so far.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// All tasks known so far, by stage and then in the order in which they were planned.
    pub tasks: Vec<Planned>,
    /// The number of tasks that each stage may still get, apart from the confirmation.
    pub(crate) unplanned: BTreeMap<Stage, usize>,
    pub confirm: ConfirmProgress,
    pub findings: Findings,
    /// The stages of which the budget has left tasks out.
    pub cut_stages: BTreeSet<Stage>,
    /// Formats that fit the images of the dataset, densest first, and then those with learned tables.
    pub feasible: Vec<Format>,
    /// Why the build cannot continue.
    pub refused: Option<String>,
    /// Whether no work is left.
    pub complete: bool,
    /// The running search, if it can continue without a new plan.
    pub resumable: Option<Box<dyn Resumable>>,
}

impl Readiness {
    /// Whether the task is finished, with or without a result.
    pub fn has_ended(self) -> bool {
        match self {
            Readiness::Done | Readiness::Quarantined => true,
            Readiness::Blocked | Readiness::Ready => false,
        }
    }
}

impl Planned {
    /// A task whose cost and path are not known yet. It needs the training that it starts from, and `columns`,
    /// the task that makes the columns it reads.
    pub(crate) fn of(
        id: TaskId,
        task: Task,
        stage: Stage,
        columns: Option<TaskId>,
        results: &dyn Results,
    ) -> Planned {
        let needs: Vec<TaskId> = columns.into_iter().chain(task.parent()).collect();
        let is_at_hand = |need: &TaskId| results.outcome(need).is_some() && !results.is_lost(need);
        let status = match results.ended(&id) {
            Some(ended) if ended.outcome.is_some() => Readiness::Done,
            Some(_) => Readiness::Quarantined,
            None if needs.iter().all(is_at_hand) => Readiness::Ready,
            None => Readiness::Blocked,
        };
        Planned {
            id,
            task,
            stage,
            decides: stage.decides(),
            needs,
            status,
            cost: 0.0,
            path: 0.0,
        }
    }

    /// Whether the task is finished, with or without a result.
    pub fn has_ended(&self) -> bool {
        self.status.has_ended()
    }
}

impl Plan {
    /// A complete plan without tasks.
    pub(crate) fn empty() -> Plan {
        Plan {
            complete: true,
            confirm: ConfirmProgress {
                is_over: true,
                ..ConfirmProgress::default()
            },
            ..Plan::default()
        }
    }

    /// The number of finished tasks in a stage, and the total number known so far.
    pub fn progress(&self, stage: Stage) -> (usize, usize) {
        let of_stage = self.tasks.iter().filter(|planned| planned.stage == stage);
        let ended = of_stage.clone().filter(|planned| planned.has_ended());
        (ended.count(), of_stage.count())
    }

    /// The number of tasks that a search may still add to a stage. That leaves out a search whose budget does not limit them.
    pub fn unplanned(&self, stage: Stage) -> usize {
        self.unplanned.get(&stage).copied().unwrap_or(0)
    }

    /// Number of finished tasks, and the expected total.
    pub fn counts(&self) -> (usize, usize) {
        let ended = self.tasks.iter().filter(|planned| planned.has_ended()).count();
        if self.refused.is_some() {
            return (ended, self.tasks.len());
        }
        let unknown = self.unplanned.values().sum::<usize>() + self.confirm.trainings_unknown;
        (ended, self.tasks.len() + unknown)
    }
}

/// Derives the plan of a build from the results so far.
pub fn plan(build: &Build, results: &dyn Results) -> Plan {
    let (feasible, _) = build.space.split(build.size);
    let mut draft = Draft::new(build, &feasible, results);
    draft.refused = unknown_start(build, results);
    let searched = build.method().plan(&mut draft);
    let deployed = deploy::plan(&mut draft, searched);
    let baselines_unplanned = baselines::plan(&mut draft);
    let confirm = confirm::plan(&mut draft);
    let mut repeated = Ok(());
    if draft.refused.is_none() {
        columns::plan(&mut draft);
        repeated = deploy::repeat(&mut draft);
        retime::plan(&mut draft);
    }
    let refused = draft.refused.take();
    let resumable = draft.resumable.take();
    let path_ahead = draft.path_ahead;
    let cut_stages = draft.cuts.stages.clone();
    let (mut tasks, findings) = draft.finish();
    // Only now, so that lost weights change neither the choice of tasks nor the findings.
    reopen_lost(&mut tasks, results);
    path::weigh(build, &mut tasks, path_ahead);
    let has_ended = deployed.and(repeated).is_ok() && confirm.is_over && tasks.iter().all(Planned::has_ended);
    let mut plan = Plan {
        complete: refused.is_some() || has_ended,
        feasible: [&feasible[..], &findings.learned_formats].concat(),
        unplanned: BTreeMap::new(),
        tasks,
        confirm,
        findings,
        refused,
        resumable,
        cut_stages,
    };
    if build.cutoff().is_none() {
        let of_methods = build
            .methods()
            .flat_map(|method| method.costs().tasks_ahead(build, &plan));
        plan.unplanned = of_methods
            .chain([(Stage::Baseline, baselines_unplanned)])
            .collect();
    }
    plan.within_budget(build)
}

/// Adds the nets and columns that a build's amendments ask for to a complete plan. The build's method plans nothing.
pub(crate) fn deliver(build: &Build, searched: Plan, results: &dyn Results) -> Plan {
    let (feasible, _) = build.space.split(build.size);
    let mut draft = Draft::new(build, &feasible, results);
    draft.resume(searched.tasks, searched.findings);
    for (format, _) in build.deployments().filter(|_| build.facts().deploys_from_links) {
        draft.trained_before.insert(format, draft.link_of(format));
    }
    let deployed = deploy::plan(&mut draft, Ok(()));
    columns::plan(&mut draft);
    let repeated = deploy::repeat(&mut draft);
    let (mut tasks, findings) = draft.finish();
    reopen_lost(&mut tasks, results);
    path::weigh(build, &mut tasks, 0.0);
    let has_ended = deployed.and(repeated).is_ok() && tasks.iter().all(Planned::has_ended);
    Plan {
        complete: searched.refused.is_some() || has_ended,
        feasible: [&feasible[..], &findings.learned_formats].concat(),
        tasks,
        findings,
        ..searched
    }
}

fn reopen_lost(tasks: &mut [Planned], results: &dyn Results) {
    for planned in tasks.iter_mut().filter(|planned| results.is_lost(&planned.id)) {
        let waits = planned.needs.iter().any(|need| results.is_lost(need));
        planned.status = if waits {
            Readiness::Blocked
        } else {
            Readiness::Ready
        };
    }
}

/// Why a build cannot start: it uses the weights of a training that has no result here.
fn unknown_start(build: &Build, results: &dyn Results) -> Option<String> {
    let Start::Weights(task) = build.start else {
        return None;
    };
    match results.outcome(&task) {
        Some(Outcome::Train(_)) => None,
        Some(_) => Some(format!(
            "training.start.task = {task}: that task is not a training, so it has no weights"
        )),
        None => Some(format!(
            "training.start.task = {task}: no training with this id has a result here; `imgcalc status BUILD --json` lists the \
             task ids of a build, and `imgcalc weights add` adds weights from elsewhere"
        )),
    }
}

/// The whole training of the spec's net, from the build's initial weights. `batch` is the measured batch size, if it was measured.
pub(crate) fn training_of_spec(build: &Build, input: Input, batch: Option<u32>) -> TrainTask {
    TrainTask {
        dataset: build.dataset,
        images: build.images,
        input,
        net: build.net.clone(),
        hyper: build.hyper(false, batch),
        start: build.start,
        threads: build.threads,
        range: None,
        mix: Vec::new(),
        lessons: None,
        teaching: None,
    }
}

/// That training as a task, or else the shorter one that starts from the weights of `parent`.
pub(crate) fn training(build: &Build, input: Input, parent: Option<TaskId>, batch: Option<u32>) -> Task {
    let mut task = training_of_spec(build, input, batch);
    if let Some(parent) = parent {
        task.hyper = build.hyper(true, batch);
        task.start = Start::Weights(parent);
        task.images.train = build.confirm_images();
    }
    if let Input::Encoded(encoding) = input
        && encoding.coefficients().is_some()
    {
        task.hyper.representation = match encoding.selected() {
            Some(selected) => Representation::Gated { selected },
            None => Representation::Channels,
        };
    }
    Task::Train(task)
}
