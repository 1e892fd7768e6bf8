//! How a build spreads over its pool of workers.

use crate::versions::Rules;
use serde::{Deserialize, Serialize};

use super::Build;

/// The most steps of a bisection that run at once. Each further one doubles the work.
const LOOKAHEAD_MAX: u32 = 3;

/// See [`Build::width`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Width {
    pub workers: u16,
    /// Whether the spec states the number of the chain's segments.
    pub keeps_segments: bool,
    /// `None` in builds of versions 0.3.0 and 0.4.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rules: Option<Rules>,
    /// Whether the build's id is the same on all machines: see [`Build::identify_among`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_portable_id: bool,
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

    /// Whether its profile reads ordinary files from packs. A build that began without goes on so, or its times would choose other formats.
    pub(crate) fn packs_files(&self) -> bool {
        self.width.and_then(|width| width.rules) == Some(Rules::V0_5)
    }

    /// The number of workers that it is planned for.
    pub fn workers(&self) -> usize {
        self.width.map_or(1, |width| width.workers.max(1).into())
    }

    /// Whether its chain is a tree, which fills any pool and gives the same results on each: see [`crate::methods::chain::levels`].
    pub fn has_levels(&self) -> bool {
        self.width.is_some_and(|width| !width.keeps_segments)
    }

    /// The steps of a bisection that run at once, for every outcome. Formats and files each get half of the pool.
    pub fn lookahead(&self) -> u32 {
        let tasks = self.method().costs().tasks_per_candidate(self);
        let candidates = self.workers() / 2 / tasks.max(1) as usize;
        (candidates + 1).ilog2().clamp(1, LOOKAHEAD_MAX)
    }
}
