//! A group of processes that replicate a log: coordinators or etcd.

use crate::etcd;
use anyhow::{Context, bail};
use imgcalc_planning::build::Build;
use imgcalc_proto::to_wire;
use imgcalc_proto::v1::builds_client::BuildsClient;
use imgcalc_proto::v1::peers_client::PeersClient;
use imgcalc_proto::v1::{DirectRequest, MembersRequest, SubmitRequest};
use imgcalc_tests::programs;
use imgcalc_tests::sandbox::fashion_import;
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicI32, Ordering};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tonic::transport::{Channel, Endpoint};

/// Number of connections to each process. The proposers share them.
const CHANNELS: usize = 8;
const START_MAX: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(10);
/// A commit that takes longer than this is retried; a commit normally takes a few milliseconds.
const TRY_MAX: Duration = Duration::from_millis(100);
/// Timeout for a call, so that a call to a killed process does not delay the next one.
const CALL_MAX: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Ours,
    Etcd,
}

/// The next priority to set. Every commit needs a different one, because it must change something.
static PRIORITY: AtomicI32 = AtomicI32::new(0);

/// How quickly the followers replace a silent leader.
#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    pub heartbeat_ms: u64,
    pub election_ms: u64,
}

impl Kind {
    /// The defaults.
    pub fn timeouts(self) -> Timeouts {
        Timeouts {
            heartbeat_ms: 100,
            election_ms: if self == Kind::Ours { 500 } else { 1000 },
        }
    }
}

/// A running group. Dropping it kills its processes.
pub struct Group {
    kind: Kind,
    pub folder: TempDir,
    commands: Vec<Command>,
    processes: Vec<Child>,
    /// Where each process listens for clients.
    pub addresses: Vec<String>,
    channels: Vec<Vec<Channel>>,
    /// The build whose priority our commits change.
    build: String,
}

/// A proposer's connection to one process.
pub struct Client {
    kind: Kind,
    channel: Channel,
    build: String,
    proposer: usize,
}

impl Group {
    /// Starts a group of `size` processes with data under `root`, and waits for its leader.
    pub async fn start(kind: Kind, size: usize, root: &Path, timeouts: Timeouts) -> anyhow::Result<Group> {
        let folder = TempDir::new_in(root)?;
        let ports = free_ports(size * 2)?;
        let (clients, peers) = ports.split_at(size);
        let commands = (0..size).map(|index| match kind {
            Kind::Ours => coordinator(index, clients, folder.path(), timeouts),
            Kind::Etcd => etcd::command(index, clients, peers, folder.path(), timeouts),
        });
        let addresses: Vec<String> = clients.iter().map(|port| format!("127.0.0.1:{port}")).collect();
        let channels = addresses.iter().map(|address| {
            let endpoint = Endpoint::from_shared(format!("http://{address}"))?
                .timeout(CALL_MAX)
                .connect_timeout(Duration::from_secs(1));
            anyhow::Ok((0..CHANNELS).map(|_| endpoint.connect_lazy()).collect())
        });
        let mut group = Group {
            kind,
            commands: commands.collect(),
            channels: channels.collect::<anyhow::Result<_>>()?,
            processes: Vec::new(),
            addresses,
            folder,
            build: String::new(),
        };
        for index in 0..size {
            let child = group.spawn(index)?;
            group.processes.push(child);
        }
        let since = Instant::now();
        while group.leader().await.is_err() {
            anyhow::ensure!(
                since.elapsed() < START_MAX,
                "{kind:?} elected no leader within {START_MAX:?}"
            );
            tokio::time::sleep(PAUSE).await;
        }
        if kind == Kind::Ours {
            group.build = group.paused_build()?;
        }
        Ok(group)
    }

    /// CPU time of each process so far, in milliseconds.
    pub fn cpu_ms(&self) -> anyhow::Result<Vec<f64>> {
        let ticks = rustix::param::clock_ticks_per_second() as f64;
        let milliseconds = |child: &Child| {
            let stat = std::fs::read_to_string(format!("/proc/{}/stat", child.id()))?;
            // The name in parentheses may contain spaces; user and system time are fields 14 and 15.
            let fields = stat.rsplit_once(')').context("no name in /proc/…/stat")?.1;
            let times = fields.split_whitespace().skip(11).take(2);
            let times: Vec<f64> = times.map(str::parse).collect::<Result<_, _>>()?;
            Ok(times.iter().sum::<f64>() / ticks * 1e3)
        };
        self.processes.iter().map(milliseconds).collect()
    }

