//! Finds signs in a detector's rows that they may not say all that the model means.

use super::cells::{Cells, cell};
use imgcalc_shared::package::Package;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;

/// The numbers of objects at which exports usually end their lists.
const USUAL_LIMITS: [usize; 6] = [100, 200, 300, 500, 900, 1000];
/// The number of ids that a warning lists.
const IDS_MAX: usize = 10;

#[derive(Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Doubts {
    ids: BTreeSet<u64>,
    /// The most objects in a row, and the number of rows with so many.
    most_objects: usize,
    fullest_rows: u64,
}

impl Doubts {
    pub(super) fn add(&mut self, cells: &Cells) {
        let Some(objects) = cell(cells, "objects").and_then(Value::as_array) else {
            return;
        };
        self.ids
            .extend(objects.iter().filter_map(|object| object["class_id"].as_u64()));
        self.count_rows(objects.len(), 1);
    }

    pub(super) fn merge(&mut self, other: Doubts) {
        self.count_rows(other.most_objects, other.fullest_rows);
        self.ids.extend(other.ids);
    }

    fn count_rows(&mut self, objects: usize, rows: u64) {
        if objects > self.most_objects {
            self.most_objects = objects;
            self.fullest_rows = 0;
        }
        if objects == self.most_objects {
            self.fullest_rows += rows;
        }
    }

    pub(super) fn warnings(&self, package: &Package) -> Vec<String> {
        let mut warnings = Vec::new();
        let names = &package.classes;
        // An unused id is named by its number, but so are digits.
        let has_digits = (0..10).all(|id: usize| names.get(id).is_none_or(|name| *name == id.to_string()));
        let is_unnamed = |id: &&u64| {
            names
                .get(**id as usize)
                .is_none_or(|name| !has_digits && *name == id.to_string())
        };
        let unnamed: Vec<String> = self
            .ids
            .iter()
            .filter(is_unnamed)
            .take(IDS_MAX)
            .map(u64::to_string)
            .collect();
        if package.model.is_some() && !names.is_empty() && !unnamed.is_empty() {
            warnings.push(format!(
                "the model gives class ids that have no name, such as {}, so its other names may be wrong too. If its ids start at 1 or have \
                 gaps, give --model-classes each name with its id",
                unnamed.join(", ")
            ));
        }
        let lists_objects = package
            .model
            .as_ref()
            .is_none_or(|model| model.overlap_max().is_infinite());
        if lists_objects && USUAL_LIMITS.contains(&self.most_objects) {
            warnings.push(format!(
                "there are exactly {} objects in {} of the images, and never more. If that is the model's own limit, objects are missing; \
                 export it with a higher one, such as YOLO's max_det",
                self.most_objects, self.fullest_rows
            ));
        }
        warnings
    }
}
