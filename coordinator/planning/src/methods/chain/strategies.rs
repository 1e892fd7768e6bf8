//! Compares transfer strategies on the same formats: accuracy and cost.

use crate::build::Build;
use crate::methods::chain::Strategy;
use crate::methods::chain::findings::TrainedLink;
use imgcalc_shared::format::Format;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The longest sequence of dependent trainings. More workers cannot shorten it.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct CriticalPath {
    /// Number of trainings in the sequence.
    pub trainings: usize,
    /// Cost of the most expensive sequence in epochs on pixels. This can be a different sequence.
    pub cost: f64,
}

/// Results of one strategy. The cost is what it would cost on its own, although a training that two strategies share
/// runs only once.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StrategyFacts {
    pub strategy: Strategy,
    /// Its trainings, in order.
    pub trainings: Vec<StrategyTraining>,
    /// Total cost in epochs on pixels: see [`Build::epoch_cost`].
    pub cost_epochs: f64,
    /// Total duration of the trainings in seconds.
    pub seconds: f64,
    /// Length of the longest sequence of dependent trainings.
    pub in_sequence: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StrategyTraining {
    pub format: Format,
    /// The format whose weights it started from; `None` if there was none.
    pub parent: Option<Format>,
    /// Validation accuracy, 0 to 1.
    pub accuracy: f64,
    /// Test accuracy, 0 to 1; `None` if the build uses no test images.
    pub test_accuracy: Option<f64>,
}

impl StrategyFacts {
    pub(crate) fn of(build: &Build, strategy: Strategy, links: &[TrainedLink]) -> StrategyFacts {
        let training = |link: &TrainedLink| StrategyTraining {
            format: link.link.format,
            parent: link.link.parent,
            accuracy: link.trained.accuracy,
            test_accuracy: link.trained.test_accuracy,
        };
        let costs = links.iter().map(|link| build.link_cost(&link.link));
        StrategyFacts {
            strategy,
            trainings: links.iter().map(training).collect(),
            cost_epochs: costs.sum(),
            seconds: links.iter().map(|link| link.trained.seconds).sum(),
            in_sequence: critical_path(build, links).trainings,
        }
    }

    /// Mean validation accuracy, 0 to 1.
    pub fn mean(&self) -> Option<f64> {
        mean(self.trainings.iter().map(|training| training.accuracy))
    }

    /// The format with the best validation accuracy, and that accuracy.
    pub fn best(&self) -> Option<(Format, f64)> {
        let all = self
            .trainings
            .iter()
            .map(|training| (training.format, training.accuracy));
        all.max_by(|a, b| a.1.total_cmp(&b.1))
    }

    /// How much more accurate this strategy is than another, averaged over the formats that both trained.
    /// Also returns the number of those formats.
    pub fn difference(&self, other: &StrategyFacts) -> Option<(f64, usize)> {
        let others = other.trainings.iter();
        let others: BTreeMap<Format, f64> = others
            .map(|training| (training.format, training.accuracy))
            .collect();
        let both = self.trainings.iter();
        let both: Vec<f64> = both
            .filter_map(|training| Some(training.accuracy - others.get(&training.format)?))
            .collect();
        Some((mean(both.iter().copied())?, both.len()))
    }
}

/// The critical path over all rounds. Each round waits for the whole round before it. In `links`, parents
/// must come before their children.
pub fn critical_path(build: &Build, links: &[TrainedLink]) -> CriticalPath {
    let mut rounds: BTreeMap<usize, CriticalPath> = BTreeMap::new();
    let mut paths: BTreeMap<Format, (usize, CriticalPath)> = BTreeMap::new();
    for link in links {
        let parent = link.link.parent.and_then(|parent| paths.get(&parent));
        let before = parent.filter(|(round, _)| *round == link.round);
        let before = before.map_or(CriticalPath::default(), |(_, path)| *path);
        let path = CriticalPath {
            trainings: before.trainings + 1,
            cost: before.cost + build.link_cost(&link.link),
        };
        paths.insert(link.link.format, (link.round, path));
        let longest = rounds.entry(link.round).or_default();
        longest.trainings = longest.trainings.max(path.trainings);
        longest.cost = longest.cost.max(path.cost);
    }
    CriticalPath {
        trainings: rounds.values().map(|path| path.trainings).sum(),
        cost: rounds.values().map(|path| path.cost).sum(),
    }
}

fn mean(values: impl Iterator<Item = f64>) -> Option<f64> {
    let (sum, count) = values.fold((0.0, 0usize), |(sum, count), value| (sum + value, count + 1));
    (count > 0).then(|| sum / count as f64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts(strategy: Strategy, accuracies: &[(&str, f64)]) -> StrategyFacts {
        let training = |&(format, accuracy): &(&str, f64)| StrategyTraining {
            format: format.parse().unwrap(),
            parent: None,
            accuracy,
            test_accuracy: None,
        };
        StrategyFacts {
            strategy,
            trainings: accuracies.iter().map(training).collect(),
            cost_epochs: 1.0,
            seconds: 1.0,
            in_sequence: 1,
        }
    }

    #[test]
    fn strategies_are_compared_over_the_formats_both_trained() {
        let main = facts(
            Strategy::DenseToSparse,
            &[("1x1-b8-k8-q20", 0.9), ("1x1-b8-k4-q20", 0.5)],
        );
        let other = facts(
            Strategy::Scratch,
            &[("1x1-b8-k4-q20", 0.75), ("1x1-b8-k1-q20", 0.25)],
        );
        assert_eq!(other.difference(&main), Some((0.25, 1)));
        assert_eq!(other.mean(), Some(0.5));
        assert_eq!(main.best(), Some(("1x1-b8-k8-q20".parse().unwrap(), 0.9)));
        let none = facts(Strategy::FromDensest, &[]);
        assert_eq!(
            (none.difference(&main), none.mean(), none.best()),
            (None, None, None)
        );
    }
}
