//! How a file says that its picture is turned upright. A damaged record does not mean that the pixels are damaged.

use image::metadata::Orientation;
use std::io::Cursor;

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

/// The EXIF data of a PNG file. The decoder finds only an `eXIf` chunk before the pixels.
pub fn exif_of_png(file: &[u8]) -> Option<Vec<u8>> {
    match exif::Reader::new().read_from_container(&mut Cursor::new(file)) {
        Ok(exif) => Some(exif.buf().into()),
        Err(_) => raw_profile(file),
    }
}

/// ImageMagick writes EXIF data as a text: a line with its kind, one with its length, and lines of hexadecimal digits.
fn raw_profile(file: &[u8]) -> Option<Vec<u8>> {
    memchr::memmem::find(file, b"Raw profile type ")?;
    let mut reader = png::Decoder::new(Cursor::new(file)).read_info().ok()?;
    // Texts may follow the pixels, and those before any damage still count.
    let _ = reader.finish();
    let is_exif = |keyword: &str| matches!(keyword, "Raw profile type exif" | "Raw profile type APP1");
    let info = reader.info();
    let text = match info
        .uncompressed_latin1_text
        .iter()
        .find(|one| is_exif(&one.keyword))
    {
        Some(plain) => plain.text.clone(),
        None => {
            let mut packed = info
                .compressed_latin1_text
                .iter()
                .find(|one| is_exif(&one.keyword))?
                .clone();
            packed.decompress_text().ok()?;
            packed.get_text().ok()?
        }
    };
    let digits = String::from_iter(text.split_whitespace().skip(2));
    let byte = |at: usize| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok();
    let bytes: Vec<u8> = (0..digits.len()).step_by(2).map(byte).collect::<Option<_>>()?;
    Some(bytes.strip_prefix(b"Exif\0\0").unwrap_or(&bytes).into())
}
