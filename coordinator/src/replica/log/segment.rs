//! A segment file: its head, its two marks, and its batches. [`super`] shows the format.

use super::batch::{self, HEADER_BYTES, Position, Seen};
use super::bytes::{check_sealed, checksum, put_u32, put_u64, seal, u64_at};
use super::error::{Fault, damaged};
use super::record::Record;
use super::snapshot::SnapshotName;
use super::{ENTRY_BYTES_MAX, HardState, SECTOR_BYTES, VERSION};

const MAGIC: [u8; 8] = *b"imgc-log";
const MARK_MAGIC: [u8; 8] = *b"imgcmark";

/// Position of the first batch in a segment, in bytes.
pub(super) const BATCHES_AT: u64 = 4 * SECTOR_BYTES;
/// Maximum length of a segment file, in bytes: enough for the longest batch plus overhead.
pub(super) const SEGMENT_BYTES_MAX: u64 = ENTRY_BYTES_MAX as u64 + (1 << 20);

/// The first sector of a segment. It allows the segment to be read without the preceding ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Head {
    /// Starts at 1 and has no gaps.
    pub sequence: u64,
    /// Length of the file.
    pub bytes: u64,
    /// The oldest segment in use when this one was created.
    pub first: u64,
    /// Number of its first batch.
    pub number: u64,
    /// Running checksum before its first batch.
    pub before: u64,
    /// The hard state when the segment was created.
    pub hard_state: HardState,
    /// The snapshot after which the log starts.
    pub snapshot: SnapshotName,
}

impl Head {
    /// Encodes the first three sectors: the head and both marks.
    pub fn write(&self) -> Vec<u8> {
        let mut bytes = vec![0; 3 * SECTOR_BYTES as usize];
        bytes[..8].copy_from_slice(&MAGIC);
        put_u32(&mut bytes, 8, VERSION);
        let numbers = [
            self.sequence,
            self.bytes,
            self.first,
            self.number,
            self.before,
            self.hard_state.term,
            self.hard_state.vote,
            self.hard_state.commit,
            self.snapshot.number,
            self.snapshot.index,
            self.snapshot.term,
            self.snapshot.sum,
        ];
        for (number, at) in numbers.into_iter().zip((16..).step_by(8)) {
            put_u64(&mut bytes, at, number);
        }
        seal(&mut bytes[..SECTOR_BYTES as usize]);
        for slot in 0..2 {
            let (at, mark) = Mark::of(self.position()).write(slot);
            bytes[at as usize..at as usize + mark.len()].copy_from_slice(&mark);
        }
        bytes
    }

    /// Reads the head of a segment file and validates it, including the file length that it records.
    fn read(file: &[u8], sequence: u64) -> Result<Head, Fault> {
        let Some(sector) = file.get(..BATCHES_AT as usize) else {
            return damaged(format!("it is truncated at byte {}", file.len()));
        };
        let sector = &sector[..SECTOR_BYTES as usize];
        check_sealed(sector, MAGIC)?;
        let number = |at: usize| u64_at(sector, 16 + 8 * at);
        let head = Head {
            sequence: number(0),
            bytes: number(1),
            first: number(2),
            number: number(3),
            before: number(4),
            hard_state: HardState {
                term: number(5),
                vote: number(6),
                commit: number(7),
            },
            snapshot: SnapshotName {
                number: number(8),
                index: number(9),
                term: number(10),
                sum: number(11),
            },
        };
        if head.sequence != sequence || head.first > sequence || head.first == 0 {
            return damaged(format!(
                "its head belongs to segment {} in a log that starts with segment {}",
                head.sequence, head.first
            ));
        }
        if head.bytes != file.len() as u64 {
            return damaged(format!("it has {} bytes instead of {}", file.len(), head.bytes));
        }
        Ok(head)
    }

    /// The position of its first batch.
    pub fn position(&self) -> Position {
        Position {
            sequence: self.sequence,
            offset: BATCHES_AT,
            number: self.number,
            before: self.before,
        }
    }
}

/// A position up to which a segment was acknowledged; there may be acknowledged batches after it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Mark {
    pub offset: u64,
    pub before: u64,
    sequence: u64,
}

impl Mark {
    /// Marks everything before a position as acknowledged.
    pub fn of(position: Position) -> Mark {
        Mark {
            offset: position.offset,
            before: position.before,
            sequence: position.sequence,
        }
    }

