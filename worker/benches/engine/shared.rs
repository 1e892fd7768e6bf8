//! Four trainings in one family on a single worker, as the scheduler places them, compared with the same four on
//! separate workers.

use crate::Engine;
use crate::images::Imported;
use crate::ours::{self, Training};
use imgcalc_bench::{Bench, Figures, Table, mebibytes, ratio, short};
use imgcalc_shared::task::Input;

const COLUMNS: &str = "1x1-b8-k8-q20";
/// In chain order: from the densest to the sparsest.
const FORMATS: [&str; 4] = ["1x1-b8-k8-q20", "1x1-b8-k6-q20", "1x1-b8-k4-q20", "1x1-b8-k2-q20"];
/// The name of a figure, and how to format it.
type Row = (&'static str, fn(f64) -> String);
const ROWS: [Row; 3] = [
    ("bytes read", mebibytes),
    ("seconds until the first step, all four", short),
    ("seconds, all four", short),
];

pub fn run(bench: &Bench, engine: &mut Engine) -> anyhow::Result<Vec<Table>> {
    let imported = Imported::new(bench, &engine.pictures, &[COLUMNS])?;
    let mut sums = Figures::default();
    let mut training = Training::new(&imported, imported.manifest.splits.train, engine.threads);
    for round in 0..=bench.quick_or(2, 5) {
        for side in ["one worker", "four workers"] {
            let mut context = ours::context(&imported.url, engine.threads)?;
            let mut sum = [0.0; 3];
            for format in FORMATS {
                if side == "four workers" {
                    context = ours::context(&imported.url, engine.threads)?;
                }
                training.seed += 1;
                training.input = Input::Format(format.parse()?);
                let trained = training.run(&mut context)?;
                let figures = [trained.bytes_read as f64, trained.seconds_before, trained.seconds];
                sum.iter_mut()
                    .zip(figures)
                    .for_each(|(sum, figure)| *sum += figure);
            }
            // The first round is a warm-up.
            for ((name, _), sum) in ROWS.iter().zip(sum).filter(|_| round > 0) {
                sums.push(format!("{side}: {name}"), sum);
            }
        }
    }
    let title = format!("Trainings on {}, one epoch each", FORMATS.join(", "));
    let mut table = Table::new(title, ["one worker", "a worker for each", "ratio"]);
    for (name, show) in ROWS {
        let [one, four] = ["one worker", "four workers"].map(|side| format!("{side}: {name}"));
        table.row(
            name,
            [
                show(sums.median(&one)),
                show(sums.median(&four)),
                ratio(sums.ratio(&one, &four)),
            ],
        );
    }
    Ok(vec![table])
}
