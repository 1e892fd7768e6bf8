//! Where the bytes of a source's files are: on disk, in an object store, or inside a container in either.

use crate::Base;
use crate::base::reach;
use bytes::Bytes;
use flate2::CrcReader;
use flate2::read::DeflateDecoder;
use imgcalc_shared::task::Failure;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

/// Number of bytes that a [`Reader`] takes at a time from a disk, and from an object store.
const DISK_BLOCK: u64 = 8 << 10;
const STORE_BLOCK: u64 = 8 << 20;

/// The bytes of one file.
#[derive(Clone)]
pub struct Blob {
    pub place: Place,
    /// Its length once it is unpacked.
    pub bytes: u64,
}

#[derive(Clone)]
pub enum Place {
    /// Opened for each read, because a source may have more shards than a process may have open files.
    File(PathBuf),
    Object(Arc<Store>, String),
    Spool(Arc<File>),
    Memory(Box<[u8]>),
    /// A member of a container, from this offset on. The checksum is a zip file's CRC-32.
    Within(Arc<Blob>, u64, Option<u32>),
    /// A compressed member of a zip file, with its checksum.
    Deflated(Arc<Blob>, Range<u64>, u32),
    /// The bytes that follow the header at this offset of a zip file. Only that header tells its own length.
    AfterHeader(Arc<Blob>, u64),
    /// A dry run has passed over it.
    Unread,
    Pieces(Arc<dyn Pieces>),
}

/// A file with its own way of fetching bytes.
pub trait Pieces: Send + Sync {
    /// At least one byte from the start of a range, which is inside the file and not empty. They may end before or after it.
    fn piece(&self, range: Range<u64>) -> io::Result<Bytes>;

    /// Whether each call takes a request.
    fn is_remote(&self) -> bool;
}

/// An object store that holds a source.
pub struct Store {
    pub base: Base,
    /// The first read that failed. It ends the import, because an outage must not leave images out.
    pub outage: OnceLock<Failure>,
}

impl Blob {
    pub fn of(bytes: Vec<u8>) -> Blob {
        Blob {
            bytes: bytes.len() as u64,
            place: Place::Memory(bytes.into()),
        }
    }

    /// `None` unless it is a whole file on this machine.
    pub fn metadata(&self) -> Option<std::fs::Metadata> {
        let Place::File(path) = &self.place else {
            return None;
        };
        path.metadata().ok()
    }

    /// Reads all of it, or says why it cannot be used.
    pub fn read(&self, bytes_max: u64) -> Result<Vec<u8>, String> {
        let bytes = self.bytes;
        check_length(bytes, bytes_max)?;
        let read = || -> io::Result<Vec<u8>> {
            if !matches!(self.place, Place::Deflated(..) | Place::Within(_, _, Some(_))) {
                return self.part(0..bytes);
            }
            let mut whole = Vec::with_capacity(bytes.min(STORE_BLOCK) as usize);
            self.stream().read_to_end(&mut whole)?;
            Ok(whole)
        };
        read().map_err(|error| error.to_string())
    }

