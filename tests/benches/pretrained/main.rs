//! `make bench-pretrained PHOTOS=folder`: how well nets read stored formats, compared with JPEG and WebP files.
//!
//! The folder holds colour photographs in one folder per class. They are imported at 128×128 pixels, just as a user
//! would import them.
//!
//! - `frozen`: unchanged pretrained nets on twelve formats, read as small pictures and as coefficients, and on files.
//! - `tuned`: the same after training the whole net. This takes most of the time.
//! - `space`: which primitives of a format save bytes, compared with small JPEG and WebP files.
//! - `build`: what a build of `docs/examples/photos.toml` recommends.
//! - `scratch`: which input suits nets without pretraining.
//! - `links`: where a link should start, and how many epochs it needs.
//! - `levers`: what helps a format that takes a fifth of JPEG's time to come close to its accuracy.
//!
//! `NETS='resnet18.a1_in1k …'` selects the nets for `frozen` and `tuned`: names from timm, `efficientnet_lite0` or
//! `efficientnet_lite1`. `SEEDS=n` sets the number of trainings for each cell, and `THREADS=n` the number of threads.

mod build;
mod formats;
mod space;
mod study;
mod training;

use imgcalc_bench::Section;
use study::Study;

const SECTIONS: [Section<Study>; 7] = [
    ("levers", training::levers),
    ("links", training::links),
    ("scratch", training::scratch),
    ("frozen", formats::frozen),
    ("tuned", formats::tuned),
    ("space", space::run),
    ("build", build::run),
];

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &SECTIONS, Study::prepare)
}
