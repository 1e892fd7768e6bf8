//! Reads a container once, from start to end, and hands over its images under the names that [`super::open`] gives them.

use super::read_ahead::ReadAhead;
use super::{
    DEPTH_MAX, Format, LEADS_OUT, Room, SMALL_BYTES_MAX, START_BYTES, Spool, TRUNCATED, is_hidden, leads_out,
    member_path, parquet, tar, too_deep, zip,
};
use crate::files::image_file::FILE_BYTES_MAX;
use crate::sources::blob::{Blob, check_length};
use crate::sources::budget::Budget;
use crate::sources::names::{folder_of, joined};
use crate::sources::scan::{EMPTY, Entry, FileKind, SAME_NAME, SIGNATURE_BYTES, bin_above};
use anyhow::{anyhow, ensure};
use bytes::Bytes;
use imgcalc_codec::sealed::checksum;
use imgcalc_shared::dataset::Skipped;
use imgcalc_shared::digest::Digest;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufReader, Read};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

/// The memory that each image takes until its container ends, to find repeated names.
const NAME_BYTES: u64 = 64;
/// Number of bytes that are decompressed at a time.
const BUFFER_BYTES: usize = 64 << 10;

pub struct StreamedImage {
    pub name: String,
    pub bytes: u64,
    /// Where the outermost container holds its plain bytes, if it does.
    pub offset: Option<u64>,
    /// Its bytes or why they cannot be used; `None` if they were not wanted.
    pub file: Option<Result<Bytes, String>>,
}

/// What a container holds besides its images.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ShardEnd {
    /// The members that cannot be used, and the container itself if it is broken, sorted by name.
    pub unusable: Vec<Skipped>,
    /// The number of files that are no images, and the name of one.
    pub passed_over: (usize, Option<String>),
    /// Whether a later try may get further.
    pub is_passing: bool,
    /// The number of bins and snapshots, and the name of the last.
    #[serde(default)]
    pub bins: (usize, Option<String>),
    /// Stands for the selection of a table that has left images out. With their number, and the name of one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selection: Option<(Digest, usize, Option<String>)>,
}

/// The member of an archive that its reader has come to.
pub(super) struct ArchiveFile<'a> {
    pub(super) path: String,
    pub(super) bytes: u64,
    pub(super) offset: Option<u64>,
    /// Its bytes, or why it is left out.
    pub(super) content: Result<&'a mut dyn Read, &'static str>,
}

#[derive(Clone, Copy)]
struct Container<'a> {
    name: &'a str,
    /// What the names of its images start with.
    folder: &'a str,
    /// 1 for the outermost.
    depth: usize,
    /// See [`StreamedImage::offset`].
    offset: Option<u64>,
    /// Whether its members can be read in place in a store, so that their extensions are trusted.
    is_remote: bool,
}

/// How the members of an archive are reached.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    /// Through an index, so that a damaged one does not affect the others.
    Index,
    Seek,
    Stream,
}

struct Streamer<'a> {
    /// The outermost container.
    input: &'a ReadAhead,
    room: Room<'a>,
    wants_bytes: &'a dyn Fn(&str) -> bool,
    each: &'a mut dyn FnMut(StreamedImage) -> anyhow::Result<()>,
    /// The error or panic of `each`, which must not pass for damage.
    interruption: Option<std::thread::Result<anyhow::Error>>,
    /// Two hashes of the name of each image so far.
    names: HashSet<[u64; 2]>,
    hasher: RandomState,
    /// See [`tar::updated`].
    updated: HashSet<u64>,
    /// Whether the example in [`ShardEnd::passed_over`] is a text. Any other file tells the user more.
    is_example_text: bool,
    end: ShardEnd,
}

