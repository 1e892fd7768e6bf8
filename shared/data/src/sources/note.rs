//! What an import found or did, for its summary and the manifest.

use imgcalc_program::printable;
use imgcalc_shared::dataset::Note;
use imgcalc_shared::envelope::shortened;

/// [`Note::what`] for a source of which only a part was even listed.
pub(crate) const PARTLY_READ: &str = "the sample is from the start of evenly spaced shards, so it is fair only if they are shuffled; otherwise give a random sample";
/// Maximum number of cases that a note lists.
const EXAMPLES_MAX: usize = 20;
/// Text from a source is cut to this many characters in messages.
const SHOWN_CHARS_MAX: usize = 200;
/// Maximum number of items in a list within a sentence.
const LISTED_MAX: usize = 12;

/// Notes in the order in which they first applied.
#[derive(Clone, Default)]
pub struct Notes(pub Vec<Note>);

/// How a source was understood.
#[derive(Clone, Default)]
pub struct Findings {
    pub(crate) notes: Notes,
    /// Reasons to doubt that the dataset is what the user meant. Each says what would decide.
    pub warnings: Notes,
}

impl Notes {
    /// Counts a case. Only the first few are kept, because a file may cause millions.
    pub fn add(&mut self, what: &str, case: impl ToString) {
        let known = self.0.iter().position(|note| note.what == what);
        let at = known.unwrap_or_else(|| {
            let (what, count, examples) = (what.into(), 0, Vec::new());
            self.0.push(Note {
                what,
                count,
                examples,
            });
            self.0.len() - 1
        });
        let note = &mut self.0[at];
        note.count += 1;
        if note.examples.len() < EXAMPLES_MAX {
            note.examples.push(printable(shortened(case.to_string())));
        }
    }

    pub fn add_all<T: ToString>(&mut self, what: &str, cases: impl IntoIterator<Item = T>) {
        cases.into_iter().for_each(|case| self.add(what, case));
    }

    /// Like [`Notes::add`], for a case that many tables of one source may share.
    pub(crate) fn add_once(&mut self, what: &str, case: &str) {
        let shown = printable(shortened(case.into()));
        if !self
            .0
            .iter()
            .any(|note| note.what == what && note.examples.contains(&shown))
        {
            self.add(what, case);
        }
    }
}

impl Findings {
    /// The error, followed by the findings, because these often hold its cause.
    pub(crate) fn explain(&self, error: anyhow::Error) -> anyhow::Error {
        let all = self.warnings.0.iter().chain(&self.notes.0);
        let lines: String = all.map(|note| format!("\n  {note}")).collect();
        if lines.is_empty() || error.is::<imgcalc_shared::task::Failure>() {
            return error;
        }
        anyhow::anyhow!("{error:#}{lines}")
    }
}

/// A note on these cases, unless there are none.
pub fn note<T: ToString>(what: &str, cases: impl IntoIterator<Item = T>) -> Option<Note> {
    let mut notes = Notes::default();
    notes.add_all(what, cases);
    notes.0.pop()
}

/// Text from a source, made short and safe enough for a message.
pub(crate) fn shown(text: &str) -> String {
    let start: String = text.chars().take(SHOWN_CHARS_MAX).collect();
    let rest = if start.len() < text.len() { "…" } else { "" };
    printable(start) + rest
}

/// The first few items, separated by commas.
pub fn listed<T: AsRef<str>>(items: impl IntoIterator<Item = T>) -> String {
    let mut items = items.into_iter();
    let mut first = Vec::from_iter(items.by_ref().take(LISTED_MAX).map(|item| shown(item.as_ref())));
    first.extend(items.next().map(|_| "…".to_string()));
    first.join(", ")
}
