use super::*;
use image::codecs::jpeg::JpegEncoder;
use image::{GrayImage, ImageFormat, RgbImage};
use std::io::Cursor;

fn jpeg_file() -> Vec<u8> {
    let image = RgbImage::from_fn(40, 30, |x, y| image::Rgb([(x * 6) as u8, (y * 8) as u8, 77]));
    let mut bytes = Vec::new();
    JpegEncoder::new_with_quality(&mut bytes, 90)
        .encode_image(&image)
        .unwrap();
    bytes
}

#[test]
fn a_truncated_jpeg_is_refused_wherever_it_ends() {
    let bytes = jpeg_file();
    assert!(decode(&bytes, None, None).is_ok());
    // The last two bytes are the end marker.
    for length in 0..bytes.len() - 2 {
        assert!(
            decode(&bytes[..length], None, None).is_err(),
            "{length} of {}",
            bytes.len()
        );
    }
}

#[test]
fn channels_in_separate_scans_keep_their_colours() {
    let size = Size {
        height: 40,
        width: 56,
    };
    let pixel = |at: u32| [(at % 56 * 4) as u8, (at / 56 * 6) as u8, 99];
    let samples: Vec<u8> = (0..40 * 56).flat_map(pixel).collect();
    let picture = Picture::new(size, 3, samples).unwrap();
    for separate in [false, true] {
        let mut file = Vec::new();
        let mut encoder = jpeg_encoder::Encoder::new(&mut file, 95);
        encoder.set_sampling_factor(jpeg_encoder::SamplingFactor::F_2_2);
        // With optimised tables, this encoder writes one scan per channel.
        encoder.set_optimized_huffman_tables(separate);
        encoder
            .encode(&picture.samples, 56, 40, jpeg_encoder::ColorType::Rgb)
            .unwrap();
        let found = decode(&file, None, None).unwrap().picture;
        let quality = crate::psnr(&picture, &found).unwrap();
        assert!(quality > 35.0, "{quality} dB, separate: {separate}");
    }
}

#[test]
fn what_follows_a_jpeg_picture_is_ignored() {
    let file = jpeg_file();
    let alone = decode(&file, None, None).unwrap();
    assert_eq!(alone.bytes, file.len());
    let video: Vec<u8> = (0..100_000u32)
        .flat_map(|i| i.wrapping_mul(i).wrapping_mul(7919).to_le_bytes())
        .collect();
    for trailer in [
        &video[..],
        &[0xFF, 0xDA],
        &[0xFF, 0xD9, 0xFF, 0xDA, 1],
        &[0xFF],
        &file,
        &file[..400],
        &[0; 99],
    ] {
        let longer = [&file[..], trailer].concat();
        assert_eq!(decode(&longer, None, None).unwrap(), alone);
        assert_eq!(jpeg(longer), Some(file.clone()));
    }
    assert_eq!(jpeg(file[..file.len() - 1].to_vec()), Some(file.clone()));
    assert_eq!(jpeg(file[..file.len() - 3].to_vec()), None);
}

#[test]
fn a_decompression_bomb_is_refused_before_it_is_unpacked() {
    let mut bytes = Vec::new();
    let image = GrayImage::new(12_000, 9_000);
    image
        .write_to(&mut Cursor::new(&mut bytes), ImageFormat::Png)
        .unwrap();
    let refused = decode(&bytes, None, None).unwrap_err();
    assert!(refused.contains("12000 x 9000 pixels"));
}

#[test]
fn grey_images_of_16_bits_are_read_by_the_bits_they_use() {
    for (white, few_bits) in [(255, true), (1023, true), (4095, true), (65_535, false)] {
        let image = ImageBuffer::<Luma<u16>, _>::from_fn(3, 1, |x, _| Luma([(white * x / 2) as u16]));
        let mut file = Cursor::new(Vec::new());
        image.write_to(&mut file, ImageFormat::Png).unwrap();
        let decoded = decode(&file.into_inner(), None, None).unwrap();
        let [black, grey, white] = decoded.picture.samples[..] else {
            panic!("{decoded:?}")
        };
        assert!(matches!((black, grey, white), (0, 127 | 128, 255)), "{decoded:?}");
        assert_eq!(decoded.few_bits, few_bits);
    }
}

