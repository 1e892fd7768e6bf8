//! What the rounds of a chain have found so far.

use super::control::Control;
use super::strategies::{CriticalPath, StrategyFacts, critical_path};
use super::{Link, Strategy};
use crate::bucket::Buckets;
use crate::build::Build;
use crate::findings::Findings;
use crate::performance::is_better_than_guessing;
use crate::plan::{Plan, Planned, Stage};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Input, Task, TrainTask, Trained};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// A link of the chain with its result.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TrainedLink {
    pub link: Link,
    /// The round that the training belongs to, starting at 1.
    pub round: usize,
    pub trained: Trained,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ChainFindings {
    /// The buckets, once all profiles have finished.
    pub buckets: Option<Buckets>,
    /// Buckets chosen for sampling, each with its round (starting at 1). Includes buckets that were only refined.
    pub sampled: Vec<(usize, usize)>,
    /// Refined buckets, each with its round.
    pub refined: Vec<(usize, usize)>,
    /// Trainings of the chain, in order.
    pub links: Vec<TrainedLink>,
    /// Trainings of the same formats with each compared strategy, in order.
    pub compared: Vec<(Strategy, Vec<TrainedLink>)>,
    /// Formats that were trained again, for a sensitivity analysis or as a control, each with the accuracy of that training.
    pub repeated: Vec<(Format, f64)>,
    pub control: Option<Control>,
    /// Expected total number of trainings, including those still to be chosen.
    pub(crate) expected: usize,
    /// Whether some round, perhaps a refinement, is still to end.
    pub(crate) is_running: bool,
    /// Whether all rounds but the refinements have ended. Searches that follow the chain wait for this.
    pub(crate) is_sampled: bool,
    /// The first round after the request for a confirmation, once all earlier ones have ended.
    pub(crate) confirmed_before: Option<usize>,
}

impl ChainFindings {
    /// The number of the next round, starting at 1.
    pub fn next_round(&self) -> usize {
        let rounds = self.sampled.iter().chain(&self.refined);
        1 + rounds.map(|(_, round)| *round).max().unwrap_or(0)
    }

    pub(crate) fn strategies(&self, build: &Build) -> Vec<StrategyFacts> {
        if self.compared.is_empty() {
            return Vec::new();
        }
        let others = self.compared.iter();
        let others = others.map(|(strategy, links)| (*strategy, links));
        // Only the build's own strategy trains refinements, so they are left out of the comparison.
        let first_refined = self.refined.iter().map(|(_, round)| *round).min();
        let compared = self
            .links
            .iter()
            .filter(|link| first_refined.is_none_or(|first| link.round < first));
        let own: Vec<TrainedLink> = compared.cloned().collect();
        let all = std::iter::once((build.strategy, &own)).chain(others);
        all.map(|(strategy, links)| StrategyFacts::of(build, strategy, links))
            .collect()
    }
}

impl Findings {
    /// Empty if the build has no chain.
    pub fn chain(&self) -> &ChainFindings {
        static EMPTY: LazyLock<ChainFindings> = LazyLock::new(ChainFindings::default);
        self.own.get().unwrap_or(&EMPTY)
    }

    pub(crate) fn chain_mut(&mut self) -> &mut ChainFindings {
        self.own.entry()
    }
}

impl Plan {
    /// Expected total number of trainings in the chain.
    pub fn chain_expected(&self) -> usize {
        self.progress(Stage::Chain).1 + self.unplanned(Stage::Chain)
    }

    /// Whether all rounds of the chain have finished, including refinements.
    pub fn chain_complete(&self) -> bool {
        !self.findings.chain().is_running
    }

    /// Whether the chain has trainings but none of them is better than guessing.
    pub fn has_learned_nothing(&self, build: &Build) -> bool {
        let images = build.images.validation;
        let mut trained = self.findings.chain().links.iter().map(|link| &link.trained);
        !self.findings.chain().links.is_empty()
            && !trained.any(|trained| is_better_than_guessing(trained, images))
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

    /// The critical path of the trainings in the chain so far, over all rounds.
    pub fn critical_path(&self, build: &Build) -> CriticalPath {
        critical_path(build, &self.findings.chain().links)
    }
}
