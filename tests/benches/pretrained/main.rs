//! `make bench-pretrained PHOTOS=folder`: how well pretrained nets read stored formats, compared with JPEG and WebP files.
//!
//! The folder holds colour photographs in one folder per class. They are imported at 128×128 pixels, just as a user
//! would import them, and then stored in twelve formats, which nets read as small pictures and as coefficients. They
//! are also stored as files, at full size and at the sizes of those pictures.
//!
//! - `frozen`: the unchanged nets. *Same answer* is the share of photographs for which a net chooses the same class,
//!   out of its own 1,000, as it does for the original image; this needs no labels. *Probe* is the accuracy of a linear
//!   classifier on the net's features, over random halves of the photographs.
//! - `tuned`: the accuracy after training the whole net, averaged over seeds. This takes most of the time.
//!
//! `NETS='resnet18.a1_in1k …'` selects nets: names from timm, `efficientnet_lite0` or `efficientnet_lite1`.
//! `SEEDS=n` sets the number of trainings for each cell, and `THREADS=n` the number of threads.

use anyhow::Context;
use imgcalc_bench::{Bench, Peer, Section, Table, number, number_in, root, setting, short};
use imgcalc_tests::programs;
use serde_json::{Value, json};

const SECTIONS: [Section<Peer>; 2] = [("frozen", frozen), ("tuned", tuned)];

const NETS: &str = "efficientnet_lite0 efficientnet_lite1 resnet18.a1_in1k";
/// Pixels along one side of a photograph.
const SIDE: u32 = 128;
/// Block size and keep. The pictures of these formats have sides of 32 or 64 pixels.
const SHAPES: [(u32, u32); 6] = [(8, 4), (16, 8), (32, 16), (8, 2), (16, 4), (32, 8)];
const QUANTS: [u32; 2] = [20, 50];
/// A nearly lossless format.
const WHOLE: &str = "1x1-b8-k15-q1";
/// Number of random splits into halves for a probe.
const PROBES: u32 = 10;
const EPOCHS: u32 = 4;

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &SECTIONS, prepare)
}

fn formats() -> Vec<String> {
    let of_shape = |(block, keep)| QUANTS.map(|quant| format!("1x1-b{block}-k{keep}-q{quant}"));
    SHAPES.into_iter().flat_map(of_shape).collect()
}

fn prepare(bench: &mut Bench) -> anyhow::Result<Peer> {
    let photos = setting("PHOTOS")
        .context("specify a folder with one subfolder of photographs per class: PHOTOS=folder")?;
    let photos = root().canonicalize()?.join(photos);
    let base = bench.folder.join("base");
    bench.progress("importing the photographs");
    let columns = format!("--columns={WHOLE},{}", formats().join(","));
    let import = [
        "data",
        "import",
        photos
            .to_str()
            .context("the path to the photographs is not UTF-8")?,
        "--base",
        base.to_str().context("the repository's path is not UTF-8")?,
        "--name=photos",
        &format!("--size={SIDE}"),
        &columns,
        "--json",
    ];
    let summary: Value = programs::run(programs::imgcalc().args(import)).ok().json();
    let images = |split: &str| {
        summary["splits"][split]
            .as_u64()
            .context("the import summary lacks the number of images")
    };
    let [train, validation, test] = [images("train")?, images("validation")?, images("test")?];
    let used = [
        train.min(bench.quick_or(200, 400)),
        validation.min(bench.quick_or(100, 400)),
    ];
    bench.note(&format!(
        "{} photographs to train on and {} to test on.",
        used[0], used[1]
    ));

    let mut peer = Peer::start(
        "tests/benches/pretrained/serve.py",
        &["pytorch", "pretrained", "python-package"],
    )?;
    peer.ask(&json!({"do": "start", "threads": number("THREADS", 2)?}))?;
    peer.ask(&json!({
        "do": "photos", "base": base, "total": train + validation + test, "train": used[0], "validation": used[1],
    }))?;
    let versions = peer.versions(&["torch", "timm"])?;
    bench.note(&format!("{versions}; JPEG and WebP by Pillow, quality 75."));
    Ok(peer)
}

