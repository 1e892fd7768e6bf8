//! Puts the answered batches in order, and saves them: at the end of a unit, when a file is full, and every few seconds.

use super::batch::AnsweredBatch;
use super::crashes::Caution;
use super::{Pipeline, Watcher, stopped};
use crate::predict::Run;
use crate::predict::draw::Drawn;
use crate::predict::round::UnitProgress;
use crate::predict::row::{Row, RowKind};
use crate::predict::row_file::{self, FILE_BYTES, Header, UnitNote};
use anyhow::ensure;
use crossbeam_channel::{Receiver, RecvTimeoutError};
use imgcalc_program::now_ms;
use imgcalc_shared::task::PredictionOutcome;
use std::collections::BTreeMap;
use std::sync::PoisonError;
use std::time::{Duration, Instant};

const SAVE_EVERY: Duration = Duration::from_secs(15);
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The time in which a stopped task writes the partial table.
const STOPPING: Duration = Duration::from_secs(2);
/// A cautious attempt saves each batch for this long, which takes it past all that the attempt before has lost.
const CAUTION: Duration = Duration::from_secs(45);

#[derive(Debug, thiserror::Error)]
#[error("another attempt has saved the same images first")]
pub(super) struct Overtaken;

struct Saver<'a> {
    pipeline: &'a Pipeline<'a>,
    watcher: &'a mut dyn Watcher,
    /// The unit and the position at which the unsaved batches start.
    start: Option<(usize, u64)>,
    rows: Vec<Row>,
    bytes: usize,
    note: UnitNote,
    saved_at: Instant,
}

pub(super) fn run(
    pipeline: &Pipeline<'_>,
    units: &[(usize, UnitProgress)],
    answered: &Receiver<anyhow::Result<AnsweredBatch>>,
    watcher: &mut dyn Watcher,
) -> anyhow::Result<PredictionOutcome> {
    let mut saver = Saver {
        pipeline,
        watcher,
        start: None,
        rows: Vec::new(),
        bytes: 0,
        note: UnitNote::default(),
        saved_at: Instant::now(),
    };
    let outcome = saver.take_all(units, answered);
    if outcome.as_ref().is_err_and(|error| !error.is::<Overtaken>()) {
        pipeline.window.close();
        // The first error says more.
        if saver.save().is_ok() {
            pipeline
                .run
                .write_partial_once(&format!("stopped-{}", now_ms() / 1000), STOPPING);
        }
    }
    outcome
}

impl Saver<'_> {
    fn take_all(
        &mut self,
        units: &[(usize, UnitProgress)],
        answered: &Receiver<anyhow::Result<AnsweredBatch>>,
    ) -> anyhow::Result<PredictionOutcome> {
        let pipeline = self.pipeline;
        let started = Instant::now();
        let mut rows = units.iter().map(|(_, progress)| progress.results).sum();
        let mut errors = units.iter().map(|(_, progress)| progress.errors).sum();
        let mut units_done = units.iter().filter(|(_, progress)| progress.is_done).count();
        let mut waiting = BTreeMap::new();
        let mut next = 0;
        while units_done < units.len() {
            ensure!(!self.watcher.should_stop(), stopped());
            self.save_if_due()?;
            let batch = match answered.recv_timeout(LOOK_EVERY) {
                Err(RecvTimeoutError::Timeout) => continue,
                batch => batch??,
            };
            waiting.insert(batch.ticket.number, batch);
            while let Some(batch) = waiting.remove(&next) {
                let ticket = batch.ticket;
                next += 1;
                rows += batch.rows.iter().filter(|row| row.kind.is_result()).count() as u64;
                errors += batch.rows.iter().filter(|row| row.kind == RowKind::Error).count() as u64;
                units_done += usize::from(ticket.is_last);
                self.start.get_or_insert((ticket.unit, ticket.position));
                self.bytes += batch.rows.iter().map(Row::size).sum::<usize>();
                self.rows.extend(batch.rows);
                self.note.images += ticket.images as u64;
                self.note.is_last = ticket.is_last;
                self.note.findings.add(batch.findings);
                let is_cautious =
                    pipeline.caution > Caution::None && (ticket.images == 1 || started.elapsed() < CAUTION);
                if ticket.is_last
                    || self.bytes >= FILE_BYTES
                    || is_cautious
                    || self.saved_at.elapsed() >= SAVE_EVERY
                {
                    self.save()?;
                }
                pipeline.window.leave(ticket.images, ticket.bytes);
                let share = if ticket.is_last { 0.0 } else { ticket.share };
                self.watcher
                    .progress(rows, errors, (units_done as f64 + share) / units.len() as f64);
            }
        }
        Ok(PredictionOutcome::Answered { rows, errors })
    }

    /// The clock belongs to the run, because a task may be shorter than its period.
    fn save_if_due(&mut self) -> anyhow::Result<()> {
        let Pipeline { run, drawn, .. } = self.pipeline;
        let mut looked_at = run.looked_at.lock().unwrap_or_else(PoisonError::into_inner);
        if looked_at.elapsed() >= SAVE_EVERY {
            self.save()?;
            run.fence()?;
            run.show_life()?;
            run.write_partial_if_due(drawn.run_started_ms);
            *looked_at = Instant::now();
        }
        Ok(())
    }

    fn save(&mut self) -> anyhow::Result<()> {
        let Some(start) = self.start.take() else {
            return Ok(());
        };
        let Pipeline { run, drawn, .. } = self.pipeline;
        self.bytes = 0;
        self.saved_at = Instant::now();
        self.note.findings.seconds = self.watcher.lap();
        let is_first = run.save_rows(
            drawn,
            start,
            &std::mem::take(&mut self.rows),
            std::mem::take(&mut self.note),
        )?;
        ensure!(is_first, Overtaken);
        Ok(())
    }
}

impl Run {
    /// Returns false if another attempt has saved a file at this position of the unit.
    pub(super) fn save_rows(
        &self,
        drawn: &Drawn,
        (unit, position): (usize, u64),
        rows: &[Row],
        note: UnitNote,
    ) -> anyhow::Result<bool> {
        let key = drawn.plan.key(unit, position);
        let file = row_file::encode(
            &Header::of(self.request.identity, Some(drawn.listing), rows, Some(note)),
            rows,
        )?;
        if file.len() as u64 <= self.base.request_bytes_max() {
            return Ok(self.base.put_if_absent(&key, file)?);
        }
        // Such a file has no conditional write. If it replaces another, the next check opens any images that are left without a row.
        let is_first = !self.base.exists(&key)?;
        if is_first {
            self.base.put(&key, file)?;
        }
        Ok(is_first)
    }
}
