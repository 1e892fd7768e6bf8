//! The contents of the replicated log: batches of commands, and snapshots of the whole state. The version of each is the
//! ledger's format.
//!
//! ```text
//! {"version": 1, "commands": [COMMAND, …]}
//! {"version": 2, "commands": [{"command": COMMAND, "decision": DECISION}, …]}
//! ```

use crate::ledger::{Command, FIRST_FORMAT, Logged, State};
use imgcalc_shared::envelope::{self, BadEnvelope};
use serde::{Deserialize, Serialize};

const IMAGE: &str = "imgcalc-state";

#[derive(Serialize, Deserialize)]
struct Batch<T> {
    version: u32,
    commands: Vec<T>,
}

#[derive(Deserialize)]
struct Version {
    version: u32,
}

/// Encodes a batch of commands as one entry: either all of them are committed or none.
pub(crate) fn write_batch(version: u32, batch: &[Logged]) -> Vec<u8> {
    let written = if version == FIRST_FORMAT {
        let commands = batch.iter().map(|logged| &logged.command).collect();
        serde_json::to_vec(&Batch { version, commands })
    } else {
        let commands = batch.iter().collect();
        serde_json::to_vec(&Batch { version, commands })
    };
    written.expect("commands serialise")
}

/// Decodes the commands of an entry, for a release that reads formats up to `format`. The empty entry that begins a
/// leader's term has none.
pub(crate) fn read_batch(data: &[u8], format: u32) -> Result<Vec<Logged>, BadEnvelope> {
    if data.is_empty() {
        return Ok(Vec::new());
    }
    let Version { version } = envelope::parse_intact(data)?;
    if version > format {
        let sign = envelope::higher_version(version, format);
        return Err(BadEnvelope::Newer { sign });
    }
    if version > FIRST_FORMAT {
        return envelope::parse_intact(data).map(|batch: Batch<Logged>| batch.commands);
    }
    let batch: Batch<Command> = envelope::parse_intact(data)?;
    let undecided = |command| Logged {
        command,
        decision: None,
    };
    Ok(batch.commands.into_iter().map(undecided).collect())
}

pub(crate) fn write_image(state: &State) -> Vec<u8> {
    envelope::seal_densely(IMAGE, state.format(), state)
}

pub(crate) fn read_image(image: &[u8], format: u32) -> Result<State, BadEnvelope> {
    envelope::open_long(IMAGE, format, image)
}
