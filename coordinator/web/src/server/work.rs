//! What each worker did for a build over time, so that idle workers can be seen at a glance.

use super::gateway::{Found, Seen, ended_ms};
use super::reply::{Answer, json};
use axum::extract::Query;
use imgcalc_coordinator::ledger::BuildPhase;
use imgcalc_coordinator::view::TaskStatus;
use imgcalc_program::now_ms;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum number of workers in one response.
const ROWS_MAX: usize = 100;
/// Number of steps in the period. Bars start and end on step boundaries; a step is about a pixel wide.
const STEPS: u64 = 1000;

#[derive(Deserialize)]
pub(super) struct Period {
    /// How many seconds to show, counted back from the end; if absent, everything since the first task.
    last_seconds: Option<u64>,
}

/// Rows are sorted by this.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum Doing {
    Nothing,
    /// It is working on another build.
    OtherWork,
    Work,
    /// It has not been heard from recently.
    Gone,
}

/// When an attempt ran, in milliseconds since 1970.
#[derive(Clone, Copy)]
struct Span {
    from: u64,
    until: u64,
    failed: bool,
}

#[derive(Serialize)]
struct Timeline<'a> {
    from_ms: u64,
    until_ms: u64,
    workers: WorkerCounts,
    rows: Vec<WorkerRow<'a>>,
}

#[derive(Serialize)]
struct WorkerCounts {
    idle: usize,
    busy: usize,
    all: usize,
}

#[derive(Serialize)]
struct WorkerRow<'a> {
    worker: &'a str,
    /// `None` if the build is not running.
    doing: Option<Doing>,
    /// When its last task ended.
    last_ms: Option<u64>,
    busy: Option<f64>,
    done: Vec<[u64; 2]>,
    failed: Vec<[u64; 2]>,
}

pub(super) async fn get(Found(seen): Found, Query(period): Query<Period>) -> Answer {
    let is_open = seen.view.phase == BuildPhase::Running;
    let now = is_open.then(|| now_ms().saturating_sub(seen.age().as_millis() as u64));
    let mut workers = spans(&seen, now);
    let all = || workers.values().flatten();
    let until = now.or_else(|| all().map(|span| span.until).max()).unwrap_or(0);
    let first = all().map(|span| span.from).min().unwrap_or(until);
    let from = period
        .last_seconds
        .map_or(first, |last| {
            first.max(until.saturating_sub(last.saturating_mul(1000)))
        })
        // The leader's clock may be ahead.
        .min(until);
    if is_open {
        for worker in &seen.workers {
            workers.entry(&worker.name).or_default();
        }
    }
    let mut rows: Vec<_> = workers
        .into_iter()
        .map(|(name, mut spans)| {
            spans.sort_by_key(|span| span.from);
            let last = spans.last().map(|span| span.until);
            spans.retain(|span| span.until > from);
            // What workers are doing now is irrelevant to a build that is not running.
            let doing = if is_open { doing(&seen, name) } else { Doing::Gone };
            (doing, name, last, spans)
        })
        // Workers that are gone matter only if they did something during the period.
        .filter(|(doing, .., spans)| *doing != Doing::Gone || !spans.is_empty())
        .collect();
    rows.sort_by_key(|(doing, name, ..)| (*doing, *name));
    let count = |wanted| rows.iter().filter(|(doing, ..)| *doing == wanted).count();
    let workers = WorkerCounts {
        idle: count(Doing::Nothing),
        busy: count(Doing::Work),
        all: rows.len(),
    };
    let rows = rows.iter().take(ROWS_MAX).map(|(doing, name, last, spans)| {
        let bars = |failed| merged(spans.iter().filter(|span| span.failed == failed), from, until);
        // The time after a worker has left does not count as idle.
        let end = last.filter(|_| is_open && *doing == Doing::Gone).unwrap_or(until);
        WorkerRow {
            worker: name,
            doing: is_open.then_some(*doing),
            last_ms: *last,
            busy: busy(spans, from, end),
            done: bars(false),
            failed: bars(true),
        }
    });
    json(Timeline {
        from_ms: from,
        until_ms: until,
        workers,
        rows: rows.collect(),
    })
}

/// The attempts of each worker. Running ones last until `now`.
fn spans(seen: &Seen, now: Option<u64>) -> BTreeMap<&str, Vec<Span>> {
    let mut workers: BTreeMap<&str, Vec<Span>> = BTreeMap::new();
    for task in &seen.view.attempts {
        for attempt in &task.attempts {
            let runs = task.status == TaskStatus::Leased;
            let until = ended_ms(&seen.view, task, attempt).or(now.filter(|_| runs));
            let spans = workers.entry(&attempt.worker).or_default();
            spans.extend(until.map(|until| Span {
                from: attempt.started_at_ms,
                until: until.max(attempt.started_at_ms),
                failed: attempt.failure.is_some(),
            }));
        }
    }
    workers
}

fn doing(seen: &Seen, name: &str) -> Doing {
    let Some(worker) = seen.workers.iter().find(|worker| worker.name == name) else {
        return Doing::Gone;
    };
    let here = seen.view.running.iter().any(|running| running.worker == name);
    match (here, &worker.task) {
        (true, _) => Doing::Work,
        (false, Some(_)) if !worker.is_silent => Doing::OtherWork,
        (false, _) => Doing::Nothing,
    }
}

/// Share of the period that a worker spent on tasks, counted from its first task in the period.
fn busy(spans: &[Span], from: u64, until: u64) -> Option<f64> {
    let since = spans.first()?.from.max(from);
    let worked = spans
        .iter()
        .map(|span| span.until - span.from.max(from))
        .sum::<u64>();
    (until > since).then(|| (worked as f64 / (until - since) as f64).min(1.0))
}

/// Start and end of each bar, in steps since `from`. Tasks that follow one another without a pause become one bar, unless
/// they are long enough to be told apart.
fn merged<'a>(spans: impl Iterator<Item = &'a Span>, from: u64, until: u64) -> Vec<[u64; 2]> {
    const LONG: u64 = 6;
    let step = |ms: u64| ms.saturating_sub(from) * STEPS / (until - from).max(1);
    let mut bars: Vec<[u64; 2]> = Vec::new();
    for span in spans {
        let start = step(span.from);
        let end = step(span.until).max(start + 1);
        match bars.last_mut() {
            Some(last) if start <= last[1] => match last[1] - last[0] < LONG || end - start < LONG {
                true => last[1] = last[1].max(end),
                false => {
                    // Leaves a visible gap.
                    last[1] = start.saturating_sub(1).max(last[0]);
                    bars.push([start, end]);
                }
            },
            _ => bars.push([start, end]),
        }
    }
    bars
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_tasks_become_one_bar_and_long_ones_stay_apart() {
        let span = |from, until| Span {
            from,
            until,
            failed: false,
        };
        let spans = [
            span(1000, 1001),
            span(1001, 1002),
            span(1002, 1100),
            span(1100, 1400),
            span(1500, 1700),
        ];
        let bars = merged(spans.iter(), 1000, 2000);
        assert_eq!(bars, [[0, 99], [100, 400], [500, 700]]);
        assert_eq!(busy(&spans, 1000, 2000), Some(0.6));
        assert_eq!(busy(&[], 1000, 2000), None);
    }
}
