//! The algorithms for a search over hyper-parameters, and its budget.

use super::{Decision, History, Hours};
use serde::{Deserialize, Serialize};

/// Maximum number of trials in a search, regardless of its budget. If trials fail immediately, a budget in
/// hours never runs out.
const TRIALS_MAX: u32 = 65_536;

/// An algorithm with its settings. The defaults follow the papers.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "name", rename_all = "snake_case", deny_unknown_fields)]
#[serde(expecting = "a table such as { name = \"asha\" }")]
pub enum Algorithm {
    // The empty braces matter: without them, serde would accept unknown keys.
    /// Trains every trial to the end, at random points.
    Random {},
    /// Trains every point of a grid to the end. If the budget does not cover the grid, `random` is better.
    Grid {
        /// Number of values taken from a range. For a choice, all values are taken.
        #[serde(default = "steps")]
        steps: u32,
    },
    /// Asynchronous successive halving. Keeps all workers busy.
    Asha {
        /// At each rung, one in `eta` trials continues.
        #[serde(default = "eta")]
        eta: u32,
    },
    /// Brackets of successive halving, each with more initial epochs than the one before.
    Hyperband {
        /// At each rung, one in `eta` trials continues.
        #[serde(default = "eta")]
        eta: u32,
    },
    /// Chooses points using a model of the results, and allocates epochs by successive halving.
    Bohb {
        /// At each rung, one in `eta` trials continues.
        #[serde(default = "eta")]
        eta: u32,
        /// The kind of successive halving.
        #[serde(default)]
        halving: Halving,
    },
    /// Chooses points using a Gaussian process, and stops trials by asynchronous successive halving. This is
    /// the recommended algorithm.
    Bayes {
        /// At each rung, one in `eta` trials continues.
        #[serde(default = "eta")]
        eta: u32,
    },
    /// Trains a population in which the worst members copy the weights of the best.
    Pbt {
        /// Number of trials in the population.
        #[serde(default = "population")]
        population: u32,
        /// Number of epochs between two comparisons.
        interval: u32,
    },
}

/// The kind of successive halving.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Halving {
    /// In brackets, as in the BOHB paper.
    #[default]
    Hyperband,
    Asha,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Epochs {
    /// Minimum number of epochs before a trial can be stopped.
    #[serde(default = "one")]
    pub min: u32,
    /// Number of epochs for a trial that is never stopped.
    pub max: u32,
}

/// How much a search may spend. `None` means no limit. Every limit can be raised later, and the search then
/// continues.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Budget {
    /// Maximum number of trials.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trainings: Option<u32>,
    /// Maximum epochs, summed over all trials.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub epochs: Option<u64>,
    /// Maximum time during which trials are trained, regardless of how many run at the same time. Legs
    /// that are running when the time is used up are completed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wall_hours: Option<Hours>,
    /// Maximum time summed over all devices; a running leg uses one device. Running legs are
    /// completed here too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gpu_hours: Option<Hours>,
}

impl Algorithm {
    /// The factor `eta` and the kind of successive halving; `None` if the algorithm does not use it.
    pub fn halving(self) -> Option<(u32, Halving)> {
        match self {
            Algorithm::Asha { eta } | Algorithm::Bayes { eta } => Some((eta, Halving::Asha)),
            Algorithm::Hyperband { eta } => Some((eta, Halving::Hyperband)),
            Algorithm::Bohb { eta, halving } => Some((eta, halving)),
            Algorithm::Random {} | Algorithm::Grid { .. } | Algorithm::Pbt { .. } => None,
        }
    }
}

impl Budget {
    /// Whether hours are the only limit.
    pub fn is_in_hours(&self) -> bool {
        let hours = self.wall_hours.is_some() || self.gpu_hours.is_some();
        hours && self.trainings.is_none() && self.epochs.is_none()
    }

    /// Whether a decision fits the budget.
    pub fn allows(&self, history: &History, decision: &Decision) -> bool {
        let starts = matches!(decision, Decision::Start { .. });
        let after = history.trial(decision.trial()).map_or(0, |trial| trial.until());
        let more = decision.until().map_or(0, |until| until.saturating_sub(after));
        let trainings = !starts || history.started() < self.trainings.unwrap_or(TRIALS_MAX).min(TRIALS_MAX);
        trainings
            && history.spent().is_within(self.wall_hours, self.gpu_hours)
            && self
                .epochs
                .is_none_or(|most| history.epochs() + u64::from(more) <= most)
    }

    /// Whether there is any limit.
    pub fn is_limited(&self) -> bool {
        *self != Budget::default()
    }

    /// Why the budget cannot be raised to `more`; `None` if it can.
    pub fn unfit(&self, more: &Budget) -> Option<String> {
        if !more.is_limited() {
            return Some("specify how many trainings, epochs or hours the search may use in total".into());
        }
        let limits = [
            ("trainings", self.trainings.is_some(), more.trainings.is_some()),
            ("epochs", self.epochs.is_some(), more.epochs.is_some()),
            (
                "wall-clock hours",
                self.wall_hours.is_some(),
                more.wall_hours.is_some(),
            ),
            ("GPU-hours", self.gpu_hours.is_some(), more.gpu_hours.is_some()),
        ];
        let unlimited = limits
            .into_iter()
            .find(|(_, limited, raised)| *raised && !limited);
        unlimited.map(|(what, ..)| format!("the search has no limit on {what} to raise"))
    }

    /// Takes the higher value of each limit. Limits that `more` does not set stay the same.
    pub fn raised(self, more: Budget) -> Budget {
        fn larger<T: Ord>(now: Option<T>, more: Option<T>) -> Option<T> {
            now.map(|now| more.into_iter().fold(now, T::max))
        }
        Budget {
            trainings: larger(self.trainings, more.trainings),
            epochs: larger(self.epochs, more.epochs),
            wall_hours: larger(self.wall_hours, more.wall_hours),
            gpu_hours: larger(self.gpu_hours, more.gpu_hours),
        }
    }
}

impl std::fmt::Display for Budget {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let plural = |is_one| if is_one { "" } else { "s" };
        let hours = |most: Hours, what: &str| format!("{most} {what}{}", plural(most.seconds() == 3600));
        let limits = [
            self.trainings
                .map(|most| format!("{most} training{}", plural(most == 1))),
            self.epochs
                .map(|most| format!("{most} epoch{}", plural(most == 1))),
            self.wall_hours.map(|most| hours(most, "wall-clock hour")),
            self.gpu_hours.map(|most| hours(most, "GPU-hour")),
        ];
        let limits: Vec<String> = limits.into_iter().flatten().collect();
        match limits.split_last() {
            None => f.pad("no limit"),
            Some((only, [])) => f.pad(only),
            Some((last, rest)) => write!(f, "{} and {last}", rest.join(", ")),
        }
    }
}

fn one() -> u32 {
    1
}

/// Li et al., "Hyperband", section 2.6, recommend 3 or 4 in practice.
fn eta() -> u32 {
    3
}

fn steps() -> u32 {
    3
}

/// Jaderberg et al., section 4.4: with 10 members or fewer, the results vary more.
fn population() -> u32 {
    20
}

impl std::fmt::Display for Algorithm {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            Algorithm::Random {} => "random",
            Algorithm::Grid { .. } => "grid",
            Algorithm::Asha { .. } => "ASHA",
            Algorithm::Hyperband { .. } => "Hyperband",
            Algorithm::Bohb { .. } => "BOHB",
            Algorithm::Bayes { .. } => "Bayesian optimisation",
            Algorithm::Pbt { .. } => "PBT",
        })
    }
}
