//! Finds the processes of a test by a mark in their environment. Children inherit the mark, so orphans of
//! orphans are found too.

use rustix::process::{Pid, Signal, kill_process};
use std::path::Path;
use std::time::{Duration, Instant};

/// Environment variable that marks the processes of a test.
pub const MARK_VARIABLE: &str = "IMGCALC_TEST_MARK";

/// Shortest pause between two checks of a condition.
const POLL: Duration = Duration::from_millis(10);
/// Longest pause between two checks of a condition.
const POLL_MAX: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// `imgcalc` itself.
    Coordinator,
    /// The worker's agent.
    Worker,
    /// The agent's child process, which does the work.
    Runner,
    /// A short-lived process, for example the query for the hardware class.
    Other,
}

/// A live process with the mark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process {
    pub pid: i32,
    pub role: Role,
}

/// Processes that are stopped until this is dropped.
#[derive(Debug)]
#[must_use = "the processes continue when this is dropped"]
pub struct Frozen(Vec<i32>);

impl Frozen {
    pub(crate) fn new(pids: Vec<i32>) -> Frozen {
        signal(&pids, Signal::STOP);
        Frozen(pids)
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        signal(&self.0, Signal::CONT);
    }
}

/// All live processes with this mark, in the order of their ids.
pub fn marked(mark: &str) -> Vec<Process> {
    let wanted = format!("{MARK_VARIABLE}={mark}");
    let Ok(entries) = std::fs::read_dir("/proc") else {
        return Vec::new();
    };
    let pids = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<i32>().ok());
    let mut found: Vec<Process> = pids
        .filter_map(|pid| {
            let folder = Path::new("/proc").join(pid.to_string());
            // This is empty for a process that has exited but has not been reaped.
            let environment = std::fs::read(folder.join("environ")).ok()?;
            let is_marked = environment
                .split(|byte| *byte == 0)
                .any(|variable| variable == wanted.as_bytes());
            let role = role(&std::fs::read(folder.join("cmdline")).ok()?);
            is_marked.then_some(Process { pid, role })
        })
        .collect();
    found.sort_by_key(|process| process.pid);
    found
}

/// The live children of a process.
pub fn children(pid: i32) -> Vec<i32> {
    let task = format!("/proc/{pid}/task");
    let Ok(threads) = std::fs::read_dir(task) else {
        return Vec::new();
    };
    let lists =
        threads.filter_map(|thread| std::fs::read_to_string(thread.ok()?.path().join("children")).ok());
    let all: String = lists.collect();
    all.split_whitespace()
        .filter_map(|pid| pid.parse().ok())
        .collect()
}

/// Sends a signal to processes and ignores those that are already gone.
pub fn signal(pids: &[i32], signal: Signal) {
    for pid in pids.iter().filter_map(|pid| Pid::from_raw(*pid)) {
        let _ = kill_process(pid, signal);
    }
}

/// Kills a process with SIGKILL, which it cannot handle. Does nothing if it is already gone.
pub fn kill(process: Process) {
    signal(&[process.pid], Signal::KILL);
}

/// Waits until `holds` returns true. Returns whether it did within the limit.
pub fn within(limit: Duration, mut holds: impl FnMut() -> bool) -> bool {
    let end = Instant::now() + limit;
    loop {
        let begin = Instant::now();
        if holds() {
            return true;
        }
        if Instant::now() >= end {
            return false;
        }
        // A check that starts a program must leave CPU time for the work it is waiting for.
        std::thread::sleep((5 * begin.elapsed()).clamp(POLL, POLL_MAX));
    }
}

fn role(command: &[u8]) -> Role {
    let mut words = command.split(|byte| *byte == 0);
    let program = words
        .next()
        .and_then(|path| path.rsplit(|byte| *byte == b'/').next());
    match (program, words.next()) {
        (Some(b"imgcalc"), _) => Role::Coordinator,
        (Some(b"imgcalc-worker"), Some([b'-', b'-', ..])) => Role::Worker,
        (Some(b"imgcalc-worker" | b"imgcalc-trainer"), Some(b"runner")) => Role::Runner,
        _ => Role::Other,
    }
}
