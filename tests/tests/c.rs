//! The C library in `shared/codec/c`: its example, compiled with a C compiler, produces the same files as the codec.

use imgcalc_codec::{Picture, encoded};
use imgcalc_shared::format::{Format, Sampling, Size};
use imgcalc_tests::dice::Dice;
use imgcalc_tests::programs;
use imgcalc_tests::root;
use std::path::Path;
use std::process::Command;

const IMAGES: usize = 1000;

/// A side length of 1 to 300 pixels; short ones are more likely.
fn side(dice: &mut Dice) -> u32 {
    let longest = 1 + dice.below(300);
    1 + dice.below(longest) as u32
}

fn size(dice: &mut Dice) -> Size {
    Size {
        height: side(dice),
        width: side(dice),
    }
}

fn channels(dice: &mut Dice) -> u16 {
    [1, 3][dice.below(2) as usize]
}

/// Gradients with steps and noise.
fn picture(dice: &mut Dice) -> Picture {
    let (size, channels, slope) = (size(dice), channels(dice), dice.below(16));
    let count = u64::from(size.height * size.width) * u64::from(channels);
    let samples = (0..count).map(|at| (at * slope / 32 + dice.below(64)) as u8);
    Picture::new(size, channels, samples.collect()).expect("it has all its samples")
}

fn format(dice: &mut Dice) -> Format {
    let sampling = Sampling::ALL[dice.below(4) as usize];
    let block = 8 << dice.below(5);
    let keep = 1 + dice.below(2 * block - 1);
    let quant = 1 + dice.below(100);
    Format::new(sampling, block as u16, keep as u16, quant as u16).expect("it is in range")
}

/// Writes a PPM or PGM file.
fn write(picture: &Picture, path: &Path) {
    let kind = if picture.channels == 3 { "P6" } else { "P5" };
    let Size { height, width } = picture.size;
    let mut file = format!("{kind} {width} {height} 255\n").into_bytes();
    file.extend_from_slice(&picture.samples);
    std::fs::write(path, file).expect("an image can be written");
}

/// Builds the library in the Python package's target folder, to share dependencies, and compiles the example to this path.
fn compile(example: &Path) {
    let (source, target) = (root().join("shared/codec/c"), root().join("target/python"));
    let mut cargo = Command::new("cargo");
    cargo
        .args(["build", "--release", "--locked", "--target-dir"])
        .arg(&target);
    programs::run(cargo.current_dir(&source)).ok();
    let mut cc = Command::new("cc");
    cc.args([
        "-std=c99",
        "-Wall",
        "-Wextra",
        "-Werror",
        "-I.",
        "examples/encode.c",
    ])
    .arg(target.join("release/libimgcalc.a"))
    .args(["-lm", "-o"])
    .arg(example);
    programs::run(cc.current_dir(&source)).ok();
    let mut cpp = Command::new("c++");
    cpp.args([
        "-Wall",
        "-Wextra",
        "-Werror",
        "-fsyntax-only",
        "-x",
        "c++",
        "imgcalc.h",
    ]);
    programs::run(cpp.current_dir(&source)).ok();
}

#[test]
fn a_c_program_encodes_exactly_like_the_codec() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let path = |name: &str| folder.path().join(name);
    compile(&path("encode"));

    let mut dice = Dice::thrown();
    let (mut arguments, mut expected) = (Vec::new(), Vec::new());
    for number in 0..IMAGES {
        let (picture, format) = (picture(&mut dice), format(&mut dice));
        let (size, channels) = (size(&mut dice), channels(&mut dice));
        let (from, to) = (format!("{number}.ppm"), format!("{number}.ic"));
        write(&picture, &path(&from));
        let shape = format!("{}x{}x{channels}", size.height, size.width);
        arguments.extend([from, format.to_string(), shape, to]);
        let picture = picture
            .scaled(size)
            .and_then(|scaled| scaled.with_channels(channels));
        let file = encoded::encode(&picture.expect("the size is in range"), format);
        expected.push(file.expect("every size can be padded"));
    }
    let run = |arguments: &[String]| {
        let mut encode = Command::new(path("encode"));
        programs::run(encode.args(arguments).current_dir(folder.path()))
    };
    run(&arguments).ok();
    for (expected, arguments) in expected.iter().zip(arguments.chunks(4)) {
        let file = std::fs::read(path(&arguments[3])).expect("the example wrote it");
        assert!(file == *expected, "seed {}: {arguments:?}", dice.seed);
    }

    for (image, format, shape, reason) in [
        ("0.ppm", "1x1-b9-k8-q50", "8x8x3", "block size 9 is not"),
        ("0.ppm", "", "8x8x3", "is not a format"),
        ("0.ppm", "1x1-b8-k8-q50", "0x8x3", "cannot have 0x8 pixels"),
        (
            "0.ppm",
            "1x1-b8-k8-q50",
            "18446744073709551615x8x3",
            "must be from 1 to 4096",
        ),
        ("0.ppm", "1x1-b8-k8-q50", "8x8x2", "cannot have 2 channels"),
        ("none.ppm", "1x1-b8-k8-q50", "8x8x3", "cannot be read"),
    ] {
        let printed = run(&[image, format, shape, "none.ic"].map(String::from));
        assert!(
            printed.code == Some(1) && printed.stderr.contains(reason),
            "{printed:?}"
        );
    }
    assert!(!path("none.ic").exists());
}
