//! Estimates the longest path of dependent tasks, which placement uses to order the tasks of a build.
//!
//! All estimates are in epochs on pixels and derived from the plan alone. Each round waits for the whole
//! round before it, so the work of later rounds is added to every known task of the chain.

use super::{Plan, Planned, Stage};
use crate::build::Build;
pub use crate::explore::CriticalPath;
use crate::explore::critical_path;
use crate::methods::chain::{Link, Strategy};
use imgcalc_shared::format::Format;
use imgcalc_shared::task::TaskId;
use std::collections::BTreeMap;

impl Plan {
    /// The critical path of the trainings in the chain so far, over all rounds.
    pub fn critical_path(&self, build: &Build) -> CriticalPath {
        critical_path(build, &self.findings.chain)
    }
}

/// Estimated cost of the longest sequence in `rounds` rounds of one bucket each.
pub(super) fn later_rounds(build: &Build, feasible: &[Format], rounds: usize) -> f64 {
    let per_bucket = usize::from(build.formats_per_bucket);
    let segments = if build.has_levels() {
        per_bucket
    } else {
        build.segments.into()
    };
    let epoch = mean_epoch(build, feasible);
    let in_sequence = |strategy: Strategy| {
        let links = strategy.in_sequence(per_bucket, segments, false);
        let epochs = build.hyper(strategy != Strategy::Scratch, None).epochs;
        links as f64 * f64::from(epochs) * epoch
    };
    // Compared strategies wait for each round to be chosen, but no round waits for them. So they only
    // lengthen the last one.
    let own = in_sequence(build.strategy);
    let compared = build.compared.iter().copied().map(in_sequence);
    let last = compared.fold(own, f64::max);
    match rounds {
        0 => 0.0,
        rounds => (rounds - 1) as f64 * own + last,
    }
}

/// Estimated cost of a chain before anything is known about it: the root, then one round per sampled bucket.
pub(super) fn whole_chain(build: &Build, feasible: &[Format]) -> f64 {
    let root = feasible
        .iter()
        .copied()
        .min_by(|a, b| build.strategy.order(*a, *b));
    let root = root.map_or(0.0, |format| build.link_cost(&Link { format, parent: None }));
    root + later_rounds(build, feasible, usize::from(build.buckets_sampled))
}

/// Sets the cost and the path of every task. `ahead` is the cost of what follows the last known training of
/// the chain. Compared strategies also count as following that training, although they do not wait for it.
/// This gives the chain priority for workers, because the answer does not depend on the comparison.
pub(super) fn weigh(build: &Build, tasks: &mut [Planned], ahead: f64) {
    // For each task, the longest path among the tasks that depend on it.
    let mut after: BTreeMap<TaskId, f64> = BTreeMap::new();
    let mut compared: f64 = 0.0;
    // Dependencies come before the tasks that need them. In reverse order, all dependents of a task are
    // already known.
    for planned in tasks.iter_mut().rev() {
        planned.cost = planned.task.cost(build.size);
        let cost = if planned.has_ended() { 0.0 } else { planned.cost };
        let waiting = after.get(&planned.id).copied();
        let follows = match planned.stage {
            Stage::Profile | Stage::Embedding | Stage::Columns => waiting.unwrap_or(ahead),
            Stage::Chain => waiting.unwrap_or(ahead).max(ahead + compared),
            Stage::Design
            | Stage::Nets
            | Stage::Trials
            | Stage::Compared
            | Stage::Baseline
            | Stage::Confirm
            | Stage::Final
            | Stage::Job => waiting.unwrap_or(0.0),
        };
        planned.path = cost + follows;
        if planned.stage == Stage::Compared {
            compared = compared.max(planned.path);
        }
        for need in &planned.needs {
            let longest = after.entry(*need).or_insert(planned.path);
            *longest = longest.max(planned.path);
        }
    }
}

/// Average cost of an epoch over all feasible formats.
fn mean_epoch(build: &Build, feasible: &[Format]) -> f64 {
    let epochs = feasible
        .iter()
        .map(|&format| build.epoch_cost(build.shape(format)));
    epochs.sum::<f64>() / feasible.len().max(1) as f64
}
