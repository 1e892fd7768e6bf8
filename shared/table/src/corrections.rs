//! The reasons for which a stored row is answered again although its file has not changed.
//!
//! Each row has the version of the computation that gave it. The rows of a released table are examined once, when it is migrated.

use super::cells::Cells;
use imgcalc_shared::fit::Frame;
use imgcalc_shared::model::{Kind, Parts, Scores};
use imgcalc_shared::package::Package;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The version of the rows that this release computes. Those of 0.4 have the version 0.
pub const VERSION: u32 = 3;
/// From this version on, an answer has the time and the place of its image, if its file was read.
pub const CAPTURES_FROM: u32 = 2;
/// From this version on, the end of a shard shows that the whole file is accounted for.
pub const WHOLE_SHARDS_FROM: u32 = 3;
/// The number of objects that version 0 kept of an image.
const EARLIER_OBJECTS_MAX: usize = 300;

/// The names are part of the public interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Correction {
    Prompts,
    ClassIds,
    White,
    NotFinite,
    ObjectLimit,
    BoxUnit,
    CoarseMasks,
    Proof,
    Reach,
    OtherModel,
    Settings,
    Unread,
}

/// The rows that a correction concerns.
enum Concerns {
    /// All rows, because the model itself has changed.
    ReplacedModel,
    /// The rows of 16-bit images whose white is not the table's.
    OtherWhite,
    /// The students' rows in the rounds that the planner names.
    RefutedRounds,
    /// The rows whose kept answers lack something that this run shows.
    OtherView,
    /// The errors for which [`may_be_readable`] holds.
    EarlierErrors,
    /// The rows below this version for which the function holds.
    Before(u32, fn(&ReleasedRow) -> bool),
}

/// An answer of a released table, with what is known about that table.
pub struct ReleasedRow<'a> {
    pub cells: &'a Cells,
    pub is_by_student: bool,
    pub package: &'a Package,
    pub is_coco: bool,
}

impl Correction {
    const ALL: [Correction; 12] = [
        Correction::Prompts,
        Correction::ClassIds,
        Correction::White,
        Correction::NotFinite,
        Correction::ObjectLimit,
        Correction::BoxUnit,
        Correction::CoarseMasks,
        Correction::Proof,
        Correction::Reach,
        Correction::OtherModel,
        Correction::Settings,
        Correction::Unread,
    ];

    fn facts(self) -> (Concerns, &'static str) {
        match self {
            Correction::Prompts => (
                Concerns::ReplacedModel,
                "an earlier version left capitals and punctuation in the prompts of SigLIP 2",
            ),
            Correction::ClassIds => (
                Concerns::ReplacedModel,
                "an earlier version named the classes in their order, and not by their ids",
            ),
            Correction::White => (
                Concerns::OtherWhite,
                "these 16-bit images had another white than the table has now",
            ),
            Correction::NotFinite => (
                Concerns::Before(1, may_be_infinite),
                "an earlier version took infinite outputs for answers",
            ),
            Correction::ObjectLimit => (
                Concerns::Before(1, may_lack_objects),
                "an earlier version kept at most 300 objects of an image",
            ),
            Correction::BoxUnit => (
                Concerns::Before(1, has_all_boxes_in_the_corner),
                "an earlier version did not check that boxes are in pixels",
            ),
            Correction::Proof => (
                Concerns::RefutedRounds,
                "an earlier version let a student answer although its sample showed a lost class, or images on which the model fails",
            ),
            Correction::Reach => (
                Concerns::OtherView,
                "the kept scores do not reach this threshold, these classes or this format, or lack the columns that were asked for",
            ),
            Correction::OtherModel => (
                Concerns::ReplacedModel,
                "an earlier version had mixed the answers of another model into this table",
            ),
            Correction::Settings => (
                Concerns::ReplacedModel,
                "an earlier version ignored the settings beside the model",
            ),
            Correction::Unread => (
                Concerns::EarlierErrors,
                "an earlier version could not read HEIC, JPEG files without an end marker, or over 100 megapixels",
            ),
            Correction::CoarseMasks => (
                Concerns::Before(1, has_coarse_masks),
                "an earlier version kept only coarse masks, and COCO results need the full ones",
            ),
        }
    }

