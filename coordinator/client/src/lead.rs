//! What a user reads first about a build: its confirmation or, without one, its best estimate. The command line, the report
//! and the page show the same words.

mod confirmed;
mod estimate;
pub mod faster;
mod headline;
mod model;
pub mod python;
pub mod reading;
pub mod recipe;

use imgcalc_planning::confirm::result::{Confirmation, Winner};
use imgcalc_planning::explore::Answer;
use serde::Serialize;

pub use estimate::{accuracy_words, within};

/// Plain text. The field names are part of the public interface.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Summary {
    /// Whether it rests on a confirmation.
    pub confirmed: bool,
    /// The answer, in a few sentences.
    pub headline: String,
    /// Reasons to distrust it.
    pub warnings: Vec<String>,
    /// The headings of a table. One that starts with `>` is above numbers.
    pub heads: Vec<String>,
    pub rows: Vec<Vec<String>>,
    /// What else there is to know, and what the answer covers.
    pub notes: Vec<String>,
    /// For a model, the lines of Python that write and read the recommended images.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub code: String,
}

impl Summary {
    /// `None` until a format has an accuracy, or an embedding recommends one.
    pub fn of(answer: &Answer) -> Option<Summary> {
        let lead = match &answer.confirmation {
            Some(
                found @ Confirmation {
                    model: Some(model), ..
                },
            ) => Some(model::lead(found, model)),
            Some(confirmation) => Some(confirmed::lead(confirmation)),
            None => answer
                .faster
                .as_ref()
                .map(faster::lead)
                .or_else(|| estimate::lead(answer)),
        };
        lead.map(|lead| recipe::add(lead, answer))
    }
}

/// What the recommendation or the best guess saves, in a sentence; empty if there is none, or the reference was scaled.
pub fn savings(found: &Confirmation) -> String {
    if found.scaled || found.winner == Winner::Reference && found.best_guess.is_none() {
        return String::new();
    }
    let own = found.featured();
    let reference = &found.reference;
    let speed = if own.speed.differs_from(&reference.speed) {
        compared(1.0, own.speed.speedup, SPEED)
    } else {
        "as fast".into()
    };
    let timed = if found.model.is_some() {
        "decoding"
    } else {
        "inference"
    };
    let [start, are, is] = if found.winner == Winner::Reference {
        ["With the best guess", "would be", "would be"]
    } else {
        ["Against your files", "are", "is"]
    };
    format!(
        "{start}, the images {are} {}, and {timed} {is} {speed}.{}",
        compared(own.bytes, reference.bytes, SIZE),
        model::one_geometry(found)
    )
}

/// A share in percentage points. Small ones get a second decimal, so that a bound never looks like the limit next to it.
pub(crate) fn points(share: f64) -> String {
    let text = format!("{:.2}", 100.0 * share.abs());
    text.strip_suffix('0').unwrap_or(&text).to_string()
}

/// How many times lower a cost is than `other`, or higher.
fn compared(own: f64, other: f64, [less, more]: [&str; 2]) -> String {
    if !(own / other + other / own).is_finite() {
        format!("not measurably {less}")
    } else if own <= other {
        format!("{:.1}× {less}", other / own)
    } else {
        format!("{:.1}× {more}", own / other)
    }
}

const SPEED: [&str; 2] = ["faster", "slower"];
const SIZE: [&str; 2] = ["smaller", "larger"];
