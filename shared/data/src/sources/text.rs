//! Reads text files in the encodings that spreadsheets and editors save.

use super::budget::Budget;
use super::names::ends_in;
use super::note::Findings;
use super::scan::Entry;
use anyhow::{Context, anyhow, ensure};
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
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
    ensure!(
        !bytes.starts_with(b"\xFF\xFE\0\0") && !bytes.starts_with(b"\0\0\xFE\xFF"),
        "{name} is UTF-32; save it as UTF-8"
    );
    let encoding = match marked(&bytes) {
        Some(encoding) => encoding,
        None => match String::from_utf8(bytes) {
            Ok(text) => return Ok((text, UTF_8)),
            Err(error) => return Ok((WINDOWS_1252.decode(error.as_bytes()).0.into(), WINDOWS_1252)),
        },
    };
    let (text, _, is_damaged) = encoding.decode(&bytes);
    ensure!(
        !is_damaged,
        "{name} starts like {}, but is not valid; save it as UTF-8",
        encoding.name()
    );
    Ok((text.into(), encoding))
}

/// The encoding that the first bytes show.
fn marked(bytes: &[u8]) -> Option<&'static Encoding> {
    match (Encoding::for_bom(bytes), bytes) {
        (None, [1..=255, 0, _, 0, ..]) => Some(UTF_16LE),
        (None, [0, 1..=255, 0, ..]) => Some(UTF_16BE),
        (found, _) => found.map(|(encoding, _)| encoding),
    }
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
    let text = marked(&bytes).unwrap_or(UTF_8).decode(&bytes).0;
    Ok(if text.contains('\0') {
        String::new()
    } else {
        text.into()
    })
}

/// A text in the encoding that [`read`] has found. Windows-1252 gives back the bytes of any other legacy encoding too.
pub fn encoded(text: String, encoding: &'static Encoding) -> Vec<u8> {
    if encoding == UTF_8 {
        text.into()
    } else if encoding == WINDOWS_1252 {
        encoding.encode(&text).0.into()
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

/// Bytes do not show which legacy encoding they are in.
pub(crate) fn note_guess(name: &str, encoding: &'static Encoding, findings: &mut Findings) {
    if encoding == WINDOWS_1252 {
        let what =
            "files that are not UTF-8 and were read as Windows-1252; if names look wrong, save them as UTF-8";
        findings.warnings.add(what, name);
    }
}

/// How often any of these bytes occurs.
pub(crate) fn count(text: &str, bytes: &[u8]) -> u64 {
    bytes
        .iter()
        .map(|&byte| memchr::memchr_iter(byte, text.as_bytes()).count() as u64)
        .sum()
}
