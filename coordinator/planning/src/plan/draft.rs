//! A plan under construction: its tasks, without duplicates and with their dependencies, and the findings.

use super::cutoff::{Cuts, EndedBy};
use super::pending::{Pending, wait_until};
use super::{Planned, Readiness, Results, Resumable, Stage};
use crate::build::Build;
use crate::findings::Findings;
use imgcalc_shared::format::{Family, Format, Quantisation};
use imgcalc_shared::net::side_min;
use imgcalc_shared::task::{ColumnsTask, Encoding, Files, Input, Outcome, Task, TaskId, TrainTask};
use imgcalc_shared::training::Net;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

pub(crate) struct Draft<'a> {
    pub(crate) build: &'a Build,
    /// Formats that fit the images of the dataset, densest first.
    pub(crate) feasible: &'a [Format],
    pub(crate) results: &'a dyn Results,
    pub(crate) findings: Findings,
    /// Why the results so far make the rest pointless.
    pub(crate) refused: Option<String>,
    pub(crate) cuts: Cuts<'a>,
    /// Whether the profile has ended.
    pub(crate) is_profiled: bool,
    /// Whether the net and the settings of the confirmation are still to be chosen.
    pub(crate) awaits_recipe: bool,
    /// Whether the method may still learn formats. Those have no costs until it has ended.
    pub(crate) is_learning_formats: bool,
    /// The estimated cost of the rounds that are not planned yet: see [`Planned::path`].
    pub(crate) path_ahead: f64,
    pub(crate) resumable: Option<Box<dyn Resumable>>,
    planned: Vec<Planned>,
    index: BTreeMap<TaskId, usize>,
    columns: BTreeMap<Family, TaskId>,
    /// For each format to deploy, the method's training on it at the time the final training was requested.
    pub(crate) trained_before: BTreeMap<Format, Option<TaskId>>,
}

/// The state of a planned task, according to the results so far.
#[derive(Clone, Copy)]
pub(crate) struct WantedTask<'a> {
    pub(crate) id: TaskId,
    /// Whether this call added the task to the plan.
    pub(crate) is_new: bool,
    /// Whether the budget has left it out of the plan. It then counts as abandoned.
    pub(crate) is_cut: bool,
    pub(crate) status: Readiness,
    pub(crate) outcome: Option<&'a Outcome>,
}

impl WantedTask<'_> {
    pub(crate) fn has_ended(&self) -> bool {
        self.status.has_ended()
    }

    pub(crate) fn ended(&self) -> Result<(), Pending> {
        wait_until(self.has_ended())
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.status == Readiness::Quarantined
    }
}

impl<'a> Draft<'a> {
    pub(crate) fn new(build: &'a Build, feasible: &'a [Format], results: &'a dyn Results) -> Self {
        Draft {
            build,
            feasible,
            results,
            findings: Findings::default(),
            cuts: Cuts::of(build),
            planned: Vec::new(),
            index: BTreeMap::new(),
            columns: BTreeMap::new(),
            trained_before: BTreeMap::new(),
            is_profiled: false,
            awaits_recipe: false,
            is_learning_formats: false,
            path_ahead: 0.0,
            resumable: None,
            refused: None,
        }
    }

    /// Begins with the tasks and the findings of a stored answer.
    pub(crate) fn resume(&mut self, tasks: Vec<Planned>, findings: Findings) {
        self.index = tasks.iter().map(|planned| planned.id).zip(0..).collect();
        self.planned = tasks;
        self.findings = findings;
    }

