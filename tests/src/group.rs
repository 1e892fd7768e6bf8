//! A group of coordinators and its workers: real processes that tests start, kill, freeze and restart with
//! the same command. Proxies between them can disrupt their connections.

use crate::line::{Line, Lines};
use crate::processes::{self, Process, Role, within};
use crate::programs::{self, PATIENCE, ProgramOutput, Running};
use crate::sandbox::Sandbox;
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

/// Maximum time without a leader if no faults are injected.
const ELECTION_LIMIT: Duration = Duration::from_secs(180);
/// Maximum time for a coordinator to start listening.
const START_LIMIT: Duration = Duration::from_secs(180);
const LISTENS: &str = "listens on ";

/// Coordinators and workers that are killed when this is dropped.
#[derive(Debug)]
pub struct Group<'a> {
    /// Contains all files of the group.
    pub sandbox: &'a Sandbox,
    /// The connections between all parties.
    pub lines: Lines,
    env: Vec<(String, String)>,
    serve: Vec<String>,
    credentials: Option<PathBuf>,
    coordinators: BTreeMap<u64, Party>,
    workers: BTreeMap<String, Party>,
}

#[derive(Debug)]
struct Party {
    command: Vec<String>,
    line: Option<Line>,
    running: Option<Running>,
    /// Output of its earlier processes.
    printed: Vec<String>,
}

/// The name of a coordinator in [`Lines`].
pub fn coordinator(id: u64) -> String {
    format!("coordinator-{id}")
}