#[test]
fn floats_are_read_by_the_range_they_use() {
    let read = |levels: [f32; 3]| {
        let mut file = Cursor::new(Vec::new());
        image::Rgb32FImage::from_pixel(1, 1, levels.into())
            .write_to(&mut file, ImageFormat::Tiff)
            .unwrap();
        decode(&file.into_inner(), None, None)
    };
    for (white, brightest) in [(1.0, None), (255.0, Some(255)), (4095.0, Some(4095))] {
        let decoded = read([0.0, white / 5.0, white]).unwrap();
        assert_eq!(decoded.picture.samples, [0, 51, 255]);
        assert_eq!(decoded.brightest, brightest);
    }
    for levels in [[0.0, 1.0, 1e6], [-2.1, 0.0, 2.6]] {
        assert!(read(levels).unwrap_err().contains("scale them"));
    }
}

#[test]
fn big_tiff_is_named() {
    for start in [b"II+\0\x08\0\0\0", b"MM\0+\0\x08\0\0"] {
        assert!(decode(start, None, None).unwrap_err().contains("BigTIFF"));
    }
}

#[test]
fn every_record_of_a_rotation_is_applied_but_a_stored_file_keeps_its_pixels() {
    use image::ImageEncoder;
    use image::codecs::{png::PngEncoder, webp::WebPEncoder};
    let exif = |kind: u8| {
        [
            b"II*\0\x08\0\0\0\x01\0\x12\x01",
            &[kind][..],
            b"\0\x01\0\0\0\x06\0\0\0\0\0\0\0",
        ]
        .concat()
    };
    let (short, long) = (exif(3), exif(4));
    let in_jpeg = |content: &[&[u8]]| {
        let (file, content) = (jpeg_file(), content.concat());
        [
            &file[..2],
            &[0xFF, 0xE1, 0, 2 + content.len() as u8],
            &content,
            &file[2..],
        ]
        .concat()
    };
    fn encode(mut encoder: impl ImageEncoder, exif: Vec<u8>) {
        encoder.set_exif_metadata(exif).unwrap();
        encoder
            .write_image(&[9; 40 * 30 * 3], 40, 30, image::ExtendedColorType::Rgb8)
            .unwrap();
    }
    let (mut webp, mut png) = (Vec::new(), Vec::new());
    encode(
        WebPEncoder::new_lossless(&mut webp),
        [&b"Exif\0\0"[..], &short].concat(),
    );
    encode(PngEncoder::new(&mut png), short.clone());
    let start = memchr::memmem::find(&png, b"eXIf").unwrap() - 4;
    let end = png.len() - 12;
    png[start..end].rotate_left(12 + short.len());
    let mut tiff = std::io::Cursor::new(Vec::new());
    let mut encoder = tiff::encoder::TiffEncoder::new(&mut tiff).unwrap();
    let mut page = encoder
        .new_image::<tiff::encoder::colortype::RGB8>(40, 30)
        .unwrap();
    page.encoder()
        .write_tag(tiff::tags::Tag::Unknown(700), &b"<a tiff:Orientation='6'/>"[..])
        .unwrap();
    page.write_data(&[9; 40 * 30 * 3]).unwrap();
    let xmp: &[u8] = b"http://ns.adobe.com/xap/1.0/\0";
    let mut of_magick = Vec::new();
    let mut encoder = png::Encoder::new(&mut of_magick, 40, 30);
    let digits = String::from_iter(short.iter().map(|byte| format!("{byte:02x}")));
    let text = format!("\nexif\n{:8}\n457869660000\n{digits}\n", short.len() + 6);
    encoder
        .add_ztxt_chunk("Raw profile type exif".into(), text)
        .unwrap();
    encoder
        .write_header()
        .unwrap()
        .write_image_data(&[9; 40 * 30])
        .unwrap();
    for (file, is_odd) in [
        (in_jpeg(&[b"Exif\0\0", &short]), false),
        (in_jpeg(&[b"Exif\0\0", &long]), true),
        (in_jpeg(&[xmp, b"<a tiff:Orientation=\"6\"/>"]), true),
        (in_jpeg(&[xmp, b"<tiff:Orientation>6</tiff:Orientation>"]), true),
        (webp, true),
        (png, true),
        (of_magick, true),
        (tiff.into_inner(), true),
    ] {
        let decoded = decode(&file, None, None).unwrap();
        assert_eq!(
            (decoded.picture.size.width, decoded.is_oddly_turned),
            (30, is_odd),
            "{:?}",
            &file[..40]
        );
        let stored = decode_with(read_stored, &file, None, Fit::Stretch, None).unwrap();
        assert_eq!(stored.picture.size.width, if is_odd { 40 } else { 30 });
    }
}
