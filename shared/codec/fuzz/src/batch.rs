//! Batches with a correct checksum, decoded on their own and together with values that are already known.
//!
//! ```text
//! u8   bit 0: the rest is a complete batch; bit 1: the run includes its number of values
//! 16   layout
//! 8    factor, first anti-diagonal, keep, number of images
//! …    the run
//! ```

use super::input::{Input, numbered};
use super::memory::{VALUES_MAX, assert_readable, decoding_bytes_max, within};
use super::sealed;
use imgcalc_codec::LAYOUT_BYTES;
use imgcalc_codec::batch::{Batch, encode};

const MAGIC: &[u8; 16] = b"imgcalc-batch\0\x01\0";
const HEAD_BYTES: usize = LAYOUT_BYTES + 8;
/// Batches with more values are not written again, because choosing a coding takes time.
const VALUES_WRITTEN_MAX: usize = 4096;

/// Panics if reading this batch reveals a bug.
pub fn check(input: &[u8]) {
    let mut input = Input(input);
    let how = input.byte();
    if how & 1 != 0 {
        return inspect(input.0);
    }
    let head = input.bytes(HEAD_BYTES);
    let run = match Batch::open(&sealed(MAGIC, head, &[])) {
        Ok(batch) if how & 2 == 0 => numbered(input.0, values(&batch)),
        _ => input.0.to_vec(),
    };
    inspect(&sealed(MAGIC, head, &run));
}

fn values(batch: &Batch<'_>) -> usize {
    let image_values = batch.layout.values(batch.format.keep()) - batch.layout.values(batch.from);
    usize::from(batch.images) * image_values
}

fn inspect(bytes: &[u8]) {
    let batch = match within(1024, "the head of a batch", || Batch::open(bytes)) {
        Ok(batch) => batch,
        Err(error) => return assert_readable(&error),
    };
    let (images, known) = (usize::from(batch.images), batch.layout.values(batch.from));
    if values(&batch) > VALUES_MAX || images * known > VALUES_MAX {
        return;
    }
    match within(decoding_bytes_max(values(&batch)), "a batch", || batch.values()) {
        Ok(sent) => {
            let all = batch
                .complete(&vec![7; images * known])
                .expect("the values can be decoded");
            let parts = all.iter().map(|image| image.split_at(known));
            assert!(
                parts
                    .clone()
                    .all(|(before, _)| before.iter().all(|&value| value == 7))
            );
            assert_eq!(
                parts.flat_map(|(_, after)| after).copied().collect::<Vec<i16>>(),
                sent
            );
            if sent.len() <= VALUES_WRITTEN_MAX {
                let images: Vec<&[i16]> = all.iter().map(Vec::as_slice).collect();
                let again = encode(&images, batch.layout, batch.format, batch.from).expect("a short run");
                let again = Batch::open(&again).and_then(|batch| batch.values());
                assert_eq!(again, Ok(sent));
            }
        }
        Err(error) => assert_readable(&error),
    }
}
