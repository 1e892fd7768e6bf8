//! The contents of the replicated log: batches of commands, and snapshots of the whole state.

use crate::ledger::{Command, State};
use imgcalc_shared::envelope;
use serde::{Deserialize, Serialize};

const IMAGE: &str = "imgcalc-state";
const IMAGE_VERSION: u32 = 1;
/// A peer that encounters any other version stops rather than guess.
const BATCH_VERSION: u32 = 1;

/// Log data that this release cannot read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}; the ledger was written by another release: use that release or a newer one")]
pub(crate) struct Unreadable(String);

#[derive(Serialize)]
struct BatchOut<'a> {
    version: u32,
    commands: &'a [Command],
}

#[derive(Deserialize)]
struct BatchIn {
    commands: Vec<Command>,
}

#[derive(Deserialize)]
struct Version {
    version: u32,
}

/// Encodes a batch of commands as one entry: either all of them are committed or none.
pub(crate) fn write_batch(commands: &[Command]) -> Vec<u8> {
    let batch = BatchOut {
        version: BATCH_VERSION,
        commands,
    };
    serde_json::to_vec(&batch).expect("commands serialise")
}

/// Decodes the commands of an entry. The empty entry that begins a leader's term has none.
pub(crate) fn read_batch(data: &[u8]) -> Result<Vec<Command>, Unreadable> {
    if data.is_empty() {
        return Ok(Vec::new());
    }
    let unreadable = |error: serde_json::Error| Unreadable(error.to_string());
    let Version { version } = serde_json::from_slice(data).map_err(unreadable)?;
    if version != BATCH_VERSION {
        return Err(Unreadable(format!(
            "it has version {version}, but this release reads version {BATCH_VERSION}"
        )));
    }
    let batch: BatchIn = serde_json::from_slice(data).map_err(unreadable)?;
    Ok(batch.commands)
}

pub(crate) fn write_image(state: &State) -> Vec<u8> {
    envelope::seal_densely(IMAGE, IMAGE_VERSION, state)
}

pub(crate) fn read_image(image: &[u8]) -> Result<State, Unreadable> {
    envelope::open_long(IMAGE, IMAGE_VERSION, image)
        .map_err(|error| Unreadable(format!("the snapshot is invalid: {error}")))
}
