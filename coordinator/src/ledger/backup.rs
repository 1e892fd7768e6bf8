//! A backup: the whole state in one file. Its version is the ledger's format.

use super::{FORMAT, State};
use imgcalc_shared::envelope::{self, BadEnvelope};

const KIND: &str = "imgcalc-backup";

/// Maximum size of a backup that is sent to or from running coordinators, in bytes. It must fit into one message.
pub const SENT_BYTES_MAX: usize = imgcalc_proto::MESSAGE_BYTES_MAX - (1 << 20);

pub fn seal(state: &State) -> Vec<u8> {
    envelope::seal_densely(KIND, state.format(), state)
}

pub fn open(bytes: &[u8]) -> Result<State, BadEnvelope> {
    envelope::open_long(KIND, FORMAT, bytes)
}
