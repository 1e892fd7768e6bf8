//! `make bench-gpus`: the joint search on simulated GPUs, with the real planner and placement. It trains nothing.

use imgcalc_bench::{Section, Table, short};
use imgcalc_planning::budget::Limit;
use imgcalc_planning::methods::tournament::simulation::{FIELDS, IMAGENET, Search};

const SECTIONS: [Section<()>; 1] = [("simulated", |_, ()| simulated())];
const NODE_GPUS: u16 = 8;
/// The training images, the budget in hours, and the GPUs that are compared with one.
const SEARCHES: [(u32, f64, u16); 5] = [
    (IMAGENET, 8.0, 8),
    (IMAGENET, 400.0, 64),
    (IMAGENET, 8.0, 64),
    (100_000, 8.0, 8),
    (12_000, 0.5, 8),
];

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &SECTIONS, |_| Ok(()))
}

fn simulated() -> anyhow::Result<Vec<Table>> {
    let mut table = Table::new(
        "Simulated searches",
        [
            "GPUs",
            "GPU hours used",
            "timings, % of the budget",
            "epochs of the winner",
            "minutes until the answer",
            "× as fast",
        ],
    );
    for (train_images, hours, most_gpus) in SEARCHES {
        let search = Search {
            train_images,
            fields: FIELDS,
            budget: Limit::of_seconds(3600.0 * hours).into(),
        };
        let mut alone = None;
        for gpus in [1, most_gpus] {
            let run = search.run(gpus.div_ceil(NODE_GPUS), gpus.min(NODE_GPUS));
            let run = run.map_err(anyhow::Error::msg)?;
            table.row(
                format!(
                    "{} images, {hours} h",
                    imgcalc_client::units::grouped(train_images.into())
                ),
                [
                    gpus.to_string(),
                    short(run.work / 3600.0),
                    short(run.timings / hours / 36.0),
                    short(run.winner_images() as f64 / f64::from(train_images)),
                    short(run.length / 60.0),
                    short(*alone.get_or_insert(run.length) / run.length),
                ],
            );
        }
    }
    Ok(vec![table])
}