/// A way to store photographs, and the side length of the net's input if they are stored as files.
type Stored = (String, u32);

/// Measures every way of storing the photographs with every net. `request` specifies what to measure; `cells` builds a
/// row from the answers for pictures and, for a format, also for coefficients.
fn each_net(
    bench: &Bench,
    peer: &mut Peer,
    head: &[&str],
    request: &Value,
    cells: impl Fn(&Value, Option<&Value>) -> anyhow::Result<Vec<String>>,
) -> anyhow::Result<Vec<Table>> {
    let files = [SIDE, SIDE / 2, SIDE / 4].into_iter();
    let files = files.flat_map(|side| ["JPEG", "WEBP"].map(|kind| (kind.to_string(), side)));
    let all: Vec<Stored> = files
        .chain(formats().into_iter().map(|format| (format, 0)))
        .collect();
    let mut tables = Vec::new();
    for name in setting("NETS").unwrap_or(NETS.into()).split_whitespace() {
        bench.progress(&format!("{name}: full pixels"));
        peer.ask(&json!({"do": "net", "name": name}))?;
        let mut table = Table::new(name, head);
        for (stored, side) in &all {
            let mut measure = |representation: &str| {
                bench.progress(&format!("{name}: {stored} as {representation}"));
                let mut request = request.clone();
                (request["do"], request["stored"]) = ("measure".into(), stored.as_str().into());
                (request["representation"], request["side"]) = (representation.into(), (*side).into());
                peer.ask(&request)
            };
            let picture = measure("picture")?;
            let coefficients = (*side == 0).then(|| measure("coefficients")).transpose()?;
            table.row(stored, cells(&picture, coefficients.as_ref())?);
        }
        tables.push(table);
    }
    Ok(tables)
}

fn frozen(bench: &Bench, peer: &mut Peer) -> anyhow::Result<Vec<Table>> {
    let head = [
        "net's input",
        "bytes",
        "read and decode, µs",
        "same answer, %",
        "probe, %",
        "coefficients: same answer",
        "probe",
    ];
    let accuracies = |found: &Value| -> anyhow::Result<[String; 2]> {
        let same = format!("{:.1}", 100.0 * number_in(found, "same")?);
        Ok([same, interval(&found["probe"])?])
    };
    let request = json!({"probes": PROBES, "seeds": 0, "epochs": 0});
    each_net(bench, peer, &head, &request, |picture, coefficients| {
        let mut cells = vec![
            input(picture)?,
            format!("{:.0}", number_in(picture, "bytes")?),
            short(number_in(picture, "us")?),
        ];
        cells.extend(accuracies(picture)?);
        cells.extend(coefficients.map(accuracies).transpose()?.into_iter().flatten());
        Ok(cells)
    })
}

fn tuned(bench: &Bench, peer: &mut Peer) -> anyhow::Result<Vec<Table>> {
    let head = ["net's input", "bytes", "accuracy, %", "on coefficients, %"];
    let request = json!({"probes": 0, "seeds": number("SEEDS", bench.quick_or(1, 2))?, "epochs": EPOCHS});
    each_net(bench, peer, &head, &request, |picture, coefficients| {
        let mut cells = vec![input(picture)?, format!("{:.0}", number_in(picture, "bytes")?)];
        cells.push(interval(&picture["tuned"])?);
        cells.extend(coefficients.map(|found| interval(&found["tuned"])).transpose()?);
        Ok(cells)
    })
}

fn input(found: &Value) -> anyhow::Result<String> {
    let side = number_in(found, "input")?;
    Ok(format!("{side}×{side}"))
}

/// Mean and standard deviation of a list of accuracies, in percent.
fn interval(shares: &Value) -> anyhow::Result<String> {
    let shares: Vec<f64> = serde_json::from_value(shares.clone())?;
    let count = shares.len() as f64;
    let mean = shares.iter().sum::<f64>() / count;
    let variance = shares.iter().map(|share| (share - mean).powi(2)).sum::<f64>() / (count - 1.0);
    Ok(match shares.len() {
        1 => format!("{:.1}", 100.0 * mean),
        _ => format!("{:.1} ± {:.1}", 100.0 * mean, 100.0 * variance.sqrt()),
    })
}
