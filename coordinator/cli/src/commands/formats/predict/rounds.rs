//! Runs the rounds of a table until every file has its row.

use super::nets::{Answerer, Faster};
use super::site::Site;
use crate::show::image_progress::Display;
use crate::show::output::Exit;
use imgcalc_data::predict::Table;
use imgcalc_planning::predict::{Job, Next, alarm};
use imgcalc_program::{note, now_ms};
use imgcalc_shared::predict::Stage;
use imgcalc_shared::task::ConvertStep;
use tokio::task::block_in_place;

pub(super) struct Rounds<'a> {
    table: &'a mut Table,
    answerer: &'a Answerer,
    run: Run,
}

/// What a run has done.
pub(super) struct Run {
    /// The number of rounds that earlier runs have ended.
    pub(super) earlier: usize,
    /// The files that had no row.
    pub(super) files: u64,
    /// Why the package's students are not trusted.
    pub(super) alarm: Option<String>,
    /// The CPU time of this command and its helpers that some round has counted.
    counted_seconds: f64,
}

impl Faster {
    pub(super) fn job<'a>(&'a self, table: &'a Table) -> Job<'a> {
        Job {
            setup: &self.setup,
            limits: &self.limits,
            students: &self.students,
            format: self.format,
            listing: table.images().digest,
            open: table.open_files(),
            rounds: table.rounds(),
        }
    }
}

/// The CPU seconds of this process, and of its children that have ended.
fn cpu_seconds() -> [f64; 2] {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // See proc_pid_stat(5). The name may hold spaces, and the kernel counts 100 ticks a second here.
    let mut ticks = stat
        .rsplit(')')
        .next()
        .unwrap_or_default()
        .split_whitespace()
        .skip(11);
    [(); 2].map(|()| {
        ticks
            .by_ref()
            .take(2)
            .filter_map(|own| own.parse::<f64>().ok())
            .sum::<f64>()
            / 100.0
    })
}

impl Run {
    /// The CPU time that no round has counted.
    pub(super) fn rest_seconds(&self) -> f64 {
        (cpu_seconds().iter().sum::<f64>() - self.counted_seconds).max(0.0)
    }
}

impl<'a> Rounds<'a> {
    pub(super) fn new(table: &'a mut Table, answerer: &'a Answerer) -> Rounds<'a> {
        let run = Run {
            earlier: table.rounds().len(),
            files: 0,
            alarm: None,
            counted_seconds: 0.0,
        };
        let mut rounds = Rounds { table, answerer, run };
        rounds.audit();
        rounds.run.files = rounds.table.open_files();
        rounds
    }

    pub(super) fn has_work(&self) -> bool {
        self.table.step().is_some() || self.table.open_files() > 0
    }

    pub(super) fn end(self) -> Run {
        self.run
    }

    /// `url` is that of the table's base.
    pub(super) async fn run(&mut self, site: &mut Site, url: &str) -> anyhow::Result<()> {
        while self.has_work() {
            let Some(step) = self.table.step() else {
                block_in_place(|| self.begin())?;
                continue;
            };
            let [_, before] = cpu_seconds();
            match site.work(self.table, step, url).await {
                Err(why) if step == ConvertStep::Learn && !why.is::<Exit>() => {
                    note!("warning: a student was not trained: {why:#}")
                }
                done => done?,
            }
            // The notes count the processes that have worked on the round.
            self.run.counted_seconds += cpu_seconds()[1] - before;
            block_in_place(|| self.table.finish(&Display::new()))?;
            self.audit();
        }
        Ok(())
    }

    fn begin(&mut self) -> anyhow::Result<()> {
        let answerer = self.answerer;
        let all = |stage: Stage| Next {
            stage,
            images: u64::MAX,
            seconds: 0.0,
        };
        let next = match &answerer.faster {
            Some(faster) => faster.job(self.table).next(),
            None if self.run.alarm.is_some() => all(Stage::Model { why: String::new() }),
            None => all(Stage::Package),
        };
        let values = match &next.stage {
            Stage::Package => answerer.values,
            Stage::Cascade(gate) => answerer.values.map(|_| gate.format),
            Stage::Model { why } if !why.is_empty() => {
                note!("the model answers the rest, because {why}");
                None
            }
            Stage::Model { .. }
            | Stage::Teach { .. }
            | Stage::TeachUnsure(..)
            | Stage::Learn(_)
            | Stage::Prove(_) => None,
        };
        let seconds = if next.seconds > 0.0 {
            next.seconds
        } else {
            answerer.seconds
        };
        let spent = self.run.rest_seconds();
        self.run.counted_seconds += spent;
        self.table
            .begin(next.stage, (next.images, now_ms()), seconds, values, spent)
    }

    /// Decides between rounds, so that no row depends on the order of the work.
    fn audit(&mut self) {
        if let Some(faster) = &self.answerer.faster {
            let refuted = faster.job(self.table).refuted_rounds();
            self.table.reopen_unproved(&refuted);
        }
        let package = &self.answerer.package;
        self.run.alarm = package
            .students
            .as_ref()
            .and_then(|students| alarm(students, &package.classes, self.table.rounds()));
        if self.run.alarm.is_some() {
            self.table.distrust_students();
        }
    }
}
