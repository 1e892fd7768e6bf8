//! The state and results of a search over hyper-parameters, as shown to users.

use super::settings::at_point;
use crate::build::Build;
use crate::findings::Findings;
use crate::methods::trials::settings::HyperSearch;
use crate::performance::is_better_than_guessing;
use crate::search::{
    Algorithm, Budget, Chapter, End, Epochs, Parameters, Point, Trial, TrialId, Unfolded, levels,
};
use crate::time_budget::TimeBudget;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{EpochPoint, TaskId, Trained};
use imgcalc_shared::training::Hyper;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SearchFacts {
    /// The format on which trials are trained.
    pub format: Format,
    /// Maximum inference time of that format as given in the spec.
    pub time: Option<TimeBudget>,
    /// The same in µs per image.
    pub time_us: Option<f64>,
    pub algorithm: Algorithm,
    /// Minimum and maximum epochs per trial.
    pub epochs: Epochs,
    pub budget: Budget,
    /// Number of trials that run at the same time.
    pub parallel: u16,
    /// Epochs allocated so far, across all trials.
    pub epochs_spent: u64,
    /// Duration of all finished trainings in seconds, including those that ran for other builds.
    pub seconds: f64,
    /// Seconds during which at least one training in the search was running.
    pub wall_seconds: f64,
    /// Seconds of training, summed over all devices.
    pub device_seconds: f64,
    /// Whether the search is complete. It continues only if the budget is raised.
    pub is_over: bool,
    pub parameters: Parameters,
    /// All trials, in the order in which they started.
    pub trials: Vec<TrialFacts>,
    /// The results of the trials, in the order in which they arrived.
    pub scored: Vec<Scored>,
    /// The most accurate trial that did not fail; `None` if it is no better than guessing.
    pub best: Option<BestTrial>,
}

