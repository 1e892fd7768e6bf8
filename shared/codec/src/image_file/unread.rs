//! File types that are often found among images but cannot be read.

/// For each file type: the offset and value of its magic bytes, its name, and whether image tools can convert it.
const KINDS: [(usize, &[u8], &str, bool); 21] = [
    (4, b"ftypavif", "an AVIF file", true),
    (4, b"ftypavis", "an AVIF file", true),
    (4, b"ftyphei", "a HEIC file", true),
    (4, b"ftyphev", "a HEIC file", true),
    (4, b"ftypmif1", "a HEIF file", true),
    (4, b"ftypmsf1", "a HEIF file", true),
    (4, b"ftypcrx", "a camera's raw file", true),
    (8, b"CR\x02", "a camera's raw file", true),
    (0, b"\xFF\x0A", "a JPEG XL file", true),
    (4, b"JXL \r\n\x87\n", "a JPEG XL file", true),
    (4, b"jP  \r\n\x87\n", "a JPEG 2000 file", true),
    (0, b"II+\0", "a BigTIFF file", true),
    (0, b"MM\0+", "a BigTIFF file", true),
    (0, b"8BPS", "a Photoshop file", true),
    (0, b"%PDF", "a PDF file", true),
    (0, b"<svg", "an SVG drawing", true),
    (0, b"<!DOCTYPE html", "a web page", false),
    (0, b"<!doctype html", "a web page", false),
    (0, b"<html", "a web page", false),
    (4, b"ftyp", "a video", false),
    (8, b"AVI LIST", "a video", false),
];

/// Why a file of one of these types cannot be read, and what to do about it. `None` for other files.
pub(super) fn reason(file: &[u8]) -> Option<String> {
    let (_, _, kind, converts) = KINDS.iter().find(|(position, bytes, ..)| {
        let rest = file.get(*position..);
        rest.is_some_and(|rest| rest.starts_with(bytes))
    })?;
    Some(match converts {
        true => format!(
            "it is {kind}, which cannot be read; convert it to JPEG, for example with `magick FILE photo.jpg`"
        ),
        false => format!("it is {kind}, not an image"),
    })
}