    /// Reads a range, which must be inside.
    pub fn part(&self, range: Range<u64>) -> io::Result<Vec<u8>> {
        if range.start > range.end || range.end > self.bytes {
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "it is truncated"));
        }
        let Range { start, end } = range;
        let of_file = |file: &File| {
            let mut part = vec![0; (end - start) as usize];
            file.read_exact_at(&mut part, start).map(|()| part)
        };
        match &self.place {
            Place::File(path) => of_file(&reach::open(path)?),
            Place::Spool(file) => of_file(file),
            Place::Object(store, key) => store.read(key, range).map(Vec::from),
            Place::Memory(bytes) => Ok(bytes[start as usize..end as usize].to_vec()),
            Place::Within(outer, offset, _) => outer.part(offset + start..offset + end),
            Place::Deflated(..) => {
                let (mut stream, mut part) = (self.stream(), vec![0; (end - start) as usize]);
                io::copy(&mut stream.by_ref().take(start), &mut io::sink())?;
                stream.read_exact(&mut part).map(|()| part)
            }
            Place::AfterHeader(outer, header) => outer.after_header(*header, range),
            Place::Unread => Err(io::Error::other("a dry run does not read it")),
            Place::Pieces(file) => {
                let length = (end - start) as usize;
                let mut part = Vec::with_capacity(length);
                while part.len() < length {
                    let piece = file.piece(start + part.len() as u64..end)?;
                    part.extend_from_slice(&piece[..piece.len().min(length - part.len())]);
                }
                Ok(part)
            }
        }
    }

    /// See [`Pieces::piece`].
    pub(crate) fn piece(&self, range: Range<u64>) -> io::Result<Bytes> {
        match &self.place {
            Place::Pieces(file) => file.piece(range),
            _ => self.part(range).map(Bytes::from),
        }
    }

    /// The start of a member usually comes in the same read as its header.
    fn after_header(&self, header: u64, range: Range<u64>) -> io::Result<Vec<u8>> {
        const FIXED: u64 = 30;
        let ahead = if range.start == 0 { range.end + 256 } else { 0 };
        let read = self.part(header..(header + FIXED + ahead).min(self.bytes))?;
        let Some(&[b'P', b'K', 3, 4, .., a, b, c, d]) = read.get(..FIXED as usize) else {
            return Err(io::Error::other("its header in the zip file is damaged"));
        };
        let length = FIXED + u64::from(u16::from_le_bytes([a, b])) + u64::from(u16::from_le_bytes([c, d]));
        let known = read.get((length + range.start) as usize..(length + range.end) as usize);
        known.map_or_else(
            || self.part(header + length + range.start..header + length + range.end),
            |known| Ok(known.into()),
        )
    }

    /// Reads from start to end. A checksum is verified at the end.
    pub fn stream(&self) -> Box<dyn Read + Send> {
        let checked = |inner: Box<dyn Read + Send>, stated: u32| {
            let inner = CrcReader::new(inner.take(self.bytes));
            Box::new(Checked { inner, stated })
        };
        match &self.place {
            Place::Deflated(outer, range, checksum) => {
                let packed = Blob::within(outer, range.start, range.end - range.start);
                checked(Box::new(DeflateDecoder::new(packed.reader())), *checksum)
            }
            Place::Within(_, _, Some(checksum)) => checked(Box::new(self.reader()), *checksum),
            Place::Memory(bytes) => Box::new(io::Cursor::new(bytes.clone())),
            _ => Box::new(self.reader()),
        }
    }

    /// Reads at any position. That is slow if the bytes are compressed.
    pub fn reader(&self) -> Reader {
        Reader {
            blob: self.clone(),
            block: if self.is_remote() { STORE_BLOCK } else { DISK_BLOCK },
            position: 0,
            blocks: Default::default(),
        }
    }

    pub(crate) fn within(outer: &Arc<Blob>, offset: u64, bytes: u64) -> Blob {
        let place = Place::Within(outer.clone(), offset, None);
        Blob { place, bytes }
    }

    pub(crate) fn is_remote(&self) -> bool {
        match &self.place {
            Place::Object(..) => true,
            Place::Pieces(file) => file.is_remote(),
            Place::Within(outer, ..) | Place::AfterHeader(outer, _) | Place::Deflated(outer, ..) => {
                outer.is_remote()
            }
            _ => false,
        }
    }

    /// The first bytes, which tell its kind.
    pub fn start(&self, bytes: u64) -> io::Result<Vec<u8>> {
        self.part(0..bytes.min(self.bytes))
    }
}

/// Says why a file of this length cannot be used.
pub fn check_length(bytes: u64, bytes_max: u64) -> Result<(), String> {
    if bytes > bytes_max {
        return Err(format!(
            "it has {bytes} bytes, but at most {bytes_max} are allowed"
        ));
    }
    Ok(())
}

impl Store {
    pub fn new(base: Base) -> Arc<Store> {
        let outage = OnceLock::new();
        Arc::new(Store { base, outage })
    }

    /// Fails if a read has failed.
    pub fn check(&self) -> anyhow::Result<()> {
        self.outage
            .get()
            .map_or(Ok(()), |failure| Err(failure.clone().into()))
    }

    fn read(&self, key: &str, range: Range<u64>) -> io::Result<Bytes> {
        let read = match self.outage.get() {
            Some(failure) => Err(failure.clone()),
            None => self.base.get_range(key, range),
        };
        read.map_err(|failure| io::Error::other(self.outage.get_or_init(|| failure).to_string()))
    }
}

struct Checked {
    inner: CrcReader<io::Take<Box<dyn Read + Send>>>,
    stated: u32,
}

impl Read for Checked {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        let is_intact = self.inner.get_ref().limit() == 0 && self.inner.crc().sum() == self.stated;
        if count == 0 && !buffer.is_empty() && !is_intact {
            return Err(io::Error::other("it does not match its checksum in the zip file"));
        }
        Ok(count)
    }
}

/// Reads a blob in blocks. It keeps two, because the reader of a zip file jumps between its directory and its members.
pub struct Reader {
    blob: Blob,
    block: u64,
    position: u64,
    /// Offsets and bytes, the most recently used first.
    blocks: [(u64, Bytes); 2],
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let at = self.position;
        if at >= self.blob.bytes {
            return Ok(0);
        }
        let holds = |(start, bytes): &(u64, Bytes)| (*start..start + bytes.len() as u64).contains(&at);
        if !holds(&self.blocks[0]) {
            self.blocks.swap(0, 1);
        }
        if !holds(&self.blocks[0]) {
            let end = at.saturating_add(self.block.max(buffer.len() as u64));
            self.blocks[0] = (at, self.blob.piece(at..end.min(self.blob.bytes))?);
        }
        let (start, bytes) = &self.blocks[0];
        let count = (&bytes[(at - start) as usize..]).read(buffer)?;
        self.position += count as u64;
        Ok(count)
    }
}

impl Seek for Reader {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::End(step) => self.blob.bytes.checked_add_signed(step),
            SeekFrom::Current(step) => self.position.checked_add_signed(step),
        };
        self.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.position)
    }
}

impl Reader {
    /// The same reader, for a part of the blob.
    pub(crate) fn in_blocks(self, most: u64) -> Reader {
        Reader {
            block: self.block.min(most),
            ..self
        }
    }

    /// The same reader, for a few bytes.
    pub(crate) fn in_small_blocks(self) -> Reader {
        Reader {
            block: DISK_BLOCK,
            ..self
        }
    }
}
