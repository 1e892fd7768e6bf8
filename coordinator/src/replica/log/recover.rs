//! Reads the contents of a folder without changing anything.

use super::disk::{Disk, DiskFile};
use super::error::Fault;
use super::record::Record;
use super::segment::{BATCHES_AT, SEGMENT_BYTES_MAX, Segment};
use super::snapshot;
use super::{Entry, LogError, Recovered, UNFINISHED};
use crate::replica::roster;
use std::collections::BTreeSet;

/// This file shows that a log was created here, so that a log without any segments is not mistaken for a new one.
pub(super) const MADE: &str = "made";

pub(super) fn segment_name(sequence: u64) -> String {
    format!("segment-{sequence:020}")
}

/// What the open log remembers about a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Span {
    pub sequence: u64,
    /// Index of its last entry that is still in use; 0 if there is none.
    pub last: u64,
}

impl Span {
    /// For a segment without entries.
    pub fn new(sequence: u64) -> Span {
        Span { sequence, last: 0 }
    }
}

/// The contents of a folder.
pub(super) struct Found {
    pub recovered: Recovered,
    /// The segments in use, oldest first, without their records; empty if there is no log.
    pub segments: Vec<Segment>,
    pub spans: Vec<Span>,
    /// Files that are no longer in use, or never were.
    pub leftovers: Vec<String>,
    pub made: bool,
}

/// Reads the whole log.
pub(super) fn read_log<D: Disk>(disk: &D) -> Result<Found, LogError> {
    let mut names = Names::default();
    for name in disk.list().map_err(|error| LogError::of(disk.path(""), error))? {
        names.add(name);
    }
    let mut found = Found {
        recovered: Recovered::default(),
        segments: Vec::new(),
        spans: Vec::new(),
        leftovers: names.unfinished,
        made: names.made,
    };
    let Some(&last) = names.segments.last() else {
        if names.made || !names.snapshots.is_empty() {
            let what = "its segments are missing".into();
            return Err(LogError::Damaged {
                path: disk.path(""),
                what,
            });
        }
        return Ok(found);
    };
    let newest = read_segment(disk, last)?;
    let (first, snapshot) = (newest.head.first, newest.head.snapshot);
    for sequence in first..last {
        found.segments.push(read_segment(disk, sequence)?);
    }
    found.segments.push(newest);
    check_links(disk, &found.segments)?;
    replay(&mut found);
    found
        .recovered
        .entries
        .retain(|entry| entry.index > snapshot.index);
    let mut expected = (snapshot.index + 1..).zip(&found.recovered.entries);
    if let Some((missing, _)) = expected.find(|(index, entry)| entry.index != *index) {
        let path = disk.path(&segment_name(first));
        let what = format!("entry {missing} is missing; it should be in this segment or a later one");
        return Err(LogError::Damaged { path, what });
    }
    if snapshot.number != 0 {
        let name = snapshot::file_name(snapshot.number);
        let bytes = read_file(disk, &name, u64::MAX)?;
        let read = snapshot::read(bytes, &snapshot).map_err(|fault| fault.at(disk.path(&name)))?;
        found.recovered.snapshot = Some(read);
    }
    let old = names
        .segments
        .range(..first)
        .map(|sequence| segment_name(*sequence));
    let other = names
        .snapshots
        .iter()
        .filter(|number| **number != snapshot.number);
    found.leftovers.extend(old);
    found
        .leftovers
        .extend(other.map(|number| snapshot::file_name(*number)));
    Ok(found)
}

/// The files in a folder, grouped by kind.
#[derive(Default)]
struct Names {
    segments: BTreeSet<u64>,
    snapshots: BTreeSet<u64>,
    unfinished: Vec<String>,
    made: bool,
}

impl Names {
    fn add(&mut self, name: String) {
        if let Some(sequence) = number(&name, "segment-", segment_name) {
            self.segments.insert(sequence);
        } else if let Some(number) = number(&name, "snapshot-", snapshot::file_name) {
            self.snapshots.insert(number);
        } else if name == MADE {
            self.made = true;
        } else if name.ends_with(UNFINISHED) && is_own(&name) {
            self.unfinished.push(name);
        }
    }
}

fn number(name: &str, prefix: &str, of: fn(u64) -> String) -> Option<u64> {
    let number = name.strip_prefix(prefix)?.parse().ok()?;
    (of(number) == name).then_some(number)
}

