//! How long tasks take, estimated from those that have finished.

use super::{Planned, Stage};
use std::collections::BTreeMap;
use std::time::Duration;

/// A build's finished tasks, grouped by stage and by whether their estimated work is above 0. An estimate of 0 means
/// that the task is short.
#[derive(Clone, Debug, Default)]
pub struct Pace(BTreeMap<(Stage, bool), Sum>);

#[derive(Clone, Copy, Debug, Default)]
struct Sum {
    tasks: u32,
    took: Duration,
    /// See [`Planned::cost`].
    cost: f64,
}

impl Pace {
    /// Records the duration of a finished task.
    pub fn note(&mut self, planned: &Planned, took: Duration) {
        let sum = self.0.entry((planned.stage, planned.cost > 0.0)).or_default();
        sum.tasks += 1;
        sum.took = sum.took.saturating_add(took);
        sum.cost += planned.cost;
    }

    /// Expected duration of a task; `None` until a similar one has finished.
    pub fn expected(&self, planned: &Planned) -> Option<Duration> {
        let is_long = planned.cost > 0.0;
        let sum = self.0.get(&(planned.stage, is_long))?;
        let part = match is_long {
            true => planned.cost / sum.cost,
            false => 1.0 / f64::from(sum.tasks),
        };
        Duration::try_from_secs_f64(sum.took.as_secs_f64() * part).ok()
    }

    /// Expected duration of a training that the search of a stage has not chosen yet.
    pub fn expected_in(&self, stage: Stage) -> Option<Duration> {
        let sum = self.0.get(&(stage, true))?;
        Some(sum.took / sum.tasks)
    }

    /// Expected remaining time for a task that has been running for `so_far`.
    pub fn left(&self, planned: &Planned, so_far: Duration) -> Option<Duration> {
        // A task that is 10 minutes late is expected to take 10 more minutes.
        Some(self.expected(planned)?.abs_diff(so_far))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::plan;
    use crate::testing::build;

    #[test]
    fn a_task_takes_as_long_for_its_cost_as_others_of_its_stage() {
        let seconds = Duration::from_secs;
        let mut planned = plan(&build(), &BTreeMap::new()).tasks.remove(0);
        let mut pace = Pace::default();
        // Short tasks say nothing about long ones.
        for (cost, took) in [(0.0, 2), (0.0, 4), (1.0, 10), (3.0, 30)] {
            planned.cost = cost;
            assert_eq!(pace.expected(&planned).is_none(), took == 2 || took == 10);
            pace.note(&planned, seconds(took));
        }
        for (cost, expected) in [(0.0, 3), (0.5, 5), (2.0, 20)] {
            planned.cost = cost;
            assert_eq!(pace.expected(&planned), Some(seconds(expected)));
        }
        assert_eq!(pace.left(&planned, seconds(15)), Some(seconds(5)));
        assert_eq!(pace.left(&planned, seconds(30)), Some(seconds(10)));
    }
}
