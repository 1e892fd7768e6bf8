//! Lists and streams tar files, which include WebDataset's shards.

use super::stream::ArchiveFile;
use super::{LINK, Member, Opener, Room, SMALL_BYTES_MAX, TEXT_BYTES_MAX, TRUNCATED, shards};
use crate::files::image_file;
use crate::sources::blob::{Blob, Place};
use crate::sources::names::ends_in;
use anyhow::{Context, ensure};
use std::cell::Cell;
use std::io::{self, Read, Seek, SeekFrom};
use std::sync::Arc;
use tar::{Archive, Entries, Entry};

/// Maximum size of the headers of a member, with its name. The library reads them into memory.
const HEADERS_BYTES_MAX: u64 = 1 << 20;

const BLOCK_BYTES: u64 = 512;
/// The usual size of a record, and the largest that is expected.
const RECORD_BYTES: [u64; 2] = [20 * BLOCK_BYTES, 1 << 20];

/// The oldest format has no magic.
pub(super) fn has_magic(start: &[u8]) -> bool {
    start.get(257..262) == Some(b"ustar")
}

/// A tar file ends with blocks of zeros. Without them, its reader cannot tell whether more members were to come.
pub(super) fn is_cut(archive: &Blob) -> io::Result<bool> {
    let end = archive.part(archive.bytes.saturating_sub(BLOCK_BYTES)..archive.bytes)?;
    Ok(end.iter().any(|&byte| byte != 0))
}

pub(super) fn in_place(
    archive: &Arc<Blob>,
    opener: &Opener<'_>,
    room: Room<'_>,
) -> anyhow::Result<Vec<Member>> {
    let left = &Cell::new(0);
    let mut tar = Archive::new(Rationed {
        inner: archive.reader(),
        left,
    });
    members(tar.entries_with_seek()?, left, opener, room, |entry| {
        let (start, bytes) = (entry.raw_file_position(), entry.size());
        ensure!(start.saturating_add(bytes) <= archive.bytes, TRUNCATED);
        if archive.is_remote()
            && bytes <= TEXT_BYTES_MAX
            && ends_in(
                &String::from_utf8_lossy(&entry.path_bytes()),
                &["json", "cls", "cls.txt"],
            )
        {
            return opener.spool.keep(entry, bytes);
        }
        Ok(Blob::within(archive, start, bytes))
    })
}

pub(super) fn unpacked(
    stream: impl Read,
    opener: &Opener<'_>,
    room: Room<'_>,
) -> anyhow::Result<Vec<Member>> {
    let left = &Cell::new(0);
    let mut tar = Archive::new(Rationed { inner: stream, left });
    let members = members(tar.entries()?, left, opener, room, |entry| {
        let bytes = entry.size();
        let is_image = ends_in(
            &String::from_utf8_lossy(&entry.path_bytes()),
            &image_file::EXTENSIONS,
        );
        room.unpack(bytes)?;
        if !is_image || opener.spool.wants_images() {
            return opener.spool.keep(entry, bytes);
        }
        io::copy(entry, &mut io::sink())?;
        Ok(Blob {
            place: Place::Unread,
            bytes,
        })
    })?;
    if opener.sampled.contains_key(room.name) {
        return Ok(members);
    }
    check_end(tar.into_inner().inner)?;
    Ok(members)
}

/// The checksum of a compressed stream comes last.
fn check_end(rest: impl Read) -> anyhow::Result<()> {
    io::copy(&mut rest.take(HEADERS_BYTES_MAX), &mut io::sink()).context("it is damaged or truncated")?;
    Ok(())
}

