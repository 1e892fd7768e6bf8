//! Runs work on all cores and takes the results in order, with a limit on how many may be waiting.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::mpsc::channel;

/// Runs `work` for the numbers below `count` and passes the results to `take` one by one, in order, on this
/// thread. There is no barrier: while a result is being taken, up to `ahead_max` further ones are computed.
/// `take` returns how many more results are definitely needed; `wanted` is that number before the first
/// call. No other work is started, and 0 stops everything.
pub(super) fn in_order<T: Send, E>(
    count: usize,
    ahead_max: usize,
    wanted: usize,
    work: impl Fn(usize) -> T + Sync,
    take: impl FnMut(usize, T) -> Result<usize, E>,
) -> Result<(), E> {
    in_order_on(None, count, ahead_max, wanted, work, take)
}

/// Like [`in_order`], with these threads if there are any.
pub fn in_order_on<T: Send, E>(
    threads: Option<&rayon::ThreadPool>,
    count: usize,
    ahead_max: usize,
    mut wanted: usize,
    work: impl Fn(usize) -> T + Sync,
    mut take: impl FnMut(usize, T) -> Result<usize, E>,
) -> Result<(), E> {
    let ended = AtomicBool::new(false);
    let (sender, results) = channel();
    in_scope(threads, |scope| {
        let mut started = 0;
        let mut waiting = BTreeMap::new();
        let mut take_all = || {
            for number in 0..count {
                if wanted == 0 {
                    break;
                }
                let end = number.saturating_add(wanted.min(ahead_max.max(1))).min(count);
                for next in started..end {
                    let (sender, work, ended) = (sender.clone(), &work, &ended);
                    scope.spawn(move |_| {
                        if !ended.load(Relaxed) {
                            let result = catch_unwind(AssertUnwindSafe(|| work(next)));
                            let _ = sender.send((next, result));
                        }
                    });
                }
                started = started.max(end);
                let result = loop {
                    match waiting.remove(&number) {
                        Some(result) => break result,
                        None => waiting.extend(results.recv()),
                    }
                };
                let result = result.unwrap_or_else(|panic| resume_unwind(panic));
                wanted = take(number, result)?;
            }
            Ok(())
        };
        let taken = take_all();
        ended.store(true, Relaxed);
        taken
    })
}

fn in_scope<'a, R>(threads: Option<&rayon::ThreadPool>, work: impl FnOnce(&rayon::Scope<'a>) -> R) -> R {
    match threads {
        Some(threads) => threads.in_place_scope(work),
        None => rayon::in_place_scope(work),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

    #[test]
    fn results_arrive_in_order_and_work_never_runs_too_far_ahead() {
        let (started, taken) = (AtomicUsize::new(0), AtomicUsize::new(0));
        let mut seen = Vec::new();
        let work = |number: usize| {
            started.fetch_add(1, SeqCst);
            // Work never runs further ahead of the taken results than allowed.
            assert!(number < taken.load(SeqCst) + 5, "{number} was started too early");
            number * 10
        };
        let take = |number: usize, result: usize| {
            seen.push((number, result));
            taken.fetch_add(1, SeqCst);
            Ok::<usize, ()>(usize::MAX)
        };
        in_order(200, 5, usize::MAX, work, take).unwrap();
        assert!(seen.iter().enumerate().all(|(at, &pair)| pair == (at, at * 10)));
        assert_eq!((seen.len(), started.load(SeqCst)), (200, 200));
    }

    #[test]
    fn work_that_may_not_be_wanted_is_not_started() {
        let started = AtomicUsize::new(0);
        let work = |number: usize| {
            started.fetch_add(1, SeqCst);
            number
        };
        let mut wanted = 7;
        let take = |_: usize, _: usize| {
            wanted -= 1;
            Ok::<usize, ()>(wanted)
        };
        in_order(100, 50, 7, work, take).unwrap();
        assert_eq!(started.load(SeqCst), 7);
    }

    #[test]
    fn an_error_stops_the_work_and_a_panic_is_passed_on() {
        let failing = |number: usize, _: usize| if number == 3 { Err("enough") } else { Ok(9) };
        assert_eq!(in_order(100, 9, 9, |number| number, failing), Err("enough"));
        let panicking = || {
            let work = |number: usize| assert_ne!(number, 5, "on purpose");
            in_order(100, 9, 9, work, |_, ()| Ok::<usize, ()>(9))
        };
        assert!(std::panic::catch_unwind(panicking).is_err());
    }
}
