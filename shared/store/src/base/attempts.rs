//! Keys of the objects that a task's attempts write: `tasks/<task>/attempt-<token>/<name>`.
//!
//! Different ledgers issue different tokens, so a token also identifies which ledger an object belongs to.

use crate::files::shape::{is_digest, is_number};
use imgcalc_shared::task::TaskId;

/// The folder with everything that the attempts at a task wrote.
pub fn folder(task: TaskId) -> String {
    format!("tasks/{task}")
}

/// The key of an object that an attempt writes.
pub fn key(task: TaskId, token: u64, name: &str) -> String {
    format!("{}/attempt-{token}/{name}", folder(task))
}

/// The task, the token and the name in a key; `None` if no attempt writes such a key.
pub fn parse(key: &str) -> Option<(TaskId, u64, &str)> {
    let (task, rest) = key.strip_prefix("tasks/")?.split_once("/attempt-")?;
    let (token, name) = rest.split_once('/')?;
    let is_written = match name.strip_suffix(".safetensors")?.split_once('-')? {
        ("weights" | "state", digest) => is_digest(digest),
        (_, position) => is_checkpoint(name) && position.splitn(2, '-').all(|number| is_number(number, 1)),
    };
    let parsed = (TaskId(task.parse().ok()?), token.parse().ok()?, name);
    (is_written && is_digest(task) && is_number(token, 1)).then_some(parsed)
}

/// Whether two tokens come from the same ledger. Each ledger starts at a random number, and issues fewer than 2³² tokens.
pub fn are_of_one_ledger(one: u64, other: u64) -> bool {
    one.abs_diff(other) < 1 << 32
}

/// Whether a name refers to a checkpoint, from which a later attempt can continue.
pub fn is_checkpoint(name: &str) -> bool {
    name.starts_with(CHECKPOINT)
}

/// The prefix of checkpoint names.
pub const CHECKPOINT: &str = "checkpoint-";
