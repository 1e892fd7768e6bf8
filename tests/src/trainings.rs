//! Running trainings: their progress, and a build that is stopped in the middle of one.

use crate::answers::attempts;
use crate::processes::within;
use crate::programs::{PATIENCE, ProgramOutput};
use crate::sandbox::{Sandbox, files};
use imgcalc_shared::digest::Digest;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// Maximum number of attempts to interrupt a build in the middle of a training.
const STOPS_MAX: usize = 5;

/// The progress of the trainings in a base, derived from the checkpoints they write.
#[derive(Debug)]
pub struct Epochs {
    tasks: PathBuf,
    /// Maximum number of epochs that count for each training.
    epochs_max: u64,
    /// Highest number of epochs seen, by task. It is kept here because the checkpoints of a finished training
    /// are deleted.
    seen: BTreeMap<String, u64>,
}

impl Epochs {
    /// Tracks the trainings in a base. At most `epochs_max` epochs count for each, and every training must have at
    /// least that many. The count is then correct even if the last checkpoints of a training are deleted
    /// before they are seen.
    pub fn of(base: &Path, epochs_max: u64) -> Epochs {
        Epochs {
            tasks: base.join("tasks"),
            epochs_max,
            seen: BTreeMap::new(),
        }
    }

    /// Total number of completed epochs across all trainings.
    pub fn done(&mut self) -> u64 {
        for file in files(&self.tasks) {
            let key = file
                .strip_prefix(&self.tasks)
                .unwrap_or(&file)
                .to_string_lossy()
                .into_owned();
            let (Some((task, _)), Some(name)) = (key.split_once('/'), file.file_stem()) else {
                continue;
            };
            let name = name.to_string_lossy();
            let epochs = if name.starts_with("weights-") {
                self.epochs_max
            } else {
                // In the middle of an epoch, the name also contains the step. Files that are still being
                // written have other names.
                let place = name.strip_prefix("checkpoint-").unwrap_or_default();
                let epoch = place.split('-').next().and_then(|epoch| epoch.parse().ok());
                epoch.unwrap_or(0).min(self.epochs_max)
            };
            let highest = self.seen.entry(task.into()).or_default();
            *highest = epochs.max(*highest);
        }
        self.seen.values().sum()
    }
}

/// All checkpoints in a base.
pub fn checkpoints(sandbox: &Sandbox, base: &str) -> Vec<PathBuf> {
    let mut found = sandbox.objects(base, "tasks/", ".safetensors");
    found.retain(|path| path.display().to_string().contains("/checkpoint-"));
    found
}

/// Digests of the weights in a base, by the task that wrote them, including the baseline's. An attempt that
/// was killed after writing its weights leaves them behind; they must equal those of the next attempt.
///
/// # Panics
/// If an object cannot be read.
pub fn weights(sandbox: &Sandbox, base: &str) -> BTreeMap<String, BTreeSet<Digest>> {
    let tasks = sandbox.path(base).join("tasks");
    let mut found: BTreeMap<String, BTreeSet<Digest>> = BTreeMap::new();
    for file in sandbox.objects(base, "tasks/", ".safetensors") {
        let is_weights = |name: &std::ffi::OsStr| name.to_string_lossy().starts_with("weights-");
        let task = file.strip_prefix(&tasks).ok().and_then(|key| key.iter().next());
        if let (Some(task), true) = (task, file.file_name().is_some_and(is_weights)) {
            let bytes = std::fs::read(&file).expect("weights can be read");
            let digests = found.entry(task.to_string_lossy().into_owned()).or_default();
            digests.insert(Digest::of(&bytes));
        }
    }
    found
}

/// The arrays in a weights file, by name. All of them hold 32-bit floats.
///
/// # Panics
/// If it is not a weights file.
pub fn arrays(weights: &Path) -> BTreeMap<String, Vec<f32>> {
    let bytes = std::fs::read(weights).expect("weights can be read");
    // Layout: length of the header, header, arrays.
    let (length, rest) = bytes.split_first_chunk().expect("a length");
    let (header, data) = rest.split_at(u64::from_le_bytes(*length) as usize);
    let header: BTreeMap<String, serde_json::Value> = serde_json::from_slice(header).expect("a header");
    let array = |(name, about): (String, serde_json::Value)| {
        let at = |end: usize| Some(about["data_offsets"][end].as_u64()? as usize);
        let (floats, _) = data[at(0)?..at(1)?].as_chunks();
        Some((name, floats.iter().copied().map(f32::from_le_bytes).collect()))
    };
    header.into_iter().filter_map(array).collect()
}

/// Starts a build and interrupts it in the middle of a training. Returns the build's output and the
/// checkpoints that remain. If the training ends before the interrupt arrives, the build is restarted and the next
/// training is interrupted instead.
///
/// # Panics
/// If no checkpoint ever remains, because the trainings are too short for this machine.
pub fn stopped(
    sandbox: &Sandbox,
    data_dir: &str,
    spec: &str,
    base: &str,
    more: &[&str],
) -> (ProgramOutput, Vec<PathBuf>) {
    for _ in 0..STOPS_MAX {
        let before = checkpoints(sandbox, base);
        let mut build = sandbox.build(data_dir, spec, more);
        let fresh = || {
            checkpoints(sandbox, base)
                .iter()
                .any(|path| !before.contains(path))
        };
        assert!(
            within(PATIENCE, || fresh() || build.is_over()),
            "no training wrote a checkpoint:\n{}",
            build.stderr()
        );
        build.interrupt();
        let printed = build.finish(PATIENCE);
        assert_ne!(
            printed.code,
            Some(0),
            "the build ended before it was interrupted; make its trainings longer\n{}",
            printed.stderr
        );
        assert_eq!(printed.code, Some(130), "{}", printed.stderr);
        // A finished training may leave checkpoints that were not deleted in time. They are never read.
        let all = attempts(sandbox, data_dir);
        let root = sandbox.path(base).join("tasks");
        let is_open = |path: &PathBuf| {
            let mut tasks = all.iter().filter(|(id, _)| path.starts_with(root.join(id)));
            tasks.any(|(_, task)| task.status != "done")
        };
        let left: Vec<PathBuf> = checkpoints(sandbox, base).into_iter().filter(is_open).collect();
        if !left.is_empty() {
            return (printed, left);
        }
        eprintln!("no training was running when the build was interrupted; trying again");
    }
    panic!("no training was running at any of {STOPS_MAX} interrupts; make the trainings longer")
}
