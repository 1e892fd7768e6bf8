//! What an image file holds beside the pixels of its first picture. Only AVIF files are decoded for that.

use super::{avif, image_file};
use chrono::{FixedOffset, NaiveDateTime};
use exif::{Exif, In, Tag, Value};
use image::metadata::Orientation;
use image::{ImageDecoder, ImageFormat};
use imgcalc_codec::image_file::{decoder_of, exif_of_png, orientation_of, stated_orientation};
use imgcalc_native::heic;
use imgcalc_shared::format::Size;
use serde::{Deserialize, Serialize};
use std::io::Cursor;

#[derive(Default)]
pub struct Metadata {
    /// Width and height as they are stored.
    sides: Option<[u32; 2]>,
    orientation: Option<Orientation>,
    pub capture: Capture,
    pub has_profile: bool,
    pub has_alpha: bool,
    pub is_deep: bool,
    pub has_more_pictures: bool,
    /// EXIF, XMP, IPTC or comments.
    pub has_tags: bool,
}

/// When and where a picture was taken. The field names are part of the public interface.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Capture {
    /// ISO 8601, with a zone only if the camera states one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<String>,
    /// Degrees north and east.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latitude: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub longitude: Option<f64>,
    /// Metres above the sea.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub altitude: Option<f64>,
    /// The XMP packet, if it states a time or a place that EXIF does not, or a drone's position.
    #[serde(skip_serializing_if = "Option::is_none")]
    xmp: Option<String>,
    /// GeoTIFF's tags, by their numbers.
    #[serde(skip_serializing_if = "serde_json::Map::is_empty")]
    geotiff: serde_json::Map<String, serde_json::Value>,
}

impl Metadata {
    /// As much as can be read. The start of a JPEG or PNG file is enough for its size.
    pub fn of(file: &[u8]) -> Metadata {
        let read = || {
            let mut found = Metadata::default();
            match image::guess_format(file) {
                Ok(ImageFormat::Jpeg) => found.read_jpeg(file),
                Ok(ImageFormat::Png) => found.read_png(file),
                format => found.read_other(file, format.ok()),
            };
            found.has_more_pictures |= (image_file::is_jpeg(file) || heic::is_heic(file)) && has_video(file);
            found
        };
        std::panic::catch_unwind(read).unwrap_or_default()
    }

    /// Whether a decoder turns or mirrors the picture.
    pub fn is_turned(&self) -> bool {
        self.orientation
            .is_some_and(|own| own != Orientation::NoTransforms)
    }

    /// The size of the upright picture.
    pub fn size(&self) -> Option<Size> {
        let mut sides = self.sides.filter(|sides| !sides.contains(&0))?;
        if self.orientation.is_some_and(|own| own.to_exif() > 4) {
            sides.reverse();
        }
        let [width, height] = sides;
        Some(Size { height, width })
    }

    fn read_jpeg(&mut self, file: &[u8]) -> Option<()> {
        let mut rest = file;
        let (mut sides, mut first_exif, mut xmp) = (None, None, None);
        loop {
            rest = &rest[memchr::memchr(0xff, rest)? + 1..];
            let &[marker, high, low] = rest.first_chunk()?;
            if matches!(marker, 0 | 1 | 0xd0..=0xd8 | 0xff) {
                continue;
            }
            let body = rest.get(3..1 + usize::from(u16::from_be_bytes([high, low])))?;
            rest = &rest[3 + body.len()..];
            match marker {
                // Only now is the orientation certain.
                0xda => {
                    self.sides = sides;
                    self.orientation = Some(stated_orientation(first_exif, xmp));
                    return Some(());
                }
                0xc0..=0xc3 | 0xc9..=0xcb => {
                    let &[_, a, b, c, d] = body.first_chunk()?;
                    sides = Some([[c, d], [a, b]].map(|side| u16::from_be_bytes(side).into()));
                }
                0xe1 if let Some(exif) = body.strip_prefix(b"Exif\0\0") => {
                    first_exif = first_exif.or(Some(exif));
                    self.read_exif(|reader| reader.read_raw(exif.into()));
                }
                0xe1 => {
                    xmp = xmp.or(Some(body));
                    self.read_xmp(body);
                }
                0xe2 if body.starts_with(b"ICC_PROFILE") => self.has_profile = true,
                0xe2 if let Some(index) = body.strip_prefix(b"MPF\0") => {
                    self.has_tags = true;
                    self.has_more_pictures = has_further_views(index).unwrap_or(false);
                }
                0xe2..=0xed | 0xfe => self.has_tags = true,
                _ => {}
            }
        }
    }

