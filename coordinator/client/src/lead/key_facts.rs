//! The short answer of a search: one fact a line. [`Summary`] has the reasons and the methods.

mod faster;
mod model;
mod search;

use super::{SIZE, Summary, compared};
use crate::names::unnamed;
use crate::progress::Cost;
use crate::units::{self, grouped};
use imgcalc_coordinator::view::BuildView;
use imgcalc_data::{Base, dataset};
use imgcalc_planning::build::Build;
use imgcalc_planning::explore::Answer;
use imgcalc_planning::plan::Plan;
use imgcalc_program::printable;
use imgcalc_shared::dataset::Manifest;

pub use search::best_in_a_line;

/// How `own` bytes compare with `other` ones. A factor that would be printed as 1.0 says nothing.
fn compared_size(own: f64, other: f64) -> String {
    if own.max(other) < 1.05 * own.min(other) {
        format!("hardly {}", SIZE[usize::from(own > other)])
    } else {
        compared(own, other, SIZE)
    }
}

/// Plain text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyFacts {
    /// What a reader must not miss, such as a missed limit. It comes first.
    pub alerts: Vec<String>,
    /// Each with its label. One without a label adds to the fact before it.
    pub facts: Vec<(String, String)>,
    pub warnings: Vec<String>,
}

impl KeyFacts {
    /// `None` unless the build has an answer, and searches within a time or for a model.
    pub fn of(view: &BuildView, plan: &Plan, answer: &Answer) -> Option<KeyFacts> {
        KeyFacts::new(view, plan, answer, None)
    }

    /// The same with what the import has found, if the base can be read. It blocks.
    pub fn with_source(view: &BuildView, plan: &Plan, answer: &Answer) -> Option<KeyFacts> {
        let is_needed = answer
            .confirmation
            .as_ref()
            .is_some_and(|found| found.is_within_time());
        let manifest = is_needed.then(|| manifest(&view.build)).flatten();
        let mut own = KeyFacts::new(view, plan, answer, manifest.as_ref().and_then(source_bytes))?;
        own.warnings.extend(manifest.iter().flat_map(about_classes));
        Some(own)
    }

    fn new(view: &BuildView, plan: &Plan, answer: &Answer, source_bytes: Option<f64>) -> Option<KeyFacts> {
        let mut summary = Summary::of(answer)?;
        summary
            .warnings
            .retain(|warning| !summary.asides.contains(warning));
        let mut own = KeyFacts {
            warnings: summary.warnings.clone(),
            ..KeyFacts::default()
        };
        if let Some(best) = &answer.best_so_far {
            search::untested(&mut own, best);
        } else if let Some(found) = &answer.faster {
            faster::add(&mut own, found, &summary);
        } else {
            let found = answer.confirmation.as_ref()?;
            match (&found.model, &found.joint) {
                (Some(findings), _) => model::add(&mut own, found, findings),
                (None, Some(joint)) => search::tested(&mut own, view, plan, found, joint, source_bytes)?,
                (None, None) => return None,
            }
        }
        own.add_cost(view, plan);
        let values = own.facts.iter_mut().map(|(_, value)| value);
        for text in values.chain(&mut own.alerts).chain(&mut own.warnings) {
            *text = unnamed(text);
        }
        Some(own)
    }

    fn add(&mut self, label: &str, value: impl Into<String>) {
        self.facts.push((label.into(), value.into()));
    }

    fn add_cost(&mut self, view: &BuildView, plan: &Plan) {
        let cost = Cost::of(view, plan);
        let seconds = units::duration(cost.worker_seconds_spent);
        let money = cost.spending.money.map(|money| format!(", costing {money:.2}"));
        let budget = view.build.limit().map(|limit| format!("; the budget is {limit}"));
        let [money, budget] = [money, budget].map(Option::unwrap_or_default);
        self.add("cost", format!("{seconds} of worker time{money}{budget}"));
        if let Some(unspent) = plan.findings.standings().and_then(|standings| standings.unspent) {
            let reason = super::tournament::early_end(unspent.reason);
            self.add("", format!("it ended early, because {reason}"));
        }
        let joint = plan
            .findings
            .confirmation
            .as_ref()
            .and_then(|found| found.joint.as_ref());
        if let Some(joint) = joint.filter(|joint| joint.images_seen < joint.reference_images_wanted) {
            let images = grouped(joint.images_seen);
            self.add(
                "",
                format!("the winner has seen only {images} images; a larger --budget trains it further"),
            );
        } else if let Some(left_out) = plan.left_out(&view.build) {
            self.add("", left_out);
        }
    }
}

fn manifest(build: &Build) -> Option<Manifest> {
    dataset::load_manifest(&Base::open_existing(&build.base).ok()?, &build.dataset).ok()
}

/// The mean size of the files that were imported.
fn source_bytes(manifest: &Manifest) -> Option<f64> {
    (manifest.source_bytes > 0).then(|| manifest.source_bytes as f64 / f64::from(manifest.splits.total()))
}

/// The notes of the import that the accuracy depends on.
fn about_classes(manifest: &Manifest) -> impl Iterator<Item = String> {
    manifest.notes.iter().filter_map(|note| {
        let effect = match note.what.as_str() {
            "classes without training images" => "The net cannot have learned them.",
            "classes without test images" => "The accuracy says nothing about them.",
            "classes whose names look alike" => {
                "They count as different classes; if they are one, give them one name."
            }
            _ => return None,
        };
        Some(format!("There are {}. {effect}", printable(note.to_string())))
    })
}

fn whole_bytes(bytes: f64) -> String {
    format!("{} bytes", grouped(bytes.round() as u64))
}
