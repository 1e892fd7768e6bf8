//! The finished trainings of a build, from all stages, for data frames and experiment trackers.

use super::gateway::{Found, Seen};
use super::reply::{Answer, json};
use imgcalc_planning::explore::{SearchFacts, TrialFacts, TrialStatus};
use imgcalc_planning::plan::{Planned, Results, Stage};
use imgcalc_planning::search::TrialId;
use imgcalc_shared::task::{EpochPoint, Input, Task, TaskId, TrainTask, Trained};
use imgcalc_shared::training::{Hyper, Net};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Serialize)]
struct Trainings<'a> {
    state: String,
    trainings: Vec<TrainingRow<'a>>,
}

#[derive(Serialize)]
struct TrainingRow<'a> {
    task: TaskId,
    stage: Stage,
    trial: Option<TrialId>,
    input: String,
    net: &'a Net,
    hyper: &'a Hyper,
    parent: Option<TaskId>,
    accuracy: f64,
    top5_accuracy: Option<f64>,
    test_accuracy: Option<f64>,
    seconds: f64,
    bytes_read: u64,
    time_us: Option<f64>,
    bytes: Option<f64>,
    curve: Vec<&'a EpochPoint>,
}

/// The trainings in the order of the plan. A trial is one training, listed under the task of its last leg.
pub(super) async fn get(Found(seen): Found) -> Answer {
    let results = &seen.view.results;
    let last_leg = |trial: &TrialFacts| {
        let mut legs = trial.tasks.iter().copied();
        legs.rfind(|leg| results.trained(leg).is_some())
    };
    let trials = seen.answer.hyper.iter().flat_map(ended_trials);
    let trials: BTreeMap<TaskId, &TrialFacts> = trials
        .filter_map(|trial| Some((last_leg(trial)?, trial)))
        .collect();
    // Stages and trials can share a task.
    let mut listed = BTreeSet::new();
    let trainings = seen.plan.tasks.iter().filter_map(|planned| {
        let (Task::Train(task), Some(trained)) = (&planned.task, results.trained(&planned.id)) else {
            return None;
        };
        let trial = match planned.stage == Stage::Trials {
            true => Some(*trials.get(&planned.id)?),
            false => None,
        };
        let is_new = listed.insert(planned.id);
        is_new.then(|| row(&seen, planned, task, trained, trial))
    });
    let state = seen.view.phase.to_string();
    json(Trainings {
        state,
        trainings: trainings.collect(),
    })
}

/// The trials that will get no more epochs, unless the search is extended.
fn ended_trials(search: &SearchFacts) -> impl Iterator<Item = &TrialFacts> {
    search.trials.iter().filter(|trial| match trial.status {
        TrialStatus::Running => false,
        TrialStatus::Paused => search.is_over,
        TrialStatus::Stopped | TrialStatus::Failed | TrialStatus::Done => true,
    })
}

fn row<'a>(
    seen: &'a Seen,
    planned: &Planned,
    task: &'a TrainTask,
    trained: &Trained,
    trial: Option<&TrialFacts>,
) -> TrainingRow<'a> {
    let tasks = trial.map_or(std::slice::from_ref(&planned.id), |trial| &trial.tasks);
    let legs = || tasks.iter().filter_map(|leg| seen.view.results.trained(leg));
    let (time_us, bytes) = costs(seen, task).unzip();
    TrainingRow {
        task: planned.id,
        stage: planned.stage,
        trial: trial.map(|trial| trial.trial),
        input: task.input.to_string(),
        net: &task.net,
        hyper: &task.hyper,
        parent: task.start.parent().filter(|_| trial.is_none()),
        accuracy: trained.accuracy,
        top5_accuracy: trained.top5_accuracy,
        test_accuracy: trained.test_accuracy,
        seconds: legs().map(|leg| leg.seconds).sum::<f64>(),
        bytes_read: legs().map(|leg| leg.bytes_read).sum::<u64>(),
        time_us: time_us.flatten(),
        bytes,
        curve: legs().flat_map(|leg| &leg.curve).collect::<Vec<_>>(),
    }
}

/// Inference time in µs, if it was measured with this net, and bytes per image. `None` for baselines.
fn costs(seen: &Seen, task: &TrainTask) -> Option<(Option<f64>, f64)> {
    let mut formats = seen.answer.candidates.iter();
    let format = formats.find(|candidate| Input::Format(candidate.format) == task.input)?;
    let searches = seen.answer.nets.iter();
    let searched = searches
        .filter(|search| search.format == format.format)
        .flat_map(|search| &search.candidates)
        .find(|candidate| candidate.net == task.net);
    let time_us = match task.net == seen.view.build.net {
        true => Some(format.time_us),
        false => searched.and_then(|candidate| candidate.time_us),
    };
    Some((time_us, format.bytes))
}
