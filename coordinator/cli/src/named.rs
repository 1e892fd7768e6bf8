//! Nets and weights that are stored in a base by name.

use imgcalc_program::note;
use imgcalc_shared::task::Failure;
use serde::Serialize;

/// Facts about a net or weights, with the name they are stored under.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Named<T> {
    pub(super) name: String,
    #[serde(flatten)]
    pub(super) facts: T,
}

/// Reads the facts for each name. A damaged entry only causes a warning, because the others remain usable.
pub(super) fn all<T>(names: Vec<String>, read: impl Fn(&str) -> Result<T, Failure>) -> Vec<Named<T>> {
    let read = |name: String| match read(&name) {
        Ok(facts) => Some(Named { name, facts }),
        Err(failure) => {
            note!("warning: {}", failure.message);
            None
        }
    };
    names.into_iter().filter_map(read).collect()
}
