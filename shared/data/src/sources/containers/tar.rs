//! Lists tar files, which include WebDataset's shards.

use super::{Member, Opener, Room, SMALL_BYTES_MAX, TEXT_BYTES_MAX, shards};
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
        ensure!(
            start.saturating_add(bytes) <= archive.bytes,
            "it is truncated; download it again"
        );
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
    // The checksum of the compressed stream comes last.
    let mut rest = tar.into_inner().inner.take(HEADERS_BYTES_MAX);
    io::copy(&mut rest, &mut io::sink()).context("it is damaged or truncated")?;
    Ok(members)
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
        left.set(HEADERS_BYTES_MAX);
        let Some(entry) = entries.next() else { break };
        let mut entry = entry.context("it is damaged or truncated, or is no tar file")?;
        let (kind, path) = (entry.header().entry_type(), entry.path_bytes().into_owned());
        room.list(1, path.len())?;
        room.unpack(HEADERS_BYTES_MAX - left.get())?;
        left.set(u64::MAX);
        if kind.is_dir() || kind.is_pax_global_extensions() || path.ends_with(b"/") {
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
        let found = if !kind.is_file() && !kind.is_contiguous() {
            Err("it is a link or a special file in an archive")
        } else if entry.size() <= SMALL_BYTES_MAX {
            let mut small = vec![0; entry.size() as usize];
            entry
                .read_exact(&mut small)
                .context("it is truncated; download it again")?;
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
