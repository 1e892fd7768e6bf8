//! The machines of all pools, and how far each has been charged to builds. All times are in milliseconds since 1970.
//!
//! It is recorded together with the builds' readings, so that a new leader charges every second once.

use super::State;
use crate::ledger::Effect;
use imgcalc_planning::build::BuildId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fleet {
    /// By name.
    pub pools: BTreeMap<String, RentedPool>,
    /// The builds that ran last, without those that had their answers. They pay for the machines that they have left behind.
    pub last_builds: Vec<BuildId>,
    /// Since when builds have been running, with no more than short pauses.
    pub began_at_ms: u64,
    /// Since when no build has been running.
    pub stopped_at_ms: Option<u64>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RentedPool {
    /// What one worker costs per hour; `None` if that is not known.
    pub price: Option<f64>,
    pub workers_per_machine: u16,
    /// The time of the latest list from its provider, by the scaler's clock.
    pub listed_at_ms: u64,
    /// Those that are not known to have ended, by the name of the allocation.
    pub machines: BTreeMap<String, Machine>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Machine {
    /// Number of workers that it is billed for, however many of them run.
    pub workers: u16,
    pub began_at_ms: u64,
    /// When it was last known to exist.
    pub alive_at_ms: u64,
    pub charged_until_ms: u64,
    /// Whether one of its workers has ever registered.
    pub has_worked: bool,
    /// Whether one has signed off, so that its last sign of life is its end.
    pub is_leaving: bool,
    /// Whether its pool keeps it without work.
    pub is_standing: bool,
    /// Whether it has existed while a build ran.
    pub is_claimed: bool,
}

impl Fleet {
    pub(super) fn is_unused(&self) -> bool {
        *self == Fleet::default()
    }
}

impl State {
    pub fn fleet(&self) -> &Fleet {
        &self.fleet
    }

    pub(super) fn rent(&mut self, fleet: &Fleet) -> Effect {
        self.fleet = fleet.clone();
        Effect::Metered
    }
}
