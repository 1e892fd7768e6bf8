//! Finds the columns that hold boxes, such as `objects.bbox` and `objects.category`.

use super::File;
use crate::sources::names::plain;
use serde_json::Value;

const BOXES: [&str; 4] = ["bbox", "bboxes", "boxes", "box"];
const CLASSES: [&str; 9] = [
    "category",
    "categories",
    "label",
    "labels",
    "class",
    "classes",
    "categoryid",
    "classid",
    "name",
];

/// Positions among the cells of a row. Each of these cells lists all objects of the image, and is never cut.
pub struct BoxColumns {
    pub(crate) boxes: usize,
    pub(crate) classes: usize,
    pub(crate) crowds: Option<usize>,
    /// The names that the file gives to the numbers of the classes.
    pub(crate) names: Option<Vec<String>>,
}

impl BoxColumns {
    pub(super) fn of(file: &File, headings: &[String]) -> Option<BoxColumns> {
        let fields = Vec::from_iter(headings.iter().map(|heading| {
            let (group, field) = heading.rsplit_once('.').unwrap_or(("", heading));
            (group, plain(field))
        }));
        let mut candidates = fields
            .iter()
            .enumerate()
            .filter(|(_, (_, field))| BOXES.contains(&field.as_str()));
        candidates.find_map(|(boxes, (group, _))| {
            let beside = |name: &str| {
                fields
                    .iter()
                    .position(|(own, field)| own == group && field == name)
            };
            let classes = CLASSES.into_iter().find_map(beside)?;
            let names = file.features().and_then(|features| {
                let feature = headings[classes]
                    .split('.')
                    .fold(&features, |group, field| &item(group)[field]);
                serde_json::from_value(item(feature)["names"].clone()).ok()
            });
            Some(BoxColumns {
                boxes,
                classes,
                crowds: beside("iscrowd"),
                names,
            })
        })
    }

    pub(crate) fn contains(&self, column: usize) -> bool {
        column == self.boxes || column == self.classes || Some(column) == self.crowds
    }
}

/// What a feature lists, in either of the Hub's notations; itself if it is no list.
fn item(feature: &Value) -> &Value {
    feature.get("feature").or(feature.get(0)).unwrap_or(feature)
}
