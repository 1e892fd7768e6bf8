//! Profiles in files, so that builds elsewhere need not measure.

use anyhow::{Context, bail};
use imgcalc_coordinator::ledger::Record;
use imgcalc_planning::build::Build;
use imgcalc_program::{note, printable};
use imgcalc_shared::envelope;
use imgcalc_shared::task::Task;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

const PROFILE: (&str, u32) = ("imgcalc-profile", 1);

/// A profile from a file.
pub struct Recorded {
    path: PathBuf,
    /// The hardware class on which it was measured.
    pub hardware: String,
    records: Vec<Record>,
}

/// The content of a file with these results.
pub fn seal(records: &[Record]) -> Vec<u8> {
    envelope::seal(PROFILE.0, PROFILE.1, &records)
}

/// Reads a recorded profile.
pub fn read(path: &Path) -> anyhow::Result<Recorded> {
    let bytes = std::fs::read(path).with_context(|| format!("cannot read the profile {}", path.display()))?;
    let records: Vec<Record> = envelope::open(PROFILE.0, PROFILE.1, &bytes)
        .with_context(|| format!("the profile {} cannot be used", path.display()))?;
    let classes: BTreeSet<&str> = records
        .iter()
        .filter_map(|record| record.task.hardware())
        .collect();
    let classes: Vec<&str> = classes.into_iter().collect();
    let [hardware] = classes[..] else {
        bail!(
            "the profile {} cannot be used: it must cover exactly one hardware class, but covers {}",
            path.display(),
            classes.len()
        );
    };
    Ok(Recorded {
        path: path.into(),
        hardware: hardware.into(),
        records,
    })
}

impl Recorded {
    /// A profile from before version 0.5.0 has timed files one by one. The build must do so too, or it needs times that the file lacks.
    pub fn adapt(&self, build: &mut Build) {
        let is_unpacked = |record: &Record| matches!(&record.task, Task::ProfileFiles(task) if !task.packed);
        if let Some(width) = &mut build.width
            && self.records.iter().any(is_unpacked)
        {
            width.rules = None;
            note!(
                "the profile {} is from an earlier version, so the build times ordinary files one by one; export the profile of a new build to change that",
                self.path.display()
            );
        }
    }

    /// The results, if the build is for the hardware class on which they were measured.
    pub fn of(self, build: &Build) -> anyhow::Result<Vec<Record>> {
        anyhow::ensure!(
            self.hardware == build.hardware,
            "the profile {} was measured on {}, but the build is for {}; leave out the hardware class to use the one from the \
             profile",
            self.path.display(),
            printable(&self.hardware),
            printable(&build.hardware)
        );
        Ok(self.records)
    }
}
