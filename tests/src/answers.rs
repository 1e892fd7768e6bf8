//! What must be equal between two builds of the same spec, even if one of them was disrupted.

use crate::programs::ProgramOutput;
use crate::sandbox::Sandbox;
use serde_json::Value;
use std::collections::BTreeMap;

/// The result of a build without the parts that may differ: wall times, bytes read (they depend on caches),
/// and the keys of the weights, which depend on the attempt.
#[derive(Clone, Debug, PartialEq)]
pub struct Outcome {
    /// The links of the chain: format, parent, round, bucket, accuracies, digest of the weights, curve.
    pub chain: Vec<Value>,
    /// Every format with its costs and accuracies.
    pub formats: Vec<Value>,
}

/// The attempts at each task, by the task's id.
pub type Attempts = BTreeMap<String, Task>;

#[derive(Clone, Debug, PartialEq)]
pub struct Task {
    /// Human-readable description.
    pub what: String,
    /// `done`, `leased`, `waiting` or `quarantined`.
    pub status: String,
    /// Each has `token`, `worker` and `failure`.
    pub attempts: Vec<Value>,
}

impl Outcome {
    /// The outcome of the latest build in a data directory.
    pub fn of(sandbox: &Sandbox, data_dir: &str) -> Outcome {
        Outcome::printed(|arguments| sandbox.ask(data_dir, arguments))
    }

    /// The outcome of the latest build that `ask` reports.
    pub fn printed(ask: impl Fn(&[&str]) -> ProgramOutput) -> Outcome {
        let status = ask(&["status", "--json"]).json();
        let mut chain = list(&status["chain"]);
        for link in &mut chain {
            let link = link.as_object_mut().expect("a link is an object");
            for may_differ in ["seconds", "bytes_read", "weights"] {
                assert!(link.remove(may_differ).is_some(), "a link has {may_differ}");
            }
            assert!(
                link.contains_key("weights_digest") && link.contains_key("parent"),
                "{link:?}"
            );
        }
        let formats = list(&ask(&["explore", "--all", "--json"]).json());
        Outcome { chain, formats }
    }
}

/// The attempts of the latest build in a data directory, whatever its state.
pub fn attempts(sandbox: &Sandbox, data_dir: &str) -> Attempts {
    attempts_in(&sandbox.ask(data_dir, &["status", "--json"]).json())
}

/// The attempts in the output of `status --json`.
pub fn attempts_in(status: &Value) -> Attempts {
    let text = |value: &Value| value.as_str().expect("a string").to_string();
    let tasks = list(&status["attempts"]).into_iter().map(|task| {
        let attempts = list(&task["attempts"]);
        (
            text(&task["task"]),
            Task {
                what: text(&task["what"]),
                status: text(&task["status"]),
                attempts,
            },
        )
    });
    tasks.collect()
}

/// Checks that tasks with a committed result have no further attempts.
///
/// # Panics
/// If a task was done again.
pub fn assert_never_repeated(before: &Attempts, after: &Attempts) {
    for (id, task) in before.iter().filter(|(_, task)| task.status == "done") {
        assert_eq!(
            after.get(id),
            Some(task),
            "{} was committed and then done again",
            task.what
        );
    }
}

/// Checks that every task is done, and that every fencing token belongs to one attempt. Tasks whose
/// description starts with `adopted` must have no attempts, because their results came with a profile; all others must
/// have at least one.
///
/// # Panics
/// If any of these checks fails; the message ends with `replay`.
pub fn assert_all_done(all: &Attempts, adopted: &str, replay: &str) {
    let mut tokens = Vec::new();
    for task in all.values() {
        assert_eq!(task.status, "done", "{task:?}{replay}");
        let is_adopted = task.what.starts_with(adopted);
        assert_eq!(task.attempts.is_empty(), is_adopted, "{task:?}{replay}");
        let token = |attempt: &Value| attempt["token"].as_u64().expect("a token");
        tokens.extend(task.attempts.iter().map(token));
    }
    tokens.sort_unstable();
    // The first token is random.
    let expected: Vec<u64> = (tokens[0]..).take(tokens.len()).collect();
    assert_eq!(tokens, expected, "every token belongs to one attempt{replay}");
}

/// The elements of a JSON array.
///
/// # Panics
/// If the value is not an array.
pub fn list(value: &Value) -> Vec<Value> {
    value
        .as_array()
        .unwrap_or_else(|| panic!("not a list: {value}"))
        .clone()
}

/// A field that must be a number.
///
/// # Panics
/// If it is not a number.
pub fn number(value: &Value, field: &str) -> f64 {
    value[field]
        .as_f64()
        .unwrap_or_else(|| panic!("no number {field} in {value}"))
}

/// A field that must be a string.
///
/// # Panics
/// If it is not a string.
pub fn text<'a>(value: &'a Value, field: &str) -> &'a str {
    value[field]
        .as_str()
        .unwrap_or_else(|| panic!("no string {field} in {value}"))
}

/// Checks that a format in the output of `explore --json` is complete and its numbers are plausible.
///
/// # Panics
/// If they are not.
pub fn assert_candidate(candidate: &Value) {
    assert!(text(candidate, "format").contains("-b8-k"), "{candidate}");
    assert!(0.0 < number(candidate, "time_us"), "{candidate}");
    assert!(
        number(candidate, "time_us") <= number(candidate, "time_us_p95"),
        "{candidate}"
    );
    assert!(0.0 < number(candidate, "bytes"), "{candidate}");
    let [low, accuracy, high] =
        ["accuracy_low", "accuracy", "accuracy_high"].map(|name| number(candidate, name));
    assert!(
        0.0 <= low && low <= accuracy && accuracy <= high && high <= 1.0,
        "{candidate}"
    );
    assert!(candidate["measured"].is_boolean(), "{candidate}");
    let parts = ["read_us", "decode_us", "transfer_us", "execute_us"].map(|name| number(candidate, name));
    assert!(
        (parts.iter().sum::<f64>() - number(candidate, "time_us")).abs() < 1e-6,
        "{candidate}"
    );
}
