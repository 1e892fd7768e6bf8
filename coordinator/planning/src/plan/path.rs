//! Estimates the longest path of dependent tasks, which placement uses to order the tasks of a build.
//!
//! All estimates are in epochs on pixels and derived from the plan alone. Each round waits for the whole
//! round before it, so the work of later rounds is added to every known task of the rounds.

use super::Planned;
use super::stage::Position;
use crate::build::Build;
use imgcalc_shared::task::TaskId;
use std::collections::BTreeMap;

/// Sets the cost and the path of every task. `ahead` is the cost of what follows the last known training of
/// the rounds. Compared strategies also count as following that training, although they do not wait for it.
/// This gives the rounds priority for workers, because the answer does not depend on the comparison.
pub(crate) fn weigh(build: &Build, tasks: &mut [Planned], ahead: f64) {
    // For each task, the longest path among the tasks that depend on it.
    let mut after: BTreeMap<TaskId, f64> = BTreeMap::new();
    let mut compared: f64 = 0.0;
    // Dependencies come before the tasks that need them. In reverse order, all dependents of a task are
    // already known.
    for planned in tasks.iter_mut().rev() {
        planned.cost = planned.task.cost(build.size);
        let cost = if planned.has_ended() { 0.0 } else { planned.cost };
        let waiting = after.get(&planned.id).copied();
        let position = planned.stage.facts().position;
        let follows = match position {
            Position::BeforeRounds => waiting.unwrap_or(ahead),
            Position::InRounds => waiting.unwrap_or(ahead).max(ahead + compared),
            Position::BesideRounds | Position::Elsewhere => waiting.unwrap_or(0.0),
        };
        planned.path = cost + follows;
        if position == Position::BesideRounds {
            compared = compared.max(planned.path);
        }
        for need in &planned.needs {
            let longest = after.entry(*need).or_insert(planned.path);
            *longest = longest.max(planned.path);
        }
    }
}
