//! An image of the state replaces the log up to that point. Writing one takes a while, so the replica does not wait for it.

use super::log::{Disk, Draft, LogError, Snapshot, SnapshotName};
use super::members::Members;
use super::store::sealed;
use raft::eraftpb;

/// The point in the log at which an image is taken.
pub struct Applied<D> {
    pub(super) draft: Draft<D>,
    /// Index of the last applied entry.
    pub(super) index: u64,
    pub(super) term: u64,
    pub(super) members: Members,
}

/// A durable image that does not replace anything yet.
#[derive(Debug)]
pub struct Image {
    pub(super) file: SnapshotName,
    /// For peers that have fallen behind.
    pub(super) snapshot: eraftpb::Snapshot,
}

impl<D: Disk> Applied<D> {
    /// Writes an image. `data` is the state that follows from the applied entries.
    pub fn write(self, data: Vec<u8>) -> Result<Image, LogError> {
        let snapshot = Snapshot {
            index: self.index,
            term: self.term,
            members: self.members.write(),
            data,
        };
        Ok(Image {
            file: self.draft.write(&snapshot)?,
            snapshot: sealed(self.members.conf_state(), &snapshot),
        })
    }
}
