//! `make bench-pretrained PHOTOS=folder`: what a build of `docs/examples/photos.toml` finds.
//!
//! The folder holds colour photographs in one folder per class. They are imported at 128×128 pixels.

use anyhow::Context;
use imgcalc_bench::{Bench, Table, root, setting, short};
use imgcalc_tests::builds::Builds;
use serde::Deserialize;
use serde_json::Value;

const EXAMPLE: &str = "docs/examples/photos.toml";
/// Pixels along one side of a photograph.
const SIDE: u32 = 128;
const RESNET: &str = "resnet18.a1_in1k";

#[derive(Deserialize)]
struct Answer {
    build: String,
    baselines: Vec<Baseline>,
}

#[derive(Deserialize)]
struct Baseline {
    files: String,
    parts: Parts,
    #[serde(flatten)]
    figures: Figures,
}

#[derive(Deserialize)]
struct Candidate {
    format: String,
    measured: bool,
    #[serde(flatten)]
    parts: Parts,
    #[serde(flatten)]
    figures: Figures,
}

#[derive(Clone, Copy, Deserialize)]
struct Parts {
    read_us: f64,
    decode_us: f64,
}

#[derive(Clone, Copy, Deserialize)]
struct Figures {
    accuracy: f64,
    time_us: f64,
    bytes: f64,
}

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &[("build", run)], |_| Ok(()))
}

fn run(bench: &Bench, (): &mut ()) -> anyhow::Result<Vec<Table>> {
    let photos = setting("PHOTOS")
        .context("specify a folder with one subfolder of photographs per class: PHOTOS=folder")?;
    let folder = bench.folder.join("build");
    let builds = Builds::prepare(&folder, &root().canonicalize()?.join(photos), SIDE)?;
    let (model, base) = (
        format!("timm/{RESNET}"),
        format!("--base={}/base", folder.display()),
    );
    builds.json::<Value>(&[
        "weights",
        "add",
        &model,
        &base,
        "--name=imagenet",
        "--net=resnet18",
        "--json",
    ])?;
    let example = std::fs::read_to_string(root().join(EXAMPLE))?;
    let tables = &example[example.find("\n[").context("the example has no tables")?..];
    let images = bench.quick_or(128, 1536);
    let text = tables.replace("[training]\n", &format!("[training]\ntrain_images = {images}\n"));
    // By default, formats are compared with the source files. These are larger than the imported images, which would
    // flatter the formats.
    let files = ["jpeg-75", "jpeg-75/2", "webp-75/2", "jpeg-75/4", "webp-75/4"];
    let text = format!("{text}\n[baselines]\nfiles = {files:?}\n");
    let Answer { build, baselines } = builds.answer("photos", &text)?;
    let mut formats: Vec<Candidate> = builds.json(&["explore", &build, "--all", "--json"])?;
    formats.retain(|candidate| candidate.measured);
    formats.sort_by(|a, b| b.figures.time_us.total_cmp(&a.figures.time_us));

    let jpeg = baselines.first().context("the build has no baselines")?;
    let Figures { time_us, bytes, .. } = jpeg.figures;
    let title = format!("Baselines and trained formats; {images} training photographs at {SIDE}×{SIDE}");
    let head = [
        "accuracy, %",
        "time, µs",
        "read and decode, µs",
        "bytes",
        "JPEG's time ÷ this",
        "JPEG's bytes ÷ this",
    ];
    let mut table = Table::new(title, head);
    let files = baselines.iter().map(|one| (&one.files, one.parts, one.figures));
    for (name, parts, one) in files.chain(formats.iter().map(|one| (&one.format, one.parts, one.figures))) {
        let figures = [
            100.0 * one.accuracy,
            one.time_us,
            parts.read_us + parts.decode_us,
            one.bytes,
            time_us / one.time_us,
            bytes / one.bytes,
        ];
        table.row(name, figures.map(short));
    }
    Ok(vec![table])
}