/// Hands over each member, and seeks past what `take` does not read.
pub(super) fn each_in_place(
    archive: &Blob,
    room: Room<'_>,
    take: &mut dyn FnMut(ArchiveFile<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let left = &Cell::new(0);
    let inner = archive.reader();
    let mut tar = Archive::new(Rationed { inner, left });
    let mut entries = tar.entries_with_seek()?;
    while let Some(mut entry) = next_entry(&mut entries, left, room)? {
        if is_member(&entry) {
            let end = entry.raw_file_position().saturating_add(entry.size());
            ensure!(!is_regular(&entry) || end <= archive.bytes, TRUNCATED);
            take(archive_file(&mut entry))?;
        }
    }
    // It is padded to whole records, whose size divides its length.
    let record_bytes = 1 << archive.bytes.trailing_zeros().min(RECORD_BYTES[1].ilog2());
    check_padding(tar.into_inner().inner, RECORD_BYTES[0].max(record_bytes))
}

/// Like [`each_in_place`], for a stream that cannot seek.
pub(super) fn each_in_stream(
    stream: &mut dyn Read,
    room: Room<'_>,
    take: &mut dyn FnMut(ArchiveFile<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let left = &Cell::new(0);
    let mut tar = Archive::new(Rationed { inner: stream, left });
    let mut entries = tar.entries()?;
    while let Some(mut entry) = next_entry(&mut entries, left, room)? {
        if is_member(&entry) {
            room.unpack(entry.size())?;
            take(archive_file(&mut entry))?;
            io::copy(&mut entry, &mut io::sink())?;
        }
    }
    check_padding(tar.into_inner().inner, RECORD_BYTES[1])
}

/// The first block of zeros ends a tar file, even if damage has put it there.
fn check_padding(rest: impl Read, record_bytes: u64) -> anyhow::Result<()> {
    let bytes_max = record_bytes + BLOCK_BYTES;
    let mut padding = Vec::new();
    rest.take(bytes_max + 1)
        .read_to_end(&mut padding)
        .context("it is damaged or truncated")?;
    ensure!(
        padding.iter().all(|&byte| byte == 0),
        "data follows its end, so images may be missing. It is damaged, or several were joined; `tar --ignore-zeros` unpacks all"
    );
    ensure!(
        padding.len() as u64 <= bytes_max,
        "it ends in many zeros, like an unfinished download, so images may be missing"
    );
    Ok(())
}

fn archive_file<'a, R: Read>(entry: &'a mut Entry<'_, R>) -> ArchiveFile<'a> {
    ArchiveFile {
        path: super::member_path(&entry.path_bytes()),
        bytes: entry.size(),
        offset: Some(entry.raw_file_position()),
        content: if is_regular(entry) { Ok(entry) } else { Err(LINK) },
    }
}

fn next_entry<'a, R: Read>(
    entries: &mut Entries<'a, R>,
    left: &Cell<u64>,
    room: Room<'_>,
) -> anyhow::Result<Option<Entry<'a, R>>> {
    left.set(HEADERS_BYTES_MAX);
    let entry = entries
        .next()
        .transpose()
        .context("it is damaged or truncated, or is no tar file")?;
    room.unpack(HEADERS_BYTES_MAX - left.replace(u64::MAX))?;
    Ok(entry)
}

fn is_member<R: Read>(entry: &Entry<'_, R>) -> bool {
    let kind = entry.header().entry_type();
    !kind.is_dir() && !kind.is_pax_global_extensions() && !entry.path_bytes().ends_with(b"/")
}

fn is_regular<R: Read>(entry: &Entry<'_, R>) -> bool {
    let kind = entry.header().entry_type();
    kind.is_file() || kind.is_contiguous()
}

fn members<R: Read>(
    mut entries: Entries<'_, R>,
    left: &Cell<u64>,
    opener: &Opener<'_>,
    room: Room<'_>,
    mut blob: impl FnMut(&mut Entry<'_, R>) -> anyhow::Result<Blob>,
) -> anyhow::Result<Vec<Member>> {
    let mut members: Vec<Member> = Vec::new();
    let mut wanted = opener.sampled.get(room.name).copied();
    for count in 0.. {
        opener.go_on(count)?;
        let Some(mut entry) = next_entry(&mut entries, left, room)? else {
            break;
        };
        let path = entry.path_bytes().into_owned();
        room.list(1, path.len())?;
        if !is_member(&entry) {
            continue;
        }
        if let Some(wanted) = &mut wanted {
            let name = String::from_utf8_lossy(&path);
            let continues = members.last().is_some_and(|(before, _)| {
                shards::key(&String::from_utf8_lossy(before)) == shards::key(&name)
            });
            let is_image = ends_in(&name, &image_file::EXTENSIONS);
            if *wanted == 0 && (is_image || !continues) {
                break;
            }
            *wanted -= usize::from(is_image);
        }
        let found = if !is_regular(&entry) {
            Err(LINK)
        } else if entry.size() <= SMALL_BYTES_MAX {
            let mut small = vec![0; entry.size() as usize];
            entry.read_exact(&mut small).context(TRUNCATED)?;
            Ok(Blob {
                bytes: entry.size(),
                place: Place::Memory(small.into()),
            })
        } else {
            Ok(blob(&mut entry)?)
        };
        members.push((path, found));
    }
    Ok(members)
}

/// Fails when more than `left` bytes are read.
struct Rationed<'a, R> {
    inner: R,
    left: &'a Cell<u64>,
}

impl<R: Read> Read for Rationed<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        let left = self.left.get().checked_sub(count as u64);
        self.left
            .set(left.ok_or_else(|| io::Error::other("the headers of a member take more than 1 MiB"))?);
        Ok(count)
    }
}

impl<R: Seek> Seek for Rationed<'_, R> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.inner.seek(to)
    }
}