/// `is_alone` says whether the container is the whole source. `wants_bytes` may be asked early, and more than once for a name. The
/// only errors are those of `each`.
pub fn images(
    file: &Entry,
    is_alone: bool,
    wants_bytes: &dyn Fn(&str) -> bool,
    each: &mut dyn FnMut(StreamedImage) -> anyhow::Result<()>,
) -> anyhow::Result<ShardEnd> {
    let name = file.name.as_str();
    let input = ReadAhead::new(file.blob.clone());
    let budget = &Budget::new(file.blob.bytes);
    let container = Container {
        name,
        folder: if is_alone { folder_of(name) } else { name },
        depth: 1,
        offset: Some(0),
        is_remote: file.blob.is_remote(),
    };
    let mut streamer = Streamer {
        input: &input,
        room: Room { budget, name },
        wants_bytes,
        each,
        interruption: None,
        names: HashSet::new(),
        hasher: RandomState::new(),
        updated: updated_members(file),
        is_example_text: false,
        end: ShardEnd::default(),
    };
    let result = streamer.read_seekable(container, &input);
    if let Some(interruption) = streamer.interruption.take() {
        return Err(interruption.unwrap_or_else(|panic| resume_unwind(panic)));
    }
    // A reader may take a failed read for damage, or overlook it.
    if let Err(error) = input.check().and(result) {
        streamer.note_broken(name, &error);
    }
    streamer
        .end
        .unusable
        .sort_by(|left, right| left.name.cmp(&right.name));
    Ok(streamer.end)
}

/// Empty unless it is a plain tar file on this machine. Any other would have to be downloaded or unpacked twice.
fn updated_members(file: &Entry) -> HashSet<u64> {
    let name = &file.name;
    let is_tar = |start: Vec<u8>| matches!(Format::of(name, &start), Ok(Format::Tar));
    if file.blob.is_remote() || !file.blob.start(START_BYTES).is_ok_and(is_tar) {
        return HashSet::new();
    }
    let budget = &Budget::new(file.blob.bytes);
    tar::updated(&file.blob, Room { budget, name })
}

