//! Reads one IDX file.

use crate::base::reach;
use crate::sources::budget::Budget;
use anyhow::{Context, bail, ensure};
use flate2::bufread::MultiGzDecoder;
use imgcalc_shared::dataset::SIDE_MAX;
use std::borrow::Cow;
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Maximum size of the values in a compressed file, in bytes. All of them are held in memory.
const BYTES_MAX: u64 = 4 << 30;

pub(super) struct Array {
    /// Length of each dimension.
    pub(super) lengths: Vec<u32>,
    /// Bytes per value: 1, or 2 for the labels of more than 256 classes.
    pub(super) width: usize,
    pub(super) values: Values,
}

/// The bytes of an array. The last dimension varies fastest.
pub(super) enum Values {
    /// From a compressed file.
    Held(Vec<u8>),
    /// In an uncompressed file, from this offset on. They are read when needed, so the file may be of any size.
    Stored(File, u64),
}

impl Values {
    /// The bytes of one of the array's parts of equal length.
    pub(super) fn part(&self, index: u32, length: usize) -> io::Result<Cow<'_, [u8]>> {
        let start = index as usize * length;
        match self {
            Values::Held(bytes) => Ok(Cow::Borrowed(&bytes[start..][..length])),
            Values::Stored(file, offset) => {
                let mut bytes = vec![0; length];
                file.read_exact_at(&mut bytes, offset + start as u64)?;
                Ok(Cow::Owned(bytes))
            }
        }
    }
}

/// Reads the array in a file, which must have this many dimensions.
pub(super) fn read(path: &Path, dimensions: u8, budget: &Budget) -> anyhow::Result<Array> {
    let open = || -> anyhow::Result<Array> {
        let mut file = BufReader::new(reach::open(path)?);
        // Recognised by content, because decompressed files often keep their .gz extension.
        if file.fill_buf()?.starts_with(&[0x1F, 0x8B]) {
            parse(&mut MultiGzDecoder::new(file), dimensions, None, budget)
        } else {
            let stored = file.get_ref().try_clone()?;
            parse(&mut file, dimensions, Some(stored), budget)
        }
    };
    open().with_context(|| format!("{} cannot be used", path.display()))
}

/// `stored` is the file itself if it is not compressed.
fn parse(
    file: &mut impl Read,
    dimensions: u8,
    stored: Option<File>,
    budget: &Budget,
) -> anyhow::Result<Array> {
    let magic = number(file)?;
    let start = magic.to_be_bytes();
    ensure!(
        start.trim_ascii_start().first() != Some(&b'<'),
        "it is a web page, not an IDX file; download it again"
    );
    ensure!(
        start != *b"vers",
        "it is only a Git LFS pointer; fetch the real file with `git lfs pull`"
    );
    let expected = 0x0000_0800 + u32::from(dimensions);
    let what = if dimensions == 3 { "images" } else { "labels" };
    let width: usize = if (magic, dimensions) == (0x0000_0B01, 1) {
        2
    } else {
        1
    };
    ensure!(
        magic == expected || width == 2,
        "its magic number is {magic:#010x}, but IDX {what} have {expected:#010x}"
    );
    let lengths: Vec<u32> = (0..dimensions).map(|_| number(file)).collect::<Result<_, _>>()?;
    ensure!(lengths[0] > 0, "it is empty");
    ensure!(
        lengths[1..].iter().all(|side| (1..=SIDE_MAX).contains(side)),
        "its images have dimensions {:?}, but each side must be 1 to {SIDE_MAX} pixels",
        &lengths[1..]
    );
    // Sides are at most 2^12 and the count is below 2^32, so this cannot overflow.
    let bytes = lengths.iter().map(|&length| u64::from(length)).product::<u64>() * width as u64;
    if let Some(file) = stored {
        let offset = 4 + 4 * u64::from(dimensions);
        let present = file.metadata()?.len().saturating_sub(offset);
        ensure!(
            present >= bytes,
            "it is truncated: {present} of {bytes} bytes of {what} are present"
        );
        ensure!(present == bytes, "there are extra bytes after its {what}");
        let values = Values::Stored(file, offset);
        return Ok(Array {
            lengths,
            width,
            values,
        });
    }
    ensure!(
        bytes <= BYTES_MAX,
        "its header specifies {bytes} bytes, but at most {BYTES_MAX} are allowed in a compressed file; decompress it"
    );
    let mut values = Vec::new();
    // Reads one byte more than expected, to detect trailing data. The buffer grows as bytes arrive,
    // whatever the header claims.
    let read = file
        .take(bytes.min(budget.memory_left()) + 1)
        .read_to_end(&mut values);
    budget.take_memory("its values", values.len() as u64)?;
    match read {
        Err(error) if error.kind() != ErrorKind::UnexpectedEof => return Err(error).context("it is damaged"),
        _ if (values.len() as u64) < bytes => {
            bail!(
                "it is truncated: {} of {bytes} bytes of {what} are present",
                values.len()
            )
        }
        Err(_) => bail!("it is truncated: its gzip trailer is missing"),
        Ok(_) => ensure!(
            values.len() as u64 == bytes,
            "there are extra bytes after its {what}"
        ),
    }
    Ok(Array {
        lengths,
        width,
        values: Values::Held(values),
    })
}

fn number(file: &mut impl Read) -> anyhow::Result<u32> {
    let mut bytes = [0; 4];
    match file.read_exact(&mut bytes) {
        Err(error) if error.kind() == ErrorKind::UnexpectedEof => {
            bail!("it is truncated: its header is incomplete")
        }
        other => other.context("it is damaged")?,
    }
    Ok(u32::from_be_bytes(bytes))
}
