//! A conformance test for providers, applied to local processes. A shell script acts as the worker.

use super::*;
use crate::local::Local;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

/// A script that runs until it is asked to stop.
pub(crate) const POLITE: &str = "trap 'exit 0' TERM; echo up >&2; while :; do sleep 0.02; done";

/// Creates an executable from a script.
pub(crate) fn program(folder: &Path, script: &str) -> PathBuf {
    let program = folder.join("worker.sh");
    // Another process writes the file. If this one did, a child process started by a parallel test could
    // inherit the file while it is open for writing, and such a file cannot be executed.
    let write = Command::new("sh")
        .args(["-c", r#"printf '#!/bin/sh\n%s\n' "$1" > "$0" && chmod 755 "$0""#])
        .args([program.as_os_str(), script.as_ref()])
        .status();
    assert!(write.unwrap().success());
    program
}

pub(crate) fn worker(number: usize) -> Worker {
    Worker {
        name: format!("local-{number}"),
        coordinators: "127.0.0.1:1".into(),
        threads: 1,
        ..Worker::default()
    }
}

pub(crate) fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let begin = Instant::now();
    while !holds() {
        assert!(
            begin.elapsed() < Duration::from_secs(120),
            "timed out waiting until {what}"
        );
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Tests a provider whose workers run [`POLITE`]. `is_up` returns whether a worker has started.
fn conforms(provider: &mut dyn Provider, is_up: impl Fn(&Worker) -> bool) {
    /// Names of the workers that have not ended.
    fn left(provider: &mut dyn Provider) -> Vec<String> {
        let listed = provider.list().unwrap().into_iter();
        let left = listed.filter(|listed| !matches!(listed.state, WorkerState::Ended(_)));
        left.map(|listed| listed.name).collect()
    }
    assert_eq!(left(provider), Vec::<String>::new());
    provider.stop("unknown").unwrap();
    let (one, other) = (worker(1), worker(2));
    provider.start(&one).unwrap();
    provider.start(&other).unwrap();
    assert_eq!(left(provider), [&*one.name, &*other.name]);
    wait_until("both are up", || is_up(&one) && is_up(&other));
    provider.stop(&one.name).unwrap();
    wait_until("the first has ended", || left(provider) == [&*other.name]);
    provider.stop(&one.name).unwrap();
    provider.start(&one).unwrap();
    assert_eq!(
        left(provider),
        [&*one.name, &*other.name],
        "a name should be reusable"
    );
}

#[test]
fn local_processes_conform() {
    let folder = tempfile::tempdir().unwrap();
    let logs = folder.path().join("logs");
    let mut local = Local::new(program(folder.path(), POLITE), logs.clone());
    conforms(&mut local, |worker| {
        let log = std::fs::read_to_string(logs.join(format!("{}.log", worker.name)));
        log.is_ok_and(|log| log.ends_with("up\n"))
    });
}

#[test]
fn a_local_worker_that_ignores_a_stop_can_be_killed() {
    let folder = tempfile::tempdir().unwrap();
    let script = "trap '' TERM; echo up >&2; read -r never";
    let mut local = Local::new(program(folder.path(), script), folder.path().into());
    local.start(&worker(1)).unwrap();
    let log = folder.path().join("local-1.log");
    wait_until("it is up", || {
        std::fs::read(&log).is_ok_and(|log| !log.is_empty())
    });
    local.kill("local-1").unwrap();
    wait_until("it has ended", || local.list().unwrap()[0].state.has_ended());
}
