//! What a user reads first about a build: its confirmation or, without one, its best estimate. The command line, the report
//! and the page show the same words.

pub mod classes;
mod confirmed;
mod estimate;
pub mod faster;
mod headline;
mod joint;
pub mod key_facts;
mod model;
pub mod python;
pub mod reading;
pub mod recipe;
pub mod speedup;
mod tournament;

use crate::names::{Name, Names};
use imgcalc_planning::confirm::Goal;
use imgcalc_planning::confirm::result::{Confirmation, Decision, Winner};
use imgcalc_planning::explore::Answer;
use serde::Serialize;

pub use estimate::{accuracy_words, within};

/// Plain text. The field names are part of the public interface.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Summary {
    /// Whether it rests on a confirmation.
    pub confirmed: bool,
    /// What the user gains, in a sentence that comes before the headline. It may be empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub gain: String,
    /// The answer, in a few sentences.
    pub headline: String,
    /// Where the speed-up comes from, and what it leaves out. It may be empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub breakdown: String,
    /// Reasons to distrust it.
    pub warnings: Vec<String>,
    /// Those of them that the key facts do without: they say the same, or make no such claim.
    #[serde(skip)]
    pub asides: Vec<String>,
    /// The headings of a table. One that starts with `>` is above numbers.
    pub heads: Vec<String>,
    pub rows: Vec<Vec<String>>,
    /// What else there is to know, and what the answer covers.
    pub notes: Vec<String>,
    /// For a model, the lines of Python that write and read the recommended images.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub code: String,
    /// The formats that have a short name in the headline.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<Name>,
}

impl Summary {
    /// With full names, for JSON. `None` until a format has an accuracy, or an embedding recommends one.
    pub fn of(answer: &Answer) -> Option<Summary> {
        if let Some(best) = &answer.best_so_far {
            return Some(tournament::best_so_far(best));
        }
        let lead = match &answer.confirmation {
            Some(
                found @ Confirmation {
                    model: Some(model), ..
                },
            ) => Some(model::lead(found, model)),
            Some(
                found @ Confirmation {
                    joint: Some(findings),
                    ..
                },
            ) => Some(joint::lead(found, findings)),
            Some(confirmation) => Some(confirmed::lead(confirmation)),
            None => answer
                .faster
                .as_ref()
                .map(faster::lead)
                .or_else(|| estimate::lead(answer)),
        };
        lead.map(|lead| speedup::add(recipe::add(lead, answer), answer))
    }

    fn warn_aside(&mut self, warning: String) {
        self.asides.push(warning.clone());
        self.warnings.push(warning);
    }

    /// With short names, for a reader.
    pub fn short(answer: &Answer) -> Option<Summary> {
        let mut lead = Summary::of(answer)?;
        // The warning of an untested answer says as much.
        if answer.best_so_far.is_some() {
            lead.gain.clear();
            lead.breakdown.clear();
        }
        // The headline of a faster model starts with its gain.
        if answer.faster.is_some()
            && let Some((gain, rest)) = lead.headline.split_once('\n')
        {
            lead.gain = gain.to_string();
            lead.headline = rest.to_string();
        }
        let names = Names::of(answer);
        lead.names = names.within(&lead.headline);
        lead.headline = names.shorten(&lead.headline);
        lead.breakdown = names.shorten(&lead.breakdown);
        let cells = lead.rows.iter_mut().flatten();
        for text in cells.chain(&mut lead.warnings).chain(&mut lead.notes) {
            *text = names.shorten(text);
        }
        Some(lead)
    }
}

/// What the recommendation saves, starting with the goal; empty if there is none, or the reference was scaled.
fn gain(found: &Confirmation) -> String {
    if found.scaled || found.winner == Winner::Reference {
        return String::new();
    }
    let [size, timed, speed] = ratios(found);
    if found.goal == Goal::Time && found.used().speed.differs_from(&found.reference.speed) {
        format!("Your {timed} can be {speed}, with images that are {size}.")
    } else {
        format!("Your images can be {size}, and {timed} is {speed}.")
    }
}

/// What the best guess would save. Empty if there is a better answer than the reference, or no guess.
pub fn about_savings(found: &Confirmation) -> String {
    if found.scaled
        || found.is_useless()
        || found.wrong_reference.is_some()
        || found.winner != Winner::Reference
        || found.best_guess.is_none()
    {
        return String::new();
    }
    let geometry = model::one_geometry(found);
    let [size, timed, speed] = ratios(found);
    format!("With the best guess, the images would be {size}, and {timed} would be {speed}.{geometry}")
}

/// Says why a row within the limit does not hold, if there is one.
pub fn about_rows(found: &Confirmation) -> Option<&'static str> {
    let is_held_back = confirmed::shown(found)
        .filter_map(|one| one.comparison.as_ref())
        .any(|own| {
            own.decision == Decision::Undecided
                && own.difference_low > -found.lose
                && own
                    .classes
                    .as_ref()
                    .is_none_or(|check| check.obstacle().is_none())
        });
    // Without a winner, the headline explains it.
    (is_held_back && !found.is_within_time() && found.winner != Winner::Reference).then_some(
        "A row within the limit stays undecided if a candidate that was tested before it did not hold.",
    )
}

/// The featured finalist against the reference: its size, what was timed, and its speed.
fn ratios(found: &Confirmation) -> [String; 3] {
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
    [compared(own.bytes, reference.bytes, SIZE), timed.into(), speed]
}

/// A share in percentage points. Small ones get a second decimal, so that a bound never looks like the limit next to it.
pub(crate) fn points(share: f64) -> String {
    let text = format!("{:.2}", 100.0 * share.abs());
    text.strip_suffix('0').unwrap_or(&text).to_string()
}

/// The same for a limit, which is never rounded.
fn allowed_points(share: f64) -> String {
    format!("{:?}", (1e9 * share).round() / 1e7)
}

/// The limit on the loss, to follow "it". `measure` is an accuracy if there are labels, and otherwise what changes.
pub fn at_most(lose: f64, is_labelled: bool, measure: &str) -> String {
    let lose = allowed_points(lose);
    if is_labelled {
        format!("loses at most {lose} points of {measure}")
    } else {
        format!("changes at most {lose} % of {measure}")
    }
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

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_planning::testing;

    #[test]
    fn an_undecided_row_within_the_limit_is_explained() {
        let mut build = testing::build();
        build.confirm = Some(testing::confirmation(&build));
        let plan = testing::run(&build, |_| 0, |_| false).0;
        let mut found = plan.findings.confirmation.unwrap();
        found.winner = Winner::Rival;
        found.rival = Some(found.reference.clone());
        found.finalists.clear();
        for (share_of_limit, is_explained) in [(0.8, true), (1.2, false)] {
            let mut own = found.comparison.clone();
            own.decision = Decision::Undecided;
            own.difference_low = -share_of_limit * found.lose;
            found.format.comparison = Some(own);
            assert_eq!(about_rows(&found).is_some(), is_explained);
        }
    }
}
