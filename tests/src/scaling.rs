//! The steps that the tests of all clusters share: a build whose workers are started by a scaler, lose their machines
//! and are pre-empted.
//!
//! Between the steps, the runners are frozen in the middle of a training. The build therefore outlasts any fault, however
//! fast the machine is, and uses no CPU time while the test is waiting.

use crate::answers::attempts_in;
use crate::processes::{self, Role, within};
use crate::programs::{self, PATIENCE, Running};
use crate::sandbox::Sandbox;
use crate::spec::Spec;
use rustix::process::Signal;
use serde_json::Value;
use std::process::Command;
use std::time::{Duration, Instant};

/// Value of `RUST_LOG` that makes workers log their steps and checkpoints.
pub const LOG_FILTER: &str = "info,imgcalc_trainer::stages::train=debug";
/// With these arguments, a worker writes a checkpoint in the middle of a training only when it is told to stop.
pub const WORKER_ARGUMENTS: [&str; 2] = ["--checkpoint-seconds-min=3600", "--checkpoint-seconds-max=3600"];
/// Time limit for one step.
const LIMIT: Duration = Duration::from_secs(180);
const IMAGES: u32 = 1000;
const PROGRESS: &str = "training";
const SHUTTING_DOWN: &str = "shutting down: stopping any running work";
const CONTINUING: &str = "continuing from a checkpoint";

/// A build on a cluster.
pub struct Scenario<'a> {
    pub sandbox: &'a Sandbox,
    /// Starts a subcommand of `imgcalc` against the coordinators.
    pub ask: &'a dyn Fn(&[&str]) -> Running,
    /// The JSON logs so far, one for each job or pod.
    pub logs: &'a dyn Fn() -> Vec<String>,
}

impl Scenario<'_> {
    /// Submits a build before any worker is running, and returns the command that waits for its end.
    pub fn submit(&self) -> Running {
        self.sandbox.import_fashion("base", IMAGES);
        let spec = self.sandbox.spec("spec.toml", &Spec::few().slow());
        // It waits for a scaler's first worker to report its hardware class, but not for a scaler.
        self.wait_for_pool("spot", |_| true);
        let mut waiting = (self.ask)(&["submit", &spec, "--wait", "--json"]);
        self.wait("the build is submitted", || {
            waiting.is_over() || !self.answer("status").is_null()
        });
        assert!(!waiting.is_over(), "{}", waiting.stderr());
        waiting
    }

    /// Lets the runners work until a training has advanced, and freezes them.
    pub fn advance(&self) {
        let before = self.count(PROGRESS);
        self.signal(&[Role::Runner], Signal::CONT);
        self.wait("a training advances", || self.count(PROGRESS) > before + 10);
        self.signal(&[Role::Runner], Signal::STOP);
    }

    /// Waits until `imgcalc pools` shows that a pool is paused, with these words in the reason.
    pub fn wait_for_pause(&self, name: &str, words: &str) {
        self.wait_for_pool(name, |pool| {
            pool["paused"].as_str().is_some_and(|why| why.contains(words))
        });
    }

    /// Waits until the scaler can list its workers again, and checks that no attempt has failed so far.
    pub fn assert_recovers(&self) {
        self.wait_for_pool("spot", |pool| pool["paused"].is_null());
        assert_eq!(self.failures(), Vec::<Value>::new());
    }

    /// Kills all workers without notice. The scaler learns of it from the cluster, long before their leases expire.
    pub fn lose_workers(&self) {
        self.signal(&[Role::Worker, Role::Runner], Signal::KILL);
        self.wait("the loss is noticed", || self.has_failure("machine"));
    }

    /// Calls `take_machines`, and waits until a new worker continues an interrupted training.
    pub fn preempt(&self, take_machines: impl FnOnce()) {
        let before = self.count(SHUTTING_DOWN);
        take_machines();
        self.wait("a worker is told to stop", || self.count(SHUTTING_DOWN) > before);
        self.signal(&[Role::Runner], Signal::CONT);
        self.wait("a training is continued", || self.count(CONTINUING) > 0);
    }

    /// Waits for the end of the build. Checks that nothing was charged to a task, and that no step was lost to
    /// pre-emption.
    pub fn finish(&self, waiting: Running) {
        waiting.finish(PATIENCE).ok();
        let failures = self.failures();
        let all_preempted = failures.iter().all(|failure| failure["class"] == "preempted");
        assert!(
            all_preempted && self.has_failure("signal to shut down"),
            "{failures:?}"
        );
        let logs: Vec<Vec<Value>> = (self.logs)().iter().map(|log| events(log)).collect();
        for event in logs.iter().flatten() {
            let key = event["object"].as_str().unwrap_or_default();
            assert!(event["level"] != "WARN" || !key.contains("checkpoint"), "{event}");
            if event["message"] == CONTINUING {
                assert_stopped_at(&logs, key);
            }
        }
    }

    /// Waits until a pool is shown by `imgcalc pools` and meets a condition.
    pub fn wait_for_pool(&self, name: &str, holds: impl Fn(&Value) -> bool) {
        self.wait(&format!("pool {name} is in the expected state"), || {
            let pools = self.answer("pools");
            let mut pools = pools.as_array().into_iter().flatten();
            pools.any(|pool| pool["name"] == name && holds(pool))
        });
    }

    /// Waits for a condition.
    ///
    /// # Panics
    /// If it is not met in time.
    pub fn wait(&self, what: &str, holds: impl FnMut() -> bool) {
        let begin = Instant::now();
        if !within(LIMIT, holds) {
            let logs = (self.logs)().join("\n");
            let lines: Vec<&str> = logs.lines().filter(|line| !line.contains("DEBUG")).collect();
            let pools = self.answer("pools");
            panic!("timed out waiting until {what}\n{pools}\n{}", lines.join("\n"));
        }
        eprintln!("waited {:.1?} until {what}", begin.elapsed());
    }

    /// The JSON output of a subcommand, or null if it fails.
    fn answer(&self, verb: &str) -> Value {
        let printed = (self.ask)(&[verb, "--json"]).finish(PATIENCE);
        serde_json::from_str(&printed.stdout).unwrap_or_default()
    }

    fn failures(&self) -> Vec<Value> {
        let tasks = attempts_in(&self.answer("status")).into_values();
        let failures = tasks
            .flat_map(|task| task.attempts)
            .map(|mut attempt| attempt["failure"].take());
        failures.filter(|failure| !failure.is_null()).collect()
    }

    fn has_failure(&self, words: &str) -> bool {
        let failures = self.failures();
        failures
            .iter()
            .any(|failure| failure["message"].to_string().contains(words))
    }

    /// How often this message has been logged.
    fn count(&self, message: &str) -> usize {
        let field = format!("\"message\":{message:?}");
        (self.logs)().iter().map(|log| log.matches(&field).count()).sum()
    }

    fn signal(&self, roles: &[Role], signal: Signal) {
        let found = self.sandbox.processes().into_iter();
        let found = found.filter(|process| roles.contains(&process.role));
        let pids: Vec<i32> = found.map(|process| process.pid).collect();
        processes::signal(&pids, signal);
    }
}