    /// The file offset of the given slot, and the encoded mark.
    pub fn write(&self, slot: usize) -> (u64, [u8; 40]) {
        let mut bytes = [0; 40];
        bytes[..8].copy_from_slice(&MARK_MAGIC);
        put_u64(&mut bytes, 8, self.sequence);
        put_u64(&mut bytes, 16, self.offset);
        put_u64(&mut bytes, 24, self.before);
        seal(&mut bytes);
        (SECTOR_BYTES * (1 + slot as u64), bytes)
    }

    fn read(segment: &[u8], slot: usize, sequence: u64) -> Option<Mark> {
        let bytes = &segment[SECTOR_BYTES as usize * (1 + slot)..][..40];
        let intact = bytes.starts_with(&MARK_MAGIC)
            && checksum(&bytes[..32]) == u64_at(bytes, 32)
            && u64_at(bytes, 8) == sequence;
        intact.then(|| Mark {
            offset: u64_at(bytes, 16),
            before: u64_at(bytes, 24),
            sequence,
        })
    }
}

/// A segment that has been read and checked.
#[derive(Debug)]
pub(super) struct Segment {
    pub head: Head,
    pub records: Vec<Record>,
    /// The position of the next batch. A batch that names the next segment is not counted.
    pub end: Position,
    /// The segment in which the log continues.
    pub continued: Option<u64>,
    /// Slot of the newer mark.
    pub slot: usize,
    pub mark: Mark,
    /// The bytes from the mark onwards, with zeros in place of a torn batch.
    pub tail: Vec<u8>,
}

impl Segment {
    /// Reads the bytes of a segment file.
    pub fn read(file: &[u8], sequence: u64) -> Result<Segment, Fault> {
        let head = Head::read(file, sequence)?;
        let (slot, mark) = newer_mark(file, sequence)?;
        let mut segment = Segment {
            end: head.position(),
            records: Vec::new(),
            continued: None,
            slot,
            mark,
            tail: Vec::new(),
            head,
        };
        let mut intact_to = BATCHES_AT;
        let mut marked = segment.reaches_mark()?;
        while segment.continued.is_none() {
            let position = segment.end.fitted();
            if position.offset + HEADER_BYTES > head.bytes {
                break;
            }
            let Seen::Batch(records, after) = batch::read(file, position)? else {
                break;
            };
            intact_to = after.offset;
            match records.as_slice() {
                [Record::Continued(next)] => segment.continued = Some(*next),
                _ => {
                    segment.records.extend(records);
                    segment.end = after;
                    marked |= segment.reaches_mark()?;
                }
            }
        }
        if !marked {
            return damaged(format!(
                "its batches end at byte {intact_to}, but they were acknowledged up to byte {}",
                mark.offset
            ));
        }
        if segment.continued.is_none()
            && let Some(later) = batch::find_later(file, sequence, intact_to, segment.end.number)
        {
            return damaged(format!(
                "the batch at byte {intact_to} is missing, but there is a later one at byte {later}"
            ));
        }
        let written = batch::written_bytes(file);
        segment.tail = file[mark.offset as usize..intact_to as usize].to_vec();
        segment.tail.resize(
            written
                .saturating_sub(mark.offset as usize)
                .max(segment.tail.len()),
            0,
        );
        Ok(segment)
    }

    /// Whether it has no batch yet.
    pub fn is_unused(&self) -> bool {
        self.end == self.head.position()
    }

    /// Whether the batches read so far end at the mark. If they do, they must be the acknowledged ones.
    fn reaches_mark(&self) -> Result<bool, Fault> {
        if self.end.offset != self.mark.offset {
            return Ok(false);
        }
        if self.end.before != self.mark.before {
            return damaged(format!(
                "the data before byte {} is not what was acknowledged",
                self.mark.offset
            ));
        }
        Ok(true)
    }
}

/// The newer of the intact marks. A crash cannot damage a mark, because each fits in one sector. If both are damaged,
/// there is no way to tell what was acknowledged.
fn newer_mark(file: &[u8], sequence: u64) -> Result<(usize, Mark), Fault> {
    let marks = (0..2).filter_map(|slot| Some((slot, Mark::read(file, slot, sequence)?)));
    match marks.max_by_key(|(slot, mark)| (mark.offset, usize::MAX - slot)) {
        Some(newest) => Ok(newest),
        None => damaged("both of its marks, which record how much was acknowledged, have a bad checksum"),
    }
}
