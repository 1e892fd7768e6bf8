//! Detects when other work on the machine interferes with a measurement, and repeats the measurement within limits.
//! Also measures power on machines that have energy counters.

mod energy;

use energy::Meter;
use imgcalc_shared::profile::Timing;
use imgcalc_shared::task::Failure;
use imgcalc_worker::runner::MEASURE_LIMIT;
use imgcalc_worker::stages::clocks::{Counters, cpu_time};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

const MEASUREMENTS_MAX: usize = 3;
/// Time budget for repeated measurements: this much, plus a fraction of the time spent on first measurements. This
/// way, a machine that is always busy delays a profile only slightly.
const AGAIN: Duration = Duration::from_secs(1);
const AGAIN_SHARE: f64 = 0.2;

/// Takes measurements, and tracks the time that this process has spent on them.
#[derive(Debug)]
pub(super) struct Steady {
    /// Time limit for the repeats of one measurement, unless too few would fit.
    pub(super) limit: Duration,
    counters: fn() -> Counters,
    /// Time spent on first measurements.
    first: Duration,
    /// Time spent on repeated measurements.
    again: Duration,
    /// Opened for the first measurement; `None` if this machine has no energy counters that can be read.
    meter: OnceLock<Option<Meter>>,
}

/// What else was observed during a measurement.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Circumstances {
    /// See [`Timing::disturbance`].
    disturbance: f64,
    /// See [`Timing::watts`].
    watts: Option<f64>,
}

impl Circumstances {
    /// Adds these circumstances to a timing that was measured under them.
    pub(super) fn of(self, timing: Timing) -> Timing {
        Timing {
            disturbance: self.disturbance,
            watts: self.watts,
            ..timing
        }
    }
}

/// The clock of a task that may want CPU time; `None` is the wall clock, which alone shows a GPU's time.
pub(super) fn clock(wants_cpu_time: bool) -> Option<imgcalc_engine::Clock> {
    (wants_cpu_time && !imgcalc_worker::hardware::uses_gpu()).then_some(cpu_time)
}

fn open_meter() -> Option<Meter> {
    let meter = Meter::open(imgcalc_engine::gpu_bus());
    let missing = |why: &String| tracing::info!("energy per image will not be measured: {why}");
    meter.inspect_err(missing).ok()
}

impl Default for Steady {
    fn default() -> Steady {
        Steady {
            limit: MEASURE_LIMIT,
            counters: Counters::now,
            first: Duration::ZERO,
            again: Duration::ZERO,
            meter: OnceLock::new(),
        }
    }
}

impl Steady {
    /// A limit of zero asks only for rough times, and gets a third of the usual repeats.
    pub(super) fn repeats(&self, usual: usize) -> usize {
        if self.limit.is_zero() { usual / 3 } else { usual }
    }

    /// Measures until the fastest result so far is reliable or a limit is reached, and returns that result with the
    /// circumstances of its measurement. `once` takes one measurement, and returns the timing of the whole
    /// measurement and its result.
    pub(super) fn measure<T>(
        &mut self,
        mut once: impl FnMut() -> Result<(Timing, T), Failure>,
    ) -> Result<(T, Circumstances), Failure> {
        let meter = self.meter.get_or_init(open_meter).as_ref();
        let energy = || meter.and_then(|meter| meter.read().ok());
        let mut timed = || {
            let (used, start, before) = (energy(), Instant::now(), (self.counters)());
            let (timing, result) = once()?;
            let took = start.elapsed();
            let joules = meter.and_then(|meter| Some(meter.joules(&used?, &energy()?)));
            let circumstances = Circumstances {
                disturbance: (self.counters)().taken_since(&before, took),
                watts: joules.map(|joules| joules / took.as_secs_f64().max(f64::MIN_POSITIVE)),
            };
            Ok::<_, Failure>((circumstances.of(timing), result, took))
        };
        let (mut timing, mut result, took) = timed()?;
        self.first += took;
        for _ in 1..self.repeats(MEASUREMENTS_MAX) {
            if !timing.is_doubtful() || self.again > AGAIN + self.first.mul_f64(AGAIN_SHARE) {
                break;
            }
            let (next, its_result, took) = timed()?;
            self.again += took;
            // Other work only ever makes a measurement slower.
            let slowness = |timing: &Timing| timing.median_us + timing.p95_us;
            if slowness(&next) < slowness(&timing) {
                (timing, result) = (next, its_result);
            }
        }
        let Timing {
            disturbance, watts, ..
        } = timing;
        Ok((result, Circumstances { disturbance, watts }))
    }
}

#[cfg(test)]
impl Steady {
    /// On a machine where nothing else is running.
    pub(super) fn alone() -> Steady {
        Steady {
            counters: Counters::default,
            meter: OnceLock::from(None),
            ..Steady::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timing(median_us: f64, p95_us: f64) -> Timing {
        Timing {
            median_us,
            p95_us,
            repeats: 15,
            disturbance: 0.0,
            watts: None,
        }
    }

    /// Counters of a process that waits nine tenths of the time.
    fn always_busy() -> Counters {
        use std::sync::atomic::{AtomicU64, Ordering};
        static CALLS: AtomicU64 = AtomicU64::new(0);
        let calls = CALLS.fetch_add(1, Ordering::Relaxed);
        Counters {
            ran: Duration::from_secs(100 * calls),
            waited: Duration::from_secs(900 * calls),
            ..Counters::default()
        }
    }

    /// The index of the measurement that was kept, and how many there were.
    fn chosen(steady: &mut Steady, timings: &[Timing]) -> (usize, usize) {
        let mut taken = 0;
        let best = steady.measure(|| {
            taken += 1;
            Ok((timings[taken - 1], taken - 1))
        });
        (best.unwrap().0, taken)
    }

    #[test]
    fn an_uneven_measurement_is_repeated_and_the_fastest_kept() {
        let mut steady = Steady::alone();
        assert_eq!(chosen(&mut steady, &[timing(1.0, 2.9)]), (0, 1));
        assert_eq!(chosen(&mut steady, &[timing(1.0, 9.0), timing(1.0, 1.5)]), (1, 2));
        let uneven = [timing(1.0, 9.0), timing(1.0, 4.0), timing(2.0, 7.0)];
        assert_eq!(chosen(&mut steady, &uneven), (1, 3));
    }

    #[test]
    fn on_a_machine_that_is_always_busy_measurements_are_marked_and_soon_no_longer_repeated() {
        let mut steady = Steady {
            counters: always_busy,
            ..Steady::default()
        };
        let even = [timing(5.0, 5.0), timing(5.0, 5.1), timing(4.0, 4.0)];
        assert_eq!(chosen(&mut steady, &even), (2, 3));
        let (_, circumstances) = steady.measure(|| Ok((even[0], ()))).unwrap();
        assert!(circumstances.disturbance > 0.5, "{circumstances:?}");
        steady.again = 2 * AGAIN;
        assert_eq!(chosen(&mut steady, &even), (0, 1));
        steady.first = 10 * AGAIN;
        assert_eq!(chosen(&mut steady, &even), (2, 3));
    }
}
