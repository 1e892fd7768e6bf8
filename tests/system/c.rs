//! The C library in `shared/bindings/c`: its example, compiled with a C compiler, encodes images to exactly the integers that
//! nets are trained on.

use crate::odd_images::{self, DATASETS, IMAGES, Stored};
use image::DynamicImage;
use imgcalc_tests::dice::Dice;
use imgcalc_tests::serving::{compile_c_example, write_ppm};
use imgcalc_tests::{programs, root};
use std::process::Command;

#[test]
fn the_header_is_also_valid_in_cpp() {
    let mut cpp = Command::new("c++");
    cpp.args(["-Wall", "-Wextra", "-Werror", "-fsyntax-only", "-x", "c++"]);
    programs::run(cpp.arg(root().join("shared/bindings/c/imgcalc.h"))).ok();
}

#[test]
fn a_c_program_gives_exactly_the_integers_in_the_columns() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let path = |name: &str| folder.path().join(name);
    compile_c_example(&path("encode"));
    let run = |arguments: &[String]| {
        let mut encode = Command::new(path("encode"));
        programs::run(encode.args(arguments).current_dir(folder.path()))
    };

    let mut dice = Dice::thrown();
    for dataset in 0..DATASETS {
        let stored = Stored::random(&mut dice, dataset == 0);
        let fit = if stored.fit.is_stretch() {
            String::new()
        } else {
            format!(",{}", stored.fit)
        };
        let shape = format!(
            "{}x{}x{}{fit}",
            stored.size.height, stored.size.width, stored.channels
        );
        let (mut arguments, mut files) = (Vec::new(), Vec::new());
        for number in 0..IMAGES {
            let size = odd_images::size(&mut dice);
            // The library takes 8 bits per value and no transparency.
            let picture: DynamicImage = match odd_images::picture(&mut dice, size) {
                colour if colour.color().has_color() => colour.into_rgb8().into(),
                grey => grey.into_luma8().into(),
            };
            let from = format!("{number}.ppm");
            write_ppm(&picture, &path(&from));
            arguments.extend([
                from,
                stored.format.to_string(),
                shape.clone(),
                format!("{number}.ic"),
            ]);
            files.push(odd_images::file(&picture, false));
        }
        run(&arguments).ok();
        let read = |number| std::fs::read(path(&format!("{number}.ic"))).expect("the example wrote it");
        let found: Vec<Vec<u8>> = (0..IMAGES).map(read).collect();
        if let Err(error) = stored.check(&found, &files) {
            panic!("seed {}: {error:#}", dice.seed);
        }

        let codebook = stored.codebook();
        std::fs::write(path("net.codebook"), codebook.to_bytes()).unwrap();
        run(&["0.ppm", "net.codebook", "-", "0.ic"].map(String::from)).ok();
        assert!(
            read(0) != found[0] && codebook.expand(read(0)).unwrap() == found[0],
            "seed {}",
            dice.seed
        );
    }

    for (image, format, shape, reason) in [
        ("0.ppm", "1x1-b1-k8-q50", "8x8x3", "block size 1 is not"),
        ("0.ppm", "", "8x8x3", "is not a format"),
        ("0.ppm", "1x1-b8-k8-q50", "0x8x3", "cannot have 0x8 pixels"),
        (
            "0.ppm",
            "1x1-b8-k8-q50",
            "18446744073709551615x8x3",
            "must be from 1 to 4096",
        ),
        ("0.ppm", "1x1-b8-k8-q50", "8x8x2", "cannot have 2 channels"),
        ("0.ppm", "0.ppm", "-", "the codebook cannot be read"),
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