    /// The index of the process that reports itself as leader.
    pub async fn leader(&self) -> anyhow::Result<usize> {
        for (index, channels) in self.channels.iter().enumerate() {
            let channel = channels[0].clone();
            let leads = match self.kind {
                Kind::Ours => {
                    let members = PeersClient::new(channel).members(MembersRequest {}).await;
                    members.is_ok_and(|members| members.into_inner().leader == Some(index as u64 + 1))
                }
                Kind::Etcd => etcd::leads(&channel).await.unwrap_or(false),
            };
            if leads {
                return Ok(index);
            }
        }
        bail!("no process is the leader")
    }

    /// A proposer's connection to a process.
    pub fn client(&self, process: usize, proposer: usize) -> Client {
        Client {
            kind: self.kind,
            channel: self.channels[process][proposer % CHANNELS].clone(),
            build: self.build.clone(),
            proposer,
        }
    }

    /// Submits a build to the leader.
    pub async fn submit(&self, build: &Build) -> anyhow::Result<()> {
        let request = SubmitRequest {
            build_json: to_wire(build),
            priority: 0,
        };
        let leader = self.leader().await?;
        BuildsClient::new(self.channels[leader][0].clone())
            .submit(request)
            .await?;
        Ok(())
    }

    /// Commits one entry through any process. All processes are asked concurrently and repeatedly, because a
    /// process without a leader may keep a request waiting.
    pub async fn commit_by(&self, by: Instant) -> anyhow::Result<()> {
        let mut tries = tokio::task::JoinSet::new();
        for process in 0..self.processes.len() {
            let client = self.client(process, process);
            tries.spawn(async move {
                while !matches!(tokio::time::timeout(TRY_MAX, client.commit()).await, Ok(Ok(()))) {
                    tokio::time::sleep(PAUSE).await;
                }
            });
        }
        let first = tokio::time::timeout_at(by.into(), tries.join_next()).await;
        first.with_context(|| format!("{:?} has stopped committing", self.kind))?;
        Ok(())
    }

    /// Kills a process without warning, like a power failure.
    pub fn kill(&mut self, process: usize) -> anyhow::Result<()> {
        self.processes[process].kill()?;
        self.processes[process].wait()?;
        Ok(())
    }

    pub fn restart(&mut self, process: usize) -> anyhow::Result<()> {
        self.processes[process] = self.spawn(process)?;
        Ok(())
    }

    fn spawn(&mut self, index: usize) -> anyhow::Result<Child> {
        let log = std::fs::File::create(self.folder.path().join(format!("log-{index}")))?;
        let command = &mut self.commands[index];
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        command
            .spawn()
            .with_context(|| format!("cannot start {command:?}; `make bench-ledger` sets it up"))
    }

    /// Submits a paused build, so that changing its priority has no other effect.
    fn paused_build(&self) -> anyhow::Result<String> {
        let base = format!("file://{}", self.folder.path().join("base").display());
        let run = |arguments: &[&str]| programs::run(programs::imgcalc().args(arguments)).ok().stdout;
        run(&fashion_import(&base, "100"));
        let spec = self.folder.path().join("spec.toml");
        std::fs::write(
            &spec,
            format!("name = \"bench\"\nbase = {base:?}\ndataset = \"fashion\"\n"),
        )?;
        let (spec, to) = (spec.display().to_string(), self.addresses.join(","));
        let build = run(&["submit", &spec, "--to", &to, "--hardware=none"])
            .trim()
            .to_string();
        run(&["pause", &build, "--to", &to]);
        Ok(build)
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

impl Client {
    /// Commits a small entry.
    pub async fn commit(&self) -> anyhow::Result<()> {
        if self.kind == Kind::Etcd {
            return etcd::put(&self.channel, self.proposer).await;
        }
        let request = DirectRequest {
            build: self.build.clone(),
            wanted: None,
            priority: Some(PRIORITY.fetch_add(1, Ordering::Relaxed) % 1000),
        };
        BuildsClient::new(self.channel.clone()).direct(request).await?;
        Ok(())
    }
}

fn coordinator(index: usize, ports: &[u16], folder: &Path, timeouts: Timeouts) -> Command {
    let peers: Vec<String> = (1..)
        .zip(ports)
        .map(|(id, port)| format!("{id}=127.0.0.1:{port}"))
        .collect();
    let mut command = programs::imgcalc();
    command.arg("coordinator").args([
        format!("--data-dir={}", folder.join(format!("c{index}")).display()),
        format!("--id={}", index + 1),
        format!("--peers={}", peers.join(",")),
        format!("--heartbeat-ms={}", timeouts.heartbeat_ms),
        format!("--election-ms={}", timeouts.election_ms),
    ]);
    command
}

fn free_ports(count: usize) -> anyhow::Result<Vec<u16>> {
    let held = (0..count).map(|_| TcpListener::bind("127.0.0.1:0"));
    let held = held.collect::<Result<Vec<_>, _>>()?;
    held.iter().map(|held| Ok(held.local_addr()?.port())).collect()
}