    /// Completes the words "answered again, because".
    pub fn reason(self) -> &'static str {
        self.facts().1
    }

    /// The first correction that a row of this version lacks, as far as the row itself shows that.
    pub fn of(stored: &ReleasedRow, version: u32) -> Option<Correction> {
        Correction::ALL
            .into_iter()
            .find(|correction| match correction.facts().0 {
                Concerns::Before(corrected, is_concerned) => version < corrected && is_concerned(stored),
                Concerns::ReplacedModel
                | Concerns::OtherWhite
                | Concerns::RefutedRounds
                | Concerns::EarlierErrors
                | Concerns::OtherView => false,
            })
    }
}

impl ReleasedRow<'_> {
    fn list(&self, column: &str) -> &[Value] {
        self.cells
            .get(column)
            .and_then(Value::as_array)
            .map_or(&[], Vec::as_slice)
    }

    fn width_and_height(&self) -> [f64; 2] {
        ["width", "height"].map(|side| self.cells.get(side).and_then(Value::as_f64).unwrap_or(1.0))
    }
}

/// Whether a file that got this error under this version may be read now.
pub fn may_be_readable(error: &str, version: u32) -> bool {
    let causes = [
        "a HEIC file",
        "a HEIF file",
        "no end marker",
        "pixels, but at most",
        "AVIF needs",
    ];
    // Before version 3, a file was blamed for what an old libheif could not open.
    version < 2 && causes.iter().any(|cause| error.contains(cause))
        || version < 3 && error.contains("libheif reports")
}

/// Such numbers were stored as `null`. The infinite logit of a label became a confidence of 1.
fn may_be_infinite(stored: &ReleasedRow) -> bool {
    let has_logits = stored
        .package
        .model
        .as_ref()
        .is_some_and(|model| model.rules.scores == Some(Scores::Logits));
    // An image from columns has no size.
    stored
        .cells
        .iter()
        .any(|(name, cell)| name != "width" && name != "height" && has_null(cell))
        || has_logits
            && !stored.is_by_student
            && stored
                .list("labels")
                .iter()
                .any(|label| label["confidence"] == 1.0)
}

fn has_null(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Array(items) => items.iter().any(has_null),
        Value::Object(fields) => fields.values().any(has_null),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

/// Objects in the padding and those with empty masks were dropped after the limit, so a row with fewer may have reached it too.
fn may_lack_objects(stored: &ReleasedRow) -> bool {
    let count = stored.list("objects").len();
    let Some(model) = stored
        .package
        .model
        .as_ref()
        .filter(|_| 3 * count >= EARLIER_OBJECTS_MAX)
    else {
        return false;
    };
    let [width, height] = stored.width_and_height();
    let is_padded = matches!(model.resize.frame, Frame::Letterbox | Frame::Strided { .. })
        && width * f64::from(model.size.height) != height * f64::from(model.size.width);
    count >= EARLIER_OBJECTS_MAX || is_padded || model.rules.parts == Some(Parts::Masks)
}

/// The test picture shows a wrong unit at once, unless the model lists only the objects that it finds.
fn has_all_boxes_in_the_corner(stored: &ReleasedRow) -> bool {
    let objects = stored.list("objects");
    let Some(model) = stored.package.model.as_ref().filter(|_| !objects.is_empty()) else {
        return false;
    };
    let width = stored.width_and_height()[0].min(model.size.width.into());
    let is_in_corner = |object: &Value| {
        ["right", "bottom"]
            .iter()
            .all(|edge| object[edge].as_f64().is_some_and(|share| share * width < 2.0))
    };
    matches!(model.kind, Kind::YoloNms | Kind::Torchvision) && objects.iter().all(is_in_corner)
}

fn has_coarse_masks(stored: &ReleasedRow) -> bool {
    stored.is_coco
        && stored.package.model.is_some()
        && stored
            .list("objects")
            .iter()
            .any(|object| object.get("mask").is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_libheif_refused_in_an_earlier_release_is_tried_once_more() {
        let error = "libheif reports: Invalid input: Unspecified: Too many auxiliary image references";
        assert!(may_be_readable(error, 2));
        assert!(!may_be_readable(error, VERSION));
        assert!(!may_be_readable("it is empty", 2));
    }
}
