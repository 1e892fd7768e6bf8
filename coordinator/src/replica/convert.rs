//! Converts entries between raft's representation and the on-disk one.

use super::log::{Entry, EntryKind};
use raft::eraftpb::{self, EntryType};

pub(super) fn entry_to_disk(entry: &eraftpb::Entry) -> Entry {
    Entry {
        index: entry.index,
        term: entry.term,
        kind: match entry.get_entry_type() {
            EntryType::EntryNormal => EntryKind::Commands,
            EntryType::EntryConfChange | EntryType::EntryConfChangeV2 => EntryKind::Members,
        },
        data: entry.data.to_vec(),
    }
}

pub(super) fn entry_from_disk(entry: Entry) -> eraftpb::Entry {
    let kind = match entry.kind {
        EntryKind::Commands => EntryType::EntryNormal,
        EntryKind::Members => EntryType::EntryConfChangeV2,
    };
    let mut back = eraftpb::Entry {
        index: entry.index,
        term: entry.term,
        data: entry.data.into(),
        ..eraftpb::Entry::default()
    };
    back.set_entry_type(kind);
    back
}
