//! How a file says that its picture is turned upright. A damaged record does not mean that the pixels are damaged.

use image::metadata::Orientation;

/// From EXIF data, whatever the type of its number, or else from an XMP packet.
pub fn stated_orientation(exif: Option<&[u8]>, xmp: Option<&[u8]>) -> Orientation {
    let in_exif = || {
        let exif = exif.map(|exif| exif.strip_prefix(b"Exif\0\0").unwrap_or(exif))?;
        Orientation::from_exif_chunk(exif).or_else(|| {
            let read = exif::Reader::new().continue_on_error(true).read_raw(exif.into());
            let fields = read.or_else(|error| error.distill_partial_result(drop)).ok()?;
            let number = fields
                .get_field(exif::Tag::Orientation, exif::In::PRIMARY)?
                .value
                .get_uint(0)?;
            Orientation::from_exif(number.try_into().ok()?)
        })
    };
    let in_xmp = || {
        const NAME: &[u8] = b"tiff:Orientation";
        let rest = &xmp?[memchr::memmem::find(xmp?, NAME)? + NAME.len()..];
        let ([b'=', b'"' | b'\'', digit, ..] | [b'>', digit, ..]) = rest else {
            return None;
        };
        Orientation::from_exif(digit.wrapping_sub(b'0'))
    };
    in_exif().or_else(in_xmp).unwrap_or(Orientation::NoTransforms)
}

/// The EXIF data of a PNG file, which the decoder finds only before the pixels.
pub(super) fn exif_of_png(file: &[u8]) -> Option<Vec<u8>> {
    Some(
        exif::Reader::new()
            .read_from_container(&mut std::io::Cursor::new(file))
            .ok()?
            .buf()
            .into(),
    )
}
