//! The log of one peer: opens it, appends entries, keeps and installs snapshots.

use super::batch::{self, HEADER_BYTES, Position};
use super::disk::{Disk, DiskFile};
use super::record::{self, CONTINUED_BYTES, ENTRY_HEAD_BYTES, HARD_STATE_BYTES};
use super::recover::{self, Found, MADE, Span, segment_name};
use super::segment::{BATCHES_AT, Head, Mark};
use super::snapshot::{self, Draft, SnapshotName};
use super::{ENTRY_BYTES_MAX, Entry, HardState, LogError, Recovered, SECTOR_BYTES, Snapshot, UNFINISHED};
use std::io;

/// Maximum number of bytes of entries in one batch; a longer append is split. One entry always fits.
const BATCH_BYTES_MAX: usize = ENTRY_BYTES_MAX + ENTRY_HEAD_BYTES;

/// The durable log of one peer. Drop it to close it.
pub struct Log<D: Disk> {
    disk: D,
    /// The current segment.
    file: D::File,
    head: Head,
    /// The position of the next batch.
    end: Position,
    /// The most recently written mark. The next one goes into `slot`.
    mark: Mark,
    slot: usize,
    /// The segments in use, oldest first.
    spans: Vec<Span>,
    last_index: u64,
    hard_state: HardState,
    bytes_since_snapshot: u64,
    /// New snapshot files get higher numbers than this. Two may be written at the same time.
    snapshots: u64,
    buffer: Vec<u8>,
    failed: bool,
    _lock: D::Lock,
}

impl<D: Disk> Log<D> {
    /// Opens the log, or creates it if there is none. Also returns its contents.
    pub fn open(disk: D) -> Result<(Log<D>, Recovered), LogError> {
        let lock = lock(&disk, true)?;
        let found = recover::read_log(&disk)?;
        // Data left by a crashed or failed process may be visible without having reached the disk.
        settle(&disk, &found).map_err(|error| LogError::of(disk.path(""), error))?;
        let head = found
            .segments
            .last()
            .map_or_else(|| first_head(&disk), |segment| Ok(segment.head))?;
        if !found.made {
            make_durable(&disk, MADE).map_err(|error| LogError::of(disk.path(MADE), error))?;
        }
        let name = segment_name(head.sequence);
        let file = disk
            .open(&name, true)
            .map_err(|error| LogError::of(disk.path(&name), error))?;
        let newest = found.segments.last();
        let log = Log {
            file,
            end: newest.map_or(head.position(), |segment| segment.end),
            mark: newest.map_or(Mark::of(head.position()), |segment| segment.mark),
            slot: newest.map_or(1, |segment| 1 - segment.slot),
            last_index: found.last_index(),
            hard_state: found.recovered.hard_state,
            bytes_since_snapshot: recover::bytes_since_snapshot(&found.segments),
            snapshots: head.sequence.max(head.snapshot.number),
            spans: match found.spans {
                spans if spans.is_empty() => vec![Span::new(head.sequence)],
                spans => spans,
            },
            head,
            buffer: Vec::new(),
            failed: false,
            _lock: lock,
            disk,
        };
        Ok((log, found.recovered))
    }

    /// Reads the contents of a log without changing anything. The result is empty if there is no log. It is not
    /// necessarily durable: data left by a failed process may be visible without having reached the disk.
    pub fn read(disk: &D) -> Result<Recovered, LogError> {
        let _lock = lock(disk, false)?;
        Ok(recover::read_log(disk)?.recovered)
    }

    /// Appends entries, and returns once they are durable. An entry whose index already exists replaces
    /// the old entry and all later ones. After a crash, an append is either complete or absent; one longer than
    /// [`ENTRY_BYTES_MAX`] may be incomplete.
    pub fn append(&mut self, entries: &[Entry], hard_state: Option<&HardState>) -> Result<(), LogError> {
        self.check_entries(entries)?;
        if entries.is_empty() && hard_state.is_none() {
            return Ok(());
        }
        self.attempt(|log| {
            let mut rest = entries;
            loop {
                let (now, later) = rest.split_at(count_fitting(rest));
                // The hard state comes last because it may refer to the last entry.
                log.write(now, hard_state.filter(|_| later.is_empty()))?;
                if later.is_empty() {
                    return Ok(());
                }
                rest = later;
            }
        })
    }

    /// Begins a snapshot. The log remains usable while the snapshot is being written.
    pub fn draft_snapshot(&mut self) -> Draft<D> {
        self.snapshots += 1;
        Draft {
            disk: self.disk.clone(),
            number: self.snapshots,
        }
    }

    /// Durably commits a written snapshot of entries in the log. Then removes the previous snapshot and the segments
    /// that hold no entries beyond the new one.
    pub fn keep_snapshot(&mut self, written: SnapshotName) -> Result<(), LogError> {
        self.check_index(written.index, self.head.snapshot.index, self.last_index)?;
        self.attempt(|log| {
            let after = log.spans.iter().find(|span| span.last > written.index);
            let first = after.map_or(log.head.sequence + 1, |span| span.sequence);
            log.start_segment(first, written, 0)
        })
    }

