//! Opens zip, tar and Parquet files, and adds their members and rows to the files of a source.
//!
//! Nothing is unpacked under its own name, so no path in an archive can lead anywhere. Zip files and plain tar files are read
//! in place. The others cannot be read in a random order, so their images pass through a [`Spool`]. A reader that takes
//! the images in the order of their container needs neither a list nor a spool: see [`stream`].
//!
//! Every reader goes to the end of its file. If members may be missing, it fails, or names the container as skipped.

mod gzip;
mod parquet;
mod read_ahead;
pub mod shards;
mod spool;
pub mod stream;
mod tar;
mod zip;

pub(crate) use self::parquet::{BoxColumns, headings, table_of};
pub use self::parquet::{Rows, each_file, is_plain_table};
pub use spool::Spool;

use super::blob::{Blob, Place};
use super::budget::{Budget, FILE_BYTES};
use super::names::{components, ends_in, folder_of, is_number, joined, last, split_in, words};
use super::note::Findings;
use super::options::Options;
use super::scan::{CONTAINERS, Entry, Scan, is_clutter};
use super::source::Part;
use super::unread;
use crate::observer::{Observer, Step};
use anyhow::{Context, bail, ensure};
use imgcalc_program::printable;
use rayon::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// Maximum number of containers around a file. ImageNet's tar file holds a tar file for each class.
const DEPTH_MAX: usize = 2;
/// Members up to this size are kept in memory, which spares a request for each label of a shard.
const SMALL_BYTES_MAX: u64 = 32;
/// The same for texts in a store.
const TEXT_BYTES_MAX: u64 = 4096;

/// Number of bytes at the start of a container that tell its format.
const START_BYTES: u64 = 512;

/// Reasons for which a member or a container cannot be used.
const LINK: &str = "it is a link or a special file in an archive";
const NAMED_AS_FOLDER: &str = "it has data, but its archive names it like a folder";
const LEADS_OUT: &str = "its path leads out of the archive";
const TRUNCATED: &str = "it is truncated; download it again";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Format {
    Parquet,
    Zip,
    Tar,
    GzipTar,
    ZstdTar,
}

impl Format {
    /// Goes by the first bytes, because downloads are often misnamed.
    fn of(name: &str, start: &[u8]) -> anyhow::Result<Format> {
        Ok(match start {
            [b'P', b'A', b'R', b'1', ..] => Format::Parquet,
            _ if tar::has_magic(start) => Format::Tar,
            [b'P', b'K', 3 | 5, 4 | 6, ..] if !unread::is_known(name) => Format::Zip,
            [0x1f, 0x8b, ..] => Format::GzipTar,
            // `pzstd` starts with a frame that is to be skipped.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Format::ZstdTar,
            _ if ends_in(name, &["tar"]) && start.len() as u64 == START_BYTES => Format::Tar,
            _ => bail!("{}", unread::why_no_container(name, start)),
        })
    }

    /// Undoes any compression of the file as a whole.
    fn decompress<'a>(self, packed: impl Read + 'a) -> std::io::Result<Box<dyn Read + 'a>> {
        Ok(match self {
            Format::GzipTar => Box::new(gzip::Members::new(packed)),
            Format::ZstdTar => {
                let mut stream = zstd::Decoder::new(packed)?;
                // `zstd --long=31` needs the largest window.
                stream.window_log_max(31)?;
                Box::new(stream)
            }
            Format::Parquet | Format::Zip | Format::Tar => Box::new(packed),
        })
    }
}

/// A file in an archive: its path, and its bytes or why it is left out.
type Member = (Vec<u8>, Result<Blob, &'static str>);

/// What a zip or tar file holds.
#[derive(Default)]
struct Listing {
    members: Vec<Member>,
    /// Why further members may be missing, whose names are not known.
    gap: Option<String>,
    /// Whether the file consists of several archives.
    is_joined: bool,
}

enum Contents {
    Members(Listing),
    Rows(Rows),
}

/// What the readers of containers share.
struct Opener<'a> {
    spool: &'a Spool,
    budget: Arc<Budget>,
    options: &'a Options,
    stopped: AtomicBool,
    /// The number of images to read from each tar file of which only a sample is wanted.
    sampled: BTreeMap<String, usize>,
}

/// The source's budget, as one container draws on it.
#[derive(Clone, Copy)]
struct Room<'a> {
    budget: &'a Budget,
    name: &'a str,
}

impl Room<'_> {
    fn unpack(self, bytes: u64) -> anyhow::Result<()> {
        self.budget.take_unpacked(self.name, bytes)
    }

    fn hold(self, bytes: u64) -> anyhow::Result<()> {
        self.budget.take_memory(self.name, bytes)
    }

    /// The lists hold about four copies of each path, which includes the container's.
    fn list(self, files: usize, path_bytes: usize) -> anyhow::Result<()> {
        self.hold(files as u64 * (FILE_BYTES + 4 * (self.name.len() + path_bytes) as u64))
    }
}

