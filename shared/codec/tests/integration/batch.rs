//! Tests the public interface of batches: whether sent whole or in parts, they hold the same integers as single images.

use crate::common::picture;
use imgcalc_codec::batch::{Batch, encode, is_batch};
use imgcalc_codec::encoded::{self, EncodedError};
use imgcalc_codec::sealed::BadBytes;
use imgcalc_codec::{CodecError, Layout};
use imgcalc_shared::format::{Format, Size};

const SIZE: Size = Size {
    height: 64,
    width: 32,
};

/// The values of five images, as stored in their files.
fn images(format: Format, channels: u16) -> Vec<Vec<i16>> {
    let image = |seed| {
        let file = encoded::encode(&picture(SIZE.height, SIZE.width, channels, seed), format).unwrap();
        encoded::decode_values(&file).unwrap().values
    };
    (0..5).map(image).collect()
}

#[test]
fn batches_sent_at_once_or_in_parts_contain_the_integers_of_single_images() {
    for (format, channels) in [
        ("1x1-b8-k6-q20", 1),
        ("4x4-b16-k31-q1", 3),
        ("2x2-r-b32-k9-q50", 3),
    ] {
        let format: Format = format.parse().unwrap();
        let layout = Layout::new(format.family(), SIZE, channels).unwrap();
        let images = images(format, channels);
        let each: Vec<&[i16]> = images.iter().map(Vec::as_slice).collect();
        let whole = encode(&each, layout, format, 0).unwrap();
        assert!(is_batch(&whole));
        let batch = Batch::open(&whole).unwrap();
        assert_eq!((batch.layout, batch.format), (layout, format));
        assert_eq!((batch.from, batch.images), (0, 5));
        assert_eq!(batch.values().unwrap(), images.concat());

        let small = layout.format(3, format.quant()).unwrap();
        let parts =
            [(small, 0), (format, 3)].map(|(format, from)| encode(&each, layout, format, from).unwrap());
        let [first, rest] = parts.each_ref().map(|bytes| Batch::open(bytes).unwrap());
        let first = first.values().unwrap();
        assert_eq!(rest.complete(&first).unwrap(), images, "{format}");
        assert!(rest.complete(&first[1..]).is_err());
    }
}

#[test]
fn impossible_and_damaged_batches_are_refused() {
    let format: Format = "1x1-b8-k6-q20".parse().unwrap();
    let layout = Layout::new(format.family(), SIZE, 1).unwrap();
    let images = images(format, 1);
    let refused = |images: &[&[i16]], from| encode(images, layout, format, from).unwrap_err();
    assert!(matches!(refused(&[], 0), EncodedError::Batch { images: 0, .. }));
    assert!(matches!(
        refused(&[&images[0]], 6),
        EncodedError::Batch { from: 6, .. }
    ));
    let short = EncodedError::Codec(CodecError::Count {
        expected: layout.values(6),
        found: 9,
    });
    assert_eq!(refused(&[&images[0], &images[1][..9]], 0), short);
    let many = vec![&images[0][..]; 65_535];
    let size = Size::square(512);
    let large = Layout::new(format.family(), size, 1).unwrap();
    assert!(matches!(
        encode(&many, large, format, 0),
        Err(EncodedError::BatchTooLong(_))
    ));

    let bytes = encode(&[&images[0]], layout, format, 0).unwrap();
    for at in 0..bytes.len() {
        let mut damaged = bytes.clone();
        damaged[at] ^= 2;
        assert!(Batch::open(&damaged).is_err(), "byte {at}");
    }
    let truncated = Batch::open(&bytes[..bytes.len() - 1]);
    assert_eq!(truncated, Err(EncodedError::Bytes(BadBytes::Checksum)));
}
