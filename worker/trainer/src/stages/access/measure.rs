//! Measures access to images in rounds of many repeats.

use crate::stages::steady::Steady;
use imgcalc_shared::profile::{Access, Timing};
use imgcalc_shared::task::Failure;
use std::time::{Duration, Instant};

/// Unmeasured repeats that let caches fill and memory get mapped.
const WARMUP: usize = 3;
/// Number of measured repeats for batches and for single images, whose times are shorter and vary more. With this
/// many repeats, the p95 is no longer simply the slowest one.
const REPEATS: usize = 31;
const REPEATS_SINGLE: usize = 63;
/// Repeats that are measured even if they take longer than [`Steady::limit`].
const REPEATS_MIN: usize = 15;
/// After this time, a measurement ends with its next repeat, even during the warm-up. Slow repeats vary little.
const TIME_MAX: Duration = Duration::from_secs(1);

/// Where the time of one repeat went.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::stages) struct Spent {
    pub read: Duration,
    pub decode: Duration,
    /// Conversions on the CPU. They count as transfer.
    pub convert: Duration,
}

/// Measures access to `images` images of `bytes` stored bytes each. `once` reads and decodes them and returns
/// the integers. `transfer` measures how long these take to reach the device; its last two arguments are the numbers
/// of warm-up and measured repeats.
///
/// A round affected by other work is repeated for as long as `steady` allows.
pub(in crate::stages) fn access<T: Default>(
    steady: &mut Steady,
    images: u32,
    bytes: f64,
    mut once: impl FnMut(usize) -> Result<(Spent, T), Failure>,
    mut transfer: impl FnMut(&T, usize, usize) -> Result<Vec<Duration>, Failure>,
) -> Result<Access, Failure> {
    let repeats = if images == 1 { REPEATS_SINGLE } else { REPEATS };
    let limit = steady.limit;
    let warm_up = steady.repeats(WARMUP);
    let least = steady.repeats(REPEATS_MIN);
    let (access, circumstances) = steady.measure(|| {
        let mut spent = Vec::with_capacity(repeats);
        let mut planes = T::default();
        let start = Instant::now();
        for repeat in 0..warm_up + repeats {
            if spent.len() >= least && start.elapsed() > limit {
                break;
            }
            let is_last = start.elapsed() > limit.max(TIME_MAX);
            let (times, integers) = once(repeat)?;
            if repeat >= warm_up || is_last {
                spent.push(times);
            }
            planes = integers;
            if is_last {
                break;
            }
        }
        let transfers = transfer(&planes, warm_up, spent.len())?;
        Ok(summary(images, bytes, &spent, &transfers))
    })?;
    Ok(Access {
        read: circumstances.of(access.read),
        decode: circumstances.of(access.decode),
        transfer: circumstances.of(access.transfer),
        bytes: access.bytes,
    })
}

/// The timing of the whole access, and that of each part.
fn summary(images: u32, bytes: f64, spent: &[Spent], transfers: &[Duration]) -> (Timing, Access) {
    let us = |time: Duration| time.as_secs_f64() * 1e6;
    let parts: Vec<[f64; 3]> = spent
        .iter()
        .zip(transfers)
        .map(|(spent, transfer)| [us(spent.read), us(spent.decode), us(spent.convert + *transfer)])
        .collect();
    let timing = |part: usize| Timing::of(parts.iter().map(|parts| parts[part]).collect(), images);
    let whole = Timing::of(parts.iter().map(|parts| parts.iter().sum()).collect(), images);
    let access = Access {
        read: timing(0),
        decode: timing(1),
        transfer: timing(2),
        bytes,
    };
    (whole, access)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disturbed_round_is_measured_again_and_the_steady_one_counts() {
        let mut calls = 0;
        let once = |_| {
            calls += 1;
            // In the first round, every fourth repeat is a hundred times slower.
            let slow = calls <= WARMUP + REPEATS && calls % 4 == 0;
            let read = Duration::from_micros(if slow { 10_000 } else { 100 });
            Ok((
                Spent {
                    read,
                    ..Spent::default()
                },
                [1, 2],
            ))
        };
        let transfer = |planes: &[i16; 2], _, repeats| {
            assert_eq!(*planes, [1, 2]);
            Ok(vec![Duration::from_micros(40); repeats])
        };
        let access = access(&mut Steady::alone(), 4, 12.5, once, transfer).unwrap();
        assert_eq!(calls, 2 * (WARMUP + REPEATS));
        assert_eq!((access.read.median_us, access.read.p95_us), (25.0, 25.0));
        assert_eq!((access.transfer.median_us, access.bytes), (10.0, 12.5));
        assert_eq!(access.read.repeats as usize, REPEATS);
    }
}
