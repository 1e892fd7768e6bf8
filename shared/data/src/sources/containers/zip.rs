//! Lists zip files.

use super::{LINK, Member, Room};
use crate::sources::blob::{Blob, Place};
use anyhow::{Context, bail, ensure};
use std::collections::HashSet;
use std::io::{Read, Seek, SeekFrom};
use std::ops::Range;
use std::sync::Arc;
use zip::{CompressionMethod, ZipArchive};

/// `go_on` gets the number of members, and may refuse to list more.
pub(super) fn members(
    archive: &Arc<Blob>,
    room: Room<'_>,
    go_on: impl Fn(usize) -> anyhow::Result<()>,
) -> anyhow::Result<Vec<Member>> {
    let zip = ZipArchive::new(archive.reader().in_blocks(256 << 10))
        .context("it is damaged or truncated; download it again")?;
    let (mut members, mut packed_bytes) = (Vec::new(), 0_u64);
    for number in 0..zip.len() {
        go_on(zip.len())?;
        let entry = zip.by_index_data(number).context("it is damaged")?;
        // macOS writes UTF-8 without saying so.
        let path = match str::from_utf8(entry.name_raw()) {
            Ok(path) => path.to_string(),
            Err(_) => entry.name()?.into_owned(),
        };
        room.list(1, path.len())?;
        if entry.is_dir() {
            continue;
        }
        ensure!(
            !entry.encrypted(),
            "it needs a password; unpack it and import the folder"
        );
        let start = entry.header_start();
        let end = start.saturating_add(entry.compressed_size());
        // Members that share their bytes could make a small file look endless.
        packed_bytes = packed_bytes.saturating_add(entry.compressed_size());
        ensure!(
            end.max(packed_bytes) <= archive.bytes,
            "its members overlap or are truncated"
        );
        let packed = Arc::new(Blob {
            place: Place::AfterHeader(archive.clone(), start),
            bytes: end - start,
        });
        let (place, bytes) = match entry.compression() {
            CompressionMethod::STORE => (Place::Within(packed, 0, Some(entry.crc32())), end - start),
            CompressionMethod::DEFLATE => (
                Place::Deflated(packed, 0..end - start, entry.crc32()),
                entry.size(),
            ),
            _ => bail!("it is compressed with another method than Deflate; unpack it and import the folder"),
        };
        members.push((
            path.into_bytes(),
            (!entry.is_symlink()).then_some(Blob { place, bytes }).ok_or(LINK),
        ));
    }
    let listed =
        (0..zip.len()).filter_map(|number| Some(zip.by_index_data(number).ok()?.central_header_start()));
    for name in unlisted(archive, zip.central_directory_start(), &listed.collect()) {
        room.list(1, name.len())?;
        members.push((name, Err("a later member of its archive has the same name")));
    }
    Ok(members)
}

/// The part of its archive that reading a member touches, unless its header is unusually long. It may reach beyond the end.
pub(super) fn span((path, blob): &Member) -> Option<Range<u64>> {
    const HEADER_BYTES: u64 = 512;
    let (Place::Within(packed, ..) | Place::Deflated(packed, ..)) = &blob.as_ref().ok()?.place else {
        return None;
    };
    let Place::AfterHeader(_, start) = packed.place else {
        return None;
    };
    Some(start..start + HEADER_BYTES + path.len() as u64 + packed.bytes)
}

/// The files of the central directory whose records are not at these offsets. Of several with one name, the library keeps the last.
fn unlisted(archive: &Arc<Blob>, mut offset: u64, listed: &HashSet<u64>) -> impl Iterator<Item = Vec<u8>> {
    let mut reader = archive.reader().in_blocks(256 << 10);
    // See 4.3.12 of PKWARE's APPNOTE.TXT.
    let records = std::iter::from_fn(move || {
        let mut head = [0; 46];
        reader.seek(SeekFrom::Start(offset)).ok()?;
        reader
            .read_exact(&mut head)
            .ok()
            .filter(|()| head.starts_with(b"PK\x01\x02"))?;
        let [name_bytes, extra_bytes, comment_bytes] =
            [28, 30, 32].map(|at| u64::from(u16::from_le_bytes([head[at], head[at + 1]])));
        let mut name = vec![0; name_bytes as usize];
        reader.read_exact(&mut name).ok()?;
        let start = offset;
        offset += head.len() as u64 + name_bytes + extra_bytes + comment_bytes;
        Some((start, name))
    });
    records
        .filter(|(start, name)| !listed.contains(start) && !name.ends_with(b"/"))
        .map(|(_, name)| name)
}
