//! The plan: what a build still needs, derived from its results each time and never stored.
//!
//! [`plan`] is pure and deterministic, so a new leader, a resumed build and a replayed log derive the same
//! tasks. The stages follow the data: profile → buckets → rounds of the chain → trials of searches → recipe → confirmation.
//! A task that reads columns also adds the task that makes them.
//!
//! Strategies that are compared with the chain follow its rounds. A search on a format named in the spec
//! does not wait for the chain. The baseline trainings do not wait for anything, unless the training batch size is
//! chosen by profiling.

mod columns;
pub(crate) mod confirm;
mod cutoff;
mod deploy;
pub(crate) mod draft;
mod forecast;
mod outlook;
mod pace;
mod path;
mod prices;
pub(crate) mod profile;
pub(crate) mod recipe;
mod rehearsal;
mod results;
mod retime;
mod scaling;
mod stage;
#[doc(hidden)]
pub mod testing;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod work;

use crate::build::Build;
use crate::explore::{Answer, Findings};
use crate::methods::chain::rounds as chain;
use crate::methods::design::scoring as design;
use crate::methods::joint;
use crate::methods::nets::plan as nets;
use crate::methods::trials::plan as trials;
pub use crate::methods::trials::plan::Trials;
use crate::performance::is_better_than_guessing;
pub use confirm::ConfirmProgress;
use draft::Draft;
pub use forecast::Forecast;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Input, Outcome, Start, Task, TaskId, TrainTask, Trained};
use imgcalc_shared::training::Representation;
pub use outlook::{Outlook, Ruling, Situation};
pub use pace::Pace;
pub use path::CriticalPath;
pub use prices::{PartDone, Prices};
pub use rehearsal::{Rehearsal, TRIALS_GUESSED, Unrehearsed, ready_after, rehearse, rehearse_at};
pub use results::{Ended, Results};
pub use scaling::{Scaling, SimulatedPool, Timeline};
use serde::{Deserialize, Serialize};
pub use stage::Stage;
use std::collections::BTreeSet;
pub use work::Work;

/// A task of the plan.
#[derive(Clone, Debug, PartialEq)]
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
    pub cost: f64,
    /// Estimated work from the start of this task to the end of the build, along the longest path of tasks
    /// that depend on it. Placement starts the tasks with the longest paths first.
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
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// All tasks known so far, by stage and then in the order in which they were planned.
    pub tasks: Vec<Planned>,
    /// Expected total number of trainings in the chain.
    pub chain_expected: usize,
    /// Whether all rounds of the chain have finished, including refinements.
    pub chain_complete: bool,
    /// Number of baseline trainings that may still be added.
    pub baselines_unknown: usize,
    /// Number of trials that may still be added, if the budget limits trainings.
    pub trials_unknown: usize,
    /// Number of tasks that a search over nets may still add.
    pub nets_unknown: usize,
    pub confirm: ConfirmProgress,
    pub findings: Findings,
    /// The stages of which the budget has left tasks out.
    pub cut_stages: BTreeSet<Stage>,
    /// Formats that fit the images of the dataset, densest first, and then those with learned tables.
    pub feasible: Vec<Format>,
    /// Why the build cannot continue. This is known before the chain begins.
    pub refused: Option<String>,
    /// Whether no work is left.
    pub complete: bool,
    /// The search over hyper-parameters, if it is running.
    pub trials: Option<Trials>,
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
    /// The answer based on the results so far.
    pub fn answer(&self, build: &Build) -> Answer {
        self.findings.answer(build, &self.feasible)
    }

    /// Whether the chain has trainings but none of them is better than guessing.
    pub fn has_learned_nothing(&self, build: &Build) -> bool {
        let images = build.images.validation;
        let mut trained = self.findings.chain.iter().map(|link| &link.trained);
        !self.findings.chain.is_empty() && !trained.any(|trained| is_better_than_guessing(trained, images))
    }

    /// Formats whose training in the chain is planned, has finished or has failed.
    pub fn chosen_formats(&self) -> BTreeSet<Format> {
        let chain = self.tasks.iter().filter(|planned| planned.stage == Stage::Chain);
        let format = |planned: &Planned| match &planned.task {
            Task::Train(TrainTask {
                input: Input::Format(format),
                ..
            }) => Some(*format),
            _ => None,
        };
        chain.filter_map(format).collect()
    }

    /// The number of finished tasks in a stage, and the total number known so far.
    pub fn progress(&self, stage: Stage) -> (usize, usize) {
        let of_stage = self.tasks.iter().filter(|planned| planned.stage == stage);
        let ended = of_stage.clone().filter(|planned| planned.has_ended());
        (ended.count(), of_stage.count())
    }

    /// Number of finished tasks, and the expected total.
    pub fn counts(&self) -> (usize, usize) {
        let ended = self.tasks.iter().filter(|planned| planned.has_ended()).count();
        if self.refused.is_some() {
            return (ended, self.tasks.len());
        }
        // Compared strategies also train the formats that are still to be chosen.
        let chain = self.chain_expected.saturating_sub(self.progress(Stage::Chain).1);
        let chains = chain * (1 + self.findings.compared.len());
        let unknown = chains
            + self.baselines_unknown
            + self.trials_unknown
            + self.nets_unknown
            + self.confirm.trainings_unknown;
        (ended, self.tasks.len() + unknown)
    }
}

