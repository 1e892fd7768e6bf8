//! Notes that builds leave in the base, so that other users of the base do not delete what these builds need.

use super::BuildNeeds;
use crate::Base;
use crate::base::unreadable::check_replaceable;
use crate::files::shape::{is_build_id, is_hex};
use imgcalc_shared::envelope::{self, BadEnvelope};
use imgcalc_shared::task::Failure;
use serde::{Deserialize, Serialize};

const WHAT: &str = "imgcalc-build-note";
const VERSION: u32 = 1;

/// The folder with all notes.
pub(super) const FOLDER: &str = "builds";

/// A build that uses the base.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Note {
    /// The first fencing token of the ledger that owns the build. It identifies the ledger.
    pub ledger: u64,
    /// Where that ledger is, as human-readable text.
    pub place: String,
    pub needs: BuildNeeds,
}

/// Leaves a note about a build in the base. An earlier one from the same ledger is replaced, unless a newer release
/// wrote it.
pub fn note(base: &Base, note: &Note) -> Result<(), Failure> {
    let key = key(&note.needs.build, note.ledger);
    check_replaceable(base, &key, open)?;
    base.put(&key, envelope::seal(WHAT, VERSION, note)).map(|_| ())
}

/// The note that a ledger has left about a build, if it can be read.
pub fn noted(base: &Base, build: &str, ledger: u64) -> Option<Note> {
    open(&base.get(&key(build, ledger)).ok()?).ok()
}

pub(super) fn is_key(key: &str) -> bool {
    matches!(Vec::from_iter(key.split('/'))[..], [FOLDER, build, ledger] if is_build_id(build) && is_hex(ledger, 1..=16))
}

pub(super) fn key(build: &str, ledger: u64) -> String {
    format!("{FOLDER}/{build}/{ledger:x}")
}

pub(super) fn open(bytes: &[u8]) -> Result<Note, BadEnvelope> {
    envelope::open(WHAT, VERSION, bytes)
}