    /// Adds a task to the plan. Its dependencies follow from the task itself: the columns that it reads and
    /// the training that it starts from.
    pub(crate) fn want(&mut self, task: Task, stage: Stage) -> WantedTask<'a> {
        let columns = match &task {
            Task::Columns(_) => None,
            Task::Train(TrainTask {
                input: Input::Format(format),
                ..
            }) => Some(self.columns_of(*format).id),
            task => task.family().map(|family| self.columns(family).id),
        };
        self.want_after(columns, task, stage)
    }

    /// Like [`Draft::want`], for a task that reads the columns made by the task `columns`.
    pub(crate) fn want_after(&mut self, columns: Option<TaskId>, task: Task, stage: Stage) -> WantedTask<'a> {
        let id = self.results.id_of(&task, &self.build.versions);
        if self.cuts.leave_out(id, &task, stage, self.results) {
            return WantedTask {
                id,
                is_new: false,
                is_cut: true,
                status: Readiness::Quarantined,
                outcome: None,
            };
        }
        if let Some(&at) = self.index.get(&id) {
            self.planned[at].decides |= stage.decides();
            return self.wanted(id, self.planned[at].status, false);
        }
        let planned = Planned::of(id, task, stage, columns, self.results);
        let status = planned.status;
        self.add(planned);
        self.wanted(id, status, true)
    }

    /// Adds a task to the plan, unless it is already there or the budget leaves it out.
    pub(crate) fn add(&mut self, planned: Planned) {
        if self
            .cuts
            .leave_out(planned.id, &planned.task, planned.stage, self.results)
        {
            return;
        }
        match self.index.entry(planned.id) {
            Entry::Occupied(at) => self.planned[*at.get()].decides |= planned.decides,
            Entry::Vacant(at) => {
                at.insert(self.planned.len());
                self.planned.push(planned);
            }
        }
    }

    /// The results that searches may use: none from after their cutoff.
    pub(crate) fn search_results(&self) -> EndedBy<'a> {
        self.cuts.search_results(self.results)
    }

    /// Plans a step of a confirmation that the budget may leave out.
    pub(crate) fn optionally<T>(&mut self, step: impl FnOnce(&mut Self) -> T) -> T {
        let before = std::mem::replace(&mut self.cuts.is_optional, true);
        let result = step(self);
        self.cuts.is_optional = before;
        result
    }

    /// Stages report the tasks that the budget has left out as missing. Only those that have failed are.
    pub(crate) fn restate_missing(&mut self) {
        if !self.cuts.stages.is_empty() {
            let failed = self
                .planned
                .iter()
                .filter(|planned| planned.status == Readiness::Quarantined);
            self.findings.missing = failed
                .map(|planned| format!("the task “{}”", planned.task))
                .collect();
        }
    }

    pub(crate) fn tasks(&self) -> &[Planned] {
        &self.planned
    }

    /// The hardware class on which some tasks that belong together are timed: that on which all of them have ended first, or else
    /// `now`. So a build that has moved keeps what its earlier times have decided.
    pub(crate) fn class_for(&self, now: &'a str, tasks: impl Fn(&str) -> Vec<Task>) -> &'a str {
        let ended_at = |class: &'a str| {
            let order = |task: &Task| {
                Some(
                    self.results
                        .ended(&self.results.id_of(task, &self.build.versions))?
                        .order,
                )
            };
            let last = tasks(class)
                .iter()
                .try_fold(0, |last, task| Some(order(task)?.max(last)))?;
            Some((last, class))
        };
        let first = self.build.past_classes().into_iter().filter_map(ended_at).min();
        first.map_or(now, |(_, class)| class)
    }

    /// A training that has been planned.
    pub(crate) fn training(&self, id: &TaskId) -> Option<&TrainTask> {
        if let Task::Train(task) = &self.planned[*self.index.get(id)?].task {
            Some(task)
        } else {
            None
        }
    }

    /// The training of a format in the chain, if it has a result.
    pub(crate) fn link_of(&self, format: Format) -> Option<TaskId> {
        let is_link = |planned: &&Planned| {
            planned.stage.is_in_rounds()
                && planned.status == Readiness::Done
                && matches!(&planned.task, Task::Train(train) if train.input == Input::Format(format))
        };
        self.planned.iter().find(is_link).map(|planned| planned.id)
    }

    /// The task that makes the columns of a family; added to the plan on first use. It makes the columns for
    /// all quantisation factors, each with the largest keeps in the space, because reading and transforming
    /// the images is most of the work.
    pub(crate) fn columns(&mut self, family: Family) -> WantedTask<'a> {
        if let Some(&id) = self.columns.get(&family) {
            return self.wanted(id, self.planned[self.index[&id]].status, false);
        }
        let mut stored: BTreeMap<Quantisation, Format> = BTreeMap::new();
        for &format in self.feasible.iter().filter(|format| format.family() == family) {
            let largest = stored.entry(format.quant().division()).or_insert(format);
            let keeps = std::array::from_fn(|channel| largest.keeps()[channel].max(format.keeps()[channel]));
            let both = family.format_by_channel(keeps, format.quant());
            *largest = both.expect("each keep belongs to a format of this family");
        }
        let task = Task::Columns(ColumnsTask {
            dataset: self.build.dataset,
            formats: stored.into_values().collect(),
            images: self.build.images,
            row_groups: None,
        });
        let wanted = self.want(task, Stage::Columns);
        if wanted.status == Readiness::Quarantined {
            self.findings.missing.push(format!("the columns of {family}"));
        }
        self.columns.insert(family, wanted.id);
        wanted
    }

    /// The task that makes the columns that a training on this format reads.
    pub(crate) fn columns_of(&mut self, format: Format) -> WantedTask<'a> {
        let is_in_space = || self.findings.access.contains_key(&format) || self.feasible.contains(&format);
        if !format.has_table() && self.build.facts().shares_columns && is_in_space() {
            return self.columns(format.family());
        }
        let task = ColumnsTask {
            dataset: self.build.dataset,
            formats: vec![format],
            images: self.build.images,
            row_groups: None,
        };
        self.want(Task::Columns(task), Stage::Columns)
    }

    /// Whether the net and the augmentation work on images of these files' size.
    pub(crate) fn takes(&self, encoding: Encoding) -> bool {
        let build = self.build;
        let Some(size) = encoding.scaled(build.size) else {
            return false;
        };
        let shape = build.files_shape(Files::Encoded(encoding));
        // What a script takes is not known here, except that it has run on the shapes of the profile.
        let is_taken = self.findings.execute.contains_key(&shape)
            || !matches!(build.net, Net::Torchscript { .. })
                && side_min(&build.net).is_ok_and(|side| shape.height.min(shape.width) >= side);
        is_taken && build.scratch.augment.check_pixels(size, build.channels).is_ok()
    }

    /// Ends the build for this reason.
    pub(crate) fn refuse(&mut self, why: String) -> Pending {
        self.refused = Some(why);
        Pending::Waits
    }

    /// Returns the findings and the tasks, sorted by stage. Within a stage, tasks stay in the order in which
    /// they were planned.
    pub(crate) fn finish(self) -> (Vec<Planned>, Findings) {
        let mut planned = self.planned;
        if !self.cuts.stages.is_empty() {
            super::cutoff::drop_unread_columns(&mut planned);
        }
        planned.sort_by_key(|planned| planned.stage);
        (planned, self.findings)
    }

    fn wanted(&self, id: TaskId, status: Readiness, is_new: bool) -> WantedTask<'a> {
        WantedTask {
            id,
            is_new,
            is_cut: false,
            status,
            outcome: self.results.outcome(&id),
        }
    }
}
