//! One function for each kind of input. For any input, parsing must not panic, and must return either valid data or a readable
//! error. The memory used to read a request must be at most proportional to its length.

#[path = "../../../../shared/codec/fuzz/src/input.rs"]
#[allow(dead_code, reason = "the codec's targets use the rest")]
mod input;
#[path = "../../../../shared/codec/fuzz/src/memory.rs"]
#[allow(dead_code, reason = "the codec's targets use the rest")]
mod memory;
#[path = "../../../../shared/codec/fuzz/src/target.rs"]
#[allow(dead_code, reason = "only tests replay inputs")]
mod target;

use super::server::{message, tensor};
use image::{DynamicImage, ImageFormat};
use imgcalc_codec::image_file::{Jpeg, ScaledReader};
use imgcalc_codec::{Layout, Picture, encoded, prepare};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::package::Package;
use imgcalc_shared::task::TaskId;
use input::Input;
use memory::{assert_readable, within};
use std::io::Cursor;
use target::{Target, named};

/// Memory allowed per byte of a request. The worst case is an empty file: three bytes in JSON.
const MEMORY_PER_BYTE: usize = 40;

/// All targets.
pub const TARGETS: [Target; 3] = [
    Target {
        name: "request",
        check: request,
        seeds: requests,
    },
    Target {
        name: "call",
        check: call,
        seeds: calls,
    },
    Target {
        name: "picture",
        check: picture,
        seeds: pictures,
    },
];

/// Runs the target with this name, which is one of [`TARGETS`].
pub fn check(name: &str, input: &[u8]) {
    (named(&TARGETS, name).check)(input);
}

/// Writes the seeds for this target, from which libFuzzer starts.
pub fn write_seeds(name: &str) {
    named(&TARGETS, name).write_seeds();
}

/// A request over HTTP: two bytes with the length of the JSON, or 0 if there is only JSON; then the body.
fn request(input: &[u8]) {
    let mut input = Input(input);
    let length = match input.short() {
        0 => None,
        length => Some(length.to_string()),
    };
    let body = input.0.to_vec();
    let bytes = body.len();
    let read = || tensor::read(length.as_ref().map(String::as_bytes), body.into());
    match within(MEMORY_PER_BYTE * bytes + 16_384, "a request", read) {
        Ok(request) => {
            assert!(tensor::check_count(request.files.len()).is_ok());
            assert!(request.files.iter().map(|file| file.len()).sum::<usize>() <= bytes);
        }
        // The server shortens the text.
        Err(why) => assert_readable(&why.chars().take(300).collect::<String>()),
    }
}

fn requests() -> Vec<Vec<u8>> {
    let tensor = r#""name": "image", "datatype": "BYTES", "shape": [2]"#;
    let json = format!(
        r#"{{"id": "7", "parameters": {{"timeout": 5, "doubts": "x"}}, "inputs": [{{{tensor}, "data": ["YQ==", "YmM="]}}]}}"#
    );
    let head = format!(r#"{{"inputs": [{{{tensor}, "parameters": {{"binary_data_size": 11}}}}]}}"#);
    let length = (head.len() as u16).to_le_bytes();
    let outputs =
        r#""outputs": [{"name": "class", "parameters": {"binary_data": true, "classification": 2}}]"#;
    let nested = format!(
        r#"{{"parameters": null, {outputs}, "inputs": [{{{tensor}, "data": [["YQ\n=="], ["YmM="]]}}]}}"#
    );
    vec![
        [b"\0\0", nested.as_bytes()].concat(),
        [b"\0\0", json.as_bytes()].concat(),
        [&length, head.as_bytes(), b"\x01\0\0\0a\x02\0\0\0bc"].concat(),
    ]
}

/// A gRPC message, or the raw contents of a tensor.
fn call(input: &[u8]) {
    if let Err(why) = within(1024, "a message", || message::check(input)) {
        assert_readable(&why);
    }
    let bytes = input.len();
    let contents = input.to_vec();
    match within(MEMORY_PER_BYTE * bytes + 16_384, "raw contents", || {
        tensor::binary(contents.into())
    }) {
        Ok(files) => assert!(files.iter().map(|file| 4 + file.len()).sum::<usize>() <= bytes),
        Err(why) => assert_readable(&why),
    }
}

fn calls() -> Vec<Vec<u8>> {
    // The name of the model, a parameter, an input with its shape and contents, and raw contents.
    let contents = [&[0x42, 1][..], b"a", &[0x42, 0]].concat();
    let input = [
        &[0x0a, 5][..],
        b"image",
        &[0x12, 5],
        b"BYTES",
        &[0x1a, 1, 2, 0x2a, 5],
        &contents,
    ]
    .concat();
    let message = [
        &[0x0a, 1][..],
        b"m",
        &[0x22, 0, 0x2a, input.len() as u8],
        &input,
        &[0x3a, 1, 7],
    ]
    .concat();
    vec![message, tensor::packed(["a", "", "bc"].into_iter())]
}

/// An image file that becomes the input of a net.
fn picture(file: &[u8]) {
    let package = package();
    match prepare::values(file, &package) {
        Ok(values) => assert_eq!(values.len() as u64, package.format.values(package.size)),
        Err(why) => assert_readable(&why.chars().take(300).collect::<String>()),
    }
    // A scaled decoding may give up on any file, but accepts only whole ones.
    let size = Size::square(4);
    let format: Format = "1x1-b4-square-k3-q4".parse().expect("a format");
    let layout = Layout::new(format.family(), size, 3).expect("the blocks tile it");
    let resize = "letterbox:bicubic".parse().expect("a frame and a filter");
    let mut reader = ScaledReader::default();
    let values = reader.values(file, resize, layout, format);
    if reader.picture(file, resize, size, 3).is_some() || values.is_some() {
        assert_eq!(Jpeg::open(file).and_then(|jpeg| jpeg.check_whole()), Ok(()));
    }
}

fn package() -> Package {
    Package {
        name: "tiny".into(),
        format: "1x1-b8-k3-q20".parse().expect("a format"),
        size: Size::square(16),
        channels: 1,
        classes: Vec::new(),
        accuracy: 0.0,
        images: 0,
        dataset: Digest::of(b""),
        task: TaskId(Digest::of(b"")),
        codebook: None,
        fit: Default::default(),
        model: None,
        students: None,
        variant: Default::default(),
        first: None,
    }
}

fn pictures() -> Vec<Vec<u8>> {
    let pixels: Vec<u8> = (0..17 * 9 * 3).map(|at| (at * 7 % 251) as u8).collect();
    let colour = image::RgbImage::from_raw(17, 9, pixels.clone()).expect("the pixels of the picture");
    let colour = DynamicImage::from(colour);
    let formats = [
        ImageFormat::Png,
        ImageFormat::Jpeg,
        ImageFormat::Bmp,
        ImageFormat::Gif,
        ImageFormat::Tiff,
        ImageFormat::WebP,
    ];
    let files = formats.into_iter().flat_map(|format| {
        [colour.clone(), colour.to_luma8().into()].map(|picture| {
            let mut file = Cursor::new(Vec::new());
            // WebP and GIF do not support greyscale pictures.
            let written = picture.write_to(&mut file, format);
            written.is_ok().then(|| file.into_inner())
        })
    });
    let package = package();
    let square = Picture::new(package.size, 1, pixels[..256].to_vec()).expect("the pixels of the picture");
    let encoded = encoded::encode(&square, package.format).expect("the blocks tile it");
    files.flatten().chain([encoded]).collect()
}
