//! Unpacks all members of a gzip file. A tar program that writes to a pipe may pad each with zeros to a whole record.

use flate2::bufread::GzDecoder;
use std::io::{self, BufRead, BufReader, Read};

/// A record of a tar file. More zeros are taken for damage.
const PADDING_BYTES_MAX: usize = 10_240;

/// Holds the decoder of the present member, or `None` at the end of the file.
pub(super) struct Members<R>(Option<GzDecoder<BufReader<R>>>);

impl<R: Read> Members<R> {
    pub(super) fn new(packed: R) -> Self {
        Members(Some(GzDecoder::new(BufReader::with_capacity(32 << 10, packed))))
    }
}

impl<R: Read> Read for Members<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while let Some(member) = &mut self.0 {
            let count = member.read(buffer)?;
            if count > 0 || buffer.is_empty() {
                return Ok(count);
            }
            let has_more = skip_padding(member.get_mut())?;
            let ended = self.0.take().filter(|_| has_more);
            self.0 = ended.map(|member| GzDecoder::new(member.into_inner()));
        }
        Ok(0)
    }
}

/// Returns whether anything follows the zeros.
fn skip_padding(rest: &mut impl BufRead) -> io::Result<bool> {
    for _ in 0..=PADDING_BYTES_MAX {
        match rest.fill_buf()?.first() {
            Some(0) => rest.consume(1),
            next => return Ok(next.is_some()),
        }
    }
    Err(io::Error::other(
        "it has more zeros than padding explains, like an unfinished download",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn padding_is_skipped_but_other_bytes_and_long_runs_of_zeros_are_damage() {
        let mut member = Vec::new();
        let mut encoder = flate2::read::GzEncoder::new(&b"ab"[..], Default::default());
        encoder.read_to_end(&mut member).unwrap();
        let zeros = [0; PADDING_BYTES_MAX];
        let unpacked = |parts: &[&[u8]]| io::read_to_string(Members::new(&parts.concat()[..])).ok();
        assert_eq!(unpacked(&[&member, &member]).as_deref(), Some("abab"));
        assert_eq!(
            unpacked(&[&member, &zeros, &member, &zeros]).as_deref(),
            Some("abab")
        );
        assert_eq!(unpacked(&[&member, &zeros, &[0]]), None);
        assert_eq!(unpacked(&[&member, &[0, 0, 1]]), None);
        assert_eq!(unpacked(&[&member, &member[..member.len() - 1]]), None);
    }
}