/// Replaces the containers of a scan with what they hold. Returns the rows of the Parquet files, each with the position of
/// its first image in the scan.
pub fn open(
    scan: &mut Scan,
    spool: &Spool,
    options: &Options,
    observer: &dyn Observer,
    findings: &mut Findings,
) -> anyhow::Result<Vec<(Entry, usize, Rows)>> {
    let opener = Opener {
        spool,
        budget: scan.budget.clone(),
        options,
        stopped: AtomicBool::new(false),
        sampled: options
            .sample
            .map(|wanted| shards::sample(scan, wanted, findings))
            .unwrap_or_default(),
    };
    let mut tables = Vec::new();
    for depth in 0..DEPTH_MAX {
        let containers = std::mem::take(&mut scan.containers);
        let is_alone = scan.is_file && depth == 0;
        let parts = parts(&containers, is_alone);
        let contents = opener.open_all(&containers, observer);
        scan.check_store()?;
        scan.budget.check()?;
        for ((mut container, part), contents) in containers.into_iter().zip(parts).zip(contents?) {
            findings.notes.add("containers that are read", &container.name);
            container.part = part.or(container.part);
            match contents {
                Contents::Members(listing) => {
                    if let Some(why) = listing.gap {
                        findings
                            .warnings
                            .add("archives of which a part may be missing", &container.name);
                        scan.skip(container.name.clone(), why);
                    }
                    scan.has_joined_archives |= listing.is_joined;
                    add_members(scan, &container, listing.members, is_alone)?;
                }
                Contents::Rows(mut rows) => {
                    let first = scan.images.len();
                    for (name, blob) in std::mem::take(&mut rows.images) {
                        scan.images.push(member(
                            &container,
                            folder_of(container.path()),
                            &name,
                            blob,
                            is_alone,
                        ));
                    }
                    tables.push((container, first, rows));
                }
            }
        }
    }
    for container in std::mem::take(&mut scan.containers) {
        let why = too_deep();
        if scan.images.is_empty() {
            findings.notes.add(
                "containers that are not read",
                format!("{}: {why}", container.name),
            );
        }
        scan.skip(container.name, why);
    }
    check_one_configuration(tables.iter().map(|(file, ..)| file))?;
    Ok(tables)
}

/// A repository on the Hub may hold several versions of a dataset, each with its own splits.
fn check_one_configuration<'a>(files: impl Iterator<Item = &'a Entry>) -> anyhow::Result<()> {
    let mut folders = BTreeMap::new();
    for file in files {
        let (folder, part) = (folder_of(file.path()), split_in(last(file.path())));
        let first = *folders.entry(part).or_insert(folder);
        ensure!(
            first == folder || part.is_none(),
            "both {first} and {folder} hold Parquet files of the same split; import one of these folders"
        );
    }
    Ok(())
}

/// The splits that the names of containers stand for. `train.zip` beside `car.zip` is a class.
fn parts(containers: &[Entry], is_alone: bool) -> Vec<Option<Part>> {
    let parts = Vec::from_iter(containers.iter().map(|file| split_in(last(&file.name))));
    let kinds = BTreeSet::from_iter(parts.iter().copied());
    let are_shards = containers.iter().all(|file| is_shard(stem(&file.name)));
    let apply = !is_alone && kinds.len() > 1 && (are_shards || kinds.last() > Some(&Some(Part::Main)));
    if apply { parts } else { vec![None; parts.len()] }
}

fn add_members(
    scan: &mut Scan,
    container: &Entry,
    members: Vec<Member>,
    is_alone: bool,
) -> anyhow::Result<()> {
    let named = |(path, blob): Member| (member_path(&path), blob);
    let mut members = Vec::from_iter(members.into_iter().map(named));
    if scan.hidden.is_none() {
        for (path, _) in members.extract_if(.., |(path, _)| is_hidden(path)) {
            scan.overlook(&path, false);
        }
    }
    // The order of an archive depends on the program that made it.
    members.sort_by(|(one, _), (other, _)| one.split('/').cmp(other.split('/')));
    // The name of an archive stands in for a folder if its files have none, as in `cat.zip`.
    let stem = stem(container.path());
    let is_flat = members
        .iter()
        .all(|(path, _)| is_hidden(path) || matches!(components(path)[..], [_] | ["images" | "data", _]));
    let has_meaning = is_flat && !is_alone && container.part.is_none() && !is_shard(stem);
    let folder = joined([folder_of(container.path()), if has_meaning { stem } else { "" }]);
    for (path, blob) in members {
        let name = || joined([&*container.name, &path]);
        match blob {
            _ if leads_out(&path) => scan.skip(name(), LEADS_OUT),
            Ok(blob) if is_hidden(&path) => scan.hide(member(container, &folder, &path, blob, is_alone)),
            Ok(blob) => scan.add(member(container, &folder, &path, blob, is_alone))?,
            Err(reason) => scan.skip(name(), reason),
        }
    }
    Ok(())
}

