//! Shared by the agent and runner tests: a base with a tiny dataset, trainings on it, and processes.

pub mod agent;
pub mod coordinator;
pub mod held;
pub mod process;
pub mod runner;

use crate::data_support;
use imgcalc_data::{Base, columns};
use imgcalc_shared::dataset::{Manifest, Subset};
use imgcalc_shared::task::{ExecuteTask, Input, Start, Task, TrainTask};
use imgcalc_shared::training::{Hyper, InputShape, Net};
use rustix::process::{Pid, Signal, kill_process};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Longer than any step of a test takes on a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(300);

const IMAGES: Subset = Subset::first(80, 20, 10);

/// The program without the caller's settings, which may name a real group or cache.
pub fn program() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_imgcalc-worker"));
    for (name, _) in std::env::vars_os() {
        if name.as_encoded_bytes().starts_with(b"IMGCALC_") {
            command.env_remove(name);
        }
    }
    command
}

/// A base on disk with a dataset of 32 × 32 grey images and the columns of one family.
pub struct World {
    pub folder: TempDir,
    pub base: Base,
    pub manifest: Manifest,
}

impl World {
    pub fn new() -> World {
        let folder = tempfile::tempdir().unwrap();
        let source = folder.path().join("source");
        data_support::idx_folder(&source, 100, 10);
        let base = Base::open(&format!("file://{}", folder.path().join("base").display())).unwrap();
        let manifest = data_support::import(&base, &source, |_| {}).unwrap();
        columns::make(
            &base,
            &manifest,
            &["1x1-b8-k4-q1".parse().unwrap()],
            IMAGES,
            || false,
        )
        .unwrap();
        World {
            folder,
            base,
            manifest,
        }
    }

    pub fn url(&self) -> String {
        self.base.url().to_string()
    }

    /// A training with this many short epochs.
    pub fn training(&self, epochs: u32) -> Task {
        Task::Train(TrainTask {
            dataset: self.manifest.digest,
            images: IMAGES,
            input: Input::Format("1x1-b8-k2-q20".parse().unwrap()),
            net: net(),
            hyper: Hyper {
                learning_rate: 0.01,
                momentum: 0.9,
                weight_decay: 1e-4,
                batch_size: 16,
                epochs,
                seed: 7,
                ..Hyper::default()
            },
            start: Start::Scratch,
            threads: 1,
            range: None,
            mix: Vec::new(),
            lessons: None,
            teaching: None,
        })
    }

    /// Keys of the checkpoints of a task.
    pub fn checkpoints(&self, task: &Task) -> Vec<String> {
        self.objects(task, "/checkpoint-")
    }

    /// Keys of the weights of a task.
    pub fn weights(&self, task: &Task) -> Vec<String> {
        self.objects(task, "/weights-")
    }

    /// Keys of the saved states of a task.
    pub fn states(&self, task: &Task) -> Vec<String> {
        self.objects(task, "/state-")
    }

    fn objects(&self, task: &Task, part: &str) -> Vec<String> {
        let keys = self.base.list(&format!("tasks/{}", task.id())).unwrap();
        let keys = keys.into_iter().map(|(key, _)| key);
        keys.filter(|key| key.contains(part)).collect()
    }
}

/// A task that takes about a second.
pub fn measurement() -> Task {
    Task::ProfileExecute(ExecuteTask {
        net: net(),
        shape: InputShape {
            channels: 1,
            height: 8,
            width: 8,
        },
        classes: 3,
        batch: 2,
        hardware: "test".into(),
        cpu_time: false,
    })
}

fn net() -> Net {
    Net::SmallResnet {
        width: 4,
        blocks: vec![1, 1],
    }
}

pub fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let begin = Instant::now();
    while !holds() {
        assert!(begin.elapsed() < PATIENCE, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Whether a process is running; a zombie is not.
pub fn is_alive(pid: u32) -> bool {
    stat(pid).is_some_and(|(state, _)| state != "Z")
}

/// Whether a process is stopped by a signal.
pub fn is_stopped(pid: u32) -> bool {
    stat(pid).is_some_and(|(state, _)| state == "T")
}

/// Live children of a process.
pub fn children(parent: u32) -> Vec<u32> {
    let entries = std::fs::read_dir("/proc").unwrap();
    let pids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    pids.filter(|&pid| stat(pid).is_some_and(|(state, of)| of == parent && state != "Z"))
        .collect()
}

pub fn signal(pid: u32, signal: Signal) {
    kill_process(Pid::from_raw(pid as i32).unwrap(), signal).unwrap();
}

/// Flips a bit in the middle of a stored object.
pub fn damage(base_folder: &Path, key: &str) {
    let path = base_folder.join(key);
    let mut bytes = std::fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(path, bytes).unwrap();
}

/// State and parent of a process.
fn stat(pid: u32) -> Option<(String, u32)> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name in parentheses may contain any characters.
    let mut fields = text.rsplit_once(") ")?.1.split(' ');
    Some((fields.next()?.to_string(), fields.next()?.parse().ok()?))
}
