//! Which tasks the [cutoffs](crate::budget) of a build leave out of its plan.

use super::{Ended, Plan, Planned, Results, Stage};
use crate::budget::{CutScope, refusal};
use crate::build::Build;
use imgcalc_shared::task::{FasterStep, ModelStep, Task, TaskId};
use std::collections::BTreeSet;

pub(crate) struct Cuts {
    /// The order of the last result that the searches use, and the same for the choice of finalists.
    searches: Option<u64>,
    choices: Option<u64>,
    has_students: bool,
    /// The embedding or the first training of the chain. Without it, nothing is known about any format.
    root: Option<TaskId>,
    /// Whether the confirmation can do without the tasks that it is planning.
    pub(super) is_optional: bool,
    /// The stages that have lost tasks so far.
    pub(crate) stages: BTreeSet<Stage>,
}

/// The results up to an order.
pub(crate) struct EndedBy<'a> {
    results: &'a dyn Results,
    order: u64,
}

impl Results for EndedBy<'_> {
    fn ended(&self, task: &TaskId) -> Option<&Ended> {
        self.results.ended(task).filter(|ended| ended.order <= self.order)
    }

    fn is_lost(&self, task: &TaskId) -> bool {
        self.results.is_lost(task)
    }
}

impl Cuts {
    pub(super) fn of(build: &Build) -> Cuts {
        let after = |scope| build.cutoff_of(scope).map(|cutoff| cutoff.after);
        Cuts {
            searches: after(CutScope::Searches),
            choices: after(CutScope::Choices),
            has_students: build.faster().is_some(),
            root: None,
            is_optional: false,
            stages: BTreeSet::new(),
        }
    }

    pub(crate) fn end_choices(&self) -> bool {
        self.choices.is_some()
    }

    pub(super) fn search_results<'a>(&self, results: &'a dyn Results) -> EndedBy<'a> {
        EndedBy {
            results,
            order: self.searches.unwrap_or(u64::MAX),
        }
    }

    /// A result that comes after the cutoff is not used, because it could change the finalists during their test.
    pub(super) fn leave_out(&mut self, id: TaskId, task: &Task, stage: Stage, results: &dyn Results) -> bool {
        let last = match stage {
            Stage::Profile | Stage::Columns | Stage::Final | Stage::Job => None,
            Stage::Embedding | Stage::Chain if *self.root.get_or_insert(id) == id => None,
            // All trainings of a design start from its shared nets.
            Stage::Design if matches!(task, Task::Train(_)) || task.is_profile() => None,
            Stage::Embedding
            | Stage::Design
            | Stage::Chain
            | Stage::Nets
            | Stage::Trials
            | Stage::Compared => self.searches,
            // Nothing depends on a baseline, and the confirmation may train the same net later.
            Stage::Baseline => self.searches.and(Some(u64::MAX)),
            Stage::Confirm if self.has_students => self.choices.filter(|_| teaches(task)),
            Stage::Confirm => self.choices.filter(|_| self.is_optional && !task.is_profile()),
        };
        let is_cut = last.is_some_and(|last| results.ended(&id).is_none_or(|ended| ended.order > last));
        self.stages.extend(is_cut.then_some(stage));
        is_cut
    }
}

/// Whether a task of a search for a faster model only serves the training of students.
fn teaches(task: &Task) -> bool {
    match task {
        Task::Model(task) => matches!(
            task.step,
            ModelStep::Faster(FasterStep::Teach(_) | FasterStep::TeachScaled(_) | FasterStep::See(_))
        ),
        task => matches!(task, Task::Train(_) | Task::ProfileTraining(_)),
    }
}

/// Removes the columns that only tasks that were left out would have read.
pub(super) fn drop_unread_columns(tasks: &mut Vec<Planned>) {
    let needed: BTreeSet<TaskId> = tasks.iter().flat_map(|planned| planned.needs.clone()).collect();
    tasks.retain(|planned| {
        let is_for_tasks = matches!(&planned.task, Task::Columns(task) if task.row_groups.is_none());
        !is_for_tasks || planned.has_ended() || needed.contains(&planned.id)
    });
}

impl Plan {
    /// Expects no more tasks of searches that have been cut off, and ends a build whose budget is too small.
    pub(super) fn within_budget(mut self, build: &Build) -> Plan {
        if build.cutoff().is_some() {
            self.chain_expected = self.progress(Stage::Chain).1;
            self.baselines_unknown = 0;
            self.trials_unknown = 0;
            self.nets_unknown = 0;
        }
        if let Some(cutoff) = build.cutoff_of(CutScope::Everything) {
            self.refused.get_or_insert_with(|| refusal(build, cutoff.least));
            self.complete = true;
        }
        self
    }

    /// Says what the budget has left out; `None` if it paid for everything.
    pub fn left_out(&self, build: &Build) -> Option<String> {
        let name = |stage: &Stage| match stage {
            Stage::Embedding => Some("the embedding"),
            Stage::Design | Stage::Chain => Some("the search over formats"),
            Stage::Nets => Some("the search over nets"),
            Stage::Trials => Some("the search over hyper-parameters"),
            Stage::Compared => Some("the compared strategies"),
            Stage::Baseline => Some("the baselines"),
            Stage::Confirm if build.faster().is_some() => Some("the training of students"),
            Stage::Confirm => Some("the choice of finalists among formats and ordinary files"),
            Stage::Profile | Stage::Columns | Stage::Final | Stage::Job => None,
        };
        let names: Vec<&str> = self.cut_stages.iter().filter_map(name).collect();
        let limit = build.limit().filter(|_| !names.is_empty())?;
        Some(format!(
            "the budget of {limit} cut short {}; a larger --budget continues from there",
            names.join(", ")
        ))
    }
}
