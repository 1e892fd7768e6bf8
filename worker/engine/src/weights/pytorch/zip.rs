//! Finds the entries of a zip archive in memory (PKWARE's APPNOTE, section 4.3).

const END: &[u8] = b"PK\x05\x06";
const ENTRY: &[u8] = b"PK\x01\x02";
/// Bytes of the end record, and of the fixed parts of an entry in the directory and of the header before its content.
const END_BYTES: usize = 22;
const ENTRY_BYTES: usize = 46;
const HEADER_BYTES: usize = 30;

/// The names and contents of the entries that are not compressed. `None` if the archive is damaged, has a comment or is
/// larger than 4 GiB; PyTorch writes no comments.
pub(super) fn uncompressed_entries(bytes: &[u8]) -> Option<Vec<(&str, &[u8])>> {
    let part = move |at: usize, len: usize| bytes.get(at..)?.get(..len);
    let number = |at: usize, len: usize| {
        let digits = part(at, len)?.iter().rev();
        Some(digits.fold(0_usize, |number, &byte| (number << 8) | usize::from(byte)))
    };
    let end = bytes.len().checked_sub(END_BYTES)?;
    if part(end, END.len())? != END {
        return None;
    }
    let (mut entries, mut at) = (Vec::new(), number(end + 16, 4)?);
    while part(at, ENTRY.len())? == ENTRY {
        let (method, len, header) = (number(at + 10, 2)?, number(at + 20, 4)?, number(at + 42, 4)?);
        let name = str::from_utf8(part(at + ENTRY_BYTES, number(at + 28, 2)?)?).ok()?;
        if method == 0 {
            let start = header + HEADER_BYTES + number(header + 26, 2)? + number(header + 28, 2)?;
            entries.push((name, part(start, len)?));
        }
        at += ENTRY_BYTES + name.len() + number(at + 30, 2)? + number(at + 32, 2)?;
    }
    Some(entries)
}
