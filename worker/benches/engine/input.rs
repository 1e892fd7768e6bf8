//! The time that it takes to turn stored values into each kind of input, compared with the forward pass of a small net.

use crate::{BATCH, Engine};
use imgcalc_bench::{Bench, Table, median};
use imgcalc_engine::{Blocks, execute_times, transfer_times};
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::training::{InputShape, Net, Normalisation, Representation};
use std::time::Duration;

/// Format, side of the images and channels, from planes of 4×4 to planes of 64×64.
const CASES: [(&str, u32, u16); 7] = [
    ("1x1-b16-k2-q20", 32, 1),
    ("1x1-b16-k4-q20", 32, 1),
    ("1x1-b32-k12-q20", 32, 1),
    ("1x1-b16-k2-q20", 64, 3),
    ("1x1-b16-k4-q20", 64, 3),
    ("1x1-b16-k8-q20", 64, 3),
    ("1x1-b16-k4-q20", 256, 3),
];
const WARMUP: usize = 3;
const CLASSES: u16 = 10;
/// Maximum time for which the net is measured on one shape.
const NET_TIME_MAX: Duration = Duration::from_secs(2);

pub fn run(bench: &Bench, engine: &mut Engine) -> anyhow::Result<Vec<Table>> {
    let repeats = bench.quick_or(20, 200);
    let title = format!(
        "From stored integers to the net's input: µs per image in batches of {BATCH}, {} threads, medians; the net is a \
         small_resnet of width 16",
        engine.threads
    );
    let head = [
        "coefficients",
        "picture",
        "net",
        "(picture − coefficients) ÷ net, %",
    ];
    let mut table = Table::new(title, head);
    let net = Net::SmallResnet {
        width: 16,
        blocks: vec![1, 1, 1],
    };
    let per_image = |times: Vec<Duration>| {
        let seconds: Vec<f64> = times.iter().map(Duration::as_secs_f64).collect();
        1e6 * median(&seconds) / f64::from(BATCH)
    };
    for (format, side, channels) in CASES {
        let format: Format = format.parse()?;
        let plane = format.plane(Size::square(side));
        let shape = InputShape {
            channels,
            height: plane.height as u16,
            width: plane.width as u16,
        };
        let values = vec![1; BATCH as usize * shape.values()];
        let transfer = |representation: Representation| {
            let blocks = Blocks::from(format);
            transfer_times(&values, shape, blocks, &representation, BATCH, WARMUP, repeats).map(per_image)
        };
        let coefficients = transfer(Representation::Coefficients)?;
        let picture = transfer(Representation::Picture(Normalisation::default()))?;
        let forward = per_image(execute_times(
            &net,
            shape,
            CLASSES,
            BATCH,
            WARMUP,
            repeats,
            NET_TIME_MAX,
        )?);
        let share = 100.0 * (picture - coefficients) / forward;
        table.figures(
            format!("{format}, {shape}"),
            &[coefficients, picture, forward, share],
        );
    }
    Ok(vec![table])
}