    /// Removes a written snapshot instead of keeping it.
    pub fn drop_snapshot(&mut self, written: SnapshotName) -> Result<(), LogError> {
        self.attempt(|log| log.remove(&snapshot::file_name(written.number)))
    }

    /// Atomically replaces the whole log with the leader's snapshot.
    pub fn install_snapshot(&mut self, snapshot: &Snapshot, hard_state: &HardState) -> Result<(), LogError> {
        self.check_index(snapshot.index, self.head.snapshot.index, u64::MAX - 1)?;
        self.attempt(|log| {
            let written = log.draft_snapshot().write(snapshot)?;
            log.hard_state = *hard_state;
            log.last_index = snapshot.index;
            log.start_segment(log.head.sequence + 1, written, 0)
        })
    }

    /// Bytes appended since the last snapshot was kept or installed. A new snapshot would free about this much.
    pub fn bytes_since_snapshot(&self) -> u64 {
        self.bytes_since_snapshot
    }

    fn check_entries(&self, entries: &[Entry]) -> Result<(), LogError> {
        let mut last = self.last_index;
        for entry in entries {
            if entry.data.len() > ENTRY_BYTES_MAX {
                return Err(LogError::TooLong {
                    bytes: entry.data.len(),
                });
            }
            self.check_index(entry.index, self.head.snapshot.index + 1, last + 1)?;
            last = entry.index;
        }
        Ok(())
    }

    fn check_index(&self, index: u64, lowest: u64, highest: u64) -> Result<(), LogError> {
        if (lowest..=highest).contains(&index) && index < u64::MAX {
            return Ok(());
        }
        Err(LogError::OutOfPlace {
            path: self.disk.path(""),
            index,
            lowest,
            highest,
        })
    }

    /// Does the work unless an earlier operation failed. A failed sync is never retried, because the retry may
    /// succeed even though data was lost.
    fn attempt(&mut self, work: impl FnOnce(&mut Log<D>) -> Result<(), LogError>) -> Result<(), LogError> {
        if self.failed {
            return Err(LogError::Failed {
                path: self.disk.path(""),
            });
        }
        let done = work(self);
        self.failed = done.is_err();
        done
    }

    fn write(&mut self, entries: &[Entry], hard_state: Option<&HardState>) -> Result<(), LogError> {
        let entry_bytes: usize = entries
            .iter()
            .map(|entry| ENTRY_HEAD_BYTES + entry.data.len())
            .sum();
        let room = batch::bytes(entry_bytes + hard_state.map_or(0, |_| HARD_STATE_BYTES));
        if self.end.fitted().offset + room + reserve() > self.head.bytes {
            self.start_segment(self.head.first, self.head.snapshot, room)?;
        }
        let after = self.write_batch(|body| {
            entries.iter().for_each(|entry| record::put_entry(body, entry));
            hard_state
                .iter()
                .for_each(|state| record::put_hard_state(body, state));
            entries.len() as u32 + u32::from(hard_state.is_some())
        })?;
        self.bytes_since_snapshot += after.offset - self.end.offset;
        self.end = after;
        for entry in entries {
            recover::note_entry(&mut self.spans, entry.index, self.last_index);
            self.last_index = entry.index;
        }
        self.hard_state = hard_state.copied().unwrap_or(self.hard_state);
        Ok(())
    }

    /// Writes a batch at the end, along with a mark recording that all earlier batches were acknowledged, and syncs both.
    fn write_batch(&mut self, records: impl FnOnce(&mut Vec<u8>) -> u32) -> Result<Position, LogError> {
        let position = self.end.fitted();
        let after = batch::write(&mut self.buffer, position, records);
        let written = self
            .write_mark()
            .and_then(|()| self.file.write_at(position.offset, &self.buffer))
            .and_then(|()| self.file.sync());
        match written {
            Ok(()) => Ok(after),
            Err(error) => Err(LogError::of(
                self.disk.path(&segment_name(self.head.sequence)),
                error,
            )),
        }
    }

    /// Writes a mark recording that everything up to the end was acknowledged. The next sync makes it durable.
    fn write_mark(&mut self) -> io::Result<()> {
        let mark = Mark::of(self.end);
        if mark == self.mark {
            return Ok(());
        }
        let (at, bytes) = mark.write(self.slot);
        self.file.write_at(at, &bytes)?;
        self.mark = mark;
        self.slot = 1 - self.slot;
        Ok(())
    }

