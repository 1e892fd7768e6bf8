//! A snapshot file. [`super`] shows the format.

use super::bytes::{check_sealed, checksum, put_u32, put_u64, seal, u64_at};
use super::disk::{Disk, DiskFile};
use super::error::{Fault, damaged};
use super::{LogError, Snapshot, UNFINISHED, VERSION};

const MAGIC: [u8; 8] = *b"imgcsnap";
const HEAD_BYTES: usize = 80;

/// Identifies the snapshot after which a log starts; the file must match it. All zeros if there is none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SnapshotName {
    /// The number in the file name.
    pub(super) number: u64,
    pub(super) index: u64,
    pub(super) term: u64,
    /// Checksum of its head, which covers the checksums of the rest.
    pub(super) sum: u64,
}

/// A snapshot that has not been written yet.
pub struct Draft<D> {
    pub(super) disk: D,
    pub(super) number: u64,
}

pub(super) fn file_name(number: u64) -> String {
    format!("snapshot-{number:020}")
}

impl<D: Disk> Draft<D> {
    /// Writes the snapshot durably, even while the log is in use. It has no effect until a segment names it.
    pub fn write(self, snapshot: &Snapshot) -> Result<SnapshotName, LogError> {
        let Draft { disk, number } = self;
        let mut head = vec![0; HEAD_BYTES];
        head[..8].copy_from_slice(&MAGIC);
        put_u32(&mut head, 8, VERSION);
        let numbers = [
            number,
            snapshot.index,
            snapshot.term,
            snapshot.members.len() as u64,
            snapshot.data.len() as u64,
            checksum(&snapshot.members),
            checksum(&snapshot.data),
        ];
        for (number, at) in numbers.into_iter().zip((16..).step_by(8)) {
            put_u64(&mut head, at, number);
        }
        seal(&mut head);
        let name = file_name(number);
        let new = format!("{name}{UNFINISHED}");
        let parts = [&head, &snapshot.members, &snapshot.data];
        let write = || {
            let mut file = disk.create(&new, 0)?;
            let mut at = 0;
            for part in parts {
                file.write_at(at, part)?;
                at += part.len() as u64;
            }
            file.sync()?;
            disk.rename(&new, &name)?;
            // This must be durable before any segment names the snapshot.
            disk.sync()
        };
        write().map_err(|error| LogError::of(disk.path(&name), error))?;
        Ok(SnapshotName {
            number,
            index: snapshot.index,
            term: snapshot.term,
            sum: u64_at(&head, HEAD_BYTES - 8),
        })
    }
}

/// Reads the bytes of a snapshot file and checks that it is the named one.
pub(super) fn read(mut file: Vec<u8>, name: &SnapshotName) -> Result<Snapshot, Fault> {
    let Some((head, body)) = file.split_first_chunk::<HEAD_BYTES>() else {
        return damaged(format!("it is truncated at byte {}", file.len()));
    };
    check_sealed(head, MAGIC)?;
    let number = |at: usize| u64_at(head, 16 + 8 * at);
    if u64_at(head, HEAD_BYTES - 8) != name.sum || (number(1), number(2)) != (name.index, name.term) {
        return damaged("it is not the snapshot the log starts after");
    }
    let (members_bytes, data_bytes) = (number(3), number(4));
    if members_bytes.checked_add(data_bytes) != Some(body.len() as u64) {
        return damaged(format!(
            "it has {} bytes after its head instead of {members_bytes} + {data_bytes}",
            body.len()
        ));
    }
    let (members, data) = body.split_at(members_bytes as usize);
    for (part, sum, what) in [(members, number(5), "members"), (data, number(6), "data")] {
        if checksum(part) != sum {
            return damaged(format!("its {what} do not match their checksum"));
        }
    }
    let members = members.to_vec();
    file.drain(..HEAD_BYTES + members.len());
    Ok(Snapshot {
        index: name.index,
        term: name.term,
        members,
        data: file,
    })
}
