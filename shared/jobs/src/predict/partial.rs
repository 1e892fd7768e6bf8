//! The table of the answers so far, which one of the workers writes from time to time.

use super::catalog::Snapshot;
use super::history::History;
use super::publish::flattened;
use super::row::Row;
use super::section::SectionRows;
use super::{Run, stored};
use imgcalc_program::now_ms;
use imgcalc_shared::task::Trust;
use std::time::{Duration, Instant};

/// It is written about ten times while a run's age doubles, with periods between these.
const PERIOD_MS: [u64; 2] = [1 << 14, 1 << 20];
/// Writing takes a worker at most this share of the period.
const TIME_SHARE: f64 = 0.05;
/// Under a limit of time, only this many new files of answers are read.
const NEW_FILES_MAX: usize = 4096;

impl Run {
    /// Returns its place in words and the number of its rows; `None` if there is no answer yet, or the run has finished. Under a limit of
    /// time, it has the first rows.
    pub fn write_partial(&self, time_max: Option<Duration>) -> anyhow::Result<Option<(String, u64)>> {
        let Some(snapshot) = self.snapshot_so_far(time_max.map_or(usize::MAX, |_| NEW_FILES_MAX))? else {
            return Ok(None);
        };
        let catalog = &snapshot.catalog;
        let mut rows = self
            .rows_so_far(&snapshot)
            .map(|row| self.table_row(row?))
            .peekable();
        if rows.peek().is_none() {
            return Ok(None);
        }
        let has_ascii_names = !catalog
            .files
            .iter()
            .any(|file| file.contents.has_names_beyond_ascii);
        let mut start = None;
        let mut rows = rows.take_while(|_| {
            time_max.is_none_or(|limit| start.get_or_insert_with(Instant::now).elapsed() < limit)
        });
        self.with_writer(|writer| writer.write_partial(has_ascii_names, &mut rows))
            .map(Some)
    }

    /// With at most `new_files_max` files of answers that the run has not collected yet. `None` if it has not listed the source yet, or has
    /// finished.
    pub(super) fn snapshot_so_far(&self, new_files_max: usize) -> anyhow::Result<Option<Snapshot>> {
        let Some(mut snapshot) = stored::load::<Snapshot>(&self.base, &self.key("collected-0"))? else {
            return Ok(None);
        };
        if self.base.exists(&self.key("drawn-0"))?
            && let Some(history) = History::load(&self.base)?
        {
            snapshot.history = history;
        }
        self.find_files(&mut snapshot, new_files_max)?;
        Ok(Some(snapshot))
    }

    pub(super) fn rows_so_far<'a>(
        &'a self,
        snapshot: &'a Snapshot,
    ) -> impl Iterator<Item = anyhow::Result<Row>> + 'a {
        let rules = self.rules(&snapshot.history, &Trust::default());
        let catalog = &snapshot.catalog;
        (0..catalog.sections.len())
            .filter(|&section| catalog.files_of(section).next().is_some())
            .flat_map(move |section| {
                flattened(SectionRows::read(self, snapshot, section, &rules).and_then(SectionRows::into_rows))
            })
            .filter(|row| !row.as_ref().is_ok_and(|row| !row.kind.is_in_table()))
    }

    /// Writes it unless another worker has done so in this period.
    pub(super) fn write_partial_if_due(&self, run_started_ms: u64) {
        let period = (now_ms().saturating_sub(run_started_ms) / 16)
            .next_power_of_two()
            .clamp(PERIOD_MS[0], PERIOD_MS[1]);
        let time_max = Duration::from_millis(period)
            .mul_f64(TIME_SHARE)
            .min(Duration::from_secs(15));
        self.write_partial_once(&format!("partial-{period}-{}", now_ms() / period), time_max);
    }

    /// Only the first process that gives this `occasion` writes. A failure does not stop the work.
    pub(super) fn write_partial_once(&self, occasion: &str, time_max: Duration) {
        let write = || {
            self.is_first_at(occasion)?
                .then(|| self.write_partial(Some(time_max)))
                .transpose()
        };
        if let Err(error) = write() {
            tracing::warn!("the partial table was not written: {error:#}");
        }
    }
}