    fn read_png(&mut self, file: &[u8]) -> Option<()> {
        let number = |bytes: &[u8], at: usize| Some(u32::from_be_bytes(*bytes.get(at..)?.first_chunk()?));
        let mut rest = file.get(8..)?;
        self.is_deep = *rest.get(16)? == 16;
        self.has_alpha = rest.get(17)? & 4 != 0;
        let (mut exif, mut xmp) = (None, None);
        let mut in_text = None;
        loop {
            let kind = rest.get(4..8)?;
            if kind == b"IDAT" {
                self.sides = Some([number(file, 16)?, number(file, 20)?]);
            }
            let body = rest.get(8..8 + number(rest, 0)? as usize)?;
            match kind {
                b"eXIf" => {
                    exif = Some(body);
                    self.read_exif(|reader| reader.read_raw(body.into()));
                }
                b"tRNS" => self.has_alpha = true,
                b"iCCP" => self.has_profile = true,
                b"acTL" => self.has_more_pictures = number(body, 0)? > 1,
                b"tEXt" | b"iTXt" | b"zTXt" => {
                    if body.starts_with(b"Raw profile type ")
                        && let Some(found) = &*in_text.get_or_insert_with(|| exif_of_png(file))
                    {
                        self.read_exif(|reader| reader.read_raw(found.clone()));
                    }
                    // The decoder finds XMP only before the pixels.
                    let is_found = self.sides.is_none() && body.starts_with(b"XML:com.adobe.xmp");
                    xmp = xmp.or(is_found.then_some(body));
                    self.read_xmp(body);
                }
                _ => {}
            }
            if kind != b"IDAT" {
                let in_text = in_text.as_ref().and_then(Option::as_deref);
                self.orientation = Some(stated_orientation(exif.or(in_text), xmp));
            }
            rest = rest.get(12 + body.len()..)?;
        }
    }

    fn read_other(&mut self, file: &[u8], format: Option<ImageFormat>) -> Option<()> {
        self.read_container(file);
        if avif::is_avif(file) {
            let size = image_file::decode(file, None, None).ok()?.source_size;
            self.sides = Some([size.width, size.height]);
            self.has_more_pictures = file.get(8..12) == Some(b"avis");
            return Some(());
        }
        if heic::is_heic(file) {
            let header = heic::header(file).ok()?;
            self.sides = Some([header.size.width, header.size.height]);
            self.has_alpha = header.has_alpha;
            self.is_deep = header.is_deep;
            self.has_profile = header.has_profile;
            self.has_more_pictures = header.has_more_pictures;
            return Some(());
        }
        match format? {
            // The image crate lacks some kinds of samples, such as the floats of a depth map.
            ImageFormat::Tiff => {
                let mut decoder = tiff::decoder::Decoder::new(Cursor::new(file)).ok()?;
                self.sides = decoder.dimensions().ok().map(Into::into);
                self.is_deep = decoder.colortype().is_ok_and(|colours| colours.bit_depth() > 8);
                // An extra sample that is not marked as alpha is a band, such as infrared.
                self.has_more_pictures = matches!(decoder.find_tag_unsigned_vec::<u16>(tiff::tags::Tag::ExtraSamples), Ok(Some(kinds)) if kinds.contains(&0));
                // Overviews and thumbnails are marked, and show nothing new.
                while decoder.more_images() && !self.has_more_pictures {
                    let kind = decoder
                        .next_image()
                        .and_then(|()| decoder.find_tag_unsigned::<u32>(tiff::tags::Tag::NewSubfileType));
                    self.has_more_pictures = !matches!(kind, Ok(Some(kind)) if kind & 1 == 1);
                }
            }
            ImageFormat::Gif => {
                let mut decoder = gif::Decoder::new(file).ok()?;
                self.sides = Some([decoder.width().into(), decoder.height().into()]);
                self.has_alpha = decoder.next_frame_info().ok()??.transparent.is_some();
                self.has_more_pictures = decoder.next_frame_info().ok()?.is_some();
                return Some(());
            }
            ImageFormat::WebP => {
                self.has_more_pictures = file.get(12..16)? == b"VP8X" && file.get(20)? & 2 != 0
            }
            _ => {}
        }
        let mut decoder = decoder_of(file, format?).ok()?;
        self.sides = Some(decoder.dimensions().into());
        self.orientation = Some(orientation_of(file, format?, &mut decoder));
        self.has_alpha = decoder.color_type().has_alpha();
        self.has_profile = matches!(decoder.icc_profile(), Ok(Some(_)));
        self.read_xmp(&decoder.xmp_metadata().ok()??);
        Some(())
    }

