//! A real Slurm cluster on this machine, with virtual nodes. It does not need root, and shuts down when its [`Slurm`]
//! is dropped.

use crate::processes::{signal, within};
use crate::{programs, root};
use rustix::process::Signal;
use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// Time limit for all nodes to register.
const START_LIMIT: Duration = Duration::from_secs(60);
/// Nodes with two CPUs each.
const NODES: [&str; 2] = ["n1", "n2"];

/// A cluster with two partitions: `main`, and `spot`, whose jobs are preempted by those in `main`.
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
        let idle = || {
            slurm.ask(
                "sinfo",
                &["--noheader", "--partition=main", "--states=idle", "--format=%D"],
            )
        };
        let all = NODES.len().to_string();
        assert!(
            within(START_LIMIT, || idle().trim() == all),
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

    /// Runs one of Slurm's programs and returns its output.
    pub fn ask(&self, program: &str, arguments: &[&str]) -> String {
        let mut command = Command::new(self.packages.join("usr/bin").join(program));
        programs::run(command.args(arguments).envs(self.env())).stdout
    }

    /// Names of the jobs in these states, for example `RUNNING`.
    pub fn jobs(&self, states: &str) -> Vec<String> {
        let states = format!("--states={states}");
        let listed = self.ask("squeue", &["--noheader", "--format=%j", &states]);
        listed.lines().map(|line| line.trim().to_string()).collect()
    }

    fn configure(&self) {
        let run = self.folder.path();
        for folder in ["state"].into_iter().chain(NODES) {
            std::fs::create_dir(run.join(folder)).expect("an empty folder");
        }
        // Kept open until all ports are chosen, so that the ports differ.
        let listeners: Vec<TcpListener> = (0..=NODES.len())
            .map(|_| TcpListener::bind("127.0.0.1:0").expect("a free port"))
            .collect();
        let port = |at: usize| listeners[at].local_addr().expect("it is bound").port();
        let user = programs::run(Command::new("id").arg("-un")).stdout;
        let (user, run) = (user.trim(), run.display());
        let plugins = self.packages.join("usr/lib/x86_64-linux-gnu/slurm-wlm");
        let plugins = plugins.display();
        let nodes: Vec<String> = (1..)
            .zip(NODES)
            .map(|(at, node)| {
                format!("NodeName={node} NodeHostname=localhost NodeAddr=127.0.0.1 Port={} CPUs=2 RealMemory=1000", port(at))
            })
            .collect();
        let text = format!(
            "ClusterName=test\nSlurmctldHost=localhost(127.0.0.1)\nSlurmctldPort={}\nSlurmUser={user}\nSlurmdUser={user}\n\
             AuthType=auth/none\nCredType=cred/none\nPluginDir={plugins}\nStateSaveLocation={run}/state\n\
             SlurmdSpoolDir={run}/%n\nSlurmctldPidFile={run}/slurmctld.pid\nSlurmdPidFile={run}/%n.pid\n\
             SlurmctldLogFile={run}/slurmctld.log\nSlurmdLogFile={run}/%n.log\nMailProg=/bin/true\n\
             ProctrackType=proctrack/linuxproc\nTaskPlugin=task/none\nJobAcctGatherType=jobacct_gather/none\n\
             SelectType=select/cons_tres\nSelectTypeParameters=CR_Core\n\
             SchedulerParameters=batch_sched_delay=0,sched_interval=2,sched_min_interval=0,bf_interval=2\n\
             SlurmdParameters=config_overrides\nReturnToService=2\nKillWait=10\nMessageTimeout=4\n\
             PreemptType=preempt/partition_prio\n\
             PreemptMode=CANCEL\n{}\n\
             PartitionName=main Nodes=ALL Default=YES MaxTime=60 PriorityTier=10 PreemptMode=OFF\n\
             PartitionName=spot Nodes=ALL MaxTime=60 PriorityTier=1 GraceTime=20\n",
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
        Command::new(self.packages.join("usr/sbin").join(name))
            .args(arguments)
            .envs(self.env())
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
        self.ask("scancel", &["--me"]);
        within(Duration::from_secs(20), || {
            self.jobs("PENDING,RUNNING,COMPLETING").is_empty()
        });
        self.nodes.values_mut().chain(&mut self.controller).for_each(end);
    }
}

fn end(daemon: &mut Child) {
    let _ = daemon.kill();
    let _ = daemon.wait();
}
