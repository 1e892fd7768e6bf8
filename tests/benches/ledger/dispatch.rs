//! The cost of giving tasks to a thousand simulated workers, with three coordinators.
//!
//! A simulated worker uses the complete protocol over its own connection: it registers, asks for work,
//! reports every two seconds, and returns a made-up result whose weights exist in the base. About ten thousand tasks
//! are open at any time. They are trainings from scratch, so no task waits for another.
//!
//! The coordinators' CPU time per task is measured with tasks that take no time. The wait for a lease is measured
//! with four-second tasks (real ones take minutes). Both are measured after a thousand tasks and again
//! after a hundred thousand, because the cost of a task must not grow with the number of finished tasks.

use crate::fleet::Fleet;
use crate::group::{Group, Kind};
use crate::{add, comparison, simulated};
use anyhow::Context;
use imgcalc_bench::{Bench, Table, median, quantile};
use imgcalc_planning::build::Build;
use imgcalc_planning::spec::Spec;
use imgcalc_shared::dataset::Splits;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const WORKERS: usize = 1000;
/// Trainings per build.
const TRAININGS_PER_BUILD: usize = 1000;
/// Approximate number of open tasks at any time.
const OPEN: usize = 10_000;
/// Tasks over which CPU time is measured.
const SPAN: usize = 10_000;
/// Tasks over which waits are measured, and their median duration.
const SPAN_BUSY: usize = 4_000;
const TASK: Duration = Duration::from_secs(4);
/// Maximum CPU time per task, in milliseconds.
const BUDGET_MS: f64 = 1.0;
/// Maximum time without a finished task; after that, the run is considered stuck.
const SILENT_MAX: Duration = Duration::from_secs(60);

struct Dispatch {
    group: Group,
    fleet: Fleet,
    base: PathBuf,
    submitted: usize,
}

pub async fn run(bench: &Bench) -> anyhow::Result<Vec<Table>> {
    let group = Group::start(Kind::Ours, 3, &bench.folder, Kind::Ours.timeouts()).await?;
    let base = group.folder.path().join("dispatch-base");
    let fleet = Fleet::start(&group.addresses, WORKERS, simulated::weights(&base)?)?;
    let mut dispatch = Dispatch {
        group,
        fleet,
        base,
        submitted: 0,
    };
    let mut table = comparison("1,000 workers, ms");
    for after in bench.quick_or(&[1_000][..], &[1_000, 100_000]) {
        bench.progress(&format!("dispatch: after {after} tasks"));
        let [leader, all] = dispatch.cpu_ms_per_task(*after).await?;
        let after = format!("after {after} tasks");
        add(
            &mut table,
            format!("leader's CPU time per task, {after}"),
            leader,
            BUDGET_MS,
            "budget",
        );
        add(
            &mut table,
            format!("all coordinators' CPU time per task, {after}"),
            all,
            BUDGET_MS,
            "budget",
        );
        let waits = dispatch.waits_ms().await?;
        for (name, figure) in [("median", median(&waits)), ("p99", quantile(&waits, 0.99))] {
            table.figures(
                format!("from a task's end to the next lease, {name}, {after}"),
                &[figure],
            );
        }
    }
    Ok(vec![table])
}

impl Dispatch {
    /// CPU time per task for the leader and for all coordinators combined, after this number of tasks.
    async fn cpu_ms_per_task(&mut self, after: usize) -> anyhow::Result<[f64; 2]> {
        self.fleet.epoch_takes(Duration::ZERO);
        self.until(after).await?;
        let leader = self.group.leader().await?;
        let (before, done) = (self.group.cpu_ms()?, self.fleet.done()?);
        self.until(done + SPAN).await?;
        let tasks = (self.fleet.done()? - done) as f64;
        let now = self.group.cpu_ms()?;
        anyhow::ensure!(
            self.group.leader().await? == leader,
            "the leader changed during the measurement; run it again"
        );
        let sum = |all: &[f64]| all.iter().sum::<f64>();
        Ok([
            (now[leader] - before[leader]) / tasks,
            (sum(&now) - sum(&before)) / tasks,
        ])
    }

    /// How long workers wait between the end of a task and the next lease.
    async fn waits_ms(&mut self) -> anyhow::Result<Vec<f64>> {
        self.fleet.epoch_takes(TASK);
        // Wait until the workers no longer finish in lockstep.
        self.until(self.fleet.done()? + 2 * WORKERS).await?;
        let since = Instant::now();
        self.until(self.fleet.done()? + SPAN_BUSY).await?;
        Ok(self.fleet.waits_ms(since))
    }

    /// Waits until this number of tasks is done, and submits builds as they are needed.
    async fn until(&mut self, tasks: usize) -> anyhow::Result<()> {
        let mut last = (0, Instant::now());
        loop {
            let done = self.fleet.done()?;
            if done >= tasks {
                return Ok(());
            }
            if done > last.0 {
                last = (done, Instant::now());
            }
            anyhow::ensure!(
                last.1.elapsed() < SILENT_MAX,
                "no task has finished for {SILENT_MAX:?}"
            );
            // If there is no leader, the next pass tries again.
            while self.submitted * TRAININGS_PER_BUILD < done + OPEN
                && self
                    .group
                    .submit(&build(self.submitted, &self.base)?)
                    .await
                    .is_ok()
            {
                self.submitted += 1;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

/// A build of a thousand independent trainings. No two builds share a training.
fn build(number: usize, base: &Path) -> anyhow::Result<Build> {
    let text = format!(
        "name = \"dispatch-{number}\"\nbase = \"b\"\ndataset = \"d\"\n\
         [training]\nstrategy = \"scratch\"\nepochs = 10\nseed = {number}\n\
         [buckets]\ncount = 40\nsampled = 20\nformats_per_bucket = {}\nchoice = \"uniform\"\n",
        TRAININGS_PER_BUILD / 20
    );
    let splits = Splits {
        train: 100_000,
        validation: 10_000,
        test: 0,
    };
    let spec = Spec::parse(&text).context("the spec of the benchmark")?;
    Ok(spec.resolve(&simulated::surroundings(base, 256, 1000, splits))?)
}