    fn read_container(&mut self, file: &[u8]) {
        // The crate `exif` refuses over 64 KiB in a HEIC file, and some phones write more.
        match heic::is_heic(file).then(|| heic::exif(file)).flatten() {
            Some(exif) => self.read_exif(|reader| reader.read_raw(exif)),
            None => self.read_exif(|reader| reader.read_from_container(&mut Cursor::new(file))),
        }
    }

    /// A damaged field does not hide the others.
    fn read_exif(&mut self, read: impl FnOnce(&exif::Reader) -> Result<Exif, exif::Error>) {
        let read = read(exif::Reader::new().continue_on_error(true));
        if let Ok(exif) = read.or_else(|error| error.distill_partial_result(drop)) {
            // Every TIFF file has numbers that describe its layout.
            self.has_tags |= exif.fields().any(|field| {
                matches!(field.value, Value::Ascii(_)) || field.tag.context() != exif::Context::Tiff
            });
            self.capture.fill(&exif);
        }
    }

    fn read_xmp(&mut self, bytes: &[u8]) {
        self.has_tags = true;
        let has = |word: &&str| memchr::memmem::find(bytes, word.as_bytes()).is_some();
        let adds_time =
            self.capture.time.is_none() && ["DateTimeOriginal", "DateCreated", "CreateDate"].iter().any(has);
        let adds_place = self.capture.latitude.is_none() && has(&"Latitude") || has(&"RelativeAltitude");
        if let Some(start) = memchr::memchr(b'<', bytes).filter(|_| adds_time || adds_place) {
            self.capture.xmp = Some(String::from_utf8_lossy(&bytes[start..]).trim().into());
        }
    }
}

/// Whether a phone has appended an MP4 or QuickTime file, as to a motion photo.
fn has_video(file: &[u8]) -> bool {
    memchr::memmem::find_iter(file, b"ftyp").any(|at| {
        let brand = &file[at + 4..];
        at > 4
            && [&b"mp4"[..], b"iso", b"qt "]
                .iter()
                .any(|known| brand.starts_with(known))
    })
}

/// Whether the index of an MPO file (CIPA DC-007) lists views of a stereo pair or a panorama, and not only previews or a gain map.
fn has_further_views(index: &[u8]) -> Option<bool> {
    let index = exif::Reader::new().read_raw(index.into()).ok()?;
    let entries = index.get_field(exif::Tag(exif::Context::Tiff, 0xb002), exif::In::PRIMARY)?;
    let Value::Undefined(entries, _) = &entries.value else {
        return None;
    };
    let class = if index.little_endian() { 2 } else { 1 };
    Some(
        entries
            .as_chunks::<16>()
            .0
            .iter()
            .skip(1)
            .any(|entry| entry[class] == 2),
    )
}

/// Strict ISO 8601, or `None`, as for the zeros of a clock that was never set. A zone in another form, such as `GMT+2`, is left out.
fn valid_time(text: &str) -> Option<String> {
    let text = text.replacen(' ', "T", 1);
    let (time, rest) = NaiveDateTime::parse_and_remainder(&text, "%Y-%m-%dT%H:%M:%S%.f").ok()?;
    let zone = rest.parse::<FixedOffset>().map(|zone| zone.to_string());
    Some(format!("{time:?}{}", zone.unwrap_or_default()))
}

impl Capture {
    /// Keeps only the time. Returns whether there was more.
    pub fn forget_place(&mut self) -> bool {
        let names_place = |xmp: &String| {
            ["Latitude", "Altitude", "Location", "City"]
                .iter()
                .any(|word| xmp.contains(word))
        };
        let time = Capture {
            time: self.time.clone(),
            xmp: self.xmp.clone().filter(|xmp| !names_place(xmp)),
            ..Capture::default()
        };
        std::mem::replace(self, time) != *self
    }

    /// Only the time and the place in a file's EXIF data. Nothing is decoded.
    pub fn of_exif(file: &[u8]) -> Capture {
        let read = || {
            let mut found = Metadata::default();
            if image_file::is_jpeg(file) {
                found.read_jpeg(file);
            } else {
                found.read_container(file);
            }
            let capture = found.capture;
            // Phones without a position write zeros.
            let has_place = [capture.latitude, capture.longitude] != [Some(0.0); 2];
            Capture {
                time: capture.time.as_deref().and_then(valid_time),
                latitude: capture.latitude.filter(|_| has_place),
                longitude: capture.longitude.filter(|_| has_place),
                altitude: capture.altitude.filter(|_| has_place),
                ..Capture::default()
            }
        };
        std::panic::catch_unwind(read).unwrap_or_default()
    }

