//! The folder of one test, with bases, specs and data directories.

use crate::dice::Dice;
use crate::processes::{self, Frozen, MARK_VARIABLE, Process, Role, within};
use crate::programs::{self, PATIENCE, ProgramOutput, Running};
use crate::spec::Spec;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

/// Real images, installed by `make setup-test-all`.
const FASHION: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../.deps/fashion-mnist-plain");

/// What the programs report in place of measured times; `worker/src/stages/recorded.rs` describes the fields.
const RECORDED_TIMES: &str = include_str!("times.json");

/// Time limit for the children of a killed program to exit, even on a busy machine.
pub const ORPHAN_LIMIT: Duration = Duration::from_secs(30);

/// A folder, and all processes started in it.
#[derive(Debug)]
pub struct Sandbox {
    mark: String,
    folder: TempDir,
    has_avif: bool,
    /// As JSON; `None` if the programs report what they measure.
    times: Option<String>,
}

impl Sandbox {
    /// Creates the folder.
    ///
    /// # Panics
    /// If the folder cannot be created.
    pub fn new() -> Sandbox {
        let folder = tempfile::Builder::new()
            .prefix("imgcalc-test-")
            .tempdir()
            .expect("a temporary folder");
        Sandbox {
            mark: folder.path().display().to_string(),
            folder,
            has_avif: true,
            times: None,
        }
    }

    /// Its programs find no AVIF library. Encoding takes half of a small confirmation, so only some tests compare AVIF.
    pub fn without_avif() -> Sandbox {
        let mut sandbox = Sandbox::new();
        sandbox.has_avif = false;
        sandbox
    }

    /// Its programs report recorded times, with these changes. A search then makes the same choices on every machine.
    ///
    /// # Panics
    /// If the recorded times are not JSON.
    pub fn with_recorded_times(mut self, changes: &[(&str, f64)]) -> Sandbox {
        let mut times: Value = serde_json::from_str(RECORDED_TIMES).expect("the recorded times are JSON");
        for &(name, value) in changes {
            times[name] = value.into();
        }
        self.times = Some(times.to_string());
        self
    }

    /// A path below the folder.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// The value of [`MARK_VARIABLE`] in the processes of this test.
    pub(crate) fn mark(&self) -> &str {
        &self.mark
    }

    /// The URL of a base below the folder.
    pub fn url(&self, base: &str) -> String {
        format!("file://{}", self.path(base).display())
    }

    /// A command for `imgcalc` in this folder, with the mark of this test.
    pub fn command(&self, arguments: &[&str]) -> Command {
        self.marked(programs::imgcalc(), arguments)
    }

    /// A command for `imgcalc-worker` in this folder, with the mark of this test.
    pub fn worker(&self, arguments: &[&str]) -> Command {
        self.marked(Command::new(programs::program("imgcalc-worker")), arguments)
    }

    /// Adds arguments, this folder and the mark of this test to a command.
    pub fn marked(&self, mut command: Command, arguments: &[&str]) -> Command {
        command.args(arguments).current_dir(self.folder.path());
        command
            .env(MARK_VARIABLE, &self.mark)
            // Used by commands without --data-dir.
            .env("IMGCALC_DATA_DIR", self.path("default"))
            .env("IMGCALC_CHECKPOINT_SECONDS", "0")
            // Pretrained weights from the Hub, or from the caller's cache of it, would change which student learns.
            .env("HF_HUB_OFFLINE", "1")
            .env("HF_HUB_CACHE", self.path("no-hub"))
            // Exact times are not needed.
            .env("IMGCALC_MEASURE_SECONDS", "0")
            .env("IMGCALC_TEST_ANY_TIME", "1");
        if !self.has_avif {
            command.env("IMGCALC_LIBAVIF", "absent.so");
        }
        if let Some(times) = &self.times {
            command.env("IMGCALC_TEST_TIMES", times);
        }
        // The caller's settings may point to a real group.
        for (name, _) in std::env::vars_os() {
            let is_setting = name == "RUST_LOG" || name.as_encoded_bytes().starts_with(b"IMGCALC_");
            if is_setting && !command.get_envs().any(|(set, _)| set == name) {
                command.env_remove(name);
            }
        }
        // A proxy that this machine uses for outside addresses must not be used for loopback.
        for name in ["NO_PROXY", "no_proxy"] {
            command.env(name, "127.0.0.1,localhost");
        }
        command
    }

    /// Runs `imgcalc` to completion.
    pub fn imgcalc(&self, arguments: &[&str]) -> ProgramOutput {
        programs::run(&mut self.command(arguments))
    }

    /// Runs `imgcalc` to completion with a data directory.
    pub fn ask(&self, data_dir: &str, arguments: &[&str]) -> ProgramOutput {
        self.imgcalc(&[&["--data-dir", data_dir], arguments].concat())
    }

    /// Imports the first images of Fashion-MNIST as `fashion` and returns the summary.
    ///
    /// # Panics
    /// If the images are not installed or cannot be imported.
    pub fn import_fashion(&self, base: &str, images: u32) -> Value {
        let (url, limit) = (self.url(base), images.to_string());
        self.imgcalc(&fashion_import(&url, &limit)).json()
    }

