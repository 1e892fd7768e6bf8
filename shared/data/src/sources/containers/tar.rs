//! Lists and streams tar files, which include WebDataset's shards.

mod walk;

pub(super) use walk::Input;

use super::stream::ArchiveFile;
use super::{
    LINK, Listing, Member, NAMED_AS_FOLDER, Opener, Room, SMALL_BYTES_MAX, TEXT_BYTES_MAX, TRUNCATED,
    plain_path, shards,
};
use crate::files::image_file;
use crate::sources::blob::{Blob, Place};
use crate::sources::names::ends_in;
use anyhow::{Context, ensure};
use std::collections::{HashMap, HashSet};
use std::io::{self, Read};
use std::ops::ControlFlow::{Break, Continue};
use std::sync::Arc;
use tar::Entry;

/// Reasons for which a member cannot be used.
const SPARSE: &str = "it is a sparse file in an archive; unpack that";
pub(super) const UPDATED: &str = "a later member of its archive has the same name";
const REPEATED: &str =
    "an earlier one of the joined archives in its file has the same name; keep the archives apart";

/// The oldest format has no magic.
pub(super) fn has_magic(start: &[u8]) -> bool {
    start.get(257..262) == Some(b"ustar")
}

pub(super) fn in_place(archive: &Arc<Blob>, opener: &Opener<'_>, room: Room<'_>) -> anyhow::Result<Listing> {
    list(Input::InPlace(archive.reader()), opener, room, |file| {
        ensure!(file.offset.saturating_add(file.bytes) <= archive.bytes, TRUNCATED);
        if archive.is_remote()
            && file.bytes <= TEXT_BYTES_MAX
            && ends_in(file.name, &["json", "cls", "cls.txt"])
        {
            return opener.spool.keep(file.content, file.bytes);
        }
        Ok(Blob::within(archive, file.offset, file.bytes))
    })
}

pub(super) fn unpacked(
    mut stream: impl Read,
    opener: &Opener<'_>,
    room: Room<'_>,
) -> anyhow::Result<Listing> {
    list(Input::Stream(&mut stream), opener, room, |file| {
        room.unpack(file.bytes)?;
        if !ends_in(file.name, &image_file::EXTENSIONS) || opener.spool.wants_images() {
            return opener.spool.keep(file.content, file.bytes);
        }
        io::copy(file.content, &mut io::sink())?;
        Ok(Blob {
            place: Place::Unread,
            bytes: file.bytes,
        })
    })
}

/// The offsets of the members that a later one of their archive replaces. Only headers are read, and only up to any damage.
pub(super) fn updated(archive: &Blob, room: Room<'_>) -> HashSet<u64> {
    let mut latest = HashMap::new();
    let mut updated = HashSet::new();
    let input = Input::InPlace(archive.reader());
    let _ = walk::entries(input, room, &mut |entry, archive_start| {
        if is_member(entry) && check_kind(entry).is_ok() {
            let path = plain_path(&entry.path_bytes());
            room.list(1, path.len())?;
            updated.extend(latest.insert((archive_start, path), archive_start + entry.raw_file_position()));
        }
        Ok(Continue(()))
    });
    updated
}

