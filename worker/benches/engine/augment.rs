//! Images per second for each augmentation on coefficients, compared with torchvision on pixels followed by a DCT.

use crate::{BATCH, Engine, SIDE};
use imgcalc_bench::{Bench, Figures, Table, median, number_in};
use imgcalc_engine::{Blocks, Planes};
use imgcalc_shared::training::{Augment, InputShape};
use serde_json::json;

const REPEATS_MIN: usize = 5;

/// The strength of each augmentation. Every image is flipped or rotated, because torchvision spends no time on
/// unchanged images.
const AUGMENTATIONS: [(&str, f64); 9] = [
    ("horizontal_flip", 1.0),
    ("vertical_flip", 1.0),
    ("rotation", 1.0),
    ("crop", 0.25),
    ("translation", 0.25),
    ("cutout", 0.5),
    ("brightness", 0.3),
    ("contrast", 0.3),
    ("chroma", 0.3),
];

pub fn run(bench: &Bench, engine: &mut Engine) -> anyhow::Result<Vec<Table>> {
    let planes = planes()?;
    let title = format!("Augmentations of {BATCH} images of 3×{SIDE}×{SIDE}, images per second");
    let head = [
        "ours",
        "torchvision + DCT",
        "ours ÷ torchvision",
        "one draw for the batch + DCT",
        "ours ÷ one draw",
    ];
    let mut table = Table::new(title, head);
    // Time for each implementation in each round.
    let seconds = bench.quick_or(0.1, 0.5);
    for (name, strength) in AUGMENTATIONS {
        bench.progress(&format!("augment: {name}"));
        let augment: Augment = serde_json::from_value(json!({ name: strength }))?;
        let ours = |repeats: usize| -> anyhow::Result<f64> {
            let times = imgcalc_engine::augment_times(&planes, &augment, 3, repeats.max(REPEATS_MIN))?;
            Ok(median(
                &times.iter().map(|time| time.as_secs_f64()).collect::<Vec<_>>(),
            ))
        };
        let mut speeds = Figures::default();
        for _ in 0..bench.quick_or(2, 5) {
            let repeats = seconds / ours(REPEATS_MIN)?;
            speeds.push("ours", f64::from(BATCH) / ours(repeats as usize)?);
            let ask = json!({"do": "augment", "name": name, "strength": strength, "batch": BATCH, "seconds": seconds});
            let answer = engine.peer.ask(&ask)?;
            for way in ["each", "batch"] {
                speeds.push(way, number_in(&answer, way)?);
            }
        }
        let cells = [
            speeds.median("ours"),
            speeds.median("each"),
            speeds.ratio("ours", "each"),
            speeds.median("batch"),
            speeds.ratio("ours", "batch"),
        ];
        table.figures(name.replace('_', " "), &cells);
    }
    Ok(vec![table])
}

/// A batch of synthetic coefficients in 8×8 blocks. The time an operation takes does not depend on the values.
fn planes() -> anyhow::Result<Planes> {
    let shape = InputShape {
        channels: 3,
        height: SIDE,
        width: SIDE,
    };
    let values = 0..BATCH as usize * shape.values();
    let values: Vec<i16> = values.map(|at| (at * 7919 % 101) as i16 - 50).collect();
    let blocks = Blocks::triangle(8, 8, 20);
    Ok(Planes::new(&values, shape, blocks)?)
}
