//! Notes for the manifest about what an import found or did.

use imgcalc_shared::dataset::Note;
use imgcalc_shared::envelope::shortened;

/// Maximum number of cases that a note lists.
pub(super) const EXAMPLES_MAX: usize = 20;

/// A note on these cases, unless there are none.
pub(super) fn note<T: ToString>(what: &str, cases: impl IntoIterator<Item = T>) -> Option<Note> {
    let mut cases = cases.into_iter();
    let examples: Vec<String> = cases
        .by_ref()
        .take(EXAMPLES_MAX)
        .map(|case| shortened(case.to_string()))
        .collect();
    (!examples.is_empty()).then(|| Note {
        what: what.into(),
        count: (examples.len() + cases.count()) as u64,
        examples,
    })
}
