//! Tests the public interface for the lossless coding of runs.

use imgcalc_codec::coding::{CodingError, RUN_VALUES_MAX, Shape, decode, encode};
use proptest::prelude::*;

const SHAPE: Shape = Shape { row: 7, plane: 21 };

proptest! {
    #[test]
    fn any_run_survives_a_round_trip(values in prop::collection::vec(any::<i16>(), 0..2000)) {
        prop_assert_eq!(decode(&encode(&values, SHAPE).unwrap(), SHAPE, values.len()).unwrap(), values);
    }

    #[test]
    fn a_run_of_another_length_is_rejected(
        values in prop::collection::vec(any::<i16>(), 0..200),
        length in 0usize..400,
    ) {
        prop_assume!(length != values.len());
        prop_assert!(decode(&encode(&values, SHAPE).unwrap(), SHAPE, length).is_err());
    }

    #[test]
    fn garbage_never_panics(bytes in prop::collection::vec(any::<u8>(), 0..200), length in any::<usize>()) {
        let _ = decode(&bytes, SHAPE, length);
        let _ = decode(&bytes, SHAPE, length % 1000);
    }

    /// A run has no checksum of its own, so damage may go undetected, but it must not do any further harm.
    #[test]
    fn damage_never_causes_a_panic_or_another_length(
        values in prop::collection::vec(-3i16..3, 0..500),
        at in any::<prop::sample::Index>(),
        byte in any::<u8>(),
    ) {
        let mut bytes = encode(&values, SHAPE).unwrap();
        let at = at.index(bytes.len());
        bytes[at] = byte;
        if let Ok(decoded) = decode(&bytes, SHAPE, values.len()) {
            prop_assert_eq!(decoded.len(), values.len());
        }
    }
}

#[test]
fn a_run_that_could_not_be_decoded_is_not_encoded() {
    // The zeros are never read, so the operating system never actually allocates memory for them.
    let too_long = CodingError::TooLong(RUN_VALUES_MAX + 1);
    assert!(
        too_long
            .to_string()
            .contains("268435457 values: at most 268435456"),
        "{too_long}"
    );
    assert_eq!(encode(&vec![0; RUN_VALUES_MAX + 1], SHAPE), Err(too_long));
}

#[test]
fn values_without_neighbours_are_never_differences() {
    let mut run = encode(&[5, 6, 7], Shape::FLAT).unwrap();
    run[0] |= 16;
    assert!(decode(&run, SHAPE, 3).is_ok());
    assert_eq!(decode(&run, Shape::FLAT, 3), Err(CodingError::Damaged));
}

#[test]
fn a_run_of_classes_may_be_empty() {
    // Units of 16 values and two classes. The class map is a stream with one lane, whose only symbol is 0 and whose
    // state is already the final one.
    let bytes = [4, 0, 16, 0, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0];
    assert_eq!(decode(&bytes, Shape::FLAT, 0), Ok(vec![]));
}
