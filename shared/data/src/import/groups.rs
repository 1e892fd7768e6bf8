//! Compresses and writes a row group while the next one is being decoded.

use super::record::{LeftOut, Record, Records};
use crate::Base;
use crate::dataset::CONTENT;
use crate::dataset::pixels::{self, Image};
use crate::sources::loaded::Remarks;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::format::Size;
use imgcalc_shared::task::Failure;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::{Scope, ScopedJoinHandle};

/// The images of one row group.
pub(super) struct Group {
    pub(super) images: Vec<Image>,
    pub(super) left_out: Vec<LeftOut>,
    pub(super) remarks: Remarks,
    pub(super) last: bool,
}

/// Where and how row groups are written.
#[derive(Clone, Copy)]
pub(super) struct Target<'a> {
    pub(super) base: &'a Base,
    pub(super) records: &'a Records,
    pub(super) size: Size,
    pub(super) channels: u16,
    /// Number of the first row group that is written.
    pub(super) first: u32,
}

/// The writer thread. It holds one row group; the next one waits in the thread that filled it.
pub(super) struct GroupWriter<'scope> {
    groups: SyncSender<Group>,
    thread: ScopedJoinHandle<'scope, Result<Vec<ObjectRef>, Failure>>,
}

impl<'scope> GroupWriter<'scope> {
    pub(super) fn start(scope: &'scope Scope<'scope, '_>, target: Target<'scope>) -> Self {
        let (groups, received) = sync_channel(0);
        GroupWriter {
            groups,
            thread: scope.spawn(move || write_all(target, received)),
        }
    }

    /// Passes on a row group as soon as the previous one has been written. Returns false if writing failed;
    /// [`GroupWriter::end`] returns the error.
    pub(super) fn put(&self, group: Group) -> bool {
        self.groups.send(group).is_ok()
    }

    /// Waits until everything has been written. Returns the objects in order.
    pub(super) fn end(self) -> Result<Vec<ObjectRef>, Failure> {
        drop(self.groups);
        match self.thread.join() {
            Ok(written) => written,
            Err(panic) => std::panic::resume_unwind(panic),
        }
    }
}

fn write_all(target: Target<'_>, groups: Receiver<Group>) -> Result<Vec<ObjectRef>, Failure> {
    let mut written = Vec::new();
    for group in groups {
        let packed = pixels::write(target.size, target.channels, &group.images);
        drop(group.images);
        let object = target.base.put_content(CONTENT, packed)?;
        let record = Record {
            object: object.clone(),
            last: group.last,
            left_out: group.left_out,
            remarks: group.remarks,
        };
        let number = target.first + written.len() as u32;
        target.records.put(target.base, number, &record)?;
        written.push(object);
    }
    Ok(written)
}
