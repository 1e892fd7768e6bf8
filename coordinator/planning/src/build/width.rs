//! How a build spreads over its pool of workers, and the rules of its searches.

use crate::performance::PerformanceModel;
use imgcalc_shared::format::Format;
use imgcalc_shared::release::Release;
use serde::{Deserialize, Serialize};

use super::Build;

/// The version of the planner that new builds and confirmations get: the last release that changed which tasks they have.
pub const RULES: Release = Release::V0_5;

/// The most steps of a bisection that run at once. Each further one doubles the work.
const LOOKAHEAD_MAX: u32 = 3;

/// See [`Build::width`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Width {
    pub workers: u16,
    /// Whether the spec states the number of the chain's segments.
    pub keeps_segments: bool,
    /// See [`Build::search_rules`]. `None` in builds of versions 0.3.0 and 0.4.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rules: Option<Release>,
}

impl Width {
    /// No build is planned for more.
    pub const WORKERS_MAX: usize = 1024;
}

impl Build {
    /// The same build, planned for a pool of this size.
    pub fn on_workers(mut self, workers: usize) -> Build {
        if let Some(width) = &mut self.width {
            width.workers = workers.clamp(1, Width::WORKERS_MAX) as u16;
        }
        self
    }

    /// The number of workers that it is planned for.
    pub fn workers(&self) -> usize {
        self.width.map_or(1, |width| width.workers.max(1).into())
    }

    /// The release whose rules its searches follow, so that a stored build keeps its tasks.
    pub fn search_rules(&self) -> Release {
        self.width
            .map_or(Release::Af1066c7, |width| width.rules.unwrap_or(Release::V0_3))
    }

    /// Gives up the rules that coordinators with this format of the ledger do not know.
    pub fn limit_rules(&mut self, ledger_format: u32) {
        let is_unknown = |rules: &mut Release| rules.ledger_format() > ledger_format;
        if let Some(width) = &mut self.width {
            width.rules.take_if(is_unknown);
        }
        if let Some(terms) = self.confirm.as_mut().and_then(|request| request.terms.as_mut()) {
            terms.rules.take_if(is_unknown);
        }
        if self.search_rules().ledger_format() > ledger_format {
            self.width = None;
            self.confirm.take_if(|request| request.is_implied);
        }
    }

    /// What predicts the formats that it has not trained: see [`PerformanceModel::fit`].
    pub fn performance_model(&self, observed: &[(Format, f64)], images: u32) -> Option<PerformanceModel> {
        if self.search_rules() >= Release::V0_3 {
            PerformanceModel::fit_with_trend(observed, images)
        } else {
            PerformanceModel::fit(observed, images)
        }
    }

    /// Whether its chain is a tree, which fills any pool and gives the same results on each: see [`crate::chain::levels`].
    pub fn has_levels(&self) -> bool {
        self.width.is_some_and(|width| !width.keeps_segments)
    }

    /// The steps of a bisection that run at once, for every outcome. Formats and files each get half of the pool.
    pub fn lookahead(&self) -> u32 {
        // A model's candidate is already divided into tasks.
        let tasks = self
            .model
            .as_ref()
            .map_or(1, |setup| self.images.train.div_ceil(setup.images_per_task(2)));
        let candidates = self.workers() / 2 / tasks.max(1) as usize;
        (candidates + 1).ilog2().clamp(1, LOOKAHEAD_MAX)
    }
}
