//! `make bench-cluster`: how quickly workers start and how long they are idle, compared with HyperQueue's and KEDA's rules.
//!
//! The same day of builds is simulated with each rule, in virtual time: plans come from the real planner, `imgcalc
//! scale` uses its real rule, and only machines and trainings are made up. Times are therefore the same on every
//! machine. The other two rules are based on their projects' documentation; the programs themselves are not run here.
//!
//! - **HyperQueue** 0.2x, automatic allocation: one allocation is queued at a time (`backlog = 1`), as long as waiting tasks
//!   could use another worker. Workers exit after 5 min without work.
//! - **KEDA** 2.x, `ScaledJob` with the `accurate` strategy: every 30 s, it starts a job for each waiting task, minus
//!   the jobs that are still pending. A job exits when it finds no task.

mod day;

use day::{Day, Look, Rule};
use imgcalc_bench::{Bench, Section, Table, short};
use imgcalc_cluster::{Decision, Limits, QUEUED_MAX, Scaler, Seen};
use std::time::Duration;

const SECTIONS: [Section<()>; 1] = [("day", run)];
/// Number of cluster machines available to these builds.
const MACHINES: usize = 16;
/// Number of simulated days. Each day's seed determines when builds are submitted and machines become free.
const SEEDS: u64 = 10;

type NewRule = fn() -> Box<dyn Rule>;

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &SECTIONS, |_| Ok(()))
}

fn run(bench: &Bench, (): &mut ()) -> anyhow::Result<Vec<Table>> {
    let seeds = bench.quick_or(2, SEEDS);
    let head = [
        "total time of all builds, h",
        "wait for a worker, s",
        "idle or starting, h",
        "busy, h",
        "workers requested",
        "started",
        "started but never used",
    ];
    let title = format!("Means over {seeds} simulated days with 12 builds and {MACHINES} machines");
    let mut table = Table::new(title, head);
    let rules: [(&str, NewRule); 3] = [
        ("imgcalc scale", || Box::new(Ours::default())),
        ("HyperQueue's rule", || Box::new(HyperQueue)),
        ("KEDA's rule", || Box::new(Keda)),
    ];
    for (name, rule) in rules {
        let mut sums = [0.0; 7];
        for seed in 1..=seeds {
            let facts = Day::new(seed, MACHINES).simulate(&mut *rule());
            for (sum, fact) in sums.iter_mut().zip(facts) {
                *sum += fact / seeds as f64;
            }
        }
        table.row(name, sums.map(short));
    }
    Ok(vec![table])
}

#[derive(Default)]
struct Ours(Scaler);

impl Rule for Ours {
    fn idle_seconds(&self) -> u64 {
        300
    }

    fn foresees(&self) -> bool {
        true
    }

    fn decide(&mut self, look: Look, second: u64) -> (usize, usize) {
        if !second.is_multiple_of(5) {
            return (0, 0);
        }
        let limits = Limits {
            min: 0,
            max: MACHINES,
            queued: QUEUED_MAX,
            group: 1,
        };
        let seen = Seen {
            busy: look.busy,
            idle: look.idle,
            starting: look.starting,
            queued: look.queued,
            needed: look.needed,
        };
        let Decision { start, withdraw } = self.0.decide(limits, seen, Duration::from_secs(second));
        (start, withdraw)
    }
}

struct HyperQueue;

impl Rule for HyperQueue {
    fn idle_seconds(&self) -> u64 {
        300
    }

    fn decide(&mut self, look: Look, _: u64) -> (usize, usize) {
        let workers = look.busy + look.idle + look.starting + look.queued;
        let lack = look.ready.saturating_sub(look.idle + look.starting + look.queued);
        let start = lack.min(1_usize.saturating_sub(look.queued));
        (start.min(MACHINES.saturating_sub(workers)), 0)
    }
}

struct Keda;

impl Rule for Keda {
    fn idle_seconds(&self) -> u64 {
        0
    }

    fn decide(&mut self, look: Look, second: u64) -> (usize, usize) {
        if !second.is_multiple_of(30) {
            return (0, 0);
        }
        let workers = look.busy + look.idle + look.starting + look.queued;
        let start = look.ready.saturating_sub(look.queued + look.starting);
        (start.min(MACHINES.saturating_sub(workers)), 0)
    }
}
