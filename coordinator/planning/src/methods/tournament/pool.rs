//! Keeps all workers busy. A round ends with its last task, so its tasks fill the pool and end together.

use super::TournamentPlanner;
use super::gpu::has_gpu;
use crate::plan::Stage;
use crate::plan::prices::encoding;
use imgcalc_shared::task::{ColumnsTask, Input, Task};

/// Columns that would take one worker more seconds than this are made by several.
const SHARED_COLUMNS_SECONDS: f64 = 8.0;
/// With so many workers, one trains the reference during the first rung.
const REFERENCE_LANE_FROM: usize = 4;
/// Further GPUs for some entrants may leave one with this many times the training that another gets, relative to what each should get.
const UNEVEN_MAX: f64 = 1.5;

/// What an entrant gets in a rung.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Slot {
    pub(super) entrant: usize,
    pub(super) gpus: u16,
    /// Of all its GPUs together.
    pub(super) seconds: f64,
}

impl Slot {
    pub(super) fn wall_seconds(self) -> f64 {
        self.seconds / f64::from(self.gpus)
    }
}

/// The number of trainings nearest to `count` that leaves no worker idle, but at most `most`. With `can_share`, fewer trainings than
/// workers fill the pool too, if they can all get the same number of GPUs.
pub(super) fn filling(count: usize, most: usize, workers: usize, can_share: bool) -> usize {
    let count = count.min(most);
    if count > workers {
        let turns = ((count + workers / 2) / workers).min(most / workers);
        return turns * workers;
    }
    let even = workers >> (workers / count.max(1)).ilog2();
    if can_share && even <= most { even } else { count }
}

/// Doubles the GPUs of the longest training for as long as there are workers, and returns the last division that is fair.
fn with_teams(mut slots: Vec<Slot>, workers: usize, can_share: impl Fn(Slot) -> bool) -> Vec<Slot> {
    let unevenness = |slots: &[Slot]| {
        let lengths = || slots.iter().map(|slot| slot.wall_seconds());
        lengths().fold(0.0, f64::max) / lengths().fold(f64::INFINITY, f64::min)
    };
    let allowed = unevenness(&slots).max(UNEVEN_MAX);
    let mut fair = slots.clone();
    let mut busy = slots.len();
    while let Some(longest) = slots
        .iter_mut()
        .max_by(|a, b| a.wall_seconds().total_cmp(&b.wall_seconds()))
    {
        busy += usize::from(longest.gpus);
        longest.gpus *= 2;
        if busy > workers || !can_share(*longest) {
            break;
        }
        if unevenness(&slots) <= allowed {
            fair.clone_from(&slots);
        }
    }
    fair
}

impl TournamentPlanner<'_, '_> {
    pub(super) fn workers(&self) -> usize {
        self.draft.build.workers()
    }

    /// The most GPUs that one training can get.
    pub(super) fn node_gpus(&self) -> u16 {
        let gpus = self.tournament.node.gpus.clamp(1, self.workers() as u16);
        if has_gpu(self.draft.build) { gpus } else { 1 }
    }

    /// The workers for the entrants of a rung, which is counted from 0.
    pub(super) fn workers_in_rung(&self, rung: usize) -> usize {
        self.workers() - usize::from(rung == 0 && self.workers() >= REFERENCE_LANE_FROM)
    }

    /// Gives trainings their GPUs, and divides their seconds anew so that all take equally long.
    pub(super) fn side_by_side(&self, slots: Vec<Slot>, workers: usize) -> Vec<Slot> {
        let can_share = |slot: Slot| self.can_share(&self.entrants[slot.entrant], slot.gpus, slot.seconds);
        let mut slots = with_teams(slots, workers, can_share);
        let gpus: usize = slots.iter().map(|slot| usize::from(slot.gpus)).sum();
        let seconds: f64 = slots.iter().map(|slot| slot.seconds).sum();
        let wall_seconds = seconds / gpus as f64 / self.purse.idle_factor(gpus);
        for slot in &mut slots {
            slot.seconds = wall_seconds * f64::from(slot.gpus);
        }
        slots
    }

    /// Adds tasks to the round in which all workers make the training images of these columns, if that is worth it. Returns whether
    /// those have ended. The task itself then makes only what is missing.
    pub(super) fn share_columns(&mut self, task: &ColumnsTask) -> bool {
        let build = self.draft.build;
        let format = task.formats[0];
        let row_group = self.tournament.row_group.max(1);
        let served = self
            .shared_columns
            .iter()
            .filter(|(dataset, made, _)| *dataset == task.dataset && made.serves(format));
        let made = served.map(|(.., images)| *images).max().unwrap_or(0);
        let missing = task.images.train.saturating_sub(made);
        let seconds = f64::from(missing) * encoding(build, Input::Format(format).area_share(build.size));
        let parts = (2.0 * seconds / SHARED_COLUMNS_SECONDS).min(self.workers() as f64) as u32;
        if parts < 2 || self.tournament.row_group == 0 {
            return true;
        }
        let groups = made / row_group..task.images.train.div_ceil(row_group);
        let each = (groups.len() as u32).div_ceil(parts);
        let mut have_ended = true;
        for first in groups.clone().step_by(each as usize) {
            let part = ColumnsTask {
                row_groups: Some([first, groups.end.min(first + each)]),
                ..task.clone()
            };
            have_ended &= self.want(None, Task::Columns(part), Stage::Nets).has_ended();
        }
        self.shared_columns
            .push((task.dataset, format, task.images.train));
        have_ended
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rung_fills_its_workers_in_every_turn() {
        for (count, most, workers, can_share, expected) in [
            (12, 30, 1, false, 12),
            (24, 30, 7, true, 21),
            (12, 30, 8, false, 16),
            (12, 13, 8, false, 8),
            (3, 7, 8, false, 3),
            (3, 7, 8, true, 4),
            (3, 3, 8, true, 3),
            (2, 3, 64, true, 2),
        ] {
            assert_eq!(
                filling(count, most, workers, can_share),
                expected,
                "{count} on {workers}"
            );
        }
    }

    #[test]
    fn slow_nets_get_more_gpus_and_equal_ones_get_equally_many() {
        let teams = |seconds: &[f64], most: u16| {
            let slot = |&seconds: &f64| Slot {
                entrant: 0,
                gpus: 1,
                seconds,
            };
            let slots = with_teams(seconds.iter().map(slot).collect(), 8, |slot| slot.gpus <= most);
            Vec::from_iter(slots.iter().map(|slot| slot.gpus))
        };
        assert_eq!(teams(&[100.0, 100.0], 8), [4, 4]);
        assert_eq!(teams(&[100.0, 100.0], 2), [2, 2]);
        assert_eq!(teams(&[100.0, 100.0, 100.0], 8), [2, 2, 2]);
        assert_eq!(teams(&[400.0, 200.0, 100.0, 100.0], 8), [4, 2, 1, 1]);
    }
}