/// The events in a JSON log. A last line that is still being written is left out.
///
/// # Panics
/// If a line is not an event.
pub fn events(log: &str) -> Vec<Value> {
    let event = |line: &str| {
        let event: Value = serde_json::from_str(line).unwrap_or_default();
        let fields = ["timestamp", "level", "message"];
        assert!(
            fields.iter().all(|field| event[field].is_string()),
            "not an event: {line}"
        );
        event
    };
    let lines = log.split_inclusive('\n').filter(|line| line.ends_with('\n'));
    lines.map(event).collect()
}

/// Checks that this checkpoint holds the step at which a worker stopped. Its worker wrote no other: see
/// [`WORKER_ARGUMENTS`].
fn assert_stopped_at(logs: &[Vec<Value>], key: &str) {
    let is_written = |event: &Value| event["message"] == "checkpoint" && event["object"] == key;
    let before = logs
        .iter()
        .find_map(|log| Some(&log[..log.iter().position(is_written)?]));
    let before = before.unwrap_or_else(|| panic!("no worker wrote {key}"));
    assert!(
        before.iter().any(|event| event["message"] == SHUTTING_DOWN),
        "{key} was written before its worker was told to stop"
    );
}

/// Fetches the metrics pages at these URLs with `curl`, and checks that they describe the running build.
///
/// # Panics
/// If they do not.
pub fn assert_metrics(arguments: &[String]) {
    let mut curl = Command::new("curl");
    curl.args(["--fail", "--silent", "--show-error", "--noproxy", "*"]);
    let pages = programs::run(curl.args(arguments)).ok().stdout;
    for expected in [
        "imgcalc_leads 1",
        "imgcalc_builds{state=\"running\"} 1",
        "imgcalc_attempts_failed_total{class=\"pre-empted\"}",
        "imgcalc_pool_workers_failed_total{pool=\"spot\"} 0",
        "imgcalc_pool_used_seconds_total{pool=\"spot\"}",
        "imgcalc_pool_paused{pool=\"wrong\"} 1",
    ] {
        assert!(pages.contains(expected), "no {expected} in:\n{pages}");
    }
}