impl SearchFacts {
    /// The epochs at which trials are compared; `None` if the algorithm does not use successive halving.
    pub fn levels(&self) -> Option<Vec<u32>> {
        let (eta, _) = self.algorithm.halving()?;
        Some(levels(self.epochs, eta))
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TrialFacts {
    pub trial: TrialId,
    /// Its current hyper-parameters.
    pub point: Point,
    /// Number of the bracket that it belongs to; `None` if the algorithm has no brackets.
    pub bracket: Option<u32>,
    pub status: TrialStatus,
    /// Number of epochs trained so far.
    pub epochs: u32,
    /// The epoch at which its latest leg ends.
    pub until: u32,
    /// Latest accuracy, 0 to 1.
    pub accuracy: Option<f64>,
    /// Trials whose weights it copied, each with the epoch of those weights.
    pub copied: Vec<(TrialId, u32)>,
    /// One point per epoch.
    pub curve: Vec<EpochPoint>,
    /// Its trainings, one for each leg.
    pub tasks: Vec<TaskId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Scored {
    pub trial: TrialId,
    /// The epoch at which the trial paused.
    pub epoch: u32,
    /// Its accuracy at that epoch, 0 to 1.
    pub accuracy: f64,
    /// Total epochs of all trainings that had finished by then.
    pub epochs_spent: u64,
}

/// The state of a trial.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TrialStatus {
    /// A leg is waiting or running.
    Running,
    /// It is waiting at a rung to be promoted or stopped.
    Paused,
    /// It was stopped early.
    Stopped,
    Failed,
    /// It was trained for the maximum number of epochs.
    Done,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BestTrial {
    pub trial: TrialId,
    /// Its hyper-parameters.
    pub point: Point,
    /// Number of epochs trained.
    pub epochs: u32,
    /// Its accuracy after these epochs, 0 to 1.
    pub accuracy: f64,
    /// Test accuracy, 0 to 1. Known only if the trial was trained to the end and the build uses test images.
    pub test_accuracy: Option<f64>,
    /// Key of its weights in the base.
    pub weights: String,
}

/// What all trials of a search have in common.
#[derive(Clone, Copy, Debug)]
pub struct TrialContext {
    pub format: Format,
    /// Maximum inference time of the format in µs per image.
    pub time_us: Option<f64>,
    /// Number of validation images on which accuracies are measured.
    pub images: u32,
}

/// A search with its full history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SearchFound {
    /// The summary for users.
    pub facts: SearchFacts,
    /// The search, which can explain its decisions.
    pub search: HyperSearch,
    /// All events in order.
    pub unfolded: Arc<Unfolded>,
}

impl SearchFound {
    /// Builds the summary. `tasks` holds the trainings of each trial and their results, keyed by the epoch at which
    /// they pause.
    pub fn of(
        search: &HyperSearch,
        context: TrialContext,
        unfolded: Arc<Unfolded>,
        tasks: &BTreeMap<(TrialId, u32), (TaskId, Option<&Trained>)>,
    ) -> SearchFound {
        let of_trial = |id: TrialId| {
            let range = (id, 0)..=(id, u32::MAX);
            tasks.range(range).map(|(_, training)| training)
        };
        let trials = unfolded.history.trials().map(|(id, trial)| {
            let curve = of_trial(id).filter_map(|(_, trained)| trained.as_ref());
            TrialFacts {
                trial: id,
                point: trial.point().clone(),
                bracket: search.search.bracket(id),
                status: status(trial, search.search.epochs.max, unfolded.is_over),
                epochs: trial.reached(),
                until: trial.until(),
                accuracy: trial.reports().last().map(|report| report.score),
                copied: trial.legs().iter().filter_map(|leg| leg.copied).collect(),
                curve: curve.flat_map(|trained| trained.curve.iter().copied()).collect(),
                tasks: of_trial(id).map(|(task, _)| *task).collect(),
            }
        });
        let trials: Vec<TrialFacts> = trials.collect();
        let best = unfolded.history.best().and_then(|best| {
            let (_, trained) = tasks.get(&(best.trial, best.at))?;
            let trained = trained.filter(|trained| is_better_than_guessing(trained, context.images))?;
            Some(BestTrial {
                trial: best.trial,
                point: best.point,
                epochs: best.at,
                accuracy: best.score,
                test_accuracy: trained.test_accuracy,
                weights: trained.weights.key.clone(),
            })
        });
        let ended = tasks.values().filter_map(|(_, trained)| trained.as_ref());
        let facts = SearchFacts {
            format: context.format,
            time: search.time,
            time_us: context.time_us,
            algorithm: search.search.algorithm,
            epochs: search.search.epochs,
            budget: search.search.budget,
            parallel: search.parallel,
            epochs_spent: unfolded.history.epochs(),
            seconds: ended.map(|trained| trained.seconds).sum(),
            wall_seconds: unfolded.history.spent().wall_seconds(),
            device_seconds: unfolded.history.spent().device_seconds(),
            is_over: unfolded.is_over,
            parameters: search.search.parameters.clone(),
            trials,
            scored: scored(&unfolded.story),
            best,
        };
        SearchFound {
            facts,
            search: search.clone(),
            unfolded,
        }
    }

    /// The summary without the list of trials.
    pub fn facts_without_trials(&self) -> SearchFacts {
        SearchFacts {
            trials: Vec::new(),
            ..self.facts.clone()
        }
    }

    /// The events of a trial in order, each with its position in the full history, starting at 1.
    pub fn story_of(&self, trial: TrialId) -> impl Iterator<Item = (usize, &Chapter)> {
        let story = (1..).zip(&self.unfolded.story);
        story.filter(move |(_, chapter)| chapter.is_about(trial))
    }
}

fn scored(story: &[Chapter]) -> Vec<Scored> {
    let mut reached: BTreeMap<TrialId, u32> = BTreeMap::new();
    let mut epochs_spent = 0;
    let paused = story.iter().filter_map(|chapter| match chapter {
        Chapter::Paused { trial, last } => Some((*trial, last)),
        Chapter::Decided(_) | Chapter::Failed { .. } => None,
    });
    paused
        .map(|(trial, last)| {
            let before = reached.insert(trial, last.at).unwrap_or(0);
            epochs_spent += u64::from(last.at.saturating_sub(before));
            Scored {
                trial,
                epoch: last.at,
                accuracy: last.score,
                epochs_spent,
            }
        })
        .collect()
}

fn status(trial: &Trial, epochs_max: u32, is_search_over: bool) -> TrialStatus {
    match trial.end() {
        Some(End::Stopped) => TrialStatus::Stopped,
        Some(End::Failed) => TrialStatus::Failed,
        None if trial.is_running() && is_search_over => TrialStatus::Stopped,
        None if trial.is_running() => TrialStatus::Running,
        None if trial.until() >= epochs_max => TrialStatus::Done,
        None => TrialStatus::Paused,
    }
}

impl std::fmt::Display for TrialStatus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            TrialStatus::Running => "running",
            TrialStatus::Paused => "paused",
            TrialStatus::Stopped => "stopped",
            TrialStatus::Failed => "failed",
            TrialStatus::Done => "done",
        })
    }
}

impl Findings {
    /// The search over hyper-parameters, once it has started.
    pub fn hyper(&self) -> Option<&SearchFound> {
        self.own.get()
    }
}

/// These hyper-parameters with the point of the best trial, if there is one. The epochs stay.
pub(crate) fn with_best_trial(build: &Build, own: Hyper, trials: &SearchFacts) -> Hyper {
    let epochs = own.epochs;
    // The point was validated against the search's number of epochs, so its warm-up may be longer than this training.
    let longest = Hyper {
        epochs: epochs.max(trials.epochs.max),
        ..own.clone()
    };
    // `at_point` cannot fail: a spec whose points give invalid hyper-parameters is refused.
    let Some(Ok(hyper)) = trials.best.as_ref().map(|best| at_point(&longest, &best.point)) else {
        return own;
    };
    let fits = hyper.warmup_epochs < epochs;
    Hyper {
        epochs,
        warmup_epochs: if fits { hyper.warmup_epochs } else { epochs / 2 },
        augment: hyper.augment.in_format(trials.format, build.size),
        ..hyper
    }
}
