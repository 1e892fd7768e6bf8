//! The valid row of each file. Their cells wait in a temporary file, so memory does not depend on the size of an answer.

use super::cells::Row;
use super::corrections::Correction;
use anyhow::Context;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufWriter, Write};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

const FAILED: &str = "a temporary file for the rows cannot be written";

#[derive(Clone, Copy, Default)]
struct Slot {
    start: u64,
    /// 0 while the file has no row.
    length: u32,
    is_by_student: bool,
    /// The place of its round among [`super::Table::rounds`].
    round: u32,
    /// Whether this run has given the row.
    is_fresh: bool,
    /// The highest level of an image of 16 bits.
    brightest: Option<u16>,
    /// Why the row of an earlier run no longer counts.
    correction: Option<Correction>,
}

pub(super) struct Rows {
    slots: Vec<Slot>,
    file: BufWriter<File>,
    end: u64,
}

impl Rows {
    /// For so many files. The temporary file goes into `folder`, if there is one.
    pub(super) fn new(files: usize, folder: Option<PathBuf>) -> anyhow::Result<Rows> {
        let file = tempfile::tempfile_in(folder.unwrap_or_else(std::env::temp_dir)).context(FAILED)?;
        Ok(Rows {
            slots: vec![Slot::default(); files],
            file: BufWriter::new(file),
            end: 0,
        })
    }

    /// A later row replaces an earlier one, but a student's never replaces the model's.
    pub(super) fn set(&mut self, at: usize, row: &Row, round: usize, is_fresh: bool) -> anyhow::Result<()> {
        let slot = &mut self.slots[at];
        if slot.length > 0 && row.is_by_student && !slot.is_by_student {
            return Ok(());
        }
        let cells = row.cells.get().as_bytes();
        self.file.write_all(cells).context(FAILED)?;
        *slot = Slot {
            start: self.end,
            length: cells.len().try_into()?,
            is_by_student: row.is_by_student,
            round: round.try_into()?,
            is_fresh,
            brightest: row.levels.map(|(brightest, _)| brightest),
            correction: slot.correction.filter(|_| is_fresh),
        };
        self.end += cells.len() as u64;
        Ok(())
    }

    /// Notes why a stored row is not taken, unless the file has another.
    pub(super) fn reject(&mut self, at: usize, correction: Correction) {
        let slot = &mut self.slots[at];
        if slot.length == 0 {
            slot.correction = Some(correction);
        }
    }

    /// Takes back the rows that students have given in these rounds.
    pub(super) fn reopen_unproved(&mut self, rounds: &[usize]) {
        for slot in &mut self.slots {
            if slot.is_by_student && rounds.contains(&(slot.round as usize)) {
                *slot = Slot {
                    correction: Some(Correction::Proof),
                    ..Slot::default()
                };
            }
        }
    }

    /// Takes back the rows of all images of 16 bits.
    pub(super) fn reopen_16_bit(&mut self) {
        for slot in self.slots.iter_mut().filter(|slot| slot.brightest.is_some()) {
            *slot = Slot {
                correction: if slot.is_fresh {
                    slot.correction
                } else {
                    Some(Correction::White)
                },
                ..Slot::default()
            };
        }
    }

    /// The number of earlier rows that each correction has taken back.
    pub(super) fn corrections(&self) -> BTreeMap<Correction, u64> {
        let mut counts = BTreeMap::new();
        for correction in self.slots.iter().filter_map(|slot| slot.correction) {
            *counts.entry(correction).or_default() += 1;
        }
        counts
    }

    pub(super) fn fresh(&self) -> usize {
        self.slots.iter().filter(|slot| slot.is_fresh).count()
    }

    /// The number of 16-bit images with a level above this one.
    pub(super) fn brighter_than(&self, level: u16) -> usize {
        self.slots
            .iter()
            .filter(|slot| slot.brightest > Some(level))
            .count()
    }

    /// The places of the files without a row.
    pub(super) fn open(&self) -> impl Iterator<Item = usize> {
        self.slots
            .iter()
            .enumerate()
            .filter(|(_, slot)| slot.length == 0)
            .map(|(at, _)| at)
    }

    pub(super) fn drop_students(&mut self) {
        self.slots
            .iter_mut()
            .filter(|slot| slot.is_by_student)
            .for_each(|slot| *slot = Slot::default());
    }

    /// Must come before [`Rows::cells`].
    pub(super) fn flush(&mut self) -> anyhow::Result<()> {
        self.file.flush().context(FAILED)
    }

    /// As a JSON object.
    pub(super) fn cells(&self, at: usize) -> std::io::Result<Vec<u8>> {
        let Slot { start, length, .. } = self.slots[at];
        let mut cells = vec![0; length as usize];
        self.file.get_ref().read_exact_at(&mut cells, start)?;
        Ok(cells)
    }
}
