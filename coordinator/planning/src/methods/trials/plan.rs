//! Plans the trials of a search over hyper-parameters, with one training per leg (the epochs between two pauses).
//!
//! The search is replayed from its results, in ledger order. A new leader and a replayed log
//! therefore plan the same trials. [`Trials`] continues the replay, so that even in a long search, a new result costs
//! only the decisions that follow from it.

use crate::build::BuildId;
use crate::methods::formats::nothing_learned;
use crate::methods::formats::searched_format::searched_format;
use crate::methods::trials::findings::{SearchFound, TrialContext};
use crate::methods::trials::settings::{HyperSearch, at_point};
use crate::plan::draft::Draft;
use crate::plan::pending::{Pending, wait_until};
use crate::plan::{Planned, Results, Resumable, Stage};
use crate::search::{Decision, Ended as TrialEnded, Point, Report, Search, Slots, TrialId, Unfolded};
use crate::versions::BuildVersions;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::task::{EpochRange, Input, Start, Task, TaskId, TrainTask, Trained};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A search over hyper-parameters up to its latest known result.
#[derive(Clone, Debug, PartialEq)]
struct Trials {
    search: Search,
    slots: Slots,
    legs: Legs,
    unfolded: Arc<Unfolded>,
}

/// The trainings of the trials.
#[derive(Clone, Debug, PartialEq)]
struct Legs {
    build: BuildId,
    versions: BuildVersions,
    /// Size of the images.
    size: Size,
    /// The task that creates the columns for the format.
    columns: TaskId,
    /// The settings common to all trainings. Each trial substitutes its own hyper-parameters.
    template: TrainTask,
    /// For each started trial, its hyper-parameters and its most recently planned range of epochs.
    points: BTreeMap<TrialId, (Point, EpochRange)>,
    /// The planned trainings, by trial and the epoch at which they pause.
    trainings: BTreeMap<(TrialId, u32), TaskId>,
}

/// Plans the trials decided on so far. If the spec names no format, the search waits for the chain. Any search over nets must have ended.
pub(super) fn plan(draft: &mut Draft, search: &HyperSearch) -> Result<(), Pending> {
    let build = draft.build;
    let time_us = search
        .time
        .and_then(|time| time.us(&draft.findings.references(build)));
    // The best net is known to be fast enough only on the format that it was found on.
    let follows_nets = build.compares_recipes() && search.time.is_none();
    let nets = draft.findings.nets().filter(|_| follows_nets);
    let named = search.format.or(nets.map(|nets| nets.format));
    let Some(format) = searched_format(draft, "hyper-parameters", named, time_us)? else {
        return Ok(());
    };
    let best = draft.findings.nets().and_then(|nets| nets.best());
    let mut hyper = search.base(&build.scratch);
    hyper.batch_size = draft.findings.batch.unwrap_or(hyper.batch_size);
    let template = TrainTask {
        dataset: build.dataset,
        images: build.images,
        input: Input::Format(format),
        net: best.map_or(build.net.clone(), |best| best.net.clone()),
        hyper,
        // A build's initial weights, if any, fit only the build's own net.
        start: best.map_or(build.start, |_| Start::Scratch),
        threads: build.threads,
        range: None,
        mix: Vec::new(),
        lessons: None,
        teaching: None,
    };
    run(draft, search, template, format, time_us)
}

/// Plans the trials of a search that are trained like `template`, which reads `format`.
pub(crate) fn run(
    draft: &mut Draft,
    search: &HyperSearch,
    template: TrainTask,
    format: Format,
    time_us: Option<f64>,
) -> Result<(), Pending> {
    let build = draft.build;
    let columns = if build.joint().is_some() {
        draft.columns_of(format)
    } else {
        draft.columns(format.family())
    };
    let mut trials = Trials {
        search: search.search.clone(),
        slots: build.search_slots().unwrap_or(Slots::new(1)),
        legs: Legs {
            build: build.id(),
            versions: build.versions.clone(),
            size: build.size,
            columns: columns.id,
            template,
            points: BTreeMap::new(),
            trainings: BTreeMap::new(),
        },
        unfolded: Arc::default(),
    };
    for planned in trials.resume(&draft.search_results()) {
        draft.add(planned);
    }
    if build.cutoff().is_some() {
        Arc::make_mut(&mut trials.unfolded).is_over = true;
    }
    let results = draft.search_results();
    let trained = |task: &TaskId| results.trained(task);
    let trainings = trials.legs.trainings.iter();
    let trainings = trainings
        .map(|(leg, task)| (*leg, (*task, trained(task))))
        .collect();
    let context = TrialContext {
        format,
        time_us,
        images: build.images.validation,
    };
    let found = SearchFound::of(search, context, Arc::clone(&trials.unfolded), &trainings);
    let complete = trials.is_over();
    if complete && found.facts.best.is_none() && build.joint().is_none() {
        let best = found.unfolded.history.best();
        let trained = best.and_then(|best| trainings.get(&(best.trial, best.at))?.1);
        let why = nothing_learned("trial", trained);
        draft
            .findings
            .missing
            .push(format!("the search over hyper-parameters: {why}"));
    }
    draft.findings.own.set(found);
    if !complete {
        draft.resumable = Some(Box::new(trials));
    }
    wait_until(complete)
}