impl Streamer<'_> {
    fn read_seekable(&mut self, container: Container<'_>, input: &Arc<ReadAhead>) -> anyhow::Result<()> {
        let blob = input.blob();
        let start = blob.start(START_BYTES)?;
        let whole = std::iter::once(0..blob.bytes);
        let room = self.room;
        match Format::of(container.name, &start)? {
            Format::Parquet => parquet::stream::each_image(input, room, &mut |row, image| {
                self.take_row(container, row, image)
            }),
            Format::Zip => self.read_zip(container, input),
            Format::Tar => {
                input.plan(whole);
                let input = tar::Input::InPlace(blob.reader());
                let gap = tar::each(input, Some(blob.bytes), room, &mut |mut file| {
                    if container.depth == 1 && file.offset.is_some_and(|at| self.updated.contains(&at)) {
                        file.content = Err(tar::UPDATED);
                    }
                    self.take_file(container, Access::Seek, file)
                })?;
                self.note_gap(container, gap)
            }
            format @ (Format::GzipTar | Format::ZstdTar) => {
                input.plan(whole);
                self.read_tar_stream(container, format, &mut blob.reader())
            }
        }
    }

    fn read_tar_stream(
        &mut self,
        mut container: Container<'_>,
        format: Format,
        packed: &mut dyn Read,
    ) -> anyhow::Result<()> {
        if format != Format::Tar {
            container.offset = None;
            container.is_remote = false;
        }
        let mut stream = BufReader::with_capacity(BUFFER_BYTES, format.decompress(packed)?);
        let room = self.room;
        let gap = tar::each(tar::Input::Stream(&mut stream), None, room, &mut |file| {
            self.take_file(container, Access::Stream, file)
        })?;
        self.note_gap(container, gap)
    }

    fn read_zip(&mut self, container: Container<'_>, input: &Arc<ReadAhead>) -> anyhow::Result<()> {
        let listing = zip::list(&input.blob(), self.room, |_| Ok(()))?;
        let mut members = listing.members;
        members.sort_by_key(|member| zip::span(member).map(|span| span.start));
        let needed = members
            .iter()
            .filter(|(path, _)| self.will_read(container, &member_path(path)));
        let mut ranges: Vec<Range<u64>> = Vec::new();
        for span in needed.filter_map(zip::span) {
            match ranges.last_mut() {
                Some(last) if span.start < last.end + input.gap_bytes() => last.end = last.end.max(span.end),
                _ => ranges.push(span),
            }
        }
        input.plan(ranges);
        for (path, blob) in members {
            let mut reader = blob.map(|blob| LazyReader { blob, stream: None });
            let file = ArchiveFile {
                path: member_path(&path),
                bytes: reader.as_ref().map_or(0, |reader| reader.blob.bytes),
                offset: None,
                content: match &mut reader {
                    Ok(reader) => Ok(reader),
                    Err(reason) => Err(*reason),
                },
            };
            self.take_file(container, Access::Index, file)?;
        }
        self.note_gap(container, listing.gap)
    }

    /// Whether [`Streamer::take_file`] reads any byte of the member with this path.
    fn will_read(&self, container: Container<'_>, path: &str) -> bool {
        if is_hidden(path) {
            return false;
        }
        let name = joined([container.folder, path]);
        let mut needs_start = false;
        let kind = FileKind::of(&name, 1, container.is_remote, || {
            needs_start = true;
            None
        });
        needs_start
            || kind == FileKind::Container
            || kind.with_encoded(&name) == FileKind::Image && (self.wants_bytes)(&name)
    }

    /// Reads a container in another. If it is broken, the outer one goes on.
    fn read_inner(
        &mut self,
        container: Container<'_>,
        bytes: u64,
        content: &mut dyn Read,
    ) -> anyhow::Result<()> {
        self.input.resume();
        let mut read = || -> anyhow::Result<()> {
            let mut start = Vec::new();
            (&mut *content).take(START_BYTES).read_to_end(&mut start)?;
            let mut whole = start.as_slice().chain(&mut *content);
            match Format::of(container.name, &start)? {
                // Their indexes come last.
                Format::Parquet | Format::Zip => {
                    self.room.unpack(bytes)?;
                    let copy = Spool::new(None, false).keep(&mut whole, bytes)?;
                    self.read_seekable(container, &ReadAhead::new(copy))
                }
                format @ (Format::Tar | Format::GzipTar | Format::ZstdTar) => {
                    self.read_tar_stream(container, format, &mut whole)
                }
            }
        };
        let result = read();
        self.input.check()?;
        match result {
            Err(error) if self.interruption.is_none() => {
                self.room.list(1, container.name.len())?;
                self.note_broken(container.name, &error);
                Ok(())
            }
            result => result,
        }
    }

    fn take_file(
        &mut self,
        container: Container<'_>,
        access: Access,
        file: ArchiveFile<'_>,
    ) -> anyhow::Result<()> {
        let ArchiveFile {
            path,
            bytes,
            offset,
            content,
        } = file;
        let content = match content {
            _ if is_hidden(&path) => {
                let bin = bin_above(&path).map(|bin| joined([container.folder, bin]));
                if bin.is_some() && bin != self.end.bins.1 {
                    self.end.bins = (self.end.bins.0 + 1, bin);
                }
                return Ok(());
            }
            _ if leads_out(&path) => return self.skip(joined([container.name, &path]), LEADS_OUT),
            Err(reason) => return self.skip(joined([container.name, &path]), reason),
            Ok(content) => content,
        };
        let name = joined([container.folder, &path]);
        let offset = container.offset.zip(offset).map(|(outer, inner)| outer + inner);
        let is_remote = container.is_remote && (access == Access::Index || bytes > SMALL_BYTES_MAX);
        let mut start = Vec::new();
        let kind = FileKind::of(&name, bytes, is_remote, || {
            (&mut *content)
                .take(SIGNATURE_BYTES)
                .read_to_end(&mut start)
                .ok()?;
            Some(start.clone())
        });
        match kind.with_encoded(&name) {
            FileKind::Image if !self.is_new(&name)? => self.skip(name, SAME_NAME),
            FileKind::Image => {
                let file = self.read_image(&name, bytes, access, &mut start.as_slice().chain(content))?;
                self.hand_over(StreamedImage {
                    name,
                    bytes,
                    offset,
                    file,
                })
            }
            FileKind::EmptyImage => self.skip(name, EMPTY),
            FileKind::Container if container.depth == DEPTH_MAX => self.skip(name, too_deep()),
            FileKind::Container => {
                let inner = Container {
                    name: &name,
                    folder: &name,
                    depth: container.depth + 1,
                    offset,
                    is_remote,
                };
                self.read_inner(inner, bytes, content)
            }
            FileKind::Text | FileKind::Other => {
                if access == Access::Seek {
                    self.input.skip(bytes);
                }
                self.pass_over(name, kind == FileKind::Text);
                Ok(())
            }
        }
    }

    /// See [`StreamedImage::file`]. An error means that the container is broken.
    fn read_image(
        &self,
        name: &str,
        bytes: u64,
        access: Access,
        content: &mut dyn Read,
    ) -> anyhow::Result<Option<Result<Bytes, String>>> {
        let wanted = (self.wants_bytes)(name).then(|| check_length(bytes, FILE_BYTES_MAX));
        if wanted != Some(Ok(())) {
            match access {
                Access::Index => {}
                Access::Seek => self.input.skip(bytes),
                // Which images a broken container has must not depend on which are wanted.
                Access::Stream => ensure!(io::copy(content, &mut io::sink())? == bytes, TRUNCATED),
            }
            return Ok(wanted.and_then(Result::err).map(Err));
        }
        self.input.resume();
        let mut file = Vec::with_capacity(bytes as usize);
        match content.read_to_end(&mut file) {
            Err(error) if access == Access::Index => return Ok(Some(Err(error.to_string()))),
            count => ensure!(count? as u64 == bytes, TRUNCATED),
        }
        Ok(Some(Ok(file.into())))
    }

    fn take_row(&mut self, container: Container<'_>, row: &str, image: &[u8]) -> anyhow::Result<()> {
        let name = joined([container.folder, row]);
        if !self.is_new(&name)? {
            return self.skip(name, SAME_NAME);
        }
        let bytes = image.len() as u64;
        // A copy does not keep the whole page in memory.
        let copy = || check_length(bytes, FILE_BYTES_MAX).map(|()| Bytes::copy_from_slice(image));
        let file = (self.wants_bytes)(&name).then(copy);
        self.hand_over(StreamedImage {
            name,
            bytes,
            offset: None,
            file,
        })
    }

    fn hand_over(&mut self, image: StreamedImage) -> anyhow::Result<()> {
        self.input.check()?;
        self.interruption = match catch_unwind(AssertUnwindSafe(|| (self.each)(image))) {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(error)) => Some(Ok(error)),
            Err(panic) => Some(Err(panic)),
        };
        Err(anyhow!("it was not read to its end"))
    }

    fn is_new(&mut self, name: &str) -> anyhow::Result<bool> {
        self.room.hold(NAME_BYTES)?;
        Ok(self
            .names
            .insert([checksum(name.as_bytes()), self.hasher.hash_one(name)]))
    }

    fn skip(&mut self, name: String, reason: impl Into<String>) -> anyhow::Result<()> {
        self.room.list(1, name.len())?;
        let reason = reason.into();
        self.end.unusable.push(Skipped { name, reason });
        Ok(())
    }

    fn note_gap(&mut self, container: Container<'_>, gap: Option<String>) -> anyhow::Result<()> {
        gap.map_or(Ok(()), |why| self.skip(container.name.into(), why))
    }

    fn pass_over(&mut self, name: String, is_text: bool) {
        let (count, example) = &mut self.end.passed_over;
        *count += 1;
        if example
            .as_ref()
            .is_none_or(|example| (is_text, &name) < (self.is_example_text, example))
        {
            *example = Some(name);
            self.is_example_text = is_text;
        }
    }

    fn note_broken(&mut self, name: &str, error: &anyhow::Error) {
        // Such as a full disk under a temporary file.
        let is_of_machine = error
            .downcast_ref::<io::Error>()
            .is_some_and(|error| error.raw_os_error().is_some());
        self.end.is_passing |= is_of_machine || self.input.check().is_err();
        let reason = match self.room.budget.check() {
            Ok(()) => format!("{name} cannot be read: {error:#}"),
            Err(refusal) => refusal.to_string(),
        };
        let name = name.into();
        self.end.unusable.push(Skipped { name, reason });
    }
}

/// Sets up a decompressor only for a member that is read.
struct LazyReader {
    blob: Blob,
    stream: Option<Box<dyn Read + Send>>,
}

impl Read for LazyReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.stream.get_or_insert_with(|| self.blob.stream()).read(buffer)
    }
}
