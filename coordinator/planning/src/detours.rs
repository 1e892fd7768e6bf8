//! Lets the migration skip or replace steps of the planner, to find the results of a build that an earlier release has run.
//!
//! Detours are never stored, and a running build has none.

use std::any::Any;

/// A step that the migration can skip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PlanStep {
    /// The training that shows what a chain's links gain from inherited weights.
    Control,
    /// The comparison of a found net or found settings with the spec's.
    Recipes,
    /// The trend in the model that predicts accuracies.
    Trend,
    /// The embedding sees pictures, prefers finer formats, and proposes finalists.
    EmbeddingChooses,
    /// It ranks those by bytes.
    EmbeddingRanksBytes,
    /// A confirmation gives ordinary files the same care as formats, and corrects its bounds for groups and small counts.
    StrongRivals,
    /// The reference keeps the spec's net and settings.
    OwnReference,
    /// A model's finalists have no gaps, and its changes are recorded in detail.
    Details,
    /// The guard for rare classes, and the calibration of students.
    Guard,
    /// Students learn from scaled decoding, and their cascade is timed.
    MeasuredStudents,
}

/// See the module documentation. A step that can be replaced declares a type for its replacement.
#[derive(Clone, Debug, Default)]
pub struct Detours(Option<Box<Steps>>);

#[derive(Clone, Debug, Default)]
struct Steps {
    skipped: Vec<PlanStep>,
    replacements: Vec<&'static (dyn Any + Send + Sync)>,
}

impl Detours {
    pub(crate) fn skip(&mut self, steps: &[PlanStep]) {
        self.0.get_or_insert_default().skipped.extend(steps);
    }

    pub(crate) fn replace(&mut self, replacement: &'static (dyn Any + Send + Sync)) {
        self.0.get_or_insert_default().replacements.push(replacement);
    }

    pub(crate) fn keeps(&self, step: PlanStep) -> bool {
        self.0.as_ref().is_none_or(|steps| !steps.skipped.contains(&step))
    }

    pub(crate) fn replacement<T: Any>(&self) -> Option<&'static T> {
        self.0
            .as_ref()?
            .replacements
            .iter()
            .find_map(|one| one.downcast_ref())
    }
}

/// They follow from the other fields of their build or request.
impl PartialEq for Detours {
    fn eq(&self, _: &Detours) -> bool {
        true
    }
}