impl Resumable for Trials {
    /// Trials at the same point share one training.
    fn resume(&mut self, results: &dyn Results) -> Vec<Planned> {
        let Trials {
            search,
            slots,
            legs,
            unfolded,
        } = self;
        let running = unfolded.history.trials().filter(|(_, trial)| trial.is_running());
        let entries = running.filter_map(|(trial, _)| Some((trial, legs.ended(trial, results)?)));
        let (entries, mut planned) = (entries.collect(), Vec::new());
        search.resume(Arc::make_mut(unfolded), entries, slots, |decision| {
            planned.push(legs.train(decision, results)?);
            legs.ended(decision.trial(), results)
        });
        planned
    }

    fn is_over(&self) -> bool {
        self.unfolded.is_over
    }

    fn unplanned(&self) -> usize {
        super::forecast::trials_after(&self.search, self.unfolded.history.started() as usize)
    }

    fn duplicate(&self) -> Box<dyn Resumable> {
        Box::new(self.clone())
    }
}

impl Legs {
    /// Plans the epochs that a decision asks for; `None` if it asks for none.
    fn train(&mut self, decision: &Decision, results: &dyn Results) -> Option<Planned> {
        let until = decision.until()?;
        let trial = decision.trial();
        let before = self.points.get(&trial).map(|(_, range)| *range);
        let after = before.map_or(0, |range| range.until);
        let (point, from) = match decision {
            Decision::Start { point, .. } => (point.clone(), None),
            Decision::Copy { point, from, at, .. } => (point.clone(), Some((*from, *at))),
            Decision::Promote { .. } | Decision::Stop { .. } => {
                let (point, _) = self.points.get(&trial)?;
                (point.clone(), Some((trial, after)))
            }
        };
        let start = match from {
            None => self.template.start,
            Some(from) => Start::State(*self.trainings.get(&from)?),
        };
        let range = EpochRange { after, until };
        // This cannot fail: a spec whose points give invalid hyper-parameters is refused.
        let mut hyper = at_point(&self.template.hyper, &point).ok()?;
        if let Input::Format(format) = self.template.input {
            hyper.augment = hyper.augment.in_format(format, self.size);
        }
        let is_whole = range.after == 0 && range.until == hyper.epochs;
        let task = Task::Train(TrainTask {
            hyper,
            start,
            range: (!is_whole).then_some(range),
            ..self.template.clone()
        });
        let id = results.id_of(&task, &self.versions);
        self.points.insert(trial, (point, range));
        self.trainings.insert((trial, until), id);
        let mut planned = Planned::of(id, task, Stage::Trials, Some(self.columns), results);
        // No planned task depends on this leg, because the search plans later legs only after it has ended.
        planned.cost = planned.task.cost(self.size);
        planned.path = if planned.has_ended() { 0.0 } else { planned.cost };
        Some(planned)
    }

    /// How the latest leg of a trial ended; `None` if it has not ended yet.
    fn ended(&self, trial: TrialId, results: &dyn Results) -> Option<TrialEnded> {
        let (_, range) = self.points.get(&trial)?;
        let ended = results.ended(self.trainings.get(&(trial, range.until))?)?;
        let trained = ended.outcome.as_ref().and_then(|outcome| outcome.trained());
        Some(TrialEnded {
            order: ended.order,
            took: ended.took_for(&self.build).cloned(),
            reports: trained.map(|trained| reports(trained, range.after)),
        })
    }
}

/// The scores of a leg, taken from its learning curve.
fn reports(trained: &Trained, after: u32) -> Vec<Report> {
    let points = trained.curve.iter().filter(|point| point.epoch > after);
    points
        .map(|point| Report {
            at: point.epoch,
            score: point.accuracy,
        })
        .collect()
}