/// Derives the plan of a build from the results so far.
pub fn plan(build: &Build, results: &dyn Results) -> Plan {
    let (feasible, _) = build.space.split(build.size);
    let mut draft = Draft::new(build, &feasible, results);
    let per_build = usize::from(build.buckets_sampled) * usize::from(build.formats_per_bucket);
    let mut chain_expected = match &build.sensitivity {
        Some(sensitivity) => sensitivity.formats.len(),
        None if build.design.is_some()
            || build.model.is_some()
            || build.table.is_some()
            || build.joint.is_some() =>
        {
            0
        }
        None => per_build.min(feasible.len()),
    };
    let mut refused = unknown_start(build, results).or_else(|| joint::lacks_budget(build));
    let trains = build.model.is_none() && build.table.is_none();
    if refused.is_none() && trains {
        profile::plan(&mut draft);
    }
    let profiled = draft.have_ended();
    let (mut chain_complete, mut complete, mut searching) = (!trains, !trains, None);
    let mut ahead = path::whole_chain(build, &feasible);
    let mut has_recipe = !build.compares_recipes();
    let mut final_test = None;
    if profiled && refused.is_none() && trains {
        refused = profile::refuse(build, &feasible, &draft.findings);
        if let Some(search) = build.joint.filter(|_| refused.is_none()) {
            let progress = joint::plan(&mut draft, search);
            has_recipe = draft.findings.recipes.is_some();
            chain_expected = draft
                .tasks()
                .iter()
                .filter(|planned| planned.stage == Stage::Chain)
                .count();
            chain_complete = has_recipe || draft.findings.nets.is_some();
            complete = deploy::plan(&mut draft, has_recipe);
            searching = progress.trials;
            final_test = progress.test;
            draft.confirmed_before = has_recipe.then(|| draft.findings.next_round());
        } else if refused.is_none() {
            let chain = chain::plan(&mut draft);
            chain_expected = chain.expected;
            chain_complete = chain.complete;
            ahead = path::later_rounds(build, &feasible, chain.rounds_left);
            let nets = nets::plan(&mut draft, &chain);
            let (trials, running) = trials::plan(&mut draft, &chain, nets);
            if !has_recipe && chain.sampled && nets && trials {
                has_recipe = draft.optionally(recipe::plan);
            }
            complete = deploy::plan(&mut draft, chain.complete && nets && trials && has_recipe);
            searching = running;
        }
    }
    // The baselines wait only for their batch size, or for a shared net. A refused build must not spend a training on them.
    let mut baselines_unknown = 0;
    match refused {
        None if build.table.is_some() || build.joint.is_some() => {}
        None if profiled && build.design.is_some() && draft.shared_net().is_none() => {}
        None if profiled || !(build.scratch.batch_auto || build.design.is_some()) => baselines(&mut draft),
        None => baselines_unknown = build.baseline_inputs().len(),
        Some(_) => {}
    }
    let confirm = confirm::plan(
        &mut draft,
        profiled && has_recipe && refused.is_none(),
        final_test.as_ref(),
    );
    let refused = refused.or(draft.refused.take());
    if refused.is_none() {
        columns::plan(&mut draft);
        complete &= deploy::repeat(&mut draft);
        retime::plan(&mut draft);
    }
    let cut_stages = draft.cuts.stages.clone();
    let (mut tasks, findings) = draft.finish();
    // Only now, so that lost weights change neither the choice of tasks nor the findings.
    for planned in tasks.iter_mut().filter(|planned| results.is_lost(&planned.id)) {
        let waits = planned.needs.iter().any(|need| results.is_lost(need));
        planned.status = if waits {
            Readiness::Blocked
        } else {
            Readiness::Ready
        };
    }
    path::weigh(build, &mut tasks, ahead);
    let complete = refused.is_some() || (complete && confirm.is_over && tasks.iter().all(Planned::has_ended));
    let tables = findings.design.iter().flat_map(|design| &design.tables);
    let feasible = feasible.iter().chain(tables).copied().collect();
    Plan {
        tasks,
        chain_expected,
        chain_complete,
        baselines_unknown,
        trials_unknown: trials::unknown(build, &findings),
        nets_unknown: if complete {
            0
        } else {
            nets::unknown(build, &findings)
        },
        confirm,
        findings,
        feasible,
        refused,
        complete,
        trials: searching,
        cut_stages,
    }
    .within_budget(build)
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

/// Explains why a search has no best trial or net. `trained` is the most accurate of those that did
/// not fail.
pub(crate) fn nothing_learned(what: &str, trained: Option<&Trained>) -> String {
    match trained {
        None => format!("every {what} failed; `imgcalc logs` shows why"),
        Some(trained) if trained.detected.is_some() => format!(
            "no {what} was better than guessing: none reached an mAP clearly above {:.1} %",
            100.0 * trained.guessing
        ),
        Some(trained) => format!(
            "no {what} was better than guessing, which is right for {:.1} % of the validation images",
            100.0 * trained.guessing
        ),
    }
}

/// Plans the baseline trainings: on the dataset's pixels, and on the contents of the baseline files. All of them
/// train the net in full, or start from the shared net of a design, so that no baseline is put at a disadvantage.
fn baselines(draft: &mut Draft) {
    let build = draft.build;
    for input in build.baseline_inputs() {
        let reads_pictures = !matches!(input, Input::Encoded(encoding) if encoding.coefficients().is_some());
        let has_seen_files = build.design.as_ref().is_some_and(|design| design.rivals);
        let has_net_on_pixels = build
            .design
            .as_ref()
            .is_some_and(|design| design.has_net_on_pixels());
        let parent =
            design::parent(draft, input, has_net_on_pixels).filter(|_| reads_pictures && has_seen_files);
        let task = training(build, input, parent, draft.findings.batch);
        let wanted = draft.want(task, Stage::Baseline);
        match (wanted.outcome, input) {
            (Some(Outcome::Train(trained)), Input::Encoded(encoding)) => {
                draft.findings.files_trained.insert(encoding, trained.clone());
            }
            (Some(Outcome::Train(trained)), _) => draft.findings.pixels = Some(trained.clone()),
            _ if wanted.status == Readiness::Quarantined => {
                draft.findings.missing.push(format!("the training on {input}"));
            }
            _ => {}
        }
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