/// Hands over each member. `file_bytes` is the length of a file that is read in place. Returns [`Listing::gap`].
pub(super) fn each(
    input: Input<'_>,
    file_bytes: Option<u64>,
    room: Room<'_>,
    take: &mut dyn FnMut(ArchiveFile<'_>) -> anyhow::Result<()>,
) -> anyhow::Result<Option<String>> {
    walk::entries(input, room, &mut |entry, archive_start| {
        if !is_member(entry) {
            return Ok(Continue(()));
        }
        let offset = archive_start + entry.raw_file_position();
        let bytes = entry.size();
        let usable = check_kind(entry);
        match file_bytes {
            Some(end) => ensure!(usable.is_err() || offset.saturating_add(bytes) <= end, TRUNCATED),
            None => room.unpack(bytes)?,
        }
        take(ArchiveFile {
            path: super::member_path(&entry.path_bytes()),
            bytes,
            offset: Some(offset),
            content: usable.map(|()| &mut *entry as &mut dyn Read),
        })?;
        if file_bytes.is_none() {
            io::copy(entry, &mut io::sink())?;
        }
        Ok(Continue(()))
    })
}

fn is_member<R: Read>(entry: &Entry<'_, R>) -> bool {
    let kind = entry.header().entry_type();
    let has_data = is_regular(entry) && entry.size() > 0;
    has_data || !kind.is_dir() && !kind.is_pax_global_extensions() && !entry.path_bytes().ends_with(b"/")
}

fn is_regular<R: Read>(entry: &Entry<'_, R>) -> bool {
    let kind = entry.header().entry_type();
    kind.is_file() || kind.is_contiguous()
}

/// Says why the data of a member are not those of a file.
fn check_kind<R: Read>(entry: &mut Entry<'_, R>) -> Result<(), &'static str> {
    if entry.header().entry_type().is_gnu_sparse() {
        return Err(SPARSE);
    } else if !is_regular(entry) {
        return Err(LINK);
    } else if entry.path_bytes().ends_with(b"/") {
        return Err(NAMED_AS_FOLDER);
    }
    // In the pax format, a sparse file passes for a regular one.
    let mut fields = entry.pax_extensions().into_iter().flatten().flatten().flatten();
    if fields.any(|field| field.key_bytes().starts_with(b"GNU.sparse.")) {
        return Err(SPARSE);
    }
    Ok(())
}

/// A member whose bytes are to be kept, or found again.
struct RegularFile<'a> {
    name: &'a str,
    offset: u64,
    bytes: u64,
    content: &'a mut dyn Read,
}

fn list(
    input: Input<'_>,
    opener: &Opener<'_>,
    room: Room<'_>,
    mut blob: impl FnMut(RegularFile<'_>) -> anyhow::Result<Blob>,
) -> anyhow::Result<Listing> {
    let mut members: Vec<Member> = Vec::new();
    let mut wanted = opener.sampled.get(room.name).copied();
    let is_stream = matches!(input, Input::Stream(_));
    let mut count = 0;
    // Joined shards often repeat their keys, and an image must not get the label of its namesake.
    let mut earlier_paths = HashSet::new();
    let mut earlier_members = 0;
    let mut latest_start = 0;
    let gap = walk::entries(input, room, &mut |entry, archive_start| {
        opener.go_on(count)?;
        count += 1;
        let path = entry.path_bytes().into_owned();
        room.list(1, path.len())?;
        if !is_member(entry) {
            return Ok(Continue(()));
        }
        if archive_start > latest_start {
            earlier_paths.extend(
                members[earlier_members..]
                    .iter()
                    .map(|(path, _)| plain_path(path)),
            );
            earlier_members = members.len();
            latest_start = archive_start;
        }
        let name = &String::from_utf8_lossy(&path);
        if let Some(wanted) = &mut wanted {
            let continues = members.last().is_some_and(|(before, _)| {
                shards::key(&String::from_utf8_lossy(before)) == shards::key(name)
            });
            let is_image = ends_in(name, &image_file::EXTENSIONS);
            if *wanted == 0 && (is_image || !continues) {
                return Ok(Break(()));
            }
            *wanted -= usize::from(is_image);
        }
        let bytes = entry.size();
        let found = if let Err(reason) = check_kind(entry) {
            Err(reason)
        } else if archive_start > 0 && earlier_paths.contains(&plain_path(&path)) {
            Err(REPEATED)
        } else if bytes <= SMALL_BYTES_MAX {
            let mut small = vec![0; bytes as usize];
            entry.read_exact(&mut small).context(TRUNCATED)?;
            Ok(Blob::of(small))
        } else {
            Ok(blob(RegularFile {
                name,
                offset: archive_start + entry.raw_file_position(),
                bytes,
                content: entry,
            })?)
        };
        if is_stream && found.is_err() {
            room.unpack(bytes)?;
            io::copy(entry, &mut io::sink())?;
        }
        members.push((path, found));
        Ok(Continue(()))
    })?;
    // `tar -r` appends a new version of a file, and `tar -x` keeps the last.
    let mut later_paths = HashSet::new();
    for (path, found) in members.iter_mut().rev().filter(|(_, found)| found.is_ok()) {
        if !later_paths.insert(plain_path(path)) {
            *found = Err(UPDATED);
        }
    }
    Ok(Listing {
        members,
        gap,
        is_joined: latest_start > 0,
    })
}