    fn fill(&mut self, exif: &Exif) {
        let value = |tag: Tag| exif.get_field(tag, In::PRIMARY).map(|field| &field.value);
        let text = |tag: Tag| {
            let Value::Ascii(texts) = value(tag)? else {
                return None;
            };
            let text = String::from_utf8_lossy(texts.first()?).trim().to_string();
            text.contains(char::is_alphanumeric).then_some(text)
        };
        let time = |[time, fraction, zone]: [Tag; 3]| {
            let mut time = text(time)?;
            if time.get(4..5) == Some(":") {
                time = time.replacen(':', "-", 2).replacen(' ', "T", 1);
            }
            time.extend(text(fraction).map(|digits| format!(".{digits}")));
            time.extend(text(zone));
            Some(time)
        };
        let times = [
            [
                Tag::DateTimeOriginal,
                Tag::SubSecTimeOriginal,
                Tag::OffsetTimeOriginal,
            ],
            [
                Tag::DateTimeDigitized,
                Tag::SubSecTimeDigitized,
                Tag::OffsetTimeDigitized,
            ],
            [Tag::DateTime, Tag::SubSecTime, Tag::OffsetTime],
        ];
        // Degrees, minutes and seconds. Cameras write 0/0 for what they do not know.
        let number = |tag: Tag, is_negative: bool| {
            let parts = match value(tag)? {
                Value::Rational(parts) => Vec::from_iter(parts.iter().map(|part| part.to_f64())),
                Value::SRational(parts) => Vec::from_iter(parts.iter().map(|part| part.to_f64())),
                _ => return None,
            };
            let known = parts
                .iter()
                .take_while(|part| part.is_finite())
                .zip([1.0, 60.0, 3600.0]);
            let sum = known
                .map(|(part, unit)| part / unit)
                .reduce(|sum, part| sum + part)?;
            Some(if is_negative { -sum.abs() } else { sum })
        };
        let is = |tag: Tag, letter: char| text(tag).is_some_and(|text| text.starts_with(letter));
        // Exif 3.0 has two surfaces to measure from, the ellipsoid and the sea, and a value for below each.
        let reference = value(Tag::GPSAltitudeRef).and_then(|value| value.get_uint(0));
        let is_below = matches!(reference, Some(1 | 3));
        self.time = self.time.take().or(times.into_iter().find_map(time));
        self.latitude = self
            .latitude
            .or(number(Tag::GPSLatitude, is(Tag::GPSLatitudeRef, 'S')));
        self.longitude = self
            .longitude
            .or(number(Tag::GPSLongitude, is(Tag::GPSLongitudeRef, 'W')));
        self.altitude = self.altitude.or(number(Tag::GPSAltitude, is_below));
        for number in [33550, 33922, 34264, 34735, 34736, 34737] {
            let tag = Tag(exif::Context::Tiff, number);
            let found = match value(tag) {
                Some(Value::Double(numbers)) => Some(numbers.clone().into()),
                Some(Value::Short(numbers)) => Some(numbers.clone().into()),
                _ => text(tag).map(Into::into),
            };
            self.geotiff
                .extend(found.map(|found| (number.to_string(), found)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_altitude_below_either_surface_is_negative() {
        for (reference, expected) in [(0, 12.5), (1, -12.5), (2, 12.5), (3, -12.5)] {
            let fields = [
                (Tag::GPSAltitudeRef, Value::Byte(vec![reference])),
                (Tag::GPSAltitude, Value::Rational(vec![(25, 2).into()])),
            ];
            let fields = fields.map(|(tag, value)| exif::Field {
                tag,
                value,
                ifd_num: In::PRIMARY,
            });
            let mut writer = exif::experimental::Writer::new();
            fields.iter().for_each(|field| writer.push_field(field));
            let mut file = Cursor::new(Vec::new());
            writer.write(&mut file, false).unwrap();
            assert_eq!(Capture::of_exif(file.get_ref()).altitude, Some(expected));
        }
    }

    #[test]
    fn a_time_is_valid_or_missing() {
        for (text, expected) in [
            ("2021-05-06 07:08:09+09:00", Some("2021-05-06T07:08:09+09:00")),
            ("2024-04-22T14:38:09.5GMT+2", Some("2024-04-22T14:38:09.500")),
            ("2019-02-03T24:10:00", None),
            ("0000-00-00T00:00:00", None),
        ] {
            assert_eq!(valid_time(text).as_deref(), expected);
        }
    }
}
