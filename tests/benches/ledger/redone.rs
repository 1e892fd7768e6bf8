//! How much training is repeated after a kill, compared with the default interval between checkpoints.
//!
//! One worker trains with epochs much shorter than the interval. At moments spread evenly over two intervals,
//! either the worker and its runner are killed together, as if the machine had failed, or only the runner.
//! The training since the last checkpoint must then be repeated.

use crate::{add, comparison};
use anyhow::Context;
use imgcalc_bench::{Bench, Table, number, quantile};
use imgcalc_tests::dice::Dice;
use imgcalc_tests::group::Group;
use imgcalc_tests::processes::{self, within};
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;
use rustix::process::Signal;
use std::time::{Duration, Instant};

const WORKER: &str = "w1";
/// The default interval in seconds. A checkpoint is written at the end of the epoch in which it is due.
const CADENCE: f64 = 10.0;
/// Maximum duration of an epoch in seconds.
const EPOCH_MAX: f64 = 1.0;
/// After twenty lost runners, the coordinator gives up on a task.
const KILLS_MAX: usize = 16;
/// Time limit for a training to start.
const PATIENCE: Duration = Duration::from_secs(60);

pub fn run(bench: &Bench) -> anyhow::Result<Vec<Table>> {
    let kills = number("KILLS", bench.quick_or(2, 10))?.min(KILLS_MAX);
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 10_000);
    let mut group = Group::new(&sandbox, 1, &[]);
    let env = [
        ("RUST_LOG", "info,imgcalc_trainer::stages=debug"),
        ("IMGCALC_CHECKPOINT_SECONDS", "10"),
    ];
    group.set_env(env.map(|(name, value)| (name.into(), value.into())).to_vec());
    group.start();
    group.start_worker(WORKER, &[]);
    group.wait_for_worker(WORKER);
    let spec = Spec::tiny()
        .with("space.samplings", vec!["1x1"])
        .with("net.width", 16)
        .with("net.blocks", vec![1, 1])
        .with("training.epochs", 100_000)
        .with("training.train_images", 700);
    group.ask(&["submit", &sandbox.spec("redone.toml", &spec)]).ok();

    let mut dice = Dice::new(1);
    let mut slots: Vec<usize> = (0..kills).collect();
    dice.shuffle(&mut slots);
    let mut lost = Vec::new();
    let mut log = Log::default();
    for (nth, slot) in slots.into_iter().enumerate() {
        bench.progress(&format!("redone: kill {} of {kills}", nth + 1));
        log.follow(&mut group, PATIENCE, |log| log.trains)?;
        let wait = 2.0 * CADENCE * (slot as f64 + dice.share()) / kills as f64;
        // Reads the log until the wait is over. The error is expected: the condition never holds.
        let _ = log.follow(&mut group, Duration::from_secs_f64(wait), |_| false);
        let with_worker = nth % 2 == 1;
        let pids = match with_worker {
            true => group.worker_with_runner(WORKER),
            false => group.runners().iter().map(|runner| runner.pid).collect(),
        };
        processes::signal(&pids, Signal::KILL);
        lost.push(
            log.since
                .context("no training has started")?
                .elapsed()
                .as_secs_f64(),
        );
        if with_worker {
            group.reap_worker(WORKER);
            group.start_worker(WORKER, &[]);
            log.read = 0;
        }
        log.trains = false;
    }
    let title = format!(
        "Seconds of training repeated after each of {kills} kills, with epochs shorter than {EPOCH_MAX} s"
    );
    let mut table = comparison(&title);
    for (name, share) in [("median", 0.5), ("longest", 1.0)] {
        add(
            &mut table,
            name,
            quantile(&lost, share),
            CADENCE + EPOCH_MAX,
            "budget",
        );
    }
    Ok(vec![table])
}

/// The state of the training, according to the worker's log.
#[derive(Default)]
struct Log {
    /// Bytes read from the current worker's log.
    read: usize,
    /// Whether the current attempt has completed a step.
    trains: bool,
    /// When the last checkpoint was written or the attempt started.
    since: Option<Instant>,
}

impl Log {
    /// Reads the log until `holds` returns true.
    fn follow(&mut self, group: &mut Group, limit: Duration, holds: fn(&Log) -> bool) -> anyhow::Result<()> {
        let held = within(limit, || {
            let log = group.worker(WORKER).stderr();
            for line in log[self.read..]
                .split_inclusive('\n')
                .take_while(|line| line.ends_with('\n'))
            {
                self.read += line.len();
                if line.contains(" starting: train ") || line.contains(" checkpoint object=") {
                    self.since = Some(Instant::now());
                }
                self.trains |= line.contains(" training epoch=");
            }
            holds(self)
        });
        anyhow::ensure!(held, "no training is running");
        Ok(())
    }
}
