//! Workers on this machine.
//!
//! The stdin of each worker is a pipe from this program. It closes when this program exits for any reason, and
//! the worker exits when its stdin closes. Workers are therefore never left behind.

use crate::command::quoted;
use crate::provider::KEPT;
use crate::{ClusterError, Listed, Provider, Worker, WorkerState};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Instant;

/// Starts workers as child processes. Kills them when dropped.
#[derive(Debug)]
pub(crate) struct Local {
    program: PathBuf,
    logs: PathBuf,
    children: BTreeMap<String, Started>,
}

#[derive(Debug)]
struct Started {
    child: Child,
    /// Workers take the machine's GPUs in the order of these numbers, starting again when each has a worker.
    turn: usize,
    /// When it was first seen to have ended.
    ended_at: Option<Instant>,
}

impl Local {
    pub(crate) fn new(program: PathBuf, logs: PathBuf) -> Local {
        Local {
            program,
            logs,
            children: BTreeMap::new(),
        }
    }

    /// The id of a worker's process, unless that has exited: its id may then be reused.
    fn running(&mut self, name: &str) -> Option<Pid> {
        let child = &mut self.children.get_mut(name)?.child;
        matches!(child.try_wait(), Ok(None)).then(|| Pid::from_child(child))
    }

    /// The lowest turn that no running worker has.
    fn free_turn(&mut self) -> usize {
        let turn =
            |started: &mut Started| matches!(started.child.try_wait(), Ok(None)).then_some(started.turn);
        let taken: Vec<usize> = self.children.values_mut().filter_map(turn).collect();
        (0..taken.len())
            .find(|turn| !taken.contains(turn))
            .unwrap_or(taken.len())
    }
}

impl Provider for Local {
    fn start(&mut self, worker: &Worker) -> Result<(), ClusterError> {
        let path = self.logs.join(format!("{}.log", worker.name));
        let log = std::fs::create_dir_all(&self.logs)
            .and_then(|()| OpenOptions::new().create(true).append(true).open(&path))
            .map_err(|error| ClusterError::Log { path, error })?;
        let turn = self.free_turn();
        let child = Command::new(&self.program)
            .args(worker.all_arguments())
            .arg("--exit-with-stdin")
            .env("IMGCALC_GPU_TURN", turn.to_string())
            .envs(worker.default_env())
            .envs(&worker.env)
            // This variable points to this program's client credentials. Workers get theirs as an argument.
            .env_remove("IMGCALC_CREDENTIALS")
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(log)
            // Ctrl-C in a terminal must reach only this program, which then stops its workers cleanly.
            .process_group(0)
            .spawn()
            .map_err(|error| ClusterError::Start {
                program: self.program.clone(),
                error,
            })?;
        self.children.insert(
            worker.name.clone(),
            Started {
                child,
                turn,
                ended_at: None,
            },
        );
        Ok(())
    }

    fn list(&mut self) -> Result<Vec<Listed>, ClusterError> {
        let logs = self.logs.display();
        let mut listed = Vec::new();
        self.children.retain(|name, Started { child, ended_at, .. }| {
            let how = match child.try_wait() {
                Ok(status) => status.map(|status| status.to_string()),
                Err(error) => Some(error.to_string()),
            };
            let state = match how {
                Some(how) => {
                    ended_at.get_or_insert_with(Instant::now);
                    WorkerState::Ended(format!("{how}; see {logs}/{name}.log"))
                }
                None => WorkerState::Running,
            };
            listed.push(Listed {
                name: name.clone(),
                state,
                since_ms: None,
            });
            ended_at.is_none_or(|ended_at| ended_at.elapsed() < KEPT)
        });
        Ok(listed)
    }

    fn stop(&mut self, name: &str) -> Result<(), ClusterError> {
        if let Some(pid) = self.running(name) {
            let _ = kill_process(pid, Signal::TERM);
            // A suspended process would ignore that, and be billed until it is killed.
            let _ = kill_process_group(pid, Signal::CONT);
        }
        Ok(())
    }

    fn kill(&mut self, name: &str) -> Result<(), ClusterError> {
        if let Some(pid) = self.running(name) {
            let _ = kill_process_group(pid, Signal::KILL);
        }
        Ok(())
    }

    fn withdraw(&mut self, _: &str) -> Result<(), ClusterError> {
        // Processes start immediately, so they are never queued.
        Ok(())
    }

    fn preview(&self, worker: &Worker) -> Result<String, ClusterError> {
        let program = self.program.display().to_string();
        let words = std::iter::once(program).chain(worker.all_arguments());
        let words: Vec<String> = words.map(|word| quoted(&word)).collect();
        Ok(words.join(" "))
    }
}

impl Drop for Local {
    fn drop(&mut self) {
        for Started { child, .. } in self.children.values_mut() {
            let _ = child.kill();
        }
        for Started { child, .. } in self.children.values_mut() {
            let _ = child.wait();
        }
    }
}
