//! The attempted tasks of a build, a page at a time. A long search has a hundred thousand of them.

use super::gateway::{Found, Seen};
use super::reply::Answer;
use crate::view::{TaskAttempts, TaskStatus};
use axum::Json;
use axum::extract::Query;
use serde::Deserialize;
use serde_json::{Value, json};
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

/// A task and the start of its last attempt, in milliseconds since 1970.
type Started<'a> = (Option<u64>, &'a TaskAttempts);

pub(super) async fn get(Found(seen): Found, Query(selection): Query<Selection>) -> Answer {
    let text = selection.text.to_lowercase();
    let suits = |task: &&TaskAttempts| {
        selection.state.is_none_or(|state| task.status == state) && (text.is_empty() || contains(task, &text))
    };
    let found = seen.view.attempts.iter().filter(suits);
    // Most comparisons need the start time, so it is looked up once and kept with the task.
    let found: Vec<Started<'_>> = found.map(|task| (started(task), task)).collect();
    let total = found.len();
    let limit = selection.limit.unwrap_or(100).min(TASKS_MAX);
    let order = |a: &Started<'_>, b: &Started<'_>| {
        let order = compare(&seen, selection.sort, a.1, b.1).then_with(|| a.0.cmp(&b.0));
        // No two tasks are equal, so pages do not overlap.
        let order = order.then_with(|| a.1.task.cmp(&b.1.task));
        if selection.ascending {
            order
        } else {
            order.reverse()
        }
    };
    let tasks = page(found, selection.offset, limit, order);
    let tasks: Vec<Value> = tasks.into_iter().map(|(_, task)| value(&seen, task)).collect();
    Ok(Json(json!({ "total": total, "tasks": tasks })))
}

fn value(seen: &Seen, task: &TaskAttempts) -> Value {
    let mut value = json!(task);
    value["seconds"] = json!(duration_ms(seen, task).map(|ms| ms as f64 / 1e3));
    value
}

fn contains(task: &TaskAttempts, text: &str) -> bool {
    let contains = |found: &str| found.to_lowercase().contains(text);
    let mut attempts = task.attempts.iter();
    contains(&task.what)
        || attempts.any(|attempt| {
            let failure = attempt.failure.as_ref();
            contains(&attempt.worker) || failure.is_some_and(|failure| contains(&failure.to_string()))
        })
}

fn compare(seen: &Seen, column: Column, a: &TaskAttempts, b: &TaskAttempts) -> Ordering {
    match column {
        Column::Task => a.what.cmp(&b.what),
        Column::State => (a.status as u8).cmp(&(b.status as u8)),
        Column::Attempts => a.attempts.len().cmp(&b.attempts.len()),
        Column::Worker => worker(a).cmp(&worker(b)),
        Column::Started => Ordering::Equal,
        Column::Duration => duration_ms(seen, a).cmp(&duration_ms(seen, b)),
    }
}

fn started(task: &TaskAttempts) -> Option<u64> {
    Some(task.attempts.last()?.started_at_ms)
}

fn worker(task: &TaskAttempts) -> Option<&str> {
    Some(&task.attempts.last()?.worker)
}

/// Duration of the last attempt, once it has ended.
fn duration_ms(seen: &Seen, task: &TaskAttempts) -> Option<u64> {
    let last = task.attempts.last()?;
    Some(seen.ended_ms(task, last)?.saturating_sub(last.started_at_ms))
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
