//! The attempted tasks of a build, a page at a time. A long search has a hundred thousand of them.

use super::gateway::{Found, ended_ms};
use super::reply::{Answer, json};
use axum::extract::Query;
use imgcalc_coordinator::ledger::Attempt;
use imgcalc_coordinator::view::{BuildView, TaskAttempts, TaskStatus};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;

/// Maximum number of tasks in one response.
const TASKS_MAX: usize = 1000;

#[derive(Deserialize)]
pub(super) struct Selection {
    /// Only tasks in this state.
    state: Option<TaskStatus>,
    /// Only tasks whose description, worker or failure contains this text.
    #[serde(default)]
    text: String,
    #[serde(default)]
    sort: Column,
    /// Sort in ascending order.
    #[serde(default)]
    ascending: bool,
    #[serde(default)]
    offset: usize,
    limit: Option<usize>,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Column {
    Task,
    State,
    Attempts,
    Worker,
    #[default]
    Started,
    Duration,
}

/// What a task is filtered and sorted by. Looking this up for every request would take most of its time.
pub(super) struct Keys {
    /// Description, workers and failures in lower case, one per line.
    text: String,
    /// Start of the last attempt, in milliseconds since 1970.
    started_at_ms: Option<u64>,
    /// Duration of the last attempt, once it has ended.
    duration_ms: Option<u64>,
}

pub(super) fn keys(view: &BuildView) -> Vec<Keys> {
    let keys = |task: &TaskAttempts| {
        let mut lines = vec![task.what.clone()];
        for attempt in &task.attempts {
            lines.push(attempt.worker.clone());
            lines.extend(attempt.failure.as_ref().map(ToString::to_string));
        }
        let last = task.attempts.last();
        let duration = |last: &Attempt| Some(ended_ms(view, task, last)?.saturating_sub(last.started_at_ms));
        Keys {
            text: lines.join("\n").to_lowercase(),
            started_at_ms: last.map(|last| last.started_at_ms),
            duration_ms: last.and_then(duration),
        }
    };
    view.attempts.iter().map(keys).collect()
}

type Row<'a> = (&'a TaskAttempts, &'a Keys);

#[derive(Serialize)]
struct TaskPage<'a> {
    /// Number of selected tasks on all pages.
    total: usize,
    tasks: Vec<TaskRow<'a>>,
}

#[derive(Serialize)]
struct TaskRow<'a> {
    #[serde(flatten)]
    task: &'a TaskAttempts,
    /// Duration of the last attempt, once it has ended.
    seconds: Option<f64>,
}

pub(super) async fn get(Found(seen): Found, Query(selection): Query<Selection>) -> Answer {
    let text = selection.text.to_lowercase();
    let suits = |(task, keys): &Row<'_>| {
        selection.state.is_none_or(|state| task.status == state) && keys.text.contains(&text)
    };
    let found: Vec<Row<'_>> = seen.view.attempts.iter().zip(&seen.keys).filter(suits).collect();
    let total = found.len();
    let limit = selection.limit.unwrap_or(100).min(TASKS_MAX);
    let order = |a: &Row<'_>, b: &Row<'_>| match selection.ascending {
        true => compare(selection.sort, *a, *b),
        false => compare(selection.sort, *b, *a),
    };
    let tasks = page(found, selection.offset, limit, order);
    let tasks = tasks.into_iter().map(|(task, keys)| TaskRow {
        task,
        seconds: keys.duration_ms.map(|ms| ms as f64 / 1e3),
    });
    json(TaskPage {
        total,
        tasks: tasks.collect(),
    })
}

/// No two tasks are equal, so pages do not overlap.
fn compare(column: Column, (a, a_keys): Row<'_>, (b, b_keys): Row<'_>) -> Ordering {
    let order = match column {
        Column::Task => a.what.cmp(&b.what),
        Column::State => (a.status as u8).cmp(&(b.status as u8)),
        Column::Attempts => a.attempts.len().cmp(&b.attempts.len()),
        Column::Worker => worker(a).cmp(&worker(b)),
        Column::Started => Ordering::Equal,
        Column::Duration => a_keys.duration_ms.cmp(&b_keys.duration_ms),
    };
    let order = order.then(a_keys.started_at_ms.cmp(&b_keys.started_at_ms));
    order.then_with(|| a.task.cmp(&b.task))
}

fn worker(task: &TaskAttempts) -> Option<&str> {
    Some(&task.attempts.last()?.worker)
}

/// The part of the sorted list that a page shows. It takes time proportional to the length of the list; a full sort would
/// take several times as long.
fn page<T>(mut all: Vec<T>, offset: usize, limit: usize, order: impl Fn(&T, &T) -> Ordering) -> Vec<T> {
    let end = offset.saturating_add(limit).min(all.len());
    let start = offset.min(end);
    if end < all.len() {
        all.select_nth_unstable_by(end, &order);
        all.truncate(end);
    }
    if 0 < start && start < end {
        all.select_nth_unstable_by(start, &order);
    }
    let mut page = all.split_off(start);
    page.sort_unstable_by(order);
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_parts_of_the_sorted_list() {
        let all: Vec<u32> = (0..1000).map(|at| at * 7919 % 1000).collect();
        for (offset, limit) in [
            (0, 10),
            (10, 10),
            (993, 100),
            (0, 1000),
            (1000, 5),
            (5000, 5),
            (3, 0),
        ] {
            let expected: Vec<u32> = (0..1000).rev().skip(offset).take(limit).collect();
            let found = page(all.clone(), offset, limit, |a, b| b.cmp(a));
            assert_eq!(found, expected, "{limit} from {offset}");
        }
    }
}
