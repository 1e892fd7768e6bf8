//! Faster R-CNN and Mask R-CNN on JPEG files and on formats, trained from scratch or as links of a chain.
//!
//! The images are scenes of garments or, with `COCO=folder`, a dataset in COCO format. The garments are enlarged from
//! 28 pixels, so they have less fine detail to lose than objects in photographs.

use anyhow::Context;
use imgcalc_bench::{Bench, Table, fresh, root, setting, short};
use imgcalc_shared::detection::MeanPrecision;
use imgcalc_tests::builds::Builds;
use imgcalc_tests::scenes;
use serde::Deserialize;

/// Side of the images, in pixels.
const SIDE: u32 = 128;
/// Keeps in blocks of 8. The first one gives an input of full size, and is used only to start a chain.
const KEEPS: [u16; 3] = [8, 4, 3];

#[derive(Deserialize)]
struct Answer {
    build: String,
    baselines: Vec<Stored>,
}

/// A format or a baseline.
#[derive(Deserialize)]
struct Stored {
    #[serde(alias = "files")]
    format: String,
    time_us: f64,
    bytes: f64,
    map: Option<MeanPrecision>,
}

pub fn run(bench: &Bench) -> anyhow::Result<Vec<Table>> {
    let images = match setting("COCO") {
        Some(folder) => root().canonicalize()?.join(folder),
        None => {
            let folder = fresh(bench.folder.join("scenes"))?;
            scenes::write(&folder, SIDE, bench.quick_or([400, 200], [2400, 300]))?;
            folder
        }
    };
    let builds = Builds::prepare(&bench.folder, &images, SIDE)?;
    let epochs = bench.quick_or(2, 4);
    let mut tables = vec![
        table(&builds, "faster_rcnn", 2 * epochs, Some(epochs))?,
        table(&builds, "faster_rcnn", epochs, None)?,
    ];
    let base = format!("--base=file://{}/base", bench.folder.display());
    let dataset: serde_json::Value = builds.json(&["inspect", builds.dataset(), &base, "--json"])?;
    if dataset["masks"] != 0 {
        tables.push(table(&builds, "mask_rcnn", 2, None)?);
    }
    Ok(tables)
}

/// Without `epochs_link`, every format is trained from scratch.
fn table(builds: &Builds, net: &str, epochs: u32, epochs_link: Option<u32>) -> anyhow::Result<Table> {
    let (keeps, strategy, how) = match epochs_link {
        Some(link) => (
            &KEEPS[..],
            format!("epochs_transfer = {link}"),
            format!(
                "as a build trains it by default: JPEG and the densest format from scratch for {epochs} epochs, and each \
                 other format for {link} more"
            ),
        ),
        None => (
            &KEEPS[1..],
            "strategy = \"scratch\"".into(),
            format!("trained from scratch for {epochs} epochs in every row"),
        ),
    };
    let text = format!(
        "[space]\nsamplings = [\"1x1\"]\nshapes = [\"square\"]\nblocks = [8]\nkeeps = {{ list = {keeps:?} }}\nquants = [20]\n\
         [net]\nname = \"{net}\"\nproposals = 16\n\
         backbone = {{ name = \"small_resnet\", width = 8, blocks = [1, 1, 1, 1] }}\n\
         [training]\n{strategy}\ninput = \"picture\"\noptimizer = \"adamw\"\nlearning_rate = 0.003\n\
         weight_decay = 0.01\nbatch_size = 8\nepochs = {epochs}\n\
         [buckets]\ncount = 1\nsampled = 1\nformats_per_bucket = {}\n\
         [profile]\nbatch = 16\n[baselines]\nfiles = [\"jpeg-75\"]\n",
        keeps.len()
    );
    let answer: Answer = builds.answer(net, &text)?;
    let formats: Vec<Stored> = builds.json(&["explore", &answer.build, "--all", "--json"])?;
    let jpeg = answer
        .baselines
        .first()
        .context("JPEG files could not be measured")?;
    let title = format!("`{net}`, {how}; {SIDE}×{SIDE} pixels, precisions in percent");
    let costs = ["time, µs", "bytes", "JPEG's time ÷ this"];
    let mut table = Table::new(title, MeanPrecision::NAMES.into_iter().chain(costs));
    for one in std::iter::once(jpeg).chain(&formats) {
        let Some(map) = one.map else { continue };
        let precisions = map
            .all()
            .map(|share| share.map_or("–".into(), |share| short(100.0 * share)));
        let costs = [one.time_us, one.bytes, jpeg.time_us / one.time_us].map(short);
        table.row(&one.format, precisions.into_iter().chain(costs));
    }
    Ok(table)
}
