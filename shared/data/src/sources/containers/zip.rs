//! Lists zip files.

use super::{Member, Opener, Room};
use crate::sources::blob::{Blob, Place};
use anyhow::{Context, bail, ensure};
use std::sync::Arc;
use zip::{CompressionMethod, ZipArchive};

pub(super) fn members(
    archive: &Arc<Blob>,
    opener: &Opener<'_>,
    room: Room<'_>,
) -> anyhow::Result<Vec<Member>> {
    let zip = ZipArchive::new(archive.reader().in_blocks(256 << 10))
        .context("it is damaged or truncated; download it again")?;
    let (mut members, mut packed_bytes) = (Vec::new(), 0_u64);
    for number in 0..zip.len() {
        opener.go_on(zip.len())?;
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
        let link = "it is a link or a special file in an archive";
        members.push((
            path.into_bytes(),
            (!entry.is_symlink()).then_some(Blob { place, bytes }).ok_or(link),
        ));
    }
    Ok(members)
}
