//! The time that a prediction takes, its progress, and requests to stop it.

use crate::stages::clocks::{process_time, wall_time};
use crate::stages::recorded::Times;
use crate::stages::{Observer, Progress};
use imgcalc_jobs::predict::Watcher;
use std::cell::Cell;
use std::collections::VecDeque;
use std::time::Duration;

const REPORT_INTERVAL: Duration = Duration::from_millis(200);
/// The rate is the mean over this number of reports.
const RATE_REPORTS: usize = 150;

/// Cuts the time of this process into laps. A process serves one build, so the first lap includes its start.
#[derive(Debug, Default)]
pub(super) struct Meter {
    gpus: Cell<usize>,
    lap_start: Cell<Duration>,
}

impl Meter {
    /// From now on, counts the seconds of this number of GPUs, or CPU seconds for 0.
    pub(super) fn count_gpus(&self, gpus: usize) {
        if self.gpus.replace(gpus) != gpus {
            self.lap_start.set(self.now());
        }
    }

    /// The seconds since the last call.
    pub(super) fn lap(&self) -> f64 {
        let now = self.now();
        (now - self.lap_start.replace(now)).as_secs_f64() * self.gpus.get().max(1) as f64
    }

    fn now(&self) -> Duration {
        if let Ok(Some(times)) = Times::recorded() {
            times.clock()
        } else if self.gpus.get() == 0 {
            process_time()
        } else {
            wall_time()
        }
    }
}

pub(super) struct StopRequests<'a>(pub(super) &'a dyn Observer);

impl imgcalc_data::Observer for StopRequests<'_> {
    fn should_stop(&self) -> bool {
        self.0.should_stop()
    }
}

pub(super) struct AnswerWatcher<'a> {
    observer: &'a mut dyn Observer,
    meter: &'a Meter,
    /// The time and the rows of the latest reports. The first rows may be those of an earlier attempt, so they give no rate.
    reports: VecDeque<(Duration, u64)>,
}

impl<'a> AnswerWatcher<'a> {
    pub(super) fn new(observer: &'a mut dyn Observer, meter: &'a Meter) -> Self {
        AnswerWatcher {
            observer,
            meter,
            reports: VecDeque::new(),
        }
    }
}

impl Watcher for AnswerWatcher<'_> {
    fn should_stop(&self) -> bool {
        self.observer.should_stop()
    }

    fn lap(&mut self) -> f64 {
        self.meter.lap()
    }

    fn progress(&mut self, rows: u64, errors: u64, share: f64) {
        let now = wall_time();
        let is_due = self.reports.back().map_or(rows > 0, |&(time, reported)| {
            rows != reported && now - time >= REPORT_INTERVAL
        });
        if !is_due {
            return;
        }
        let images_per_second = self.reports.front().map_or(0.0, |&(time, reported)| {
            rows.saturating_sub(reported) as f64 / (now - time).as_secs_f64()
        });
        if self.reports.len() == RATE_REPORTS {
            self.reports.pop_front();
        }
        self.reports.push_back((now, rows));
        self.observer.progress(&Progress {
            images_per_second,
            ..progress(rows, errors, share)
        });
    }
}

/// In the fields that a training reports: the steps are rows, and the loss is the number of rows with an error.
pub(super) fn progress(rows: u64, errors: u64, share: f64) -> Progress {
    Progress {
        epoch: 0,
        epochs: 0,
        step: rows,
        steps: if share > 0.0 {
            (rows as f64 / share.min(1.0)).round() as u64
        } else {
            0
        },
        loss: errors as f64,
        accuracy: None,
        images_per_second: 0.0,
    }
}