    /// Writes a spec and returns its file name.
    pub fn spec(&self, name: &str, spec: &Spec) -> String {
        spec.write(&self.path(name));
        name.into()
    }

    pub fn build(&self, data_dir: &str, spec: &str, more: &[&str]) -> Running {
        programs::start(&mut self.command(&[&["--data-dir", data_dir, "build", spec][..], more].concat()))
    }

    /// Runs `imgcalc build` to completion. It must succeed.
    pub fn built(&self, data_dir: &str, spec: &str, more: &[&str]) -> ProgramOutput {
        self.build(data_dir, spec, more).finish(PATIENCE).ok()
    }

    /// The contents of all log files in a data directory.
    pub fn logs(&self, data_dir: &str) -> String {
        let logs = files(&self.path(data_dir).join("logs"));
        logs.iter()
            .map(|file| std::fs::read_to_string(file).unwrap_or_default())
            .collect()
    }

    /// All live processes of this test.
    pub fn processes(&self) -> Vec<Process> {
        processes::marked(&self.mark)
    }

    /// Holds up the work, so that a build cannot end before a test has acted. The workers still renew their leases.
    pub fn freeze_runners(&self) -> Frozen {
        let mut runners = self.processes();
        runners.retain(|process| process.role == Role::Runner);
        Frozen::new(runners.iter().map(|process| process.pid).collect())
    }

    /// Waits for processes with this role and returns one of them at random.
    pub fn a_process(&self, role: Role, dice: &mut Dice) -> Option<Process> {
        let mut found = Vec::new();
        within(PATIENCE, || {
            found = self.processes();
            found.retain(|process| process.role == role);
            !found.is_empty()
        });
        let at = dice.below(found.len().max(1) as u64) as usize;
        found.get(at).copied()
    }

    /// Checks that all processes of this test exit within [`ORPHAN_LIMIT`].
    ///
    /// # Panics
    /// If one is still running.
    pub fn assert_nothing_runs(&self, after: &str) {
        let gone = within(ORPHAN_LIMIT, || self.processes().is_empty());
        assert!(gone, "left behind after {after}: {:?}", self.processes());
    }

    /// The file of the only object in a base whose key starts with `start` and ends with `end`.
    ///
    /// # Panics
    /// If there is none, or more than one.
    pub fn object(&self, base: &str, start: &str, end: &str) -> PathBuf {
        let found = self.objects(base, start, end);
        assert_eq!(found.len(), 1, "objects {start}…{end}: {found:?}");
        found.into_iter().next().expect("counted above")
    }

    /// The first file of columns that are stored in this format.
    pub fn columns(&self, base: &str, stored: &str) -> PathBuf {
        let folder = format!("/{stored}/");
        let mut found = self.objects(base, "columns/", "").into_iter();
        let first = found.find(|file| file.to_string_lossy().contains(&folder));
        first.unwrap_or_else(|| panic!("there are no columns {stored} in {base}"))
    }

    /// The files of all objects in a base whose keys start with `start` and end with `end`, in order.
    pub fn objects(&self, base: &str, start: &str, end: &str) -> Vec<PathBuf> {
        let root = self.path(base);
        let mut found: Vec<PathBuf> = files(&root)
            .into_iter()
            .filter(|file| {
                let key = file.strip_prefix(&root).unwrap_or(file).to_string_lossy();
                key.starts_with(start) && key.ends_with(end)
            })
            .collect();
        found.sort();
        found
    }
}

impl Default for Sandbox {
    fn default() -> Self {
        Sandbox::new()
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        // Kills any processes that a failed test left running. Until they are gone, they may write to the folder.
        within(ORPHAN_LIMIT, || {
            let left = self.processes();
            left.iter().copied().for_each(processes::kill);
            left.is_empty()
        });
    }
}

/// Arguments that make `imgcalc` import the first images of Fashion-MNIST as `fashion` and print the summary.
///
/// # Panics
/// If the images are not installed.
pub fn fashion_import<'a>(url: &'a str, limit: &'a str) -> [&'a str; 12] {
    let file = Path::new(FASHION).join("train-images-idx3-ubyte");
    assert!(
        file.is_file(),
        "Fashion-MNIST is not set up: run `make setup-test-all`"
    );
    [
        "data", "import", FASHION, "--base", url, "--name", "fashion", "--size", "32", "--limit", limit,
        "--json",
    ]
}

/// Flips one bit in the byte at this offset.
///
/// # Panics
/// If the file is shorter.
pub fn flip(path: &Path, at: usize) {
    let mut bytes = std::fs::read(path).expect("a file to damage");
    bytes[at] ^= 0x10;
    std::fs::write(path, bytes).expect("a file can be written");
}

/// Truncates a file to this length in bytes.
///
/// # Panics
/// If the file cannot be written.
pub fn truncate(path: &Path, length: u64) {
    let file = std::fs::OpenOptions::new()
        .write(true)
        .open(path)
        .expect("a file to damage");
    file.set_len(length).expect("a file can be truncated");
}

/// All files below a folder. Files that disappear in the meantime are left out.
pub fn files(folder: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(folder) else {
        return Vec::new();
    };
    let paths = entries.filter_map(|entry| Some(entry.ok()?.path()));
    paths
        .flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] })
        .collect()
}
