//! A real Slurm cluster on this machine, with virtual nodes. It shuts down when its [`Slurm`] is dropped.
//!
//! Whoever runs the test administers the cluster. If that is root, the cluster also has an ordinary user, `nobody`. Without
//! root, Slurm cannot start jobs for anyone else, so its only user is the administrator, from whom nothing is hidden.

use crate::processes::{signal, within};
use crate::{programs, root};
use rustix::process::{Signal, getuid};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::net::{IpAddr, Ipv4Addr, TcpListener, ToSocketAddrs};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// Time limit for all nodes to register.
const START_LIMIT: Duration = Duration::from_secs(60);
/// Nodes with two CPUs each.
const NODES: [&str; 3] = ["n1", "n2", "service"];
const PARTITIONS: [&str; 3] = ["main", "spot", "service"];
/// With these options of `setpriv`, a process that changes its user can still use root's files, such as the programs and the
/// test's folder. Slurm looks only at the user.
const KEEP_FILES: [&str; 3] = [
    "--securebits=+no_setuid_fixup",
    "--inh-caps=+dac_override",
    "--ambient-caps=+dac_override",
];
const NOBODY: [&str; 3] = ["--reuid=65534", "--regid=65534", "--clear-groups"];

/// A cluster with three partitions. `main` and the hidden `spot` share two nodes, and jobs in `main` preempt those in `spot`.
/// `service` has a node of its own.
#[derive(Debug)]
pub struct Slurm {
    folder: TempDir,
    packages: PathBuf,
    controller: Option<Child>,
    nodes: BTreeMap<String, Child>,
}

impl Slurm {
    /// Starts a cluster and waits until its nodes are idle.
    ///
    /// # Panics
    /// If it does not start.
    pub fn start() -> Slurm {
        let packages = root()
            .canonicalize()
            .expect("the repository exists")
            .join(".deps/slurm");
        assert!(
            packages.join("stamp").is_file(),
            "Slurm is missing: run cluster/setup/slurm.sh, as `make test-all` does"
        );
        let folder = tempfile::Builder::new()
            .prefix("slurm-")
            .tempdir()
            .expect("a folder");
        let mut slurm = Slurm {
            folder,
            packages,
            controller: None,
            nodes: BTreeMap::new(),
        };
        slurm.configure();
        slurm.start_controller();
        NODES.into_iter().for_each(|node| slurm.start_node(node));
        let is_idle = |node: &str| {
            let options = [
                "--all",
                "--noheader",
                "--states=idle",
                "--format=%N",
                "--nodes",
                node,
            ];
            slurm.ask("sinfo", &options).trim() == node
        };
        assert!(
            within(START_LIMIT, || NODES.into_iter().all(is_idle)),
            "no idle nodes:\n{}",
            slurm.logs()
        );
        slurm
    }

    /// Environment variables that make programs use this cluster.
    pub fn env(&self) -> Vec<(String, String)> {
        let libraries = self.packages.join("usr/lib/x86_64-linux-gnu");
        let plugins = libraries.join("slurm-wlm");
        let path = std::env::var("PATH").unwrap_or_default();
        let pair = |name: &str, value: String| (name.to_string(), value);
        vec![
            pair(
                "SLURM_CONF",
                self.folder.path().join("slurm.conf").display().to_string(),
            ),
            pair(
                "LD_LIBRARY_PATH",
                format!("{}:{}", plugins.display(), libraries.display()),
            ),
            pair(
                "PATH",
                format!("{}:{path}", self.packages.join("usr/bin").display()),
            ),
        ]
    }

    /// Like [`Slurm::env`], for programs that use the PBS commands.
    ///
    /// # Panics
    /// If Slurm's Perl modules are missing.
    pub fn env_of_pbs(&self) -> Vec<(String, String)> {
        let modules = self.packages.join("usr/lib/x86_64-linux-gnu/perl5");
        // One folder, named after the Perl version.
        let mut versions = std::fs::read_dir(modules).expect("Slurm's Perl modules");
        let version = versions.next().expect("a version").expect("its name").path();
        let mut env = self.env();
        env.push(("PERL5LIB".into(), version.display().to_string()));
        env
    }

    /// Whether [`Slurm::as_user`] is someone other than the administrator.
    pub fn has_ordinary_user(&self) -> bool {
        getuid().is_root()
    }

    /// A command that runs a program as a user of this cluster.
    pub fn as_user(&self, program: impl AsRef<OsStr>) -> Command {
        self.with_privileges(&[KEEP_FILES, NOBODY].concat(), program.as_ref())
    }

    fn with_privileges(&self, options: &[&str], program: &OsStr) -> Command {
        let mut command = Command::new(program);
        if self.has_ordinary_user() {
            command = Command::new("setpriv");
            command.args(options).arg(program);
        }
        command.envs(self.env());
        command
    }

    /// Runs one of Slurm's programs as the administrator and returns its output.
    pub fn ask(&self, program: &str, arguments: &[&str]) -> String {
        let mut command = Command::new(self.packages.join("usr/bin").join(program));
        programs::run(command.args(arguments).envs(self.env())).stdout
    }

    /// Names of the jobs in these states, for example `RUNNING`.
    pub fn jobs(&self, states: &str) -> Vec<String> {
        let states = format!("--states={states}");
        let listed = self.ask("squeue", &["--all", "--noheader", "--format=%j", &states]);
        listed.lines().map(|line| line.trim().to_string()).collect()
    }

