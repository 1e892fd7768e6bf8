//! Finds all faults in an object. A normal read, by contrast, stops at the first one.

use super::{CodedImages, Coder, ColumnError, Footer, check_head};
use crate::coding::{CodingError, PIECE_VALUES, RunDecoder, Workspace};
use crate::sealed::{BadBytes, checksum};

/// Number of values to decode at a time; they are discarded.
const AT_ONCE: usize = 64 * PIECE_VALUES;

impl Footer {
    /// Checks a complete object. Returns one error if its head is wrong, plus one per damaged chunk
    /// in prefix order. The list is empty if the object is intact.
    pub fn faults(&self, object: &[u8]) -> Vec<ColumnError> {
        let mut faults = Vec::new();
        faults.extend(check_head(object, self).err().map(ColumnError::from));
        let mut workspace = Workspace::default();
        let mut values = vec![0; AT_ONCE];
        let runs = self.layout.runs(self.header.keep);
        for ((diagonal, channel), chunk) in runs.zip(&self.chunks) {
            let Some(bytes) = object.get(chunk.bytes.start as usize..chunk.bytes.end as usize) else {
                let (expected, found) = (chunk.bytes.end, object.len() as u64);
                faults.push(ColumnError::Prefix { expected, found });
                break;
            };
            let mut decode = || -> Result<(), CodingError> {
                if checksum(bytes) != chunk.checksum {
                    return Err(BadBytes::Checksum.into());
                }
                if self.coder != Coder::Runs {
                    return Ok(());
                }
                let mut decoder = RunDecoder::open(bytes, self.layout.shape(), chunk.values, &mut workspace)?;
                let mut left = chunk.values;
                while left > 0 {
                    let piece = left.min(AT_ONCE);
                    decoder.read(&mut values[..piece])?;
                    left -= piece;
                }
                decoder.finish()
            };
            let fault = decode().err();
            faults.extend(fault.map(|fault| ColumnError::of_chunk(diagonal, channel, fault)));
        }
        if self.coder != Coder::Runs && faults.is_empty() {
            faults.extend(
                CodedImages::open(self, object, self.header.keep, self.header.quant)
                    .and_then(|images| images.check(object))
                    .err(),
            );
        }
        faults
    }
}