impl<'a> Group<'a> {
    /// A group of `size` coordinators, none of which is running yet. `serve` holds flags that all of them get.
    pub fn new(sandbox: &'a Sandbox, size: u64, serve: &[&str]) -> Group<'a> {
        let mut group = Group {
            sandbox,
            lines: Lines::default(),
            env: Vec::new(),
            serve: serve.iter().map(ToString::to_string).collect(),
            credentials: None,
            coordinators: BTreeMap::new(),
            workers: BTreeMap::new(),
        };
        let lines: Vec<Line> = (1..=size).map(|id| group.lines.to(&coordinator(id))).collect();
        let peers: Vec<String> = (1..)
            .zip(&lines)
            .map(|(id, line)| format!("{id}={}", line.address()))
            .collect();
        for (id, line) in (1..).zip(lines) {
            let command = group.serve_command(id, &["--peers", &peers.join(",")]);
            group.coordinators.insert(id, Party::new(command, Some(line)));
        }
        group
    }

    /// Starts three coordinators and these workers, and waits until all are ready.
    pub fn running(sandbox: &'a Sandbox, workers: &[&str]) -> Group<'a> {
        let mut group = Group::new(sandbox, 3, &[]);
        group.start();
        workers.iter().for_each(|name| group.start_worker(name, &[]));
        for name in workers {
            group.wait_for_worker(name);
        }
        group
    }

    /// Sets environment variables for all programs that are started from now on.
    pub fn set_env(&mut self, env: Vec<(String, String)>) {
        self.env = env;
    }

    /// Uses TLS with the `peer`, `worker` and `client` folders that `imgcalc certs new` created in
    /// `folder`.
    pub fn with_credentials(mut self, folder: PathBuf) -> Self {
        self.credentials = Some(folder);
        self
    }

    /// Starts all coordinators, waits until they follow a leader and returns its id.
    pub fn start(&mut self) -> u64 {
        let ids: Vec<u64> = self.coordinators.keys().copied().collect();
        ids.into_iter().for_each(|id| self.start_coordinator(id));
        self.wait_for_members();
        self.leader()
    }

    /// Waits until every member has entries of the leader. A coordinator with an empty disk listens before it is
    /// admitted, and is admitted only while all others answer.
    ///
    /// # Panics
    /// If that takes too long.
    pub fn wait_for_members(&self) {
        let have_entries = within(ELECTION_LIMIT, || {
            let printed = self.ask(&["peers", "list", "--json"]);
            let group: Value = serde_json::from_str(&printed.stdout).unwrap_or_default();
            let members = group["members"].as_array();
            members.is_some_and(|all| all.iter().all(|member| member["entry"].as_u64() > Some(0)))
        });
        assert!(have_entries, "not every coordinator follows a leader");
    }

    /// Starts a new coordinator that joins the group.
    pub fn join(&mut self, id: u64) {
        let line = self.lines.to(&coordinator(id));
        let command = self.serve_command(id, &["--join", &self.addresses()]);
        self.coordinators.insert(id, Party::new(command, Some(line)));
        self.start_coordinator(id);
    }

    /// Adds a flag to the command of a coordinator, from its next start on.
    pub fn add_flag(&mut self, id: u64, flag: &str) {
        self.party(id).command.push(flag.into());
    }

    /// Starts a coordinator and waits until it is listening.
    ///
    /// # Panics
    /// If it exits instead.
    pub fn start_coordinator(&mut self, id: u64) {
        if let Err(printed) = self.try_coordinator(id) {
            panic!("coordinator {id} did not start:\n{}", printed.stderr);
        }
    }

    /// Starts a coordinator and waits until it is listening or has exited. If it exits, returns its output.
    pub fn try_coordinator(&mut self, id: u64) -> Result<(), ProgramOutput> {
        let mut running = self.launch_coordinator(id);
        let mut address = None;
        let known = within(START_LIMIT, || {
            address = address_in(&running.stderr());
            address.is_some() || running.is_over()
        });
        assert!(
            known,
            "coordinator {id} neither started listening nor exited in time:\n{}",
            running.stderr()
        );
        let party = self.party(id);
        party.running = Some(running);
        if address.is_none() {
            return Err(party.reap());
        }
        party.line.as_ref().expect("it has a line").leads_to(address);
        Ok(())
    }

    fn launch_coordinator(&mut self, id: u64) -> Running {
        let party = &self.coordinators[&id];
        assert!(party.running.is_none(), "coordinator {id} is already running");
        let arguments: Vec<&str> = party.command.iter().map(String::as_str).collect();
        let mut command = self.with_env(self.sandbox.command(&arguments), "peer");
        command.env("RUST_LOG", "info");
        self.begin(&coordinator(id), &mut command)
    }

    /// Starts or restarts a worker with one thread.
    pub fn start_worker(&mut self, name: &str, more: &[&str]) {
        let addresses = self.addresses();
        let party = self.workers.entry(name.into()).or_insert_with(|| {
            let command = ["--coordinators", &addresses, "--name", name, "--threads", "1"];
            Party::new(
                [&command[..], more]
                    .concat()
                    .iter()
                    .map(ToString::to_string)
                    .collect(),
                None,
            )
        });
        assert!(party.running.is_none(), "worker {name} is already running");
        let arguments = party.command.clone();
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        let mut command = self.with_env(self.sandbox.worker(&arguments), "worker");
        let running = self.begin(name, &mut command);
        self.workers.get_mut(name).expect("inserted above").running = Some(running);
    }

    /// The addresses of all coordinators, separated by commas.
    pub fn addresses(&self) -> String {
        let all: Vec<&str> = self.coordinators.values().filter_map(Party::address).collect();
        all.join(",")
    }

    /// The address at which a coordinator can be reached.
    pub fn address(&self, id: u64) -> String {
        self.coordinators[&id]
            .address()
            .expect("it has a line")
            .to_string()
    }

    /// Runs a subcommand of `imgcalc` against the group.
    pub fn ask(&self, arguments: &[&str]) -> ProgramOutput {
        self.asking(arguments).finish(PATIENCE)
    }

    /// Starts a subcommand of `imgcalc` against the group.
    pub fn asking(&self, arguments: &[&str]) -> Running {
        self.asking_at(&self.addresses(), arguments)
    }

    /// Starts a subcommand of `imgcalc` against these coordinators.
    pub fn asking_at(&self, to: &str, arguments: &[&str]) -> Running {
        let command = self.sandbox.command(&[arguments, &["--to", to]].concat());
        programs::start(&mut self.with_env(command, "client"))
    }

    /// Runs a subcommand that needs no coordinator, in the environment of the group.
    pub fn tool(&self, arguments: &[&str]) -> ProgramOutput {
        programs::run(&mut self.with_env(self.sandbox.command(arguments), "client"))
    }

    /// The workers registered with the group.
    ///
    /// # Panics
    /// If the group does not respond.
    pub fn workers(&self) -> Vec<Value> {
        let printed = self.ask(&["workers", "list", "--json"]).json();
        printed.as_array().expect("a list of workers").clone()
    }

    /// Waits until a worker has registered with the group.
    ///
    /// # Panics
    /// If that takes longer than [`PATIENCE`].
    pub fn wait_for_worker(&self, name: &str) {
        let registered = within(PATIENCE, || {
            self.workers().iter().any(|worker| worker["name"] == name)
        });
        assert!(registered, "{name} did not register in time");
    }

    /// The output of `imgcalc status` for the latest build.
    pub fn status(&self) -> Value {
        self.ask(&["status", "--json"]).json()
    }

    /// Waits for a leader and returns its id.
    ///
    /// # Panics
    /// If no leader is elected in time.
    pub fn leader(&self) -> u64 {
        let mut leader = None;
        let mut last = String::new();
        let found = within(ELECTION_LIMIT, || {
            let printed = self.ask(&["peers", "list", "--json"]);
            last = format!("{}\n{}", printed.stdout, printed.stderr);
            leader = serde_json::from_str(&printed.stdout)
                .ok()
                .and_then(|members| leader_in(&members));
            leader.is_some()
        });
        assert!(found, "there is no leader: {last}");
        leader.expect("found above")
    }

    pub fn running_coordinators(&self) -> Vec<u64> {
        let running = self
            .coordinators
            .iter()
            .filter(|(_, party)| party.running.is_some());
        running.map(|(id, _)| *id).collect()
    }

    fn party(&mut self, id: u64) -> &mut Party {
        self.coordinators
            .get_mut(&id)
            .expect("a coordinator of the group")
    }

    /// The process of a running coordinator.
    pub fn coordinator(&mut self, id: u64) -> &mut Running {
        let party = self.party(id);
        party.running.as_mut().expect("it is running")
    }

    /// The process of a running worker.
    pub fn worker(&mut self, name: &str) -> &mut Running {
        let party = self.workers.get_mut(name).expect("a worker of the group");
        party.running.as_mut().expect("it is running")
    }

    /// The runners that are alive now.
    pub fn runners(&self) -> Vec<Process> {
        let mut found = self.sandbox.processes();
        found.retain(|process| process.role == Role::Runner);
        found
    }

    /// Process ids of a worker and its children, to freeze them together.
    pub fn worker_with_runner(&mut self, name: &str) -> Vec<i32> {
        let pid = self.worker(name).pid();
        let mut all = vec![pid];
        all.extend(processes::children(pid));
        all
    }

    /// Kills a coordinator without warning, like a power failure.
    pub fn kill_coordinator(&mut self, id: u64) {
        self.end_coordinator(id, Signal::KILL);
    }

    /// Sends a signal to a coordinator and waits for it to exit.
    pub fn end_coordinator(&mut self, id: u64, signal: Signal) -> ProgramOutput {
        self.coordinator(id).signal(signal);
        self.reap_coordinator(id)
    }

    /// Waits for a coordinator to exit, without sending it a signal.
    pub fn reap_coordinator(&mut self, id: u64) -> ProgramOutput {
        let party = self.party(id);
        party.line.as_ref().expect("it has a line").leads_to(None);
        party.reap()
    }

    /// Sends a signal to a worker and waits for it to exit.
    pub fn end_worker(&mut self, name: &str, signal: Signal) -> ProgramOutput {
        self.worker(name).signal(signal);
        self.reap_worker(name)
    }

    /// Waits for a worker to exit, without sending it a signal.
    pub fn reap_worker(&mut self, name: &str) -> ProgramOutput {
        self.workers.get_mut(name).expect("a worker of the group").reap()
    }

    /// The stderr of every party so far, across its restarts.
    pub fn logs(&self) -> Vec<(String, String)> {
        let coordinators = self
            .coordinators
            .iter()
            .map(|(id, party)| (coordinator(*id), party));
        let workers = self.workers.iter().map(|(name, party)| (name.clone(), party));
        coordinators
            .chain(workers)
            .map(|(name, party)| (name, party.all_printed()))
            .collect()
    }

    /// Stops all processes with SIGTERM, as an operator would, workers first. None may remain.
    pub fn end(&mut self) {
        let mut workers: Vec<String> = self.workers.keys().cloned().collect();
        workers.retain(|name| self.workers[name].running.is_some());
        for name in &workers {
            self.worker(name).signal(Signal::TERM);
        }
        for name in &workers {
            self.reap_worker(name).ok();
        }
        for id in self.running_coordinators() {
            self.end_coordinator(id, Signal::TERM).ok();
        }
        self.sandbox.assert_nothing_runs("stopping the group");
    }

    fn serve_command(&self, id: u64, more: &[&str]) -> Vec<String> {
        let (data_dir, id) = (coordinator(id), id.to_string());
        let first = [
            "--data-dir",
            &data_dir,
            "coordinator",
            "--id",
            &id,
            "--listen",
            "127.0.0.1:0",
        ];
        let flags: Vec<&str> = self.serve.iter().map(String::as_str).collect();
        let all = [&first[..], more, &flags].concat();
        all.iter().map(ToString::to_string).collect()
    }

    fn with_env(&self, mut command: Command, role: &str) -> Command {
        command.envs(self.env.iter().cloned());
        if let Some(credentials) = &self.credentials {
            command.env("IMGCALC_CREDENTIALS", credentials.join(role));
        }
        command
    }

    fn begin(&self, party: &str, command: &mut Command) -> Running {
        self.lines.start(party, || {
            let running = programs::start(command);
            (running.pid(), running)
        })
    }
}

impl Party {
    fn new(command: Vec<String>, line: Option<Line>) -> Party {
        Party {
            command,
            line,
            running: None,
            printed: Vec::new(),
        }
    }

    fn address(&self) -> Option<&str> {
        self.line.as_ref().map(Line::address)
    }

    fn reap(&mut self) -> ProgramOutput {
        let printed = self.running.take().expect("it is running").finish(PATIENCE);
        self.printed.push(printed.stderr.clone());
        printed
    }

    fn all_printed(&self) -> String {
        let now = self.running.iter().map(Running::stderr);
        self.printed.iter().cloned().chain(now).collect()
    }
}

/// The leader's id, if the answer comes from the leader itself.
fn leader_in(members: &Value) -> Option<u64> {
    let answered_by = members["answered_by"].as_u64()?;
    let leads = |member: &&Value| member["leads"] == true && member["id"] == answered_by;
    members["members"]
        .as_array()?
        .iter()
        .find(leads)
        .map(|_| answered_by)
}

/// The address in the startup message of a coordinator.
fn address_in(printed: &str) -> Option<String> {
    let (_, rest) = printed.split_once(LISTENS)?;
    let (address, _) = rest.split_once(';')?;
    Some(address.to_string())
}
