//! The durable log of one peer: entries, hard state and the newest snapshot, in a folder of files.
//!
//! ```text
//! ledger/
//!   lock                            held while the log is open; empty
//!   made                            marks that a log was created here; empty
//!   roster                          the peers that have taken part; see `roster.rs`
//!   segment-00000000000000000007    usually 8 MiB, with zeros where nothing has been written yet
//!   segment-00000000000000000008    the last one is being written
//!   snapshot-00000000000000000007   the log starts after it; newer ones have higher numbers
//!   ….new                           unfinished, ignored
//! ```
//!
//! All numbers are little-endian, all checksums xxh3-64. A segment consists of a head, two marks, and batches:
//!
//! ```text
//!    0  "imgc-log" · u32 version 1 · u32 0                      head, one sector of 512 bytes
//!   16  u64 sequence · u64 length of the file · u64 first       the oldest segment in use
//!   40  u64 number of its first batch · u64 running checksum before it
//!   56  u64 term · u64 vote · u64 commit                        hard state when the segment was created
//!   80  u64 number · u64 index · u64 term · u64 checksum        the snapshot the log starts after; zeros if none
//!  504  u64 checksum of bytes 0 to 504
//!  512  "imgcmark" · u64 sequence · u64 position · u64 running checksum · u64 checksum     mark, slot 0
//! 1024  the same                                                                           mark, slot 1
//! 2048  batches, each at a multiple of 8, with a header that never spans two sectors
//!
//! batch
//!    0  "btch" · u32 length of the whole batch · u64 number · u64 running checksum before it
//!   24  u32 mask · u32 records · u64 checksum of the body
//!   40  u64 checksum of sequence, position and the preceding 40 bytes: the running checksum after it
//!   48  body: records · zeros to a multiple of 8 · "endbatch"
//!
//! record
//!    u8 1 commands, 2 members · u32 length · u64 index · u64 term · data
//!    u8 3 · u64 term · u64 vote · u64 commit                    hard state
//!    u8 4 · u64 sequence                                        the log continues there; alone in the last batch
//!
//! snapshot
//!    0  "imgcsnap" · u32 version 1 · u32 0 · u64 number · u64 index · u64 term
//!   40  u64 length of members · u64 length of data · u64 checksum of members · u64 checksum of data
//!   72  u64 checksum of bytes 0 to 72
//!   80  members · data
//! ```
//!
//! **One append is one batch: one write and one sync.** The mark records the position up to which batches have been
//! acknowledged. It is written along with the next batch, into the older slot, and is synced on its own only when the
//! log is closed.
//!
//! **Torn or damaged.** A crash may lose any sectors of the last write, but no others. So everything from
//! the first unreadable batch on is discarded as never acknowledged if it comes after the mark, no later
//! batch follows, and at least one whole sector of it is as blank as before the write. Anything else is
//! damage, and the log is not opened. A flipped bit must never be mistaken for a lost sector: a body that would
//! have a sector with fewer than two non-zero bytes is therefore written under a mask (`batch.rs`). One
//! damaged mark makes no difference. If both are damaged, there is no way to tell what was acknowledged, and the log
//! is not opened; a crash cannot cause this.
//!
//! **Readable does not mean durable.** After a failed sync nothing more is written. The next time the log is opened,
//! everything after the mark is rewritten and synced and any torn batch is zeroed; only then are the contents
//! returned.
//!
//! **Files appear and disappear atomically.** A file is completed under another name, synced and renamed, and
//! then the folder is synced. The head of a segment names the snapshot and the oldest segment in use. Creating a
//! segment is therefore the step that commits a snapshot, or installs one in place of the whole log. The previous
//! segment then records that the log continues, so a missing segment is detected.

mod batch;
mod bytes;
mod disk;
mod error;
mod record;
mod recover;
mod segment;
#[cfg(test)]
mod simulated;
mod snapshot;
mod writer;

#[cfg(test)]
mod tests;

pub use disk::{Disk, DiskFile, FolderDisk};
pub use error::LogError;
#[cfg(test)]
pub use simulated::{DiskFault, SimulatedDisk};
pub use snapshot::{Draft, SnapshotName};
pub use writer::Log;

/// Maximum length of an entry, in bytes; even an imported profile of the largest design space is shorter.
pub const ENTRY_BYTES_MAX: usize = 64 << 20;
/// Length of an ordinary segment, in bytes. A batch that does not fit gets a segment as long as it needs.
pub const SEGMENT_BYTES: u64 = 8 << 20;

/// Format version of segments and snapshots.
const VERSION: u32 = 1;
/// A disk writes this many bytes completely or not at all.
const SECTOR_BYTES: u64 = 512;
/// Suffix of unfinished files.
pub(super) const UNFINISHED: &str = ".new";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Starts at 1 and has no gaps.
    pub index: u64,
    /// Term of the leader that created it.
    pub term: u64,
    pub kind: EntryKind,
    /// Opaque to the log.
    pub data: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EntryKind {
    /// Ledger commands.
    Commands,
    /// A membership change.
    Members,
}

/// What a peer must remember besides its entries.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HardState {
    /// The latest term that it has seen.
    pub term: u64,
    /// The peer that it voted for in that term; 0 for none.
    pub vote: u64,
    /// The highest index that it knows to be committed.
    pub commit: u64,
}

/// Everything up to an index, in one value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Snapshot {
    /// The last index that it covers.
    pub index: u64,
    /// Term of the entry at `index`.
    pub term: u64,
    /// The group's members at `index`; opaque to the log.
    pub members: Vec<u8>,
    /// Opaque to the log.
    pub data: Vec<u8>,
}

/// The contents of a log when it is opened.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Recovered {
    pub hard_state: HardState,
    pub snapshot: Option<Snapshot>,
    /// The entries after the snapshot, without gaps.
    pub entries: Vec<Entry>,
}
