//! The owner of a data directory: its group and peer, written once and checked at every start.

use super::members::{Members, PeerId};
use imgcalc_data::local_files::create_folder;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::envelope;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};

const KIND: &str = "imgcalc-peer";
/// Version 2 has a seat.
const VERSION: u32 = 2;
const FILE: &str = "peer";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Identity {
    /// Digest of the group's name and founders.
    pub group: String,
    pub id: PeerId,
    /// The first members of the group with their addresses. Every peer starts its log with this membership, even if
    /// it joins later.
    pub founders: BTreeMap<PeerId, String>,
    /// If this peer has rejoined under a new id: the id with which it is still started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seat: Option<PeerId>,
}

/// Why a peer cannot use a data directory.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    /// The directory belongs to another peer or group.
    #[error(
        "the data directory {path} belongs to peer {found} of group {found_group}, not to peer {wanted} of group \
         {wanted_group}; use this peer's own directory, or a new one"
    )]
    Foreign {
        path: PathBuf,
        /// The peer that owns the directory.
        found: PeerId,
        /// The group of that peer.
        found_group: String,
        /// The peer that tried to use the directory.
        wanted: PeerId,
        /// The group of that peer.
        wanted_group: String,
    },
    /// The directory holds a ledger, but not the file that names its owner.
    #[error(
        "the data directory {path} holds a ledger, but its `peer` file is missing; restore it from a backup"
    )]
    Missing { path: PathBuf },
    /// The file that names the owner is damaged.
    #[error("{path} is damaged: {what}; restore it from a backup")]
    Damaged { path: PathBuf, what: String },
    /// The file that names the owner is from a newer release.
    #[error("{path} cannot be read: {what}")]
    Newer { path: PathBuf, what: String },
    /// A file cannot be read or written.
    #[error("{path} cannot be used: {error}")]
    Disk { path: PathBuf, error: std::io::Error },
}

impl Identity {
    /// A peer of a new group. The same name and founders give the same group on every machine.
    pub fn new(name: &str, id: PeerId, founders: BTreeMap<PeerId, String>) -> Identity {
        let text = serde_json::to_string(&(name, &founders)).expect("text serialises");
        let group = Digest::of(text.as_bytes()).short().to_string();
        Identity {
            group,
            id,
            founders,
            seat: None,
        }
    }

    /// The identity of a standalone peer that no other peer can reach: a group of one.
    pub fn alone() -> Identity {
        Identity::new("alone", 1, BTreeMap::from([(1, String::new())]))
    }

    /// The id with which this peer is started.
    pub fn seat(&self) -> PeerId {
        self.seat.unwrap_or(self.id)
    }

    /// The initial membership of this group's log.
    pub fn members(&self) -> Members {
        Members::founders(self.founders.clone())
    }

    /// Reads the owner of a data directory; `None` if no owner is recorded.
    pub fn read(folder: &Path) -> Result<Option<Identity>, IdentityError> {
        let path = folder.join(FILE);
        match std::fs::read(&path) {
            Ok(bytes) => envelope::open(KIND, VERSION, &bytes).map(Some).map_err(|error| {
                let what = error.to_string();
                if error.is_newer() {
                    return IdentityError::Newer { path, what };
                }
                IdentityError::Damaged { path, what }
            }),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(IdentityError::Disk { path, error }),
        }
    }

    /// Claims a data directory for this peer, unless it belongs to another peer. `ledger` is the log's folder.
    pub fn claim(&self, folder: &Path, ledger: &Path) -> Result<(), IdentityError> {
        match Identity::read(folder)? {
            Some(found) if found == *self => Ok(()),
            Some(found) => Err(IdentityError::Foreign {
                path: folder.into(),
                found: found.id,
                found_group: found.group,
                wanted: self.id,
                wanted_group: self.group.clone(),
            }),
            None if ledger.exists() => Err(IdentityError::Missing { path: folder.into() }),
            None => self.take_over(folder),
        }
    }

    /// Makes this peer the owner of a data directory, whoever owned it before.
    pub fn take_over(&self, folder: &Path) -> Result<(), IdentityError> {
        self.write(folder).map_err(|error| IdentityError::Disk {
            path: folder.join(FILE),
            error,
        })
    }

    /// Leaves a data directory without an owner.
    pub fn release(folder: &Path) -> std::io::Result<()> {
        std::fs::remove_file(folder.join(FILE))
    }

    fn write(&self, folder: &Path) -> std::io::Result<()> {
        create_folder(folder)?;
        let part = folder.join("peer.part");
        let mut file = std::fs::File::create(&part)?;
        let version = if self.seat.is_some() { 2 } else { 1 };
        file.write_all(&envelope::seal(KIND, version, self))?;
        file.sync_all()?;
        std::fs::rename(&part, folder.join(FILE))?;
        std::fs::File::open(folder)?.sync_all()
    }
}
