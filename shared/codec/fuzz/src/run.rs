//! Coded runs, decoded in full and piece by piece.
//!
//! ```text
//! u8    values per row - 1 (bits 0-3), rows per plane - 1 (bits 4-7)
//! u8    length of the pieces (bits 0-2); bit 6: encode decoded values again; bit 7: the run includes its number of values
//! u16   number of values
//! u8    first byte of the run
//! …     the rest of the run
//! ```

use super::input::{Input, numbered};
use super::memory::{assert_readable, decoding_bytes_max, within};
use imgcalc_codec::coding::{
    CodingError, PIECE_VALUES, RunDecoder, Shape, Workspace, decode, encode, run_bytes_max,
};

/// Panics if decoding this run reveals a bug.
pub fn check(input: &[u8]) {
    let mut input = Input(input);
    let shape = shape(input.byte());
    let how = input.byte();
    let values = usize::from(input.short());
    let run = match how & 128 {
        0 => numbered(input.0, values),
        _ => input.0.to_vec(),
    };
    let whole = within(decoding_bytes_max(values), "a whole run", || {
        decode(&run, shape, values)
    });
    let multiple = 1 + usize::from(how & 7);
    let in_pieces = within(decoding_bytes_max(values), "a run in pieces", || {
        piecewise(&run, shape, values, multiple)
    });
    assert_eq!(whole, in_pieces, "decoding in pieces must give the same result");
    match whole {
        Ok(values) => {
            if how & 64 != 0 {
                assert_round_trip(&values, shape);
            }
        }
        Err(error) => assert_readable(&error),
    }
}

/// Reads a shape from a byte.
pub fn shape(byte: u8) -> Shape {
    let row = 1 + usize::from(byte & 15);
    Shape {
        row,
        plane: row * (1 + usize::from(byte >> 4)),
    }
}

/// Panics unless these values survive encoding and decoding, and the run is barely longer than the values themselves.
pub fn assert_round_trip(values: &[i16], shape: Shape) {
    let run = encode(values, shape).expect("a short run");
    let most = run_bytes_max(values.len());
    assert!(
        run.len() <= most,
        "{} values take {} bytes",
        values.len(),
        run.len()
    );
    assert_eq!(decode(&run, shape, values.len()).as_deref(), Ok(values));
}

/// Decodes a run in pieces, each `multiple` times as long as the shortest valid one, with a new workspace.
fn piecewise(run: &[u8], shape: Shape, values: usize, multiple: usize) -> Result<Vec<i16>, CodingError> {
    let mut workspace = Workspace::default();
    let mut decoder = RunDecoder::open(run, shape, values, &mut workspace)?;
    let piece = multiple
        * (1..)
            .map(|planes| planes * shape.plane)
            .find(|piece| piece.is_multiple_of(PIECE_VALUES))
            .expect("256 planes are a valid piece");
    let mut all = vec![0; values];
    for values in all.chunks_mut(piece) {
        decoder.read(values)?;
    }
    decoder.finish()?;
    Ok(all)
}