    fn configure(&self) {
        let run = self.folder.path();
        for folder in ["state"].into_iter().chain(NODES) {
            std::fs::create_dir(run.join(folder)).expect("an empty folder");
        }
        let (address, binding) = binding();
        // Kept open until all ports are chosen, so that the ports differ.
        let listeners: Vec<TcpListener> = (0..=NODES.len())
            .map(|_| TcpListener::bind((address, 0)).expect("a free port"))
            .collect();
        let port = |at: usize| listeners[at].local_addr().expect("it is bound").port();
        let user = programs::run(Command::new("id").arg("-un")).stdout;
        let (user, run) = (user.trim(), run.display());
        let plugins = self.packages.join("usr/lib/x86_64-linux-gnu/slurm-wlm");
        let plugins = plugins.display();
        let nodes: Vec<String> = (1..)
            .zip(NODES)
            .map(|(at, node)| {
                format!("NodeName={node} NodeHostname=localhost NodeAddr={address} Port={} CPUs=2 RealMemory=1000", port(at))
            })
            .collect();
        let text = format!(
            "ClusterName=test\nSlurmctldHost=localhost({address})\nSlurmctldPort={}\nSlurmUser={user}\nSlurmdUser={user}\n\
             {binding}\n\
             AuthType=auth/none\nCredType=cred/none\nPluginDir={plugins}\nStateSaveLocation={run}/state\n\
             SlurmdSpoolDir={run}/%n\nSlurmctldPidFile={run}/slurmctld.pid\nSlurmdPidFile={run}/%n.pid\n\
             SlurmctldLogFile={run}/slurmctld.log\nSlurmdLogFile={run}/%n.log\nMailProg=/bin/true\n\
             ProctrackType=proctrack/linuxproc\nTaskPlugin=task/none\nJobAcctGatherType=jobacct_gather/none\n\
             SelectType=select/cons_tres\nSelectTypeParameters=CR_Core\n\
             SchedulerParameters=batch_sched_delay=0,sched_interval=2,sched_min_interval=0,bf_interval=2\n\
             SlurmdParameters=config_overrides\nReturnToService=2\nKillWait=10\nMessageTimeout=4\n\
             PreemptType=preempt/partition_prio\n\
             PreemptMode=CANCEL\n{}\n\
             PartitionName=main Nodes=n1,n2 Default=YES MaxTime=60 PriorityTier=10 PreemptMode=OFF\n\
             PartitionName=spot Nodes=n1,n2 Hidden=YES MaxTime=60 PriorityTier=1 GraceTime=20\n\
             PartitionName=service Nodes=service MaxTime=60 PreemptMode=OFF\n",
            port(0),
            nodes.join("\n"),
        );
        std::fs::write(self.folder.path().join("slurm.conf"), text).expect("the configuration is written");
    }

    /// Starts or restarts a node's daemon.
    pub fn start_node(&mut self, node: &str) {
        let step = self.packages.join("usr/sbin/slurmstepd").display().to_string();
        let daemon = self.daemon("slurmd", &["-D", "-N", node, "-d", &step]);
        self.nodes.insert(node.into(), daemon);
    }

    /// Makes a node fail. The processes of its jobs keep running.
    pub fn fail_node(&mut self, node: &str) {
        self.nodes.get_mut(node).into_iter().for_each(end);
        let node = format!("nodename={node}");
        self.ask("scontrol", &["update", &node, "state=down", "reason=test"]);
    }

    /// Starts or restarts the controller.
    pub fn start_controller(&mut self) {
        self.controller = Some(self.daemon("slurmctld", &["-D"]));
    }

    /// Stops the controller, which saves its state. Jobs keep running without it.
    ///
    /// # Panics
    /// If it is not running.
    pub fn stop_controller(&mut self) {
        let controller = self.controller.as_mut().expect("the controller is running");
        let pid = i32::try_from(controller.id()).expect("process ids are small");
        signal(&[pid], Signal::TERM);
        controller.wait().expect("the controller exits");
    }

    fn daemon(&self, name: &str, arguments: &[&str]) -> Child {
        self.with_privileges(&KEEP_FILES, self.packages.join("usr/sbin").join(name).as_os_str())
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("the daemon starts")
    }

    fn logs(&self) -> String {
        let names = ["slurmctld"].into_iter().chain(NODES);
        let logs = names.map(|name| std::fs::read_to_string(self.folder.path().join(format!("{name}.log"))));
        logs.map(|log| log.unwrap_or_default())
            .collect::<Vec<_>>()
            .join("\n")
    }
}

impl Drop for Slurm {
    fn drop(&mut self) {
        // Jobs are no longer children of the daemons, so they must be cancelled first.
        for partition in PARTITIONS {
            self.ask("scancel", &["--partition", partition]);
        }
        within(Duration::from_secs(20), || {
            self.jobs("PENDING,RUNNING,SUSPENDED,COMPLETING").is_empty()
        });
        self.nodes.values_mut().chain(&mut self.controller).for_each(end);
    }
}

/// The address of the daemons, and the setting that makes them listen there. Slurm listens either on all addresses or on
/// that of the host name, so it can be kept to loopback only where that is such an address.
fn binding() -> (IpAddr, &'static str) {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let addresses = (host.trim(), 0).to_socket_addrs().into_iter().flatten();
    let first = addresses.map(|address| address.ip()).find(IpAddr::is_ipv4);
    match first.filter(IpAddr::is_loopback) {
        Some(address) => (address, "CommunicationParameters=NoCtldInAddrAny,NoInAddrAny"),
        None => (Ipv4Addr::LOCALHOST.into(), ""),
    }
}

fn end(daemon: &mut Child) {
    let _ = daemon.kill();
    let _ = daemon.wait();
}
