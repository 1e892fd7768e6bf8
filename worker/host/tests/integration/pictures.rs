//! The host encodes pictures itself, exactly as clients do.

use crate::support::{Host, SIZE, infer, output, package, post};
#[allow(dead_code, reason = "other tests use the rest")]
use image::{ImageFormat, Rgb, RgbImage};
use imgcalc_codec::codebook::Codebook;
use imgcalc_codec::{Layout, Picture, encoded, image_file};
use imgcalc_infer::planes::Prepared;
use imgcalc_infer::{Image, Input};
use imgcalc_native::avif::Chroma;
use imgcalc_shared::format::Size;
use imgcalc_shared::package::{Hex, InputType, Package};
use std::io::Cursor;

#[test]
fn a_jpeg_file_gets_the_same_answer_as_its_encoded_form() {
    let mut tiny = package("tiny", "1x1-b8-k2-q50", None);
    let layout = Layout::new(tiny.format.family(), SIZE, 1).unwrap();
    let [own, other] =
        [0, 1].map(|value| Codebook::fit(layout, tiny.format, &[vec![value; layout.values(2)]]).unwrap());
    tiny.codebook = Some(Hex(own.to_bytes()));
    // This net is so slow that it runs outside the threads that serve connections.
    let mut slow = package("slow", "1x1-b8-k8-q50", None);
    slow.size = Size::square(1024);
    let format = tiny.format;
    let host = Host::start(&[tiny, slow], &[]);

    let mut jpeg = Cursor::new(Vec::new());
    let photo = RgbImage::from_fn(75, 50, |x, y| Rgb([100 + x as u8, 100 + y as u8, 128]));
    photo.write_to(&mut jpeg, ImageFormat::Jpeg).unwrap();
    let jpeg = jpeg.into_inner();
    let picture = image_file::decode(&jpeg, Some(SIZE), Some(1)).unwrap().picture;
    let file = encoded::encode(&picture, format).unwrap();

    let (_, both) = host.ask(&infer("tiny", &[&jpeg, &file], "", ""));
    let (of_jpeg, of_file) = output(&both, "probabilities").split_at(3);
    assert_eq!(of_jpeg, of_file);
    assert!(output(&both, "confidence")[0].as_f64() < Some(1.0), "{both}");
    let (_, alone) = host.ask(&post("/v2/models/tiny/classify", "", &jpeg));
    assert_eq!(alone["class"], output(&both, "class")[0]);
    let cut = [&jpeg[..jpeg.len() - 50], &[0xFF, 0xD9]].concat();
    assert_eq!(host.ask(&post("/v2/models/tiny/classify", "", &cut)).0, 400);
    let small = |codebook: &Codebook| {
        host.ask(&post(
            "/v2/models/tiny/classify",
            "",
            &codebook.encode(picture.clone()).unwrap(),
        ))
    };
    assert_eq!(small(&own).1, alone);
    let (status, refusal) = small(&other);
    assert!(
        status == 400 && refusal.to_string().contains("another codebook"),
        "{refusal}"
    );
    let (status, answer) = host.ask(&post("/v2/models/slow/classify", "", &jpeg));
    assert_eq!(status, 200, "{answer}");
}

#[test]
fn avif_is_read_within_the_limits_if_libavif_is_there() {
    let mut packages = [package("tiny", "1x1-b8-k2-q50", None)];
    let samples = (0..SIZE.height * SIZE.width).map(|at| 100 + (at % 47) as u8);
    let picture = Picture::new(SIZE, 1, samples.collect()).unwrap();
    // This quality is lossless for grey pictures.
    let avif = imgcalc_native::avif::encode(&picture, 100, Chroma::None).unwrap();
    let file = encoded::encode(&picture, packages[0].format).unwrap();
    let ask = |host: &Host, file: &[u8]| host.ask(&post("/v2/models/tiny/classify", "", file));
    let host = Host::start(&packages, &[]);
    let bare = Host::start_without_libavif(&packages);
    assert_eq!(ask(&host, &avif), (200, ask(&bare, &file).1));

    let mut huge = avif.clone();
    let sides = huge.windows(4).position(|name| name == b"ispe").unwrap() + 8;
    huge[sides..sides + 8].copy_from_slice([12_000_u32.to_be_bytes(); 2].as_flattened());
    for ((status, refusal), reason) in [
        (ask(&host, &huge), "12000 x 12000 pixels"),
        (ask(&host, &avif[..avif.len() - 9]), "libavif reports"),
        (ask(&bare, &avif), "pip install pillow"),
    ] {
        assert!(status == 400 && refusal.to_string().contains(reason), "{refusal}");
    }

    packages[0].variant.input = InputType::Pixels;
    let levels = Vec::from_iter(picture.samples.iter().map(|&level| i16::from(level) - 128));
    let image = Image::new(Input::File(avif.into()), &packages[0].clone().into());
    assert_eq!(image.prepare(&packages[0]).unwrap(), Prepared::Planes(levels));
    assert_eq!(image.size(), Some(SIZE));
}

#[test]
fn pictures_are_cropped_or_padded_as_the_package_says() {
    let fits = ["stretch", "crop", "pad", "inset-5x6"];
    let packages = fits.map(|fit| Package {
        fit: fit.parse().unwrap(),
        ..package(fit, "1x1-b8-k2-q50", None)
    });
    let host = Host::start(&packages, &[]);
    let mut png = Cursor::new(Vec::new());
    let photo = RgbImage::from_fn(90, 30, |x, _| Rgb([(x * x / 40) as u8; 3]));
    photo.write_to(&mut png, ImageFormat::Png).unwrap();
    let mut seen = Vec::new();
    for package in &packages {
        let picture = image_file::decode(png.get_ref(), None, None).unwrap().picture;
        let picture = picture
            .fitted(SIZE, package.fit)
            .unwrap()
            .with_channels(1)
            .unwrap();
        let file = encoded::encode(&picture, package.format).unwrap();
        let (_, both) = host.ask(&infer(&package.name, &[png.get_ref(), &file], "", ""));
        let (of_png, of_file) = output(&both, "probabilities").split_at(3);
        assert!(
            of_png == of_file && !seen.contains(&of_png.to_vec()),
            "{}: {both}",
            package.name
        );
        seen.push(of_png.to_vec());
    }
}
