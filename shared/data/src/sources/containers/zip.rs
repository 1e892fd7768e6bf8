//! Lists zip files, also several that have been joined.

mod layout;

use super::{LINK, Listing, Member, NAMED_AS_FOLDER, Room, plain_path};
use crate::sources::blob::{Blob, Place, Reader};
use anyhow::{Context, bail, ensure};
use layout::Directory;
use std::collections::HashSet;
use std::ops::Range;
use std::sync::Arc;
use zip::read::{ArchiveOffset, Config};
use zip::result::ZipResult;
use zip::{CompressionMethod, ZipArchive};

/// Reasons for which a member cannot be used.
const REPEATED: &str = "a later member of its archive has the same name";
const UNCOUNTED: &str = "its zip file counts fewer members than it holds; unpack that";

/// `go_on` gets the number of members, and may refuse to list more.
pub(super) fn list(
    file: &Arc<Blob>,
    room: Room<'_>,
    go_on: impl Fn(usize) -> anyhow::Result<()>,
) -> anyhow::Result<Listing> {
    let mut listing = Listing::default();
    let mut later_paths = HashSet::new();
    // An archive is found by its end, so the last one comes first.
    let mut archive = Blob::clone(file);
    let mut zip = open(&archive).context("it is damaged or truncated; download it again")?;
    loop {
        go_on(listing.members.len() + zip.len())?;
        let directory = Directory::read(&archive, zip.central_directory_start(), zip.offset())?;
        let mut members = members(file, &zip, &directory, room)?;
        if listing.is_joined {
            for (path, blob) in &mut members {
                if later_paths.contains(&plain_path(path)) {
                    *blob = Err(REPEATED);
                }
            }
        }
        listing.gap = directory.unaccounted(&archive)?.map(gap).or(listing.gap);
        let before = directory.first_byte();
        if before <= layout::HEADER_BYTES {
            listing.members.extend(members);
            return Ok(listing);
        }
        later_paths.extend(members.iter().map(|(path, _)| plain_path(path)));
        listing.members.extend(members);
        archive = Blob::within(file, 0, before);
        let Ok(earlier) = open(&archive) else {
            listing.gap = Some(gap(0..before));
            return Ok(listing);
        };
        zip = earlier;
        listing.is_joined = true;
    }
}

/// Opens the last archive in a file.
fn open(file: &Blob) -> ZipResult<ZipArchive<Reader>> {
    let reader = || file.reader().in_blocks(256 << 10);
    // The library would take the directory of an earlier archive for that of a zip64 one whose offsets fit into 32 bits.
    if let Some(origin @ 1..) = layout::zip64_origin(&mut reader(), file.bytes)?
        && let archive_offset = ArchiveOffset::Known(origin)
        && let Ok(zip) = ZipArchive::with_config(Config { archive_offset }, reader())
    {
        return Ok(zip);
    }
    ZipArchive::new(reader())
}

fn gap(bytes: Range<u64>) -> String {
    format!(
        "{} bytes from byte {} on belong to no member of its directory, so images may be missing; `zip -FF` recovers what is left",
        bytes.end - bytes.start,
        bytes.start
    )
}

/// The members of one archive in a file.
fn members(
    archive: &Arc<Blob>,
    zip: &ZipArchive<Reader>,
    directory: &Directory,
    room: Room<'_>,
) -> anyhow::Result<Vec<Member>> {
    let mut members = Vec::new();
    let mut packed_bytes = 0_u64;
    let mut listed = HashSet::new();
    for number in 0..zip.len() {
        let entry = zip.by_index_data(number).context("it is damaged")?;
        listed.insert(entry.central_header_start());
        // macOS writes UTF-8 without saying so.
        let path = match str::from_utf8(entry.name_raw()) {
            Ok(path) => path.to_string(),
            Err(_) => {
                let path = entry.name()?.into_owned();
                ensure!(
                    crate::sources::names::folder_of(&path).is_ascii(),
                    "its folders are named in a code page of Windows, and it does not say in which, so their classes would be garbled; \
                     unpack it with the right one, as in `unzip -O GBK`, and import the folder"
                );
                path
            }
        };
        room.list(1, path.len())?;
        if entry.is_dir() {
            members.extend((entry.size() > 0).then(|| (path.into_bytes(), Err(NAMED_AS_FOLDER))));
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
    // Of several records with one name, the library keeps the last. It stops at the number that the archive's end states.
    let last_listed = listed.iter().max().copied();
    for record in &directory.records {
        if !listed.contains(&record.position) && !record.name.ends_with(b"/") {
            room.list(1, record.name.len())?;
            let is_counted = Some(record.position) < last_listed;
            members.push((
                record.name.clone(),
                Err(if is_counted { REPEATED } else { UNCOUNTED }),
            ));
        }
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
