//! The kernel's clocks, and its counters of processor usage.

use rustix::time::{ClockId, clock_gettime};
use std::time::Duration;

/// The CPU time of this thread. It stands still while other work has the processor.
pub fn cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime)
        .try_into()
        .unwrap_or_default()
}

/// The CPU time of all threads since this process started.
pub(super) fn process_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime)
        .try_into()
        .unwrap_or_default()
}

pub(super) fn wall_time() -> Duration {
    clock_gettime(ClockId::Monotonic).try_into().unwrap_or_default()
}

/// Counters since the machine or this process started. They stay at 0 if the kernel does not provide them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Time that this process's threads spent running.
    pub ran: Duration,
    /// Time they were ready to run, but other work was using the processors or the container was throttled.
    pub waited: Duration,
    /// Ticks during which this machine's processors were busy.
    pub worked: u64,
    /// Ticks during which they had work to do, but the hypervisor was using them for something else.
    pub stolen: u64,
}

impl Counters {
    pub fn now() -> Counters {
        let mut now = Counters::default();
        let threads = std::fs::read_dir("/proc/self/task")
            .into_iter()
            .flatten()
            .flatten();
        for thread in threads {
            // A thread may end at any time.
            let text = std::fs::read_to_string(thread.path().join("schedstat")).unwrap_or_default();
            let (ran, waited) = times_of_thread(&text).unwrap_or_default();
            now.ran += ran;
            now.waited += waited;
        }
        let stat = std::fs::read_to_string("/proc/stat").unwrap_or_default();
        (now.worked, now.stolen) = ticks_of_machine(&stat).unwrap_or_default();
        now
    }

    /// Share of the processor time that other work took from this process since `before`, which was read `ago` earlier.
    pub fn taken_since(&self, before: &Counters, ago: Duration) -> f64 {
        let ran = self.ran.saturating_sub(before.ran);
        let waited = self.waited.saturating_sub(before.waited);
        // Time spent waiting for a device or for data does not count as lost.
        let wanted = (ran + waited).max(ago);
        let waited = waited.as_secs_f64() / wanted.as_secs_f64().max(f64::MIN_POSITIVE);
        // A single tick may be a rounding error.
        let stolen = self.stolen.saturating_sub(before.stolen).saturating_sub(1);
        let worked = self.worked.saturating_sub(before.worked);
        let stolen = stolen as f64 / (worked + stolen).max(1) as f64;
        1.0 - (1.0 - waited.clamp(0.0, 1.0)) * (1.0 - stolen)
    }
}

/// The first two numbers of `/proc/PID/task/TID/schedstat`: nanoseconds spent running and spent waiting for a
/// processor.
fn times_of_thread(schedstat: &str) -> Option<(Duration, Duration)> {
    let mut times = schedstat.split_whitespace().map(|time| time.parse().ok());
    let mut time = || times.next().flatten().map(Duration::from_nanos);
    Some((time()?, time()?))
}

/// The first line of `/proc/stat`: `cpu`, then the ticks for user, nice, system, idle, iowait, irq, softirq and steal.
fn ticks_of_machine(stat: &str) -> Option<(u64, u64)> {
    let ticks = stat.lines().next()?.strip_prefix("cpu ")?;
    let ticks: Vec<u64> = ticks
        .split_whitespace()
        .map_while(|ticks| ticks.parse().ok())
        .collect();
    let [user, nice, system, _idle, _iowait, irq, softirq, steal, ..] = ticks[..] else {
        return None;
    };
    Some((user + nice + system + irq + softirq, steal))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_share_that_other_work_took_follows_from_the_counters() {
        let counters = |ran: u64, waited: u64, worked: u64, stolen: u64| Counters {
            ran: Duration::from_millis(ran),
            waited: Duration::from_millis(waited),
            worked,
            stolen,
        };
        let before = counters(1000, 50, 700, 20);
        let ago = Duration::from_millis(100);
        for (now, share) in [
            (counters(1100, 50, 710, 20), 0.0),
            (counters(1050, 100, 720, 20), 0.5),
            // Four threads that get a fifth of the processor time they need.
            (counters(1080, 370, 720, 20), 0.8),
            // The process mostly waits for a GPU.
            (counters(1005, 55, 701, 20), 0.05),
            // The hypervisor takes a quarter, plus one tick that is ignored.
            (counters(1100, 50, 715, 26), 0.25),
            (counters(1100, 50, 709, 21), 0.0),
        ] {
            let taken = now.taken_since(&before, ago);
            assert!((taken - share).abs() < 1e-9, "{taken} instead of {share}");
        }
        assert_eq!(before.taken_since(&counters(2000, 99, 900, 30), ago), 0.0);
        assert_eq!(before.taken_since(&before, Duration::ZERO), 0.0);
    }

    #[test]
    fn the_cpu_time_of_a_thread_leaves_out_that_of_others() {
        let long = Duration::from_millis(200);
        let before = cpu_time();
        std::thread::spawn(move || (0..u32::MAX).find(|_| cpu_time() >= long))
            .join()
            .unwrap()
            .unwrap();
        assert!(cpu_time() - before < long);
    }

    #[test]
    fn the_kernel_s_files_are_read_as_far_as_they_exist() {
        let times = times_of_thread("2000000 3331147 1\n").unwrap();
        assert_eq!(times, (Duration::from_millis(2), Duration::from_nanos(3_331_147)));
        assert_eq!(times_of_thread(""), None);
        let stat = "cpu  27547 1 3967 12580 439 2 105 230 0 0\ncpu0 1 2 3\n";
        assert_eq!(ticks_of_machine(stat), Some((27547 + 1 + 3967 + 2 + 105, 230)));
        for stat in ["", "intr 5", "cpu  1 2 3", "cpu  1 2 3 x 5 6 7 8"] {
            assert_eq!(ticks_of_machine(stat), None, "{stat}");
        }
    }
}
