//! A runner as an agent sees it, one request at a time.

use super::process::Process;
use super::program;
use imgcalc_shared::attempt::Reads;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::task::{Failure, Outcome, Task, Trained};
use imgcalc_worker::runner::protocol::{self, Event, Job, Request};
use rustix::process::Signal;
use std::io::{BufReader, Write};
use std::os::unix::process::ExitStatusExt;
use std::process::{ChildStdin, ChildStdout, ExitStatus, Stdio};

pub struct Runner {
    pub process: Process,
    stdin: Option<ChildStdin>,
    stdout: BufReader<ChildStdout>,
    /// Latest report of what the current job has read.
    pub reads: Reads,
}

impl Runner {
    pub fn start(base: &str) -> Runner {
        Runner::with(base, "0")
    }

    /// Starts a runner with this many seconds between checkpoints.
    pub fn with(base: &str, checkpoint_seconds: &str) -> Runner {
        Runner::of(base, &["--checkpoint-seconds-min", checkpoint_seconds])
    }

    /// Starts a runner with additional options.
    pub fn of(base: &str, options: &[&str]) -> Runner {
        let mut process = Process::start(
            program()
                .args(["runner", "--threads", "1", "--base", base])
                .args(options)
                .env("OMP_WAIT_POLICY", "PASSIVE")
                .stdin(Stdio::piped())
                .stdout(Stdio::piped()),
        );
        Runner {
            stdin: process.child.stdin.take(),
            stdout: BufReader::new(process.child.stdout.take().unwrap()),
            reads: Reads::default(),
            process,
        }
    }

    pub fn send(&mut self, bytes: &[u8]) {
        self.stdin.as_mut().unwrap().write_all(bytes).unwrap();
    }

    pub fn ask(&mut self, request: &Request) {
        protocol::write_line(self.stdin.as_mut().unwrap(), request).unwrap();
    }

    pub fn job(&mut self, task: &Task, token: u64) {
        self.job_from(task, token, None);
    }

    /// Sends a job that starts from the weights or state of another task.
    pub fn job_from(&mut self, task: &Task, token: u64, weights: Option<&ObjectRef>) {
        self.ask(&Request::Job(Box::new(Job {
            task: task.clone(),
            token,
            weights: weights.cloned(),
        })));
    }

    /// The next event other than [`Event::Reads`].
    pub fn next(&mut self) -> Event {
        loop {
            let event = protocol::read_line(&mut self.stdout).unwrap();
            match event.expect("an event").unwrap() {
                Event::Reads(reads) => self.reads = reads,
                event => return event,
            }
        }
    }

    /// The event that ends the job.
    pub fn end_of_job(&mut self) -> Event {
        loop {
            match self.next() {
                Event::Progress(_) => {}
                end => return end,
            }
        }
    }

    pub fn trained(&mut self) -> Trained {
        match self.end_of_job() {
            Event::Done {
                outcome: Outcome::Train(trained),
            } => trained,
            other => panic!("{other:?}"),
        }
    }

    pub fn failed(&mut self) -> Failure {
        match self.end_of_job() {
            Event::Failed(failure) => failure,
            other => panic!("{other:?}"),
        }
    }

    /// Closes stdin, waits for the runner to exit, and returns its log.
    pub fn close(self) -> String {
        let (status, log) = self.end();
        // The runner kills itself if it has not exited after half a second, which happens on slow machines.
        let killed = status.signal() == Some(Signal::KILL.as_raw());
        assert!(status.success() || killed, "{status}: {log}");
        log
    }

    pub fn end(mut self) -> (ExitStatus, String) {
        self.stdin = None;
        self.process.end()
    }
}