/// Whether a coordinator writes a file with this name in the folder of its log.
pub(super) fn is_own(name: &str) -> bool {
    let name = name.strip_suffix(UNFINISHED).unwrap_or(name);
    [MADE, roster::FILE].contains(&name)
        || number(name, "segment-", segment_name).is_some()
        || number(name, "snapshot-", snapshot::file_name).is_some()
}

fn read_segment<D: Disk>(disk: &D, sequence: u64) -> Result<Segment, LogError> {
    let name = segment_name(sequence);
    let bytes = read_file(disk, &name, SEGMENT_BYTES_MAX)?;
    Segment::read(&bytes, sequence).map_err(|fault| fault.at(disk.path(&name)))
}

fn read_file<D: Disk>(disk: &D, name: &str, bytes_max: u64) -> Result<Vec<u8>, LogError> {
    let failed = |error: std::io::Error| match error.kind() {
        std::io::ErrorKind::NotFound => Fault::Damaged("it is missing".into()).at(disk.path(name)),
        _ => LogError::of(disk.path(name), error),
    };
    let file = disk.open(name, false).map_err(failed)?;
    let bytes = file.bytes().map_err(failed)?;
    if bytes > bytes_max {
        let what = format!("it has {bytes} bytes, but the maximum is {bytes_max}");
        return Err(Fault::Damaged(what).at(disk.path(name)));
    }
    let mut buffer = vec![0; bytes as usize];
    file.read_at(0, &mut buffer).map_err(failed)?;
    Ok(buffer)
}

/// Each segment must name the next one and end where that one begins; the last must not name any.
fn check_links<D: Disk>(disk: &D, segments: &[Segment]) -> Result<(), LogError> {
    let damaged = |sequence: u64, what: &str| {
        let path = disk.path(&segment_name(sequence));
        Err(LogError::Damaged {
            path,
            what: what.into(),
        })
    };
    for pair in segments.windows(2) {
        let [one, next] = pair else { continue };
        let follows = (next.head.number, next.head.before) == (one.end.number, one.end.before);
        // A crash after a segment is created, but before the previous one names it, leaves the new one empty.
        let unused = one.continued.is_none() && next.is_unused();
        if !follows || !(unused || one.continued == Some(next.head.sequence)) {
            return damaged(one.head.sequence, "it does not end where the next segment begins");
        }
    }
    match segments.last().and_then(|last| last.continued) {
        Some(missing) => damaged(
            missing,
            "it is missing, but the segment before it names it as the next one",
        ),
        None => Ok(()),
    }
}

/// Puts the entries in order. Removed segments may leave a gap before entries that are overwritten later, so gaps are
/// only checked for at the end.
fn replay(found: &mut Found) {
    let mut entries: Vec<Entry> = Vec::new();
    let spans = &mut found.spans;
    for segment in &mut found.segments {
        found.recovered.hard_state = segment.head.hard_state;
        spans.push(Span::new(segment.head.sequence));
        for record in std::mem::take(&mut segment.records) {
            match record {
                Record::Entry(entry) => {
                    put(&mut entries, spans, entry);
                }
                Record::HardState(state) => found.recovered.hard_state = state,
                Record::Continued(_) => {}
            }
        }
    }
    found.recovered.entries = entries;
}

fn put(entries: &mut Vec<Entry>, spans: &mut [Span], entry: Entry) {
    let last = entries.last().map_or(0, |last| last.index);
    note_entry(spans, entry.index, last);
    if entry.index <= last {
        entries.truncate(entries.partition_point(|kept| kept.index < entry.index));
    }
    entries.push(entry);
}

/// Records that an entry goes into the last segment and replaces all entries from its index up to `last`.
pub(super) fn note_entry(spans: &mut [Span], index: u64, last: u64) {
    if index <= last {
        for span in &mut *spans {
            span.last = span.last.min(index.saturating_sub(1));
        }
    }
    if let Some(current) = spans.last_mut() {
        current.last = index;
    }
}

/// Bytes of batches in the segments that were created since the newest snapshot was taken.
pub(super) fn bytes_since_snapshot(segments: &[Segment]) -> u64 {
    let number = segments.last().map_or(0, |last| last.head.snapshot.number);
    let since = segments
        .iter()
        .filter(|segment| segment.head.snapshot.number == number);
    since.map(|segment| segment.end.offset - BATCHES_AT).sum()
}

impl Found {
    /// Index of the last entry, or of the snapshot if there are no entries.
    pub fn last_index(&self) -> u64 {
        let snapshot = self
            .recovered
            .snapshot
            .as_ref()
            .map_or(0, |snapshot| snapshot.index);
        self.recovered
            .entries
            .last()
            .map_or(snapshot, |entry| entry.index)
    }
}
