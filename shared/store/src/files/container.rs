//! A container of small files, stored unchanged: the JPEG files on which the baseline is measured.
//!
//! ```text
//! head      "imgcalc-files\0" u16 version        16 bytes
//! count     u32 files                             4
//! table     for each file u32 bytes               4
//! files     one after the other                   …
//! checksum  u64 xxh3-64 of everything before it   8
//! ```
//!
//! Numbers are little-endian.

use crate::base::unreadable;
use imgcalc_codec::sealed::{BadBytes, Fields, Magic, seal};
use imgcalc_shared::task::Failure;

pub const MAGIC: Magic = Magic {
    name: "imgcalc-files\0",
    version: 1,
};

pub const FILES_MAX: usize = 256;

/// Packs files. Each must be shorter than 4 GiB.
pub fn write(files: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = MAGIC.to_bytes();
    bytes.extend_from_slice(&(files.len() as u32).to_le_bytes());
    for file in files {
        bytes.extend_from_slice(&(file.len() as u32).to_le_bytes());
    }
    bytes.extend(files.iter().flatten());
    seal(&mut bytes);
    bytes
}

/// Unpacks a container. `name` is only used in errors.
pub fn read<'a>(name: &str, bytes: &'a [u8]) -> Result<Vec<&'a [u8]>, Failure> {
    parse(bytes).map_err(|error| unreadable::failure(format!("the files {name}"), "are", &error))
}

fn parse(bytes: &[u8]) -> Result<Vec<&[u8]>, BadBytes> {
    let mut fields = MAGIC.open(bytes)?;
    let count = fields.u32()? as usize;
    let mut table = Fields(fields.bytes(4 * count)?);
    (0..count).map(|_| fields.bytes(table.u32()? as usize)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_unpacked_unchanged_and_any_damage_is_detected() {
        let files = vec![vec![1, 2, 3], vec![], vec![9; 40]];
        let bytes = write(&files);
        assert_eq!(read("x", &bytes).unwrap(), [&files[0][..], &files[1], &files[2]]);
        for position in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[position] ^= 1 << (position % 8);
            assert!(read("x", &damaged).is_err(), "byte {position}");
            assert!(
                read("x", &bytes[..position])
                    .unwrap_err()
                    .message
                    .contains("files x")
            );
        }
    }
}
