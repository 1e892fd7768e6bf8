//! What a manifest says about near-duplicates. It says it in a note, which earlier releases can read; so these words must stay.

use super::{Manifest, Note};

const START: &str = "near-duplicates of other images, in ";
const WITH_NAMED_GROUPS: &str = ", merged with the source's groups";

impl Note {
    /// [`Note::what`] for the images beyond the first of each of so many groups.
    pub fn about_near_duplicates(groups: usize, has_named_groups: bool) -> String {
        let plural = if groups == 1 { "" } else { "s" };
        let end = if has_named_groups { WITH_NAMED_GROUPS } else { "" };
        format!("{START}{groups} group{plural}{end}")
    }
}

impl Manifest {
    /// The number of images beyond the first of their group of near-duplicates; 0 if the import did not look for any.
    pub fn near_duplicates(&self) -> u32 {
        self.note_on_near_duplicates().map_or(0, |note| note.count as u32)
    }

    /// Whether the user has named groups, such as patients.
    pub fn has_named_groups(&self) -> bool {
        let note = self.note_on_near_duplicates();
        self.groups.is_some() && note.is_none_or(|note| note.what.ends_with(WITH_NAMED_GROUPS))
    }

    fn note_on_near_duplicates(&self) -> Option<&Note> {
        self.notes.iter().find(|note| note.what.starts_with(START))
    }
}