    /// Continues in a new segment with room for a batch of `room` bytes. Then removes files that are no
    /// longer in use.
    fn start_segment(&mut self, first: u64, snapshot: SnapshotName, room: u64) -> Result<(), LogError> {
        let old = self.head;
        let head = Head {
            sequence: old.sequence + 1,
            bytes: segment_bytes(&self.disk, room),
            first,
            number: self.end.number,
            before: self.end.before,
            hard_state: self.hard_state,
            snapshot,
        };
        let file = make_segment(&self.disk, &head)?;
        if first <= old.sequence {
            self.write_batch(|body| {
                record::put_continued(body, head.sequence);
                1
            })?;
        }
        self.file = file;
        self.head = head;
        self.end = head.position();
        (self.mark, self.slot) = (Mark::of(self.end), 1);
        let gone: Vec<Span> = self.spans.extract_if(.., |span| span.sequence < first).collect();
        self.spans.push(Span::new(head.sequence));
        let old_segments = gone.iter().map(|span| segment_name(span.sequence));
        let mut leftovers: Vec<String> = old_segments.collect();
        if snapshot != old.snapshot {
            self.bytes_since_snapshot = 0;
            leftovers.extend((old.snapshot.number != 0).then(|| snapshot::file_name(old.snapshot.number)));
        }
        leftovers.iter().try_for_each(|name| self.remove(name))
    }

    fn remove(&self, name: &str) -> Result<(), LogError> {
        let removed = self.disk.remove(name);
        removed.map_err(|error| LogError::of(self.disk.path(name), error))
    }
}

impl<D: Disk> Drop for Log<D> {
    /// Marks everything as acknowledged. A failure here loses nothing: the batches after
    /// the mark are durable as well.
    fn drop(&mut self) {
        if !self.failed && self.mark != Mark::of(self.end) {
            let _ = self.write_mark().and_then(|()| self.file.sync());
        }
    }
}

fn lock<D: Disk>(disk: &D, exclusive: bool) -> Result<D::Lock, LogError> {
    let path = || disk.path("");
    let lock = disk
        .lock(exclusive)
        .map_err(|error| LogError::of(path(), error))?;
    lock.ok_or_else(|| LogError::Busy { path: path() })
}

/// Makes the recovered data durable, and removes files that are no longer in use.
fn settle<D: Disk>(disk: &D, found: &Found) -> io::Result<()> {
    disk.sync()?;
    for (segment, next) in found
        .segments
        .iter()
        .zip(found.segments.iter().skip(1).map(Some).chain([None]))
    {
        // If the next segment has a batch, this one had already reached the disk in full.
        if segment.tail.is_empty() && next.is_none() || next.is_some_and(|next| !next.is_unused()) {
            continue;
        }
        let unended = next.filter(|_| segment.continued.is_none());
        // After a failed sync, the kernel may show bytes that never reached the disk. Rewrite them so that the next
        // sync includes them.
        let mut file = disk.open(&segment_name(segment.head.sequence), true)?;
        file.write_at(segment.mark.offset, &segment.tail)?;
        file.sync()?;
        if let Some(next) = unended {
            let mut buffer = Vec::new();
            let position = segment.end.fitted();
            batch::write(&mut buffer, position, |body| {
                record::put_continued(body, next.head.sequence);
                1
            });
            file.write_at(position.offset, &buffer)?;
            file.sync()?;
        }
    }
    found.leftovers.iter().try_for_each(|name| disk.remove(name))
}

/// Creates the first segment of a new log.
fn first_head<D: Disk>(disk: &D) -> Result<Head, LogError> {
    let head = Head {
        sequence: 1,
        bytes: segment_bytes(disk, 0),
        first: 1,
        number: 1,
        before: 0,
        hard_state: HardState::default(),
        snapshot: SnapshotName::default(),
    };
    make_segment(disk, &head).map(|_| head)
}

/// Durably creates an empty segment. If its name is visible, its contents are complete.
fn make_segment<D: Disk>(disk: &D, head: &Head) -> Result<D::File, LogError> {
    let name = segment_name(head.sequence);
    let new = format!("{name}{UNFINISHED}");
    let make = || {
        let mut file = disk.create(&new, head.bytes)?;
        file.write_at(0, &head.write())?;
        file.sync()?;
        disk.rename(&new, &name)?;
        disk.sync()?;
        Ok(file)
    };
    make().map_err(|error| LogError::of(disk.path(&name), error))
}

fn make_durable<D: Disk>(disk: &D, name: &str) -> io::Result<()> {
    disk.create(name, 0)?;
    disk.sync()
}

/// Length of a new segment with room for a batch of `room` bytes.
fn segment_bytes<D: Disk>(disk: &D, room: u64) -> u64 {
    let needed = BATCHES_AT + room + reserve();
    disk.segment_bytes().max(needed).next_multiple_of(SECTOR_BYTES)
}

/// Bytes that a segment keeps free for the batch that names the next segment.
fn reserve() -> u64 {
    HEADER_BYTES + batch::bytes(CONTINUED_BYTES)
}

/// Number of entries for the next batch: at least one, if there are any.
fn count_fitting(entries: &[Entry]) -> usize {
    let mut bytes = 0;
    let fitting = entries.iter().take_while(|entry| {
        bytes += ENTRY_HEAD_BYTES + entry.data.len();
        bytes <= BATCH_BYTES_MAX
    });
    fitting.count()
}
