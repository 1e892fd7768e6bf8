//! Single images with a correct checksum.
//!
//! ```text
//! u8   bit 0: the rest is a complete file; bit 1: the run includes its number of values
//! 16   layout
//! 12   keep, factor, height and width
//! …    the run
//! ```

use super::input::{Input, numbered};
use super::memory::{VALUES_MAX, assert_readable, decoding_bytes_max, within};
use super::sealed;
use imgcalc_codec::coding::{self, Shape};
use imgcalc_codec::encoded::{Encoded, decode_picture, decode_values};
use imgcalc_codec::sealed::Fields;
use imgcalc_codec::{LAYOUT_BYTES, Layout};

const MAGIC: &[u8; 16] = b"imgcalc-image\0\x01\0";
const HEAD_BYTES: usize = LAYOUT_BYTES + 12;
/// Images with more values are not written again, because choosing a coding takes time.
const VALUES_WRITTEN_MAX: usize = 4096;
/// Memory needed to convert values back to a picture, in bytes per sample of the stored image.
const BYTES_PER_SAMPLE: usize = 12;
/// Additional memory in bytes: tables for the largest block and the one-time set-up of the transform.
const TRANSFORM_BYTES: usize = 1 << 20;

/// Panics if reading this image reveals a bug.
pub fn check(input: &[u8]) {
    let mut input = Input(input);
    let how = input.byte();
    if how & 1 != 0 {
        return inspect(input.0);
    }
    let head = input.bytes(HEAD_BYTES);
    let run = match stated_values(head) {
        Some(values) if how & 2 == 0 => numbered(input.0, values),
        _ => input.0.to_vec(),
    };
    inspect(&sealed(MAGIC, head, &run));
}

/// The number of values according to a header, if the header is valid.
fn stated_values(head: &[u8]) -> Option<usize> {
    stated(head).map(|(values, _)| values)
}

/// The same, and the length of the header in bytes.
fn stated(head: &[u8]) -> Option<(usize, usize)> {
    let mut fields = Fields(head);
    let layout = Layout::from_bytes(fields.array().ok()?).ok()?;
    let format = layout
        .format(fields.u16().ok()?, fields.quantisation().ok()?)
        .ok()?;
    fields.array::<8>().ok()?;
    Some((layout.values(format.keep()), head.len() - fields.0.len()))
}

/// Panics if reading this file reveals a bug.
fn inspect(bytes: &[u8]) {
    let head = bytes.get(MAGIC.len()..).unwrap_or_default();
    let values = stated_values(head).unwrap_or(0);
    if values > VALUES_MAX {
        return;
    }
    let read = within(decoding_bytes_max(values), "values", || decode_values(bytes));
    // Even a few values can describe a large image.
    let samples = stated_values(head).map_or(0, |_| samples(head));
    if samples <= VALUES_MAX {
        let bound = decoding_bytes_max(values) + BYTES_PER_SAMPLE * samples + TRANSFORM_BYTES;
        let picture = within(bound, "a picture", || decode_picture(bytes));
        match (&read, picture) {
            (Ok(read), Ok(picture)) => assert_eq!(
                (picture.size, picture.samples.len()),
                (
                    read.size,
                    (read.size.height * read.size.width) as usize * usize::from(read.channels)
                )
            ),
            (Err(values), Err(picture)) => assert_eq!(*values, picture),
            (values, picture) => panic!("values {:?}, picture {:?}", values.as_ref().err(), picture.err()),
        }
    }
    match read {
        Ok(encoded) => {
            assert_eq!(encoded.values.len(), values);
            if values <= VALUES_WRITTEN_MAX {
                let (_, length) = stated(head).expect("the file was decoded");
                assert_round_trip(&head[..length], encoded);
            }
        }
        Err(error) => assert_readable(&error),
    }
}

/// Number of samples of the stored image, if the header is valid.
fn samples(head: &[u8]) -> usize {
    let layout = head
        .first_chunk()
        .and_then(|&bytes| Layout::from_bytes(bytes).ok());
    layout.map_or(0, |layout| {
        let size = layout.size();
        size.height as usize * size.width as usize * usize::from(layout.channels())
    })
}

/// Panics unless these values survive being written to a file and read again.
fn assert_round_trip(head: &[u8], encoded: Encoded) {
    let run = coding::encode(&encoded.values, Shape::FLAT).expect("a short run");
    assert_eq!(decode_values(&sealed(MAGIC, head, &run)), Ok(encoded));
}
