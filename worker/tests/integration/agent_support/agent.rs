//! Runs the agent as a process.

use super::coordinator::{Coordinator, epoch};
use super::process::Process;
use super::{children, program, signal, wait_until};
use imgcalc_shared::task::Outcome;
use imgcalc_shared::training::Hyper;
use rustix::process::Signal;
use std::process::{ChildStdin, ExitStatus, Stdio};

/// Grace period for tests that do not set one: longer than the slowest machine needs.
const GRACE: [&str; 2] = ["--grace-seconds", "600"];

pub struct Agent {
    pub process: Process,
    pub stdin: Option<ChildStdin>,
}

impl Agent {
    pub fn start(coordinator: &Coordinator, options: &str) -> Agent {
        Agent::of(std::slice::from_ref(coordinator), options)
    }

    /// Starts an agent for a group of coordinators.
    pub fn of(coordinators: &[Coordinator], options: &str) -> Agent {
        let addresses: Vec<String> = coordinators.iter().map(|one| one.address.to_string()).collect();
        let mut process = Process::start(
            program()
                .args(["--coordinators", &addresses.join(",")])
                .args(["--threads", "1", "--name", "tested", "--exit-with-stdin"])
                .args(GRACE.iter().filter(|_| !options.contains(GRACE[0])))
                .args(options.split_whitespace())
                .stdin(Stdio::piped())
                .stdout(Stdio::null()),
        );
        Agent {
            stdin: process.child.stdin.take(),
            process,
        }
    }

    pub fn pid(&self) -> u32 {
        self.process.child.id()
    }

    pub fn runner(&self) -> u32 {
        let mut runner = None;
        wait_until("there is one runner", || match children(self.pid())[..] {
            [one] => {
                runner = Some(one);
                true
            }
            _ => false,
        });
        runner.unwrap()
    }

    /// Sends a signal to every process of the worker, as Slurm and systemd do. The runner gets it first.
    pub fn signal_all(&self, name: Signal) {
        let runner = self.runner();
        signal(runner, name);
        signal(self.pid(), name);
    }

    /// Waits for the agent to exit. Returns its exit status and its log.
    pub fn end(mut self) -> (ExitStatus, String) {
        self.process.end()
    }
}

/// So many epochs that the training never finishes during a test.
pub const ENDLESS: u32 = Hyper::EPOCHS_MAX;

pub fn wait_for_training(coordinator: &Coordinator) {
    wait_until("the training is under way", || {
        coordinator.book().updates.iter().any(|update| epoch(update) > 0)
    });
}

pub fn outcome(json: &str) -> Outcome {
    serde_json::from_str(json).unwrap()
}