fn member_path(stored: &[u8]) -> String {
    let slashes = stored.iter().map(|&byte| if byte == b'\\' { b'/' } else { byte });
    printable(Vec::from_iter(slashes))
}

/// The same for all spellings of a member's path.
fn plain_path(stored: &[u8]) -> String {
    joined([&*member_path(stored)])
}

fn is_hidden(path: &str) -> bool {
    path.split('/')
        .any(|name| !matches!(name, "." | "..") && is_clutter(name))
}

fn leads_out(path: &str) -> bool {
    path.split('/').any(|name| name == "..")
}

fn too_deep() -> String {
    format!("it is an archive inside {DEPTH_MAX} others; unpack the outer one")
}

/// A source that is one archive gives the same names, and so the same dataset, as the folder that it unpacks to.
fn member(container: &Entry, folder: &str, path: &str, blob: Blob, is_alone: bool) -> Entry {
    let unpacked = joined([folder, path]);
    let (name, unpacked) = if is_alone {
        (unpacked, None)
    } else {
        (joined([&*container.name, path]), Some(unpacked))
    };
    Entry {
        name,
        unpacked,
        part: container.part,
        blob,
        changed: container.changed,
    }
}

fn stem(path: &str) -> &str {
    let file = last(path);
    let extension = CONTAINERS.iter().find(|extension| ends_in(file, &[extension]));
    extension.map_or(file, |extension| &file[..file.len() - extension.len() - 1])
}

/// Whether a name ends in a running number, as `shard-000017` and `000017` do. The class `n01440764` and the digit `7` do not.
fn is_shard(stem: &str) -> bool {
    let mut pieces = stem.rsplit(['-', '_', '.']);
    let number = pieces.next().unwrap_or_default();
    let is_named = words(stem)
        .first()
        .is_some_and(|word| ["shard", "part", "chunk", "batch"].contains(&&**word));
    is_named || is_number(number) && number.len() >= 3
}

impl Opener<'_> {
    /// Opens containers on all cores, while this thread reports the progress.
    fn open_all(&self, containers: &[Entry], observer: &dyn Observer) -> anyhow::Result<Vec<Contents>> {
        if containers.is_empty() {
            return Ok(Vec::new());
        }
        let mut step = Step::start(observer, "listing containers", containers.len() as u64, 0);
        let (done, ended) = crossbeam_channel::unbounded();
        std::thread::scope(|scope| {
            let work = scope.spawn(move || -> anyhow::Result<Vec<Contents>> {
                let open = |container: &Entry| {
                    let contents = self
                        .open(container)
                        .with_context(|| format!("{} cannot be read", container.name));
                    let _ = done.send(());
                    contents
                };
                containers.par_iter().map(open).collect()
            });
            loop {
                match ended.recv_timeout(std::time::Duration::from_millis(100)) {
                    Ok(()) => step.add(1),
                    Err(error) if error.is_timeout() => self.stopped.store(observer.should_stop(), Relaxed),
                    Err(_) => break,
                }
            }
            let contents = work
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            step.check()?;
            contents
        })
    }

    fn open(&self, container: &Entry) -> anyhow::Result<Contents> {
        let start = container.blob.start(START_BYTES)?;
        let room = Room {
            budget: &self.budget,
            name: &container.name,
        };
        let packed = || container.blob.stream();
        let seekable = || -> anyhow::Result<Arc<Blob>> {
            if !matches!(container.blob.place, Place::Deflated(..)) {
                return Ok(Arc::new(container.blob.clone()));
            }
            room.unpack(container.blob.bytes)?;
            Ok(Arc::new(self.spool.keep(&mut packed(), container.blob.bytes)?))
        };
        let listing = match Format::of(&container.name, &start)? {
            Format::Parquet => return Ok(Contents::Rows(parquet::rows(&seekable()?, self, room)?)),
            Format::Tar if tar::has_magic(&start) && self.sampled.contains_key(&container.name) => {
                tar::unpacked(container.blob.reader().in_blocks(1 << 20), self, room)
            }
            Format::Tar => tar::in_place(&seekable()?, self, room),
            Format::Zip => zip::list(&seekable()?, room, |files| self.go_on(files)),
            format @ (Format::GzipTar | Format::ZstdTar) => {
                tar::unpacked(format.decompress(packed())?, self, room)
            }
        };
        listing.map(Contents::Members)
    }

    /// Fails if the import was stopped, or if a container has too many files.
    fn go_on(&self, files: usize) -> anyhow::Result<()> {
        let most = super::scan::FILES_MAX;
        ensure!(files <= most, "it holds more than {most} files");
        ensure!(!self.stopped.load(Relaxed), "stopped on request");
        Ok(())
    }
}
