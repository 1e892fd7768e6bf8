//! Goes through the members of a tar file to the end of the file. Zeros end an archive, but `cat` may have joined several.
//!
//! ```text
//! header data … header data  zeros  header data …  zeros
//! └──────── an archive ──────────┘  └── another ───────┘
//! ```

use crate::sources::blob::Reader;
use crate::sources::containers::Room;
use anyhow::Context;
use std::cell::Cell;
use std::collections::VecDeque;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::ControlFlow;
use tar::{Archive, Entry, Header};

/// Maximum size of the headers of a member, with its name. The library reads them into memory.
const HEADERS_BYTES_MAX: u64 = 1 << 20;

const BLOCK_BYTES: u64 = 512;
/// Writers pad an archive to whole records. Those have one of these sizes, or a power of two up to [`RECORD_BYTES_MAX`].
const RECORD_BYTES: [u64; 2] = [20 * BLOCK_BYTES, 126 * BLOCK_BYTES];
const RECORD_BYTES_MAX: u64 = 1 << 20;

const CUT: &str = "it is truncated, so some of its images may be missing";
const UNFINISHED: &str = "it ends in many zeros, like an unfinished download, so images may be missing";

pub(in crate::sources::containers) enum Input<'a> {
    /// What is not read of a member is skipped.
    InPlace(Reader),
    Stream(&'a mut dyn Read),
}

/// Gets each entry, and the offset of its archive in the file. What it leaves unread in a stream counts as headers.
type Visitor<'a> =
    dyn FnMut(&mut Entry<'_, ArchiveReader<'_, '_>>, u64) -> anyhow::Result<ControlFlow<()>> + 'a;

/// Returns why members may be missing, unless the whole file is accounted for or `visit` has stopped the walk.
pub(super) fn entries(
    mut input: Input<'_>,
    room: Room<'_>,
    visit: &mut Visitor<'_>,
) -> anyhow::Result<Option<String>> {
    let is_stream = matches!(input, Input::Stream(_));
    let left = &Cell::new(0);
    let mut start = 0;
    let mut header = Vec::new();
    let mut hole = None;
    loop {
        let mut archive = Archive::new(ArchiveReader {
            input: &mut input,
            ahead: header.into(),
            position: 0,
            has_ended: false,
            left,
        });
        let mut entries = if is_stream {
            archive.entries()?
        } else {
            archive.entries_with_seek()?
        };
        loop {
            left.set(HEADERS_BYTES_MAX);
            let entry = entries
                .next()
                .transpose()
                .context("it is damaged or truncated, or is no tar file")?;
            room.unpack(HEADERS_BYTES_MAX - left.replace(u64::MAX))?;
            let Some(mut entry) = entry else { break };
            if visit(&mut entry, start)?.is_break() {
                return Ok(hole);
            }
        }
        let mut reader = archive.into_inner();
        if reader.has_ended {
            return Ok(Some(CUT.into()));
        }
        // The library has read one block of zeros.
        let members_end = reader.position - BLOCK_BYTES;
        header = reader.skip_zeros(room)?;
        let length = reader.position - header.len() as u64;
        let zeros = length - members_end;
        if header.is_empty() {
            // A download cannot have left zeros in a compressed stream, so any size of record is believed there.
            let record = if is_stream {
                RECORD_BYTES_MAX
            } else {
                RECORD_BYTES[0]
            };
            let is_whole = zeros <= record.max(record_bytes(length)) + BLOCK_BYTES;
            return Ok(hole.or((!is_whole).then(|| UNFINISHED.into())));
        }
        if !is_header(&header) {
            return Ok(Some(format!(
                "data that is no member follows at byte {}, so images may be missing; `tar --ignore-zeros` unpacks what is left",
                start + length
            )));
        }
        if zeros > record_bytes(length) + BLOCK_BYTES {
            hole.get_or_insert(format!(
                "it has {zeros} zeros from byte {} on, like an unfinished download, so images may be missing",
                start + members_end
            ));
        }
        start += length;
    }
}

/// The largest records of which an archive of this length may consist.
fn record_bytes(length: u64) -> u64 {
    let power_of_two = 1 << length.trailing_zeros().min(RECORD_BYTES_MAX.ilog2());
    let usual = RECORD_BYTES
        .into_iter()
        .filter(|&size| length.is_multiple_of(size));
    usual.fold(power_of_two, u64::max)
}

fn is_header(block: &[u8]) -> bool {
    if block.len() as u64 != BLOCK_BYTES {
        return false;
    }
    let stated = Header::from_byte_slice(block);
    let mut computed = stated.clone();
    computed.set_cksum();
    super::has_magic(block) || stated.cksum().ok() == computed.cksum().ok()
}

/// The file from the start of one archive on.
pub(super) struct ArchiveReader<'a, 'b> {
    input: &'a mut Input<'b>,
    /// The first header, if the search for it has read it.
    ahead: VecDeque<u8>,
    /// Counted from the start of the archive.
    position: u64,
    has_ended: bool,
    /// Reading more than this many bytes fails.
    left: &'a Cell<u64>,
}

impl ArchiveReader<'_, '_> {
    /// Returns the next block that has other bytes. It is empty at the end of the file, where a stream's checksum is verified.
    fn skip_zeros(&mut self, room: Room<'_>) -> anyhow::Result<Vec<u8>> {
        let mut block = Vec::new();
        loop {
            block.clear();
            self.take(BLOCK_BYTES)
                .read_to_end(&mut block)
                .context("it is damaged or truncated")?;
            if block.is_empty() || block.iter().any(|&byte| byte != 0) {
                return Ok(block);
            }
            room.unpack(BLOCK_BYTES)?;
        }
    }
}

impl Read for ArchiveReader<'_, '_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = match self.input {
            _ if !self.ahead.is_empty() => self.ahead.read(buffer)?,
            Input::InPlace(reader) => reader.read(buffer)?,
            Input::Stream(stream) => stream.read(buffer)?,
        };
        self.position += count as u64;
        self.has_ended |= count == 0 && !buffer.is_empty();
        let left = self.left.get().checked_sub(count as u64);
        self.left
            .set(left.ok_or_else(|| io::Error::other("the headers of a member take more than 1 MiB"))?);
        Ok(count)
    }
}

/// The library only skips forward, from a member's data to the next header.
impl Seek for ArchiveReader<'_, '_> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        match (to, &mut self.input) {
            (SeekFrom::Current(0), _) => {}
            (SeekFrom::Current(step @ 1..), Input::InPlace(reader)) if self.ahead.is_empty() => {
                reader.seek(to)?;
                self.position += step as u64;
            }
            _ => return Err(io::ErrorKind::Unsupported.into()),
        }
        Ok(self.position)
    }
}
