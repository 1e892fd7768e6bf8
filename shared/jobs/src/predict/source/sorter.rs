//! Sorts more values than fit in memory: sorted runs go to a temporary file, and are then merged.

use imgcalc_data::sources::blob::{Blob, Reader};
use imgcalc_data::sources::containers::Spool;
use imgcalc_shared::task::Failure;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::io::{BufRead, BufReader, Lines};

/// Number of values that are sorted in memory.
const RUN_VALUES: usize = if cfg!(test) { 16 } else { 200_000 };

pub(super) struct Sorter<T> {
    values: Vec<T>,
    spool: Spool,
    /// Each has a line of JSON for a value.
    runs: Vec<Blob>,
}

pub(super) struct Sorted<T> {
    /// The last run, which stays in memory.
    values: std::vec::IntoIter<T>,
    runs: Vec<Lines<BufReader<Reader>>>,
    /// The least value that is left of each run, with the number of the run.
    heads: BinaryHeap<Reverse<(T, usize)>>,
}

impl<T: Ord + Serialize + DeserializeOwned> Sorter<T> {
    pub(super) fn new() -> Sorter<T> {
        Sorter {
            values: Vec::new(),
            spool: Spool::new(None, false),
            runs: Vec::new(),
        }
    }

    pub(super) fn push(&mut self, value: T) -> anyhow::Result<()> {
        if self.values.len() == RUN_VALUES {
            self.values.sort_unstable();
            let mut lines = Vec::new();
            for value in self.values.drain(..) {
                serde_json::to_writer(&mut lines, &value)?;
                lines.push(b'\n');
            }
            let run = self
                .spool
                .keep(&mut &lines[..], lines.len() as u64)
                .map_err(|error| {
                    Failure::storage(format!(
                        "cannot sort the names of the source: {error:#}; set TMPDIR to another folder"
                    ))
                })?;
            self.runs.push(run);
        }
        self.values.push(value);
        Ok(())
    }

    pub(super) fn finish(mut self) -> anyhow::Result<Sorted<T>> {
        self.values.sort_unstable();
        let mut sorted = Sorted {
            values: self.values.into_iter(),
            runs: self
                .runs
                .iter()
                .map(|run| BufReader::new(run.reader()).lines())
                .collect(),
            heads: BinaryHeap::new(),
        };
        for run in 0..=self.runs.len() {
            sorted.advance(run)?;
        }
        Ok(sorted)
    }
}

impl<T: Ord + DeserializeOwned> Sorted<T> {
    pub(super) fn peek(&self) -> Option<&T> {
        self.heads.peek().map(|Reverse((value, _))| value)
    }

    pub(super) fn pop(&mut self) -> anyhow::Result<Option<T>> {
        let Some(Reverse((value, run))) = self.heads.pop() else {
            return Ok(None);
        };
        self.advance(run)?;
        Ok(Some(value))
    }

    fn advance(&mut self, run: usize) -> anyhow::Result<()> {
        let value = match self.runs.get_mut(run) {
            Some(lines) => lines
                .next()
                .transpose()?
                .map(|line| serde_json::from_str(&line))
                .transpose()?,
            None => self.values.next(),
        };
        self.heads.extend(value.map(|value| Reverse((value, run))));
        Ok(())
    }
}
