//! One cache file: a prefix of an object, and the object's footer if it has one. The footer describes the
//! prefix.
//!
//! ```text
//! head      "imgcalc-cached" u16 version               16 bytes
//! name      hexadecimal BLAKE3, as in the file name    64
//! lengths   u64 bytes of the prefix, u64 of the tail   16
//! table     for each page of the prefix                 8
//!             u64 xxh3-64 of its 1 MiB or less
//! tail      last bytes of the object                    …
//! checksum  u64 xxh3-64 of everything before it         8
//! prefix    first bytes of the object                   …
//! ```
//!
//! Numbers are little-endian. Each page has its own checksum, so that a short prefix can be verified without
//! reading a longer one.

use super::{Cache, Name};
use bytes::Bytes;
use imgcalc_codec::sealed::{BadBytes, Fields, Magic, checksum, seal};
use imgcalc_shared::digest::Digest;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

const MAGIC: Magic = Magic {
    name: "imgcalc-cached",
    version: 1,
};
const NAME_BYTES: usize = 64;
const FIXED_BYTES: usize = Magic::BYTES + NAME_BYTES + 16;
const CHECKSUM_BYTES: usize = 8;
const PAGE_BYTES: usize = 1 << 20;
/// Maximum length of the tail, in bytes. The footers of column objects are far shorter.
const TAIL_BYTES_MAX: u64 = 1 << 20;
/// Maximum length of the prefix, in bytes. No object in a base is longer.
const PREFIX_BYTES_MAX: u64 = 1 << 40;

/// Why a file is not a valid copy.
#[derive(Debug, thiserror::Error)]
pub(super) enum Fault {
    #[error(transparent)]
    Bytes(#[from] BadBytes),
    #[error("it is a copy of something else")]
    Name,
    #[error("it has {found} bytes, which does not match its header")]
    Length { found: u64 },
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Fault {
    pub(super) fn is_newer(&self) -> bool {
        matches!(self, Fault::Bytes(error) if error.is_newer())
    }
}

/// An open file whose head is intact. The prefix is verified when it is read.
#[derive(Debug)]
pub(crate) struct Copy<'a> {
    cache: &'a Cache,
    name: Name,
    pages: Vec<u64>,
    tail: Bytes,
    prefix_at: u64,
    prefix_bytes: u64,
    file: File,
}

impl<'a> Copy<'a> {
    pub(super) fn open(cache: &'a Cache, name: &Name, file: File) -> Result<Self, Fault> {
        let found = file.metadata()?.len();
        let mut head = vec![0; FIXED_BYTES];
        file.read_exact_at(&mut head, 0)?;
        // A newer release may lay out the file differently. Otherwise the version is left to the checksum.
        let of_version = MAGIC.check(&mut Fields(&head)).err();
        let fault = |fault: Fault| of_version.map_or(fault, Fault::Bytes);
        let mut fields = Fields(&head[Magic::BYTES..]);
        if fields.bytes(NAME_BYTES)? != name.0.to_string().as_bytes() {
            return Err(fault(Fault::Name));
        }
        let (prefix_bytes, tail_bytes) = (fields.u64()?, fields.u64()?);
        if prefix_bytes > PREFIX_BYTES_MAX || tail_bytes > TAIL_BYTES_MAX {
            return Err(fault(Fault::Length { found }));
        }
        let pages = prefix_bytes.div_ceil(PAGE_BYTES as u64);
        let prefix_at = FIXED_BYTES as u64 + 8 * pages + tail_bytes + CHECKSUM_BYTES as u64;
        // Checked before anything is allocated: the length of the file limits what its head can claim.
        if prefix_at + prefix_bytes != found {
            return Err(fault(Fault::Length { found }));
        }
        head.resize(prefix_at as usize, 0);
        file.read_exact_at(&mut head[FIXED_BYTES..], FIXED_BYTES as u64)?;
        let mut fields = MAGIC.open(&head)?;
        fields.bytes(FIXED_BYTES - Magic::BYTES)?;
        Ok(Copy {
            cache,
            name: name.clone(),
            pages: (0..pages).map(|_| fields.u64()).collect::<Result<_, _>>()?,
            tail: Bytes::copy_from_slice(fields.0),
            prefix_at,
            prefix_bytes,
            file,
        })
    }

    pub(crate) fn tail(&self) -> &Bytes {
        &self.tail
    }

    pub(crate) fn prefix_bytes(&self) -> u64 {
        self.prefix_bytes
    }

    /// The first `bytes` bytes of the object, if the copy has that many and they are intact.
    pub(crate) fn prefix(&self, bytes: u64) -> Option<Bytes> {
        if bytes > self.prefix_bytes {
            return None;
        }
        match self.read(bytes) {
            Ok(prefix) => Some(prefix),
            Err(fault) => self.cache.damaged(&self.name, &fault),
        }
    }

    fn read(&self, bytes: u64) -> Result<Bytes, Fault> {
        let page = PAGE_BYTES as u64;
        // Whole pages, because only those have checksums.
        let read = (bytes.div_ceil(page) * page).min(self.prefix_bytes);
        let mut prefix = vec![0; read as usize];
        self.file.read_exact_at(&mut prefix, self.prefix_at)?;
        let mut pages = prefix.chunks(PAGE_BYTES).zip(&self.pages);
        if !pages.all(|(page, stated)| checksum(page) == *stated) {
            return Err(BadBytes::Checksum.into());
        }
        Ok(Bytes::from(prefix).slice(..bytes as usize))
    }
}

pub(super) fn head(name: &Digest, prefix: &[u8], tail: &[u8]) -> Vec<u8> {
    let mut head = MAGIC.to_bytes();
    head.extend_from_slice(name.to_string().as_bytes());
    head.extend_from_slice(&(prefix.len() as u64).to_le_bytes());
    head.extend_from_slice(&(tail.len() as u64).to_le_bytes());
    for page in prefix.chunks(PAGE_BYTES) {
        head.extend_from_slice(&checksum(page).to_le_bytes());
    }
    head.extend_from_slice(tail);
    seal(&mut head);
    head
}
