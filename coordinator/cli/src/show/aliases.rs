//! The names that JSON fields had in release 87673cb. They are printed beside today's names.

use serde_json::{Map, Value, json};

/// A field that identifies a kind of object, then today's name of one of its fields and the earlier name.
const RENAMED: [(&str, &str, &str); 8] = [
    ("attempts", "status", "standing"),
    ("trial", "status", "standing"),
    ("process", "machine", "host"),
    ("story", "rankings", "places"),
    ("rank_from", "ranking", "place"),
    ("reads", "reads", "account"),
    ("bytes_cached", "bytes_needed", "bytes_asked"),
    ("bytes_cached", "bytes_read", "bytes_moved"),
];

/// Adds the earlier names throughout a value.
pub(crate) fn added(mut value: Value) -> Value {
    add(&mut value);
    value
}

fn add(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(add),
        Value::Object(fields) => {
            fields.values_mut().for_each(add);
            add_to(fields);
        }
        _ => {}
    }
}

fn add_to(fields: &mut Map<String, Value>) {
    for (sign, name, earlier) in RENAMED {
        if let Some(value) = fields.get(name).filter(|_| fields.contains_key(sign)) {
            fields.insert(earlier.into(), value.clone());
        }
    }
    // A baseline.
    if let Some(files) = fields.get("files").and_then(Value::as_str) {
        let quality = files
            .strip_prefix("jpeg-")
            .and_then(|rest| rest.parse::<u8>().ok());
        let jpeg = match (files, quality) {
            ("jpeg-source", _) => json!("source"),
            (_, Some(quality)) => json!({ "quality": quality }),
            (_, None) => Value::Null,
        };
        fields.insert("jpeg".into(), jpeg);
    }
    // A running attempt, which had these fields even before it reported any progress.
    if let Some(reads) = fields.get("reads").filter(|_| fields.contains_key("what")) {
        let absent = [
            ("bytes_read", reads["bytes_read"].clone()),
            ("epoch", json!(0)),
            ("epochs", json!(0)),
            ("images_per_second", json!(0.0)),
            ("loss", Value::Null),
            ("accuracy", Value::Null),
        ];
        for (name, value) in absent {
            fields.entry(name).or_insert(value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_coordinator::view::{RunningAttempt, WorkerView};
    use imgcalc_shared::attempt::Reads;

    #[test]
    fn workers_and_running_attempts_keep_their_earlier_fields() {
        let reads = Reads {
            bytes_needed: 3,
            bytes_read: 2,
            ..Reads::default()
        };
        let worker = added(json!(WorkerView {
            reads,
            ..WorkerView::idle("w")
        }));
        assert_eq!(worker["host"], "h");
        assert_eq!(worker["account"]["bytes_asked"], 3);
        assert_eq!(worker["account"]["bytes_moved"], 2);
        let running = added(json!(RunningAttempt {
            what: "train".into(),
            worker: "w".into(),
            progress: None,
            curve: Vec::new(),
            reads,
        }));
        assert_eq!(running["account"], worker["account"]);
        assert_eq!(
            (&running["bytes_read"], &running["epochs"]),
            (&json!(2), &json!(0))
        );
    }
}
