//! Reads a data directory in which no peer is running.

use super::entry::{read_batch, read_image};
use super::ledger_folder;
use super::node::{NodeError, unreadable};
use crate::ledger::{FORMAT, State};
use crate::replica::log::{EntryKind, FolderDisk, Log, LogError, Recovered};
use crate::replica::{self, Identity, Roster};
use std::path::Path;

/// What a peer finds in its data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Contents {
    /// No sign that it has taken part in its group.
    Empty,
    /// The ledger of a group in which only this peer votes.
    Standalone,
    /// A share of the ledger of a larger group.
    Member,
}

/// Opens the log of a peer, or creates it, and closes it again.
pub fn contents(data_dir: &Path, peer: &Identity) -> Result<Contents, LogError> {
    let disk = FolderDisk::at(ledger_folder(data_dir));
    let (_log, recovered) = Log::open(disk.clone())?;
    Ok(if last_committed(&recovered, peer)? == u64::MAX {
        Contents::Standalone
    } else if recovered.hard_state.term == 0 && Roster::read(&disk)?.is_none() {
        Contents::Empty
    } else {
        Contents::Member
    })
}

/// Reads the state from a data directory that no running peer has open. For a standalone peer this is the
/// whole state; for a member of a group, it is what this peer knows to be committed.
pub fn read_state(data_dir: &Path) -> Result<State, NodeError> {
    let recovered = Log::read(&FolderDisk::at(ledger_folder(data_dir)))?;
    let identity = Identity::read(data_dir).ok().flatten();
    let commit = last_committed(&recovered, &identity.unwrap_or_else(Identity::alone))?;
    replay(recovered, commit)
}

/// Like [`read_state`], but includes the entries that the peer does not know to be committed. The group may have
/// acknowledged them.
pub fn read_whole_log(data_dir: &Path) -> Result<State, NodeError> {
    replay(Log::read(&FolderDisk::at(ledger_folder(data_dir)))?, u64::MAX)
}

fn replay(recovered: Recovered, commit: u64) -> Result<State, NodeError> {
    let Recovered {
        snapshot, entries, ..
    } = recovered;
    let mut state = match &snapshot {
        Some(snapshot) => {
            read_image(&snapshot.data, FORMAT).map_err(|error| unreadable(snapshot.index, error))?
        }
        None => State::default(),
    };
    let committed = entries
        .iter()
        .filter(|entry| entry.kind == EntryKind::Commands)
        .take_while(|entry| entry.index <= commit);
    for entry in committed {
        for command in read_batch(&entry.data, FORMAT).map_err(|error| unreadable(entry.index, error))? {
            state.replay(&command);
        }
    }
    Ok(state)
}

/// Index of the last entry in a log that is known to be committed. If the peer has been the only voter since the
/// snapshot, everything that it has written is committed, and the result is `u64::MAX`.
pub(super) fn last_committed(log: &Recovered, peer: &Identity) -> Result<u64, LogError> {
    let members = match &log.snapshot {
        Some(snapshot) => replica::Members::read(&snapshot.members)?,
        None => peer.members(),
    };
    let is_alone =
        members.is_only(peer.id) && log.entries.iter().all(|entry| entry.kind == EntryKind::Commands);
    Ok(if is_alone { u64::MAX } else { log.hard_state.commit })
}
