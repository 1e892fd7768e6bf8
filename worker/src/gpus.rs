//! Tries the GPUs of a process, and divides them among its children.

use anyhow::ensure;
use imgcalc_infer::{Device, Runtime};
use imgcalc_shared::digest::Digest;
use std::hash::{BuildHasher, RandomState};
use std::ops::Range;

/// Environment variable that lists the GPUs that a process can use, in order.
pub const VISIBLE: &str = "CUDA_VISIBLE_DEVICES";

/// The value of [`VISIBLE`] that selects some of this process's GPUs by their positions.
pub fn select(positions: Range<u16>) -> String {
    select_among(std::env::var(VISIBLE).ok().as_deref(), positions)
}

/// Runs a tiny net on each of this process's GPUs, all at once. Returns each one's value of [`VISIBLE`], and why models cannot use it.
pub fn try_for_models(count: u8) -> Vec<(String, Option<String>)> {
    let trial = |position: u8| {
        let tried = Runtime::load(None, Device::Cuda(position), 1).and_then(|runtime| runtime.check());
        let position = u16::from(position);
        (
            select(position..position + 1),
            tried.err().map(|why| why.to_string()),
        )
    };
    std::thread::scope(|scope| {
        let threads = Vec::from_iter((0..count).map(|position| scope.spawn(move || trial(position))));
        Vec::from_iter(
            threads
                .into_iter()
                .map(|thread| thread.join().expect("a trial has panicked")),
        )
    })
}

/// How the workers of one process use GPUs.
#[derive(Clone, Copy, Debug)]
pub struct Division {
    pub workers: u16,
    /// GPUs for each worker.
    pub devices: u16,
    /// Whether several of these workers may use the same GPU.
    pub shares: bool,
    /// The number of such processes on this machine that come before this one. They take the GPUs in turn.
    pub turn: u16,
}

impl Division {
    /// The value of [`VISIBLE`] for each worker. Empty if they all keep that of this process.
    pub fn visible(self) -> anyhow::Result<Vec<String>> {
        // Without a driver, each worker uses the CPU or explains why it cannot start.
        let Ok(driver) = crate::driver::Driver::open() else {
            return Ok(Vec::new());
        };
        // The driver shows a process only the first of its MIG slices.
        let slices = std::env::var(VISIBLE).unwrap_or_default().matches("MIG-").count();
        let positions = self.positions(driver.gpus.len().max(slices) as u16)?;
        Ok(positions.into_iter().map(select).collect())
    }

    fn positions(self, gpus: u16) -> anyhow::Result<Vec<Range<u16>>> {
        let apart = if self.shares { 1 } else { self.workers };
        check_count(usize::from(apart * self.devices), gpus.into())?;
        let of_worker = |number: u16| {
            let turn = u32::from(self.turn) * u32::from(self.workers) + u32::from(number);
            let first = (turn % u32::from(gpus / self.devices)) as u16 * self.devices;
            first..first + self.devices
        };
        Ok((0..self.workers).map(of_worker).collect())
    }
}

/// A name for the workers that can use each other's GPUs: those of this process, or with a turn, all that its parent has started.
pub fn group(has_turn: bool) -> String {
    let owner = if has_turn {
        std::os::unix::process::parent_id().into()
    } else {
        // Processes in different containers may have the same id.
        RandomState::new().hash_one(std::process::id())
    };
    Digest::of_value(&(owner, std::env::var(VISIBLE).ok())).to_string()
}

pub(crate) fn check_count(needed: usize, gpus: usize) -> anyhow::Result<()> {
    ensure!(
        needed <= gpus,
        "{needed} GPUs are needed, but only {gpus} can be used; lower --devices or --workers, let workers share them with \
         --share-gpus, or check {VISIBLE}"
    );
    Ok(())
}

fn select_among(visible: Option<&str>, positions: Range<u16>) -> String {
    let name = |position: u16| match visible {
        Some(visible) => Some(visible.split(',').nth(position.into())?.trim().to_string()),
        None => Some(position.to_string()),
    };
    positions.filter_map(name).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn children_get_only_gpus_that_their_parent_may_use() {
        assert_eq!(select_among(None, 2..4), "2,3");
        assert_eq!(select_among(Some("4, 6,GPU-a"), 1..3), "6,GPU-a");
        assert_eq!(select_among(Some("4"), 1..2), "");
    }

    #[test]
    fn workers_take_gpus_in_turn_and_share_them_only_if_allowed() {
        let firsts = |workers, devices, shares, turn, gpus| {
            let positions = Division {
                workers,
                devices,
                shares,
                turn,
            }
            .positions(gpus)
            .ok()?;
            Some(Vec::from_iter(positions.into_iter().map(|range| range.start)))
        };
        assert_eq!(firsts(2, 2, false, 0, 5), Some(vec![0, 2]));
        assert_eq!(firsts(3, 2, false, 0, 5), None);
        assert_eq!(firsts(3, 2, true, 0, 5), Some(vec![0, 2, 0]));
        assert_eq!(firsts(1, 2, true, 0, 1), None);
        assert_eq!(firsts(1, 1, false, 4, 3), Some(vec![1]));
        assert_eq!(firsts(2, 1, false, 1, 4), Some(vec![2, 3]));
    }
}
