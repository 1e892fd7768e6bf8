//! A result follows the source's present labels, and keeps the relative brightness of its images.

use super::*;

const PHOTOS: [&str; 3] = ["a/0.png", "a/1.png", "b/2.png"];

fn relabel(bench: &Bench) {
    std::fs::rename(bench.path("source/a/1.png"), bench.path("source/b/1.png")).unwrap();
}

#[test]
fn a_corrected_label_takes_the_image_out_of_its_former_class() {
    let bench = Bench::new("jpeg-90", "stretch", &PHOTOS);
    bench.convert();
    let result = bench.result("a/1.jpg");
    relabel(&bench);
    assert!(!bench.verify().damaged.is_empty());
    let account = bench.convert();
    assert!(account.is_whole() && account.replaced.len() == 1, "{account:?}");
    assert!(!bench.path("out/a/1.jpg").exists() && bench.result("b/1.jpg") == result);
}

#[test]
fn columns_never_hold_an_image_under_two_classes() {
    let bench = Bench::new(FORMAT, "stretch", &PHOTOS);
    bench.convert();
    relabel(&bench);
    let summary = run(&bench.out, &bench.request).unwrap();
    assert_eq!(
        (summary.new.images, &*summary.account.missing[0].name),
        (0, "b/1.png")
    );
    assert!(!bench.verify().is_whole());
}

#[test]
fn images_of_16_bits_share_one_scale_or_are_missing() {
    let deep =
        |name: &str, level: u16| encoded(image::ImageBuffer::from_pixel(32, 32, image::Luma([level])), name);
    let mut bench = Bench::new("png", "stretch", &[]);
    for (name, level) in [("a/0.png", 1000), ("b/1.png", 4000)] {
        bench.put(name, deep(name, level));
    }
    let plain = bench.request.clone();
    let elsewhere = Base::open("memory://").unwrap();
    assert!(
        run(&elsewhere, &plain).unwrap().account.missing[0]
            .reason
            .contains("--white")
    );
    bench.request = plain.clone().with_one_white(&bench.out).unwrap();
    assert!(bench.convert().is_whole());
    // A later run keeps the white, although this image alone would get another.
    bench.delete("source/b/1.png");
    bench.put("b/2.png", deep("b/2.png", 500));
    bench.request = plain.with_one_white(&bench.out).unwrap();
    bench.convert();
    let level = |name: &str| image::load_from_memory(&bench.result(name)).unwrap().to_luma8()[(0, 0)].0[0];
    assert_eq!(["a/0.png", "b/1.png", "b/2.png"].map(level), [62, 249, 31]);
}

#[test]
fn a_class_keeps_the_very_name_of_its_folder() {
    let bench = Bench::new("jpeg-90", "stretch", &["two\nlines/0.png", "b/1.png"]);
    let account = bench.convert();
    assert!(account.is_whole() && account.losses.is_empty(), "{account:?}");
    assert!(bench.path("out/two\nlines/0.jpg").is_file() && bench.verify().is_whole());
    assert_eq!(run(&bench.out, &bench.request).unwrap().new.images, 0);
}
