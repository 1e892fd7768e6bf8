//! `make bench-ledger`: what coordinators cost, compared with etcd or with a budget of our own. Coordinators and etcd
//! are real processes.
//!
//! - `commits`: commits by three coordinators and by three etcd members in turn, on the same disk and with new data
//!   directories in each round. There are many proposers, and each waits for its commit before requesting the next. A
//!   commit is a small entry that passes through gRPC, the leader, the log, the followers and the state machine.
//! - `kills`: the time from killing a leader to the next commit.
//! - `dispatch`: a thousand simulated workers take tasks from three coordinators; see [`dispatch`].
//! - `idle`: how long workers are idle during a search; see [`idle`].
//! - `redone`: how much training is repeated after a worker is killed; see [`redone`].
//!
//! `ROUNDS=n` sets the number of rounds in `commits`, and `KILLS=n` the number of kills in `kills` and `redone`.

mod dispatch;
mod etcd;
mod fleet;
mod group;
mod idle;
mod redone;
mod simulated;

use group::{Group, Kind};
use imgcalc_bench::{Bench, Figures, Section, Table, median, number, quantile, short};
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;

const SECTIONS: [Section<Runtime>; 5] = [
    ("commits", |bench, runtime| runtime.block_on(commits(bench))),
    ("kills", |bench, runtime| runtime.block_on(kills(bench))),
    ("dispatch", |bench, runtime| {
        runtime.block_on(dispatch::run(bench))
    }),
    ("idle", |bench, runtime| runtime.block_on(idle::run(bench))),
    ("redone", |bench, _| redone::run(bench)),
];

const PROPOSERS: usize = 64;
const WARM_UP: Duration = Duration::from_secs(1);
const SPAN: Duration = Duration::from_secs(4);
/// Maximum time to wait for a commit; after that, the group is considered stuck.
const COMMIT_MAX: Duration = Duration::from_secs(60);

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &SECTIONS, |_| Ok(Runtime::new()?))
}

/// A table that compares each of our figures with etcd's or with a budget.
fn comparison(title: &str) -> Table {
    Table::new(title, ["ours", "compared with", "", "times better"])
}

/// Adds a figure for which lower is better.
fn add(table: &mut Table, what: impl Into<String>, ours: f64, other: f64, whose: &str) {
    // A budget is our own choice, so beating it is no achievement.
    let better = if whose == "budget" { f64::NAN } else { other / ours };
    table.row(what, [short(ours), short(other), whose.into(), short(better)]);
}

async fn commits(bench: &Bench) -> anyhow::Result<Vec<Table>> {
    let rounds = number("ROUNDS", bench.quick_or(1, 5))?;
    let mut figures = Figures::default();
    for round in 1..=rounds {
        for kind in [Kind::Ours, Kind::Etcd] {
            bench.progress(&format!("commits: round {round}, {kind:?}"));
            let group = Group::start(kind, 3, &bench.folder, kind.timeouts()).await?;
            let milliseconds = load(&group).await?;
            figures.push(format!("{kind:?} count"), milliseconds.len() as f64);
            figures.push(format!("{kind:?} median"), median(&milliseconds));
            figures.push(format!("{kind:?} p99"), quantile(&milliseconds, 0.99));
        }
    }
    let title = format!("{PROPOSERS} proposers, medians of {rounds} rounds");
    let mut table = comparison(&title);
    let [ours, etcd] = ["Ours", "Etcd"]
        .map(|kind| ["count", "median", "p99"].map(|what| figures.median(&format!("{kind} {what}"))));
    let [ours_per_second, etcd_per_second] = [ours[0], etcd[0]].map(|count| count / SPAN.as_secs_f64());
    let times = short(ours_per_second / etcd_per_second);
    table.row(
        "commits per second",
        [
            short(ours_per_second),
            short(etcd_per_second),
            "etcd".into(),
            times,
        ],
    );
    add(
        &mut table,
        "wait for a commit, median, ms",
        ours[1],
        etcd[1],
        "etcd",
    );
    add(&mut table, "wait for a commit, p99, ms", ours[2], etcd[2], "etcd");
    Ok(vec![table])
}

/// Commits through a group's leader for a while. Returns how long each commit took, in ms.
async fn load(group: &Group) -> anyhow::Result<Vec<f64>> {
    let leader = group.leader().await?;
    let begin = Instant::now() + WARM_UP;
    let end = begin + SPAN;
    let mut proposers = tokio::task::JoinSet::new();
    for proposer in 0..PROPOSERS {
        let client = group.client(leader, proposer);
        proposers.spawn(async move {
            let mut milliseconds = Vec::new();
            while Instant::now() < end {
                let sent = Instant::now();
                client.commit().await?;
                if sent >= begin {
                    milliseconds.push(sent.elapsed().as_secs_f64() * 1e3);
                }
            }
            anyhow::Ok(milliseconds)
        });
    }
    let mut all = Vec::new();
    while let Some(done) = proposers.join_next().await {
        all.extend(done??);
    }
    Ok(all)
}

async fn kills(bench: &Bench) -> anyhow::Result<Vec<Table>> {
    let kills: u32 = number("KILLS", bench.quick_or(2, 10))?;
    let arms = [
        ("each at its defaults", Kind::Ours, Kind::Ours.timeouts()),
        ("both at etcd's timeouts", Kind::Ours, Kind::Etcd.timeouts()),
        ("etcd", Kind::Etcd, Kind::Etcd.timeouts()),
    ];
    let mut gaps = Figures::default();
    for (name, kind, timeouts) in arms {
        bench.progress(&format!("kills: {name}"));
        let mut group = Group::start(kind, 3, &bench.folder, timeouts).await?;
        for _ in 0..kills {
            gaps.push(name, gap(&mut group).await?);
        }
    }
    let mut table = comparison(&format!(
        "From killing a leader to the next commit, {kills} kills, s"
    ));
    for (name, share) in [("median", 0.5), ("longest", 1.0)] {
        for (at, ..) in &arms[..2] {
            let [ours, etcd] = [at, "etcd"].map(|name| quantile(gaps.get(name), share));
            add(&mut table, format!("{name}, {at}"), ours, etcd, "etcd");
        }
    }
    Ok(vec![table])
}

/// Kills the leader and later restarts it. Returns the seconds from the kill to the next commit.
async fn gap(group: &mut Group) -> anyhow::Result<f64> {
    group.commit_by(Instant::now() + COMMIT_MAX).await?;
    let leader = group.leader().await?;
    let since = Instant::now();
    group.kill(leader)?;
    group.commit_by(since + COMMIT_MAX).await?;
    let gap = since.elapsed().as_secs_f64();
    group.restart(leader)?;
    // The restarted member must catch up before the next kill.
    tokio::time::sleep(Duration::from_secs(2)).await;
    Ok(gap)
}
