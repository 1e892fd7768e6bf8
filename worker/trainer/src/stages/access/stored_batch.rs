//! The files of a batch in the base, for measuring how long they take to read.

use super::scratch::Scratch;
use crate::stages::steady::Steady;
use bytes::Bytes;
use imgcalc_data::Base;
use imgcalc_shared::profile::Timing;
use imgcalc_shared::task::Failure;
use std::time::Instant;

/// Number of reads whose median counts. [`Steady::limit`] decides between the two.
const READS_MIN: usize = 3;
const READS_MAX: usize = 9;

/// Its objects are deleted when it is dropped.
pub(in crate::stages) struct StoredBatch<'a> {
    scratch: Scratch<'a>,
    keys: Vec<String>,
    /// The length of each file, if they share one object.
    packed_lengths: Option<Vec<usize>>,
}

impl<'a> StoredBatch<'a> {
    /// All files in one object, so that a batch takes one request, as the columns of a format do.
    pub(in crate::stages) fn packed(base: &'a Base, files: &[Vec<u8>]) -> Result<Self, Failure> {
        let mut scratch = Scratch::new(base);
        let keys = vec![scratch.put("packed", files.concat())?];
        let packed_lengths = Some(files.iter().map(Vec::len).collect());
        Ok(StoredBatch {
            scratch,
            keys,
            packed_lengths,
        })
    }

    /// An object for each file. A remote store gets their requests in parallel.
    pub(in crate::stages) fn unpacked(base: &'a Base, files: &[Vec<u8>]) -> Result<Self, Failure> {
        let mut scratch = Scratch::new(base);
        let numbered = files.iter().enumerate();
        let keys = numbered
            .map(|(number, file)| scratch.put(&number.to_string(), file.clone()))
            .collect::<Result<_, _>>()?;
        Ok(StoredBatch {
            scratch,
            keys,
            packed_lengths: None,
        })
    }

    /// The contents of each file.
    pub(in crate::stages) fn read(&self) -> Result<Vec<Bytes>, Failure> {
        let Some(lengths) = &self.packed_lengths else {
            return self.scratch.base.get_all(&self.keys);
        };
        let mut object = self.scratch.base.get(&self.keys[0])?;
        Ok(lengths
            .iter()
            .map(|&length| object.split_to(length.min(object.len())))
            .collect())
    }

    /// The median time to read it, in µs for each of its `images`.
    pub(in crate::stages) fn read_us(&self, steady: &Steady, images: u32) -> Result<f64, Failure> {
        Ok(Timing::of(self.read_times_us(steady)?, images).median_us)
    }

    /// The times of a few reads of the whole batch, in µs.
    pub(in crate::stages) fn read_times_us(&self, steady: &Steady) -> Result<Vec<f64>, Failure> {
        let begin = Instant::now();
        let mut times_us = Vec::new();
        while times_us.len() < READS_MIN || times_us.len() < READS_MAX && begin.elapsed() < steady.limit {
            let start = Instant::now();
            self.read()?;
            times_us.push(1e6 * start.elapsed().as_secs_f64());
        }
        Ok(times_us)
    }
}
