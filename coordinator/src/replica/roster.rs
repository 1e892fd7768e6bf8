//! The peers that have taken part in a group, each with the random number of its disk.
//!
//! Raft relies on every peer keeping its log and its vote. A peer that comes back with another disk has kept neither.
//! So every message carries the sender's roster. The receiver refuses the message if the rosters disagree about a peer.
//! Otherwise it merges them, and stores the result before the message has any effect.

use super::PeerId;
use super::log::{Disk, DiskFile, LogError, UNFINISHED};
use imgcalc_shared::envelope;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, ErrorKind};

const KIND: &str = "imgcalc-roster";
const VERSION: u32 = 1;
pub(super) const FILE: &str = "roster";
/// Maximum length of the file, in bytes; enough for tens of thousands of peers.
const BYTES_MAX: u64 = 1 << 20;
/// No peer has this id. Its entry says that the group has run without rosters, so that any voter may have taken part.
const UNRECORDED: PeerId = 0;

/// See the module documentation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Roster(pub BTreeMap<PeerId, u64>);

impl Roster {
    /// The roster of a disk that has none yet. `has_begun` says whether its log has been used all the same.
    pub fn new(id: PeerId, has_begun: bool) -> Roster {
        // Always 16 digits, so that a simulated disk behaves the same in every run.
        let number = 10u64.pow(15) + RandomState::new().hash_one(id) % 10u64.pow(15);
        let mut roster = if has_begun {
            Roster::unrecorded()
        } else {
            Roster::default()
        };
        roster.0.insert(id, number);
        roster
    }

    /// Stands in for the roster of a peer that keeps none.
    pub fn unrecorded() -> Roster {
        Roster([(UNRECORDED, 0)].into())
    }

    /// Whether a peer may have taken part. `votes` says whether it is a voter.
    pub fn may_know(&self, peer: PeerId, votes: bool) -> bool {
        self.0.contains_key(&peer) || votes && self.0.contains_key(&UNRECORDED)
    }

    /// Adds the peers of another roster, and returns whether any was new. Fails with a peer that has two disks.
    pub fn merge(&mut self, other: &Roster) -> Result<bool, PeerId> {
        let differs = |(peer, disk): &(&PeerId, &u64)| self.0.get(peer).is_some_and(|own| own != *disk);
        if let Some((peer, _)) = other.0.iter().find(differs) {
            return Err(*peer);
        }
        let before = self.0.len();
        self.0.extend(&other.0);
        Ok(self.0.len() > before)
    }

    /// Reads the roster beside a log; `None` if there is none.
    pub fn read(disk: &impl Disk) -> Result<Option<Roster>, LogError> {
        let read = || -> io::Result<Vec<u8>> {
            let file = disk.open(FILE, false)?;
            let mut bytes = vec![0; file.bytes()?.min(BYTES_MAX) as usize];
            file.read_at(0, &mut bytes).map(|()| bytes)
        };
        let path = disk.path(FILE);
        match read() {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(LogError::of(path, error)),
            Ok(bytes) => envelope::open(KIND, VERSION, &bytes)
                .map(Some)
                .map_err(|error| LogError::unopened(path, error)),
        }
    }

    /// Returns once the roster is durable.
    pub fn write(&self, disk: &impl Disk) -> Result<(), LogError> {
        let (bytes, unfinished) = (envelope::seal(KIND, VERSION, self), format!("{FILE}{UNFINISHED}"));
        let write = || {
            let mut file = disk.create(&unfinished, bytes.len() as u64)?;
            file.write_at(0, &bytes)?;
            file.sync()?;
            disk.rename(&unfinished, FILE)?;
            disk.sync()
        };
        write().map_err(|error| LogError::of(disk.path(FILE), error))
    }
}
