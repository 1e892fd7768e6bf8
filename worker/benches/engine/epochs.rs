//! Training throughput in images per second: our engine, PyTorch on tensors in memory, and PyTorch on JPEG files.

use crate::images::Imported;
use crate::ours::{self, Training};
use crate::{BATCH, Engine, SIDE};
use imgcalc_bench::{Bench, Figures, Peer, Table, ratio, short};
use imgcalc_shared::task::Input;
use serde_json::json;

/// Stored columns, which also serve formats with a smaller keep.
const COLUMNS: [&str; 2] = ["1x1-b8-k8-q20", "1x1-b16-k8-q20"];
const FORMATS: [&str; 4] = [
    "1x1-b8-k8-q20",
    "1x1-b8-k2-q20",
    "1x1-b8-k4-q20",
    "1x1-b16-k8-q20",
];
/// Processes that decode JPEG files.
const WORKERS: u32 = 2;
/// Number of images in the short trainings that estimate the speed of a net.
const PROBE_IMAGES: u32 = 2 * BATCH;

/// Returns a table with a row for each net and input.
pub fn run(bench: &Bench, engine: &mut Engine) -> anyhow::Result<Vec<Table>> {
    let imported = Imported::new(bench, &engine.pictures, &COLUMNS)?;
    let rounds = bench.quick_or(2, 5);
    let title = format!(
        "Training images per second, {BATCH} images per step, {} threads, medians of {rounds} rounds and of their ratios; {WORKERS} processes decode JPEG files",
        engine.threads
    );
    let head = [
        "input",
        "ours",
        "PyTorch",
        "ours ÷ PyTorch",
        "PyTorch from JPEG files",
        "ours ÷ PyTorch from JPEG files",
    ];
    let mut table = Table::new(title, head);
    let formats = FORMATS[..bench.quick_or(2, FORMATS.len())].iter();
    let formats = formats.map(|text| text.parse().map(Input::Format));
    let inputs = formats
        .chain([Ok(Input::Pixels)])
        .collect::<Result<Vec<Input>, _>>()?;
    let mut context = ours::context(&imported.url, engine.threads)?;
    for net in &engine.nets {
        let mut trainings = Vec::new();
        for &input in &inputs {
            bench.progress(&format!(
                "epochs: {}, estimating the speed on {input}",
                net.name()
            ));
            let mut training = Training {
                net: net.clone(),
                input,
                ..Training::new(&imported, PROBE_IMAGES, engine.threads)
            };
            training.run(&mut context)?;
            training.seed += 1;
            let seen = training.run(&mut context)?.images_per_second;
            pytorch(&mut engine.peer, &imported, &training)?;
            // A whole number of steps, enough for a few seconds.
            let images = seen * bench.quick_or(1.0, 3.0);
            let all = imported.manifest.splits.train / BATCH * BATCH;
            training.images = (images as u32 / BATCH * BATCH).clamp(PROBE_IMAGES, all);
            training.epochs = (images / f64::from(training.images)).round().max(1.0) as u32;
            trainings.push(training);
        }
        let mut speeds = Figures::default();
        for round in 0..rounds {
            bench.progress(&format!("epochs: {}, round {}", net.name(), round + 1));
            for training in &mut trainings {
                training.seed += 1;
                let input = training.input;
                // The two sides take turns going first.
                for ours in [round % 2 == 0, round % 2 == 1] {
                    if ours {
                        let trained = training.run(&mut context)?;
                        speeds.push(format!("ours, {input}"), trained.images_per_second);
                    } else {
                        let speed = pytorch(&mut engine.peer, &imported, training)?;
                        speeds.push(format!("PyTorch, {input}"), speed);
                    }
                }
            }
            let pixels = &trainings[trainings.len() - 1];
            let ask = json!({
                "do": "train_jpeg", "net": net, "root": engine.pictures, "count": pixels.images, "side": SIDE,
                "workers": WORKERS, "hyper": pixels.hyper_json(),
            });
            speeds.push("JPEG", engine.peer.number(&ask, "images_per_second")?);
        }
        for input in &inputs {
            let [ours, pytorch] = ["ours", "PyTorch"].map(|side| format!("{side}, {input}"));
            let [_, height, width] = shape(&imported, *input);
            let cells = [
                format!("3×{height}×{width}"),
                short(speeds.median(&ours)),
                short(speeds.median(&pytorch)),
                ratio(speeds.ratio(&ours, &pytorch)),
                short(speeds.median("JPEG")),
                short(speeds.ratio(&ours, "JPEG")),
            ];
            table.row(format!("{}, {input}", net.name()), cells);
        }
    }
    Ok(vec![table])
}

/// PyTorch's throughput, in images per second, on in-memory images of the same shape.
fn pytorch(peer: &mut Peer, imported: &Imported, training: &Training) -> anyhow::Result<f64> {
    let ask = json!({
        "do": "train", "net": training.net, "shape": shape(imported, training.input), "hyper": training.hyper_json(),
        "classes": imported.manifest.classes.len(), "count": training.images,
    });
    peer.number(&ask, "images_per_second")
}

/// Channels, rows and columns of a net's input.
fn shape(imported: &Imported, input: Input) -> [u32; 3] {
    let plane = match input {
        Input::Format(format) => format.plane(imported.manifest.size),
        Input::Pixels | Input::Encoded(_) => imported.manifest.size,
    };
    [imported.manifest.channels.into(), plane.height, plane.width]
}
