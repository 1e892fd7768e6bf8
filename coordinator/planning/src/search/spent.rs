//! Machine time: the time that tasks and searches took, and budgets for it.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum hours in a budget. For comparison, a thousand devices running for a year use 8.8 million hours.
const HOURS_MAX: f64 = 1e7;
const SECONDS_PER_HOUR: f64 = 3600.0;

/// A time budget with a resolution of one second, written in hours.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "f64", into = "f64")]
pub struct Hours {
    seconds: u64,
}

/// The number of hours is not allowed as a budget.
#[derive(Clone, Copy, Debug, PartialEq, thiserror::Error)]
#[error("{0} hours is not a valid budget: use a number from 0.0003 (one second) to {HOURS_MAX}")]
pub struct HoursError(f64);

/// The machine time of a task, including failed attempts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MachineTime {
    /// Start and end of each attempt, in milliseconds since 1970. Each attempt uses one worker.
    pub spans: Vec<(u64, u64)>,
    /// The time of the further workers that have lent their GPUs to those attempts, in milliseconds.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub lent_ms: u64,
    /// The part of the spans that other tasks on the same GPU have paid for, in milliseconds.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub shared_ms: u64,
}

fn is_zero(ms: &u64) -> bool {
    *ms == 0
}

/// The machine time of a search.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Spent {
    /// Start and end of each period in which a training was running. They neither overlap nor touch.
    spans: BTreeMap<u64, u64>,
    device_ms: u64,
}

impl Hours {
    /// Creates a budget from hours, rounded to seconds.
    pub fn new(hours: f64) -> Result<Hours, HoursError> {
        let seconds = (hours * SECONDS_PER_HOUR).round();
        if !(hours <= HOURS_MAX && seconds >= 1.0) {
            return Err(HoursError(hours));
        }
        Ok(Hours {
            seconds: seconds as u64,
        })
    }

    pub fn seconds(self) -> u64 {
        self.seconds
    }
}

impl MachineTime {
    /// Sum over all attempts, in milliseconds.
    pub fn device_ms(&self) -> u64 {
        let lengths = self.spans.iter().map(|(from, until)| until.saturating_sub(*from));
        lengths
            .fold(self.lent_ms, u64::saturating_add)
            .saturating_sub(self.shared_ms)
    }
}

impl Spent {
    /// Adds the time of a task.
    pub fn add(&mut self, took: &MachineTime) {
        self.device_ms = self.device_ms.saturating_add(took.device_ms());
        for (from, until) in &took.spans {
            self.cover(*from, *until);
        }
    }

    fn cover(&mut self, mut from: u64, mut until: u64) {
        if until <= from {
            return;
        }
        // Merge all periods that overlap or touch the new one.
        while let Some((&earlier, &end)) = self.spans.range(..=until).next_back()
            && end >= from
        {
            self.spans.remove(&earlier);
            (from, until) = (from.min(earlier), until.max(end));
        }
        self.spans.insert(from, until);
    }

    /// Seconds during which at least one training was running; overlapping trainings count only once.
    /// Pauses do not count, nor does time spent waiting for more budget.
    pub fn wall_seconds(&self) -> f64 {
        let ms: u64 = self.spans.iter().map(|(from, until)| until - from).sum();
        ms as f64 / 1000.0
    }

    /// Seconds summed over all devices.
    pub fn device_seconds(&self) -> f64 {
        self.device_ms as f64 / 1000.0
    }

    /// Whether both times are below their limits.
    pub fn is_within(&self, wall: Option<Hours>, device: Option<Hours>) -> bool {
        let below = |spent: f64, most: Option<Hours>| most.is_none_or(|most| spent < most.seconds as f64);
        below(self.wall_seconds(), wall) && below(self.device_seconds(), device)
    }
}

impl TryFrom<f64> for Hours {
    type Error = HoursError;

    fn try_from(hours: f64) -> Result<Hours, HoursError> {
        Hours::new(hours)
    }
}

impl From<Hours> for f64 {
    fn from(hours: Hours) -> f64 {
        hours.seconds as f64 / SECONDS_PER_HOUR
    }
}

impl std::str::FromStr for Hours {
    type Err = String;

    fn from_str(text: &str) -> Result<Hours, String> {
        let hours: f64 = text
            .parse()
            .map_err(|_| format!("{text} is not a number of hours"))?;
        Hours::new(hours).map_err(|error| error.to_string())
    }
}

impl std::fmt::Display for Hours {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // One second is 0.0003 hours, so four decimals are enough.
        let text = format!("{:.4}", f64::from(*self));
        f.write_str(text.trim_end_matches('0').trim_end_matches('.'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn took(from_ms: u64, until_ms: u64) -> MachineTime {
        MachineTime {
            spans: vec![(from_ms, until_ms)],
            lent_ms: 0,
            shared_ms: 0,
        }
    }

    #[test]
    fn simultaneous_tasks_count_once_in_wall_time_and_twice_in_device_time() {
        let mut spent = Spent::default();
        for (from, until) in [(0, 10_000), (5_000, 12_000), (3_600_000, 3_601_000)] {
            spent.add(&took(from, until));
        }
        assert_eq!((spent.wall_seconds(), spent.device_seconds()), (13.0, 18.0));
        let hours = |seconds: f64| Some(Hours::new(seconds / 3600.0).unwrap());
        assert!(spent.is_within(None, None));
        assert!(spent.is_within(hours(14.0), hours(19.0)));
        assert!(!spent.is_within(hours(13.0), None));
        assert!(!spent.is_within(None, hours(18.0)));
    }

    #[test]
    fn a_budget_of_hours_has_at_least_one_second() {
        for hours in [0.0, 0.0001, -1.0, f64::NAN, f64::INFINITY, 1e9] {
            assert!(Hours::new(hours).is_err(), "{hours}");
        }
        assert_eq!(Hours::new(0.0003).unwrap().seconds(), 1);
        assert_eq!(Hours::new(1.5).unwrap().seconds(), 5400);
        let error = "0".parse::<Hours>().unwrap_err();
        assert!(error.contains("from 0.0003"), "{error}");
    }

    proptest! {
        #[test]
        fn hours_come_back_as_they_were_written(seconds in 1u64..36_000_000_000) {
            let hours = Hours { seconds };
            let text = serde_json::to_string(&hours).unwrap();
            prop_assert_eq!(serde_json::from_str::<Hours>(&text).unwrap(), hours);
        }

        #[test]
        fn wall_time_counts_every_moment_once_in_any_order(spans in prop::collection::vec((0u64..60, 0u64..20), 0..12)) {
            let mut spent = Spent::default();
            let mut busy = [false; 80];
            for (from, length) in spans {
                spent.add(&took(1000 * from, 1000 * (from + length)));
                busy[from as usize..(from + length) as usize].fill(true);
            }
            let seconds = busy.iter().filter(|busy| **busy).count();
            prop_assert_eq!(spent.wall_seconds(), seconds as f64);
        }
    }
}
