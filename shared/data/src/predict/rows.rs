//! The valid row of each file. Their cells wait in a temporary file, so memory does not depend on the size of an answer.

use super::cells::Row;
use anyhow::Context;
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
    pub(super) fn set(&mut self, at: usize, row: &Row) -> anyhow::Result<()> {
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
        };
        self.end += cells.len() as u64;
        Ok(())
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
