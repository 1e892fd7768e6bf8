//! Reads text files: UTF-8, or UTF-16 with a byte order mark. Bytes do not show any other encoding, so those are refused.

use super::budget::Budget;
use super::names::ends_in;
use super::scan::Entry;
use anyhow::{Context, anyhow, bail, ensure};
use encoding_rs::{Encoding, UTF_8, UTF_16LE};
use std::io::Read;

/// Takes twice the length of the text from the budget: once more for what is made of it.
pub fn read(file: &Entry, bytes_max: u64, budget: &Budget) -> anyhow::Result<(String, &'static Encoding)> {
    let name = &file.name;
    if file.blob.bytes <= bytes_max {
        budget.take_memory(name, 2 * file.blob.bytes)?;
    }
    let mut bytes = file
        .blob
        .read(bytes_max)
        .map_err(|why| anyhow!("{name} cannot be read: {why}"))?;
    if ends_in(name, &["gz"]) {
        let packed = std::mem::take(&mut bytes);
        let mut stream =
            flate2::read::MultiGzDecoder::new(&packed[..]).take(bytes_max.min(budget.memory_left() / 2) + 1);
        stream
            .read_to_end(&mut bytes)
            .with_context(|| format!("{name} is damaged"))?;
        ensure!(
            bytes.len() as u64 <= bytes_max,
            "{name} unpacks to more than the {bytes_max} bytes allowed"
        );
        budget.take_memory(name, 2 * bytes.len() as u64)?;
    }
    decoded(name, bytes)
}

/// The text in the bytes of the file with this name.
pub fn decoded(name: &str, bytes: Vec<u8>) -> anyhow::Result<(String, &'static Encoding)> {
    ensure!(
        !bytes.starts_with(b"PK\x03\x04") && !bytes.starts_with(b"\xD0\xCF\x11\xE0"),
        "{name} is a spreadsheet or an archive, whatever its name says; save it as CSV"
    );
    let (text, encoding, is_damaged) = UTF_8.decode(&bytes);
    if let Some(at) =
        text.find(|letter| letter == '\0' || is_damaged && letter == char::REPLACEMENT_CHARACTER)
    {
        let line = 1 + count(&text[..at], b"\n");
        let what = if text[at..].starts_with('\0') {
            "a NUL character, as UTF-32 and unmarked UTF-16 have"
        } else {
            "a character that is not UTF-8"
        };
        bail!("{name} has {what}, in line {line}; save it as UTF-8, which Excel calls \"CSV UTF-8\"");
    }
    Ok((text.into_owned(), encoding))
}

/// The text in the first bytes of a file, to tell its kind. Empty if it is no text.
pub(crate) fn start(file: &Entry, bytes_max: u64) -> std::io::Result<String> {
    let mut bytes = file.blob.start(bytes_max)?;
    if ends_in(&file.name, &["gz"]) {
        let packed = std::mem::take(&mut bytes);
        // The stream is cut short.
        let _ = flate2::read::MultiGzDecoder::new(&packed[..])
            .take(bytes_max)
            .read_to_end(&mut bytes);
    }
    let text = UTF_8.decode(&bytes).0;
    Ok(if text.contains('\0') {
        String::new()
    } else {
        text.into()
    })
}

/// A text in the encoding that [`read`] has found.
pub fn encoded(text: String, encoding: &'static Encoding) -> Vec<u8> {
    if encoding == UTF_8 {
        text.into()
    } else {
        let bytes = if encoding == UTF_16LE {
            u16::to_le_bytes
        } else {
            u16::to_be_bytes
        };
        [0xfeff]
            .into_iter()
            .chain(text.encode_utf16())
            .flat_map(bytes)
            .collect()
    }
}

/// How often any of these bytes occurs.
pub(crate) fn count(text: &str, bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .map(|&byte| memchr::memchr_iter(byte, text.as_bytes()).count() as u64)
        .sum()
}
