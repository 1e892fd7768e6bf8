//! The result of an inspection.

use serde::{Serialize, Serializer};
use serde_json::{Map, Value, json};

/// Facts about one object. Serialises to a JSON object with the names as keys.
#[derive(Clone, Debug, PartialEq)]
pub struct Report {
    /// Pairs of a human-readable name and a value.
    pub facts: Vec<(&'static str, Value)>,
    /// The parts of the object, if they are listed.
    pub parts: Option<Parts>,
}

/// A table of the parts of an object.
#[derive(Clone, Debug, PartialEq)]
pub struct Parts {
    /// What the rows are, for example `arrays`.
    pub name: &'static str,
    pub head: &'static [&'static str],
    pub rows: Vec<Vec<Value>>,
}

impl Report {
    pub(super) fn new(name: &str, kind: &'static str, bytes: usize) -> Report {
        Report {
            facts: vec![
                ("object", json!(name)),
                ("kind", json!(kind)),
                ("bytes", json!(bytes)),
            ],
            parts: None,
        }
    }

    pub(super) fn fact(&mut self, name: &'static str, value: impl Serialize) -> &mut Self {
        self.facts.push((name, json!(value)));
        self
    }
}

impl Serialize for Report {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let facts = self.facts.iter().map(|(name, value)| (key(name), value.clone()));
        let parts = self.parts.iter().map(|parts| (key(parts.name), parts.value()));
        serializer.collect_map(facts.chain(parts))
    }
}

impl Parts {
    fn value(&self) -> Value {
        let row = |row: &Vec<Value>| -> Map<String, Value> {
            let cells = self.head.iter().zip(row);
            cells.map(|(name, value)| (key(name), value.clone())).collect()
        };
        self.rows.iter().map(row).collect()
    }
}

fn key(name: &str) -> String {
    name.replace([' ', '/'], "_")
}
