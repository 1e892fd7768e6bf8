//! `make bench-log`: compares appends to the durable log with one write and one sync of the same bytes to a
//! preallocated file.
//!
//! The two take turns, so that other load on the machine affects both. The files are in `target/bench`, so the
//! benchmark measures the disk that holds that folder.

use anyhow::Context;
use imgcalc_bench::{Bench, Figures, Table, wall};
use imgcalc_coordinator::replica::log::{Entry, EntryKind, FolderDisk, Log};
use std::fs::File;
use std::os::unix::fs::FileExt;

const ENTRY_BYTES: usize = 200;
/// Appends per round.
const APPENDS: u64 = 250;

fn main() -> anyhow::Result<()> {
    imgcalc_bench::run(file!(), &[("appends", run)], |_| Ok(()))
}

fn run(bench: &Bench, (): &mut ()) -> anyhow::Result<Vec<Table>> {
    let folder = tempfile::tempdir_in(&bench.folder)?;
    let rounds = bench.quick_or(2, 8);
    let title = format!("Entries of {ENTRY_BYTES} bytes, {rounds} rounds of {APPENDS} appends");
    let head = ["appends/s", "entries/s", "bare writes/s", "appends ÷ bare writes"];
    let mut table = Table::new(title, head);
    for batch in [1, 16, 64] {
        let (mut log, _) = Log::open(FolderDisk::at(folder.path().join(format!("log-{batch}"))))?;
        // The file is preallocated with zeros, and these bytes overwrite them.
        let bytes = vec![b'x'; batch * ENTRY_BYTES];
        let path = folder.path().join(format!("bare-{batch}"));
        std::fs::write(&path, vec![0; bytes.len() * (rounds * APPENDS) as usize])?;
        let bare = File::options().write(true).open(&path)?;
        bare.sync_all()?;
        let mut speeds = Figures::default();
        for round in 0..rounds {
            let appends = round * APPENDS..(round + 1) * APPENDS;
            let (done, seconds) = wall(|| {
                appends.clone().try_for_each(|nth| {
                    let first = nth * batch as u64 + 1;
                    let entries: Vec<Entry> = (first..first + batch as u64).map(entry).collect();
                    log.append(&entries, None).context("the log refused the entries")
                })
            });
            done?;
            speeds.push("log", APPENDS as f64 / seconds);
            let (done, seconds) = wall(|| {
                appends.clone().try_for_each(|nth| {
                    bare.write_all_at(&bytes, nth * bytes.len() as u64)?;
                    bare.sync_data()
                })
            });
            done?;
            speeds.push("bare", APPENDS as f64 / seconds);
        }
        let log = speeds.median("log");
        let cells = [
            log,
            log * batch as f64,
            speeds.median("bare"),
            speeds.ratio("log", "bare"),
        ];
        table.figures(format!("{batch} entries per append"), &cells);
    }
    Ok(vec![table])
}

fn entry(index: u64) -> Entry {
    Entry {
        index,
        term: 1,
        kind: EntryKind::Commands,
        data: (0..ENTRY_BYTES as u64)
            .map(|at| b' ' + ((at * index) % 90) as u8)
            .collect(),
    }
}
