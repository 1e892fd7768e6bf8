//! Read-ahead: while one row group is being decoded, the next ones are read, within limits.

use futures::executor::block_on;
use imgcalc_shared::task::Failure;
use std::sync::{Mutex, PoisonError};
use std::thread;
use tokio::sync::{Semaphore, SemaphorePermit};

/// Maximum number of row groups that are read while all cores are decoding others.
const READS_MAX: usize = 8;
/// Maximum size in bytes of the row groups that are being read, or have been read but not yet decoded. A larger row
/// group is processed alone.
const IN_FLIGHT_BYTES_MAX: u32 = 256 << 20;

/// Limits that concurrent row groups share.
#[derive(Debug)]
pub struct Gates {
    pub(super) bytes: Gate,
    /// Cores for decoding.
    pub(super) cores: Gate,
}

/// Limits how much of a resource is in use at a time.
#[derive(Debug)]
pub(super) struct Gate {
    total: u32,
    free: Semaphore,
}

/// Calls `work` for all jobs, several at a time, and starts them in order. After an error, no further job
/// starts. If several jobs fail, the error from the earliest job in the list is returned.
pub(super) fn each<J: Send>(
    jobs: Vec<J>,
    work: impl Fn(J, &Gates) -> Result<(), Failure> + Sync,
) -> Result<(), Failure> {
    let cores = rayon::current_num_threads();
    let gates = Gates::new(cores as u32);
    let threads = jobs.len().min(READS_MAX + cores);
    let next = Mutex::new(jobs.into_iter().enumerate());
    let failed: Mutex<Option<(usize, Failure)>> = Mutex::new(None);
    let run = || {
        loop {
            if lock(&failed).is_some() {
                return;
            }
            let Some((number, job)) = lock(&next).next() else {
                return;
            };
            if let Err(failure) = work(job, &gates) {
                let mut failed = lock(&failed);
                if failed.as_ref().is_none_or(|(first, _)| number < *first) {
                    *failed = Some((number, failure));
                }
            }
        }
    };
    thread::scope(|scope| {
        for _ in 1..threads {
            scope.spawn(run);
        }
        run();
    });
    match failed.into_inner().unwrap_or_else(PoisonError::into_inner) {
        Some((_, failure)) => Err(failure),
        None => Ok(()),
    }
}

impl Gates {
    pub fn new(cores: u32) -> Gates {
        Gates {
            bytes: Gate::new(IN_FLIGHT_BYTES_MAX),
            cores: Gate::new(cores),
        }
    }
}

impl Gate {
    fn new(total: u32) -> Gate {
        let free = Semaphore::new(total as usize);
        Gate { total, free }
    }

    /// Waits until `amount` (capped at the total) is free. Dropping the permit releases it.
    pub(super) fn pass(&self, amount: u64) -> SemaphorePermit<'_> {
        let amount = u32::try_from(amount).unwrap_or(u32::MAX).min(self.total);
        block_on(self.free.acquire_many(amount)).expect("a gate is never closed")
    }
}

fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

    #[test]
    fn the_next_row_group_is_read_while_one_is_decoded() {
        // The first job ends only after the second has started.
        let both = Barrier::new(2);
        each(vec![0, 1], |_, gates| {
            let _bytes = gates.bytes.pass(1);
            both.wait();
            Ok(())
        })
        .unwrap();
    }

    #[test]
    fn bytes_in_flight_stay_within_the_limit_and_larger_row_groups_go_alone() {
        let (in_flight, most) = (AtomicU64::new(0), AtomicU64::new(0));
        let bound = u64::from(IN_FLIGHT_BYTES_MAX);
        let sizes: Vec<u64> = (0..60)
            .map(|number| match number % 7 {
                0 => bound * 3,
                other => bound / 4 * other,
            })
            .collect();
        each(sizes, |bytes, gates| {
            let pass = gates.bytes.pass(bytes);
            let amount = pass.num_permits() as u64;
            let now = in_flight.fetch_add(amount, SeqCst) + amount;
            most.fetch_max(now, SeqCst);
            thread::yield_now();
            in_flight.fetch_sub(amount, SeqCst);
            Ok(())
        })
        .unwrap();
        assert_eq!(most.into_inner(), bound);
    }

    #[test]
    fn an_error_stops_further_jobs_and_the_first_one_is_returned() {
        let started = AtomicU64::new(0);
        let failure = each((0..10_000).collect(), |number, _| {
            started.fetch_add(1, SeqCst);
            match number {
                0..5 => Ok(()),
                _ => Err(Failure::bad_data(format!("{number} is damaged"))),
            }
        })
        .unwrap_err();
        assert_eq!(failure.message, "5 is damaged");
        let threads = (READS_MAX + rayon::current_num_threads()) as u64;
        assert!(started.into_inner() <= 5 + threads);
    }
}
