//! How long workers are idle during a hyper-parameter search.
//!
//! A coordinator with default settings runs a build that searches with ASHA, and simulated workers run the trials. For
//! comparison, the idle time of synchronous successive halving is computed for trials of the same duration: there, a
//! rung starts only once the previous one is complete. A worker that disappears keeps its slot until its lease and the
//! grace period are over, two minutes in all, so the measurement starts after that.

use crate::fleet::{Fleet, log_normal};
use crate::group::{Group, Kind};
use crate::simulated;
use anyhow::Context;
use imgcalc_bench::{Bench, Table, median, quantile, short};
use imgcalc_planning::spec::Spec;
use imgcalc_shared::dataset::Splits;
use imgcalc_tests::dice::Dice;
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const WORKERS: usize = 8;
/// Median duration of an epoch.
const EPOCH: Duration = Duration::from_secs(2);
/// Maximum idle time, as a percentage of the workers' time.
const BUDGET: f64 = 3.0;
/// Time between two kills, and from a kill until a new worker replaces the killed one.
const KILL_EVERY: Duration = Duration::from_secs(60);
const REPLACED_AFTER: Duration = Duration::from_secs(5);

/// Name of a variant, its additions to the spec, and whether a worker is killed every minute.
const ARMS: [(&str, &str, bool); 4] = [
    ("slots follow the workers", "", false),
    ("parallel = 8", "parallel = 8\n", false),
    ("slots follow the workers, a worker killed every minute", "", true),
    (
        "parallel = 8, a worker killed every minute",
        "parallel = 8\n",
        true,
    ),
];

/// Runs all searches at the same time; they need little CPU time.
pub async fn run(bench: &Bench) -> anyhow::Result<Vec<Table>> {
    let [settle, span] = bench.quick_or([10, 10], [150, 180]).map(Duration::from_secs);
    let title = format!(
        "{WORKERS} workers for {} s of a search; budget: {BUDGET} % idle",
        span.as_secs()
    );
    let mut table = Table::new(
        title,
        ["idle, %", "from one task to the next, median, ms", "p99, ms"],
    );
    let arm = |(_, more, kills): (_, _, _)| arm(&bench.folder, more, kills, settle, span);
    let (a, b, c, d) = tokio::try_join!(arm(ARMS[0]), arm(ARMS[1]), arm(ARMS[2]), arm(ARMS[3]))?;
    for ((name, ..), figures) in ARMS.iter().zip([a, b, c, d]) {
        table.figures(*name, &figures);
    }
    table.row(
        "computed: successive halving of 81 trials with barriers",
        [short(with_barriers())],
    );
    Ok(vec![table])
}

async fn arm(
    root: &Path,
    more: &str,
    kills: bool,
    settle: Duration,
    span: Duration,
) -> anyhow::Result<[f64; 3]> {
    let group = Group::start(Kind::Ours, 1, root, Kind::Ours.timeouts()).await?;
    let base = group.folder.path().join("idle-base");
    let splits = Splits {
        train: 10_000,
        validation: 1_000,
        test: 0,
    };
    let spec = simulated::search("idle", 9, 3, 5000) + more;
    let spec = Spec::parse(&spec).context("the spec of the benchmark")?;
    group
        .submit(&spec.resolve(&simulated::surroundings(&base, 32, 10, splits))?)
        .await?;
    let mut fleet = Fleet::start(&group.addresses, WORKERS, simulated::weights(&base)?)?;
    fleet.epoch_takes(EPOCH);
    let from = Instant::now() + settle;
    let mut next_kill = Instant::now() + KILL_EVERY / 2;
    while Instant::now() < from + span {
        fleet.done()?;
        if kills && Instant::now() >= next_kill {
            next_kill += KILL_EVERY;
            fleet.kill_one();
            sleep(REPLACED_AFTER).await;
            fleet.add()?;
        }
        sleep(Duration::from_millis(100)).await;
    }
    let waits = fleet.waits_ms(from);
    let all = WORKERS as f64 * from.elapsed().as_secs_f64();
    Ok([
        100.0 * fleet.idle_seconds(from) / all,
        median(&waits),
        quantile(&waits, 0.99),
    ])
}

/// The percentage of their time that workers spend waiting for the last trial of a rung, with 81, 27 and 9 trials
/// up to epochs 1, 3 and 9.
fn with_barriers() -> f64 {
    let mut dice = Dice::new(1);
    let (mut trained, mut whole) = (0.0, 0.0);
    for _ in 0..1000 {
        for (trials, epochs) in [(81, 1.0), (27, 2.0), (9, 6.0)] {
            // The first free worker takes the next trial.
            let mut busy = [0.0_f64; WORKERS];
            for _ in 0..trials {
                busy.sort_by(f64::total_cmp);
                busy[0] += epochs * log_normal(EPOCH, &mut dice).as_secs_f64();
            }
            trained += busy.iter().sum::<f64>();
            whole += WORKERS as f64 * busy.into_iter().fold(0.0, f64::max);
        }
    }
    100.0 * (1.0 - trained / whole)
}
