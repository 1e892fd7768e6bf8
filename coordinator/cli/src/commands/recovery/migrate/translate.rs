//! Turns the builds, tasks and outcomes of release 87673cb into those of a log entry of version 1.
//!
//! Only their form changes here. The caller replaces digests, ids and keys.

use serde_json::{Map, Value, json};

/// A build without its amendments.
pub(super) fn build(old: &Map<String, Value>) -> Value {
    let mut build = Value::Object(old.clone());
    let absent = json!({ "compared": [], "start": "scratch", "segments": 1 });
    fill(&mut build, absent);
    build["amendments"] = json!([]);
    hyper(&mut build["scratch"]);
    hyper(&mut build["transfer"]);
    rename(&mut build, "jpegs", "baselines", |all| each(all, files));
    rename(&mut build, "times_us", "times", |all| each(all, time));
    for search in ["search_nets", "search_hyper"] {
        rename(&mut build[search], "time_us", "time", time);
    }
    fill(&mut build["search_hyper"], json!({ "widens": false }));
    build
}

pub(super) fn task(old: &Map<String, Value>) -> Value {
    let mut task = Value::Object(old.clone());
    match task["kind"].as_str() {
        Some("profile_access" | "proxies") => task["representation"] = json!("coefficients"),
        Some("profile_jpeg") => task["kind"] = json!("profile_files"),
        Some("train" | "supernet") => hyper(&mut task["hyper"]),
        _ => {}
    }
    rename(&mut task, "jpeg", "files", files);
    rename(&mut task, "leg", "range", |range| range);
    task
}

pub(super) fn outcome(old: &Map<String, Value>) -> Value {
    let mut outcome = Value::Object(old.clone());
    match outcome["kind"].as_str() {
        Some("profile_jpeg") => outcome["kind"] = json!("profile_files"),
        // It was not recorded. With 0, the best net or trial of a search stays the best.
        Some("train") => outcome["guessing"] = json!(0.0),
        _ => {}
    }
    timings(&mut outcome);
    outcome
}

/// Adds the hyper-parameters that were left out while they had their defaults.
pub(super) fn hyper(hyper: &mut Value) {
    let absent = json!({
        "batch_auto": false,
        "optimizer": "sgd",
        "schedule": "cosine",
        "warmup_epochs": 0,
        "label_smoothing": 0.0,
        "precision": "f32",
        "deterministic": false,
        "augment": {},
        "representation": "coefficients",
    });
    fill(hyper, absent);
}

/// Disturbances were not measured.
fn timings(value: &mut Value) {
    match value {
        Value::Object(timing) if timing.contains_key("median_us") => {
            timing.insert("disturbance".into(), json!(0.0));
        }
        Value::Object(fields) => fields.values_mut().for_each(timings),
        Value::Array(items) => items.iter_mut().for_each(timings),
        _ => {}
    }
}

fn files(jpeg: Value) -> Value {
    match jpeg.get("quality") {
        Some(quality) => format!("jpeg-{quality}").into(),
        None => "jpeg-source".into(),
    }
}

fn time(us: Value) -> Value {
    us.as_f64().map(|us| format!("{us}us")).into()
}

fn each(list: Value, change: fn(Value) -> Value) -> Value {
    match list {
        Value::Array(items) => items.into_iter().map(change).collect(),
        other => other,
    }
}

/// Does nothing unless the value is an object with that field.
fn rename(value: &mut Value, old: &str, new: &str, change: impl Fn(Value) -> Value) {
    if let Some(field) = value.as_object_mut().and_then(|fields| fields.remove(old)) {
        value[new] = change(field);
    }
}

/// Adds the fields that an object lacks.
fn fill(value: &mut Value, absent: Value) {
    if let (Value::Object(fields), Value::Object(absent)) = (value, absent) {
        for (name, value) in absent {
            fields.entry(name).or_insert(value);
        }
    }
}
