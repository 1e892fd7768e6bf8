//! Advice for datasets whose classes differ widely in size.

use imgcalc_shared::dataset::{Truth, are_unequal, class_sizes};
use imgcalc_shared::training::Measure;

pub(crate) const ADVICE: &str = "The classes are very unequal, so plain accuracy hides what the small ones lose. Set \
                                 measure = \"balanced_accuracy\" under [training]";

/// Suggests balanced accuracy if a build with this measure should use it.
pub fn advice(labels: &[u16], truth: Truth, measure: Measure) -> Option<String> {
    let sizes = class_sizes(labels);
    let guessing = crate::units::percent(Some(measure.guessing(&sizes)));
    let is_due = truth == Truth::Classes && measure.is_plain() && are_unequal(&sizes);
    is_due.then(|| format!("{ADVICE}. Always answering with the largest class scores {guessing}."))
}
