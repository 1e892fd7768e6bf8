//! A real Kubernetes cluster on this machine: its control plane, and one node that runs containers as processes. It needs
//! no root privileges and shuts down when its [`Kubernetes`] is dropped.

mod node;

use crate::processes::within;
use crate::programs::{self, ProgramOutput, Running};
use crate::root;
use crate::sandbox::Sandbox;
use node::Node;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

/// Time limit for the control plane to respond.
const START_LIMIT: Duration = Duration::from_secs(120);
/// Controllers that the chart and the built-in roles need; all others would only slow things down.
const CONTROLLERS: &str =
    "--controllers=job,statefulset,deployment,replicaset,clusterrole-aggregation,garbagecollector";
/// Built-in roles. Each has a user of its own name, who has only that role, in the namespace `default`.
const ROLES: [&str; 2] = ["admin", "edit"];
/// While a configuration of this name exists, it overrides that of every container.
const OUTAGE: &str = "outage";

#[derive(Debug)]
pub struct Kubernetes {
    /// Dropped first, so that its pods exit while the control plane is still responding.
    node: Option<Node>,
    access: Access,
    daemons: Vec<Running>,
}

/// Where the programs are, and how they reach the cluster.
#[derive(Clone, Debug)]
struct Access {
    programs: PathBuf,
    folder: PathBuf,
    /// Address of the API server.
    server: String,
}

impl Access {
    /// Writes a configuration for `kubectl` with this address and token.
    fn configuration(&self, name: &str, server: &str, token: &str) -> PathBuf {
        let path = self.folder.join(name);
        let authority = self.folder.join("certs/apiserver.crt");
        let server = format!("https://{server}");
        let text = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "test",
            "clusters": [{ "name": "test", "cluster": { "server": server, "certificate-authority": authority } }],
            "users": [{ "name": "test", "user": { "token": token } }],
            "contexts": [{ "name": "test", "context": { "cluster": "test", "user": "test" } }],
        });
        std::fs::write(&path, text.to_string()).expect("the configuration is written");
        path
    }

    /// One of the programs, as the administrator of the cluster.
    fn command(&self, program: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new(self.programs.join(program));
        command
            .args(arguments)
            .env("KUBECONFIG", self.folder.join("admin"))
            .env("HELM_CACHE_HOME", self.folder.join("helm"))
            .env("NO_PROXY", "127.0.0.1");
        command
    }

    fn kubectl(&self, arguments: &[&str]) -> ProgramOutput {
        programs::run(&mut self.command("kubectl", arguments))
    }

    /// Creates an object.
    fn create(&self, object: &Value) {
        let path = self.folder.join("object.json");
        std::fs::write(&path, object.to_string()).expect("the object is written");
        let path = path.to_str().expect("a UTF-8 path");
        self.kubectl(&["create", "--filename", path]).ok();
    }
}

impl Kubernetes {
    /// Starts a cluster whose node has this many CPUs.
    ///
    /// # Panics
    /// If it does not start.
    pub fn start(sandbox: &Sandbox, cpus: u32) -> Kubernetes {
        let deps = root()
            .canonicalize()
            .expect("the repository exists")
            .join(".deps");
        assert!(
            deps.join("kubernetes/stamp").is_file(),
            "Kubernetes is missing: run `make setup-test-all`"
        );
        let folder = sandbox.path("kubernetes");
        std::fs::create_dir(&folder).expect("an empty folder");
        // Kept open until all ports are chosen, so that the ports differ.
        let listeners = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").expect("a free port"));
        let [client, peer, server] =
            listeners.map(|listener| listener.local_addr().expect("it is bound").port());
        // Any private key can sign the tokens of service accounts.
        sandbox.imgcalc(&["certs", "new", "kubernetes/keys"]).ok();
        let key = |name: &str| folder.join("keys/ca").join(name).display().to_string();
        let (key, certificate) = (key("key.pem"), key("ca.pem"));
        let token = "of-the-administrator";
        std::fs::write(
            folder.join("tokens"),
            format!("{token},root,root,system:masters\n")
                + ROLES
                    .map(|role| format!("of-{role},{role},{role}\n"))
                    .concat()
                    .as_str(),
        )
        .expect("the tokens are written");
        let access = Access {
            programs: deps.join("kubernetes"),
            server: format!("127.0.0.1:{server}"),
            folder,
        };
        access.configuration("admin", &access.server, token);
        let mut cluster = Kubernetes {
            node: None,
            access,
            daemons: Vec::new(),
        };
        let store = format!("http://127.0.0.1:{client}");
        let path = |name: &str| cluster.access.folder.join(name).display().to_string();
        let etcd = [
            format!("--data-dir={}", path("etcd")),
            format!("--listen-client-urls={store}"),
            format!("--advertise-client-urls={store}"),
            format!("--listen-peer-urls=http://127.0.0.1:{peer}"),
        ];
        let apiserver = [
            format!("--etcd-servers={store}"),
            format!("--secure-port={server}"),
            "--bind-address=127.0.0.1".into(),
            format!("--cert-dir={}", path("certs")),
            format!("--service-account-key-file={certificate}"),
            format!("--service-account-signing-key-file={key}"),
            "--service-account-issuer=https://test".into(),
            format!("--token-auth-file={}", path("tokens")),
            "--authorization-mode=RBAC".into(),
            "--service-cluster-ip-range=10.0.0.0/24".into(),
            // The node itself gives containers their tokens, and no controller would remove the taint of a new node.
            "--disable-admission-plugins=ServiceAccount,TaintNodesByCondition".into(),
        ];
        let common = [
            format!("--kubeconfig={}", path("admin")),
            "--leader-elect=false".into(),
            "--secure-port=0".into(),
        ];
        cluster.daemon(&deps.join("etcd/etcd"), &etcd);
        cluster.daemon(&deps.join("kubernetes/kube-apiserver"), &apiserver);
        let ready = || cluster.access.kubectl(&["get", "--raw", "/readyz"]).code == Some(0);
        let is_ready = within(START_LIMIT, ready);
        assert!(is_ready, "no control plane:\n{}", cluster.logs());
        let mut controllers = common.to_vec();
        controllers.push(CONTROLLERS.into());
        cluster.daemon(&deps.join("kubernetes/kube-controller-manager"), &controllers);
        cluster.daemon(&deps.join("kubernetes/kube-scheduler"), &common);
        for role in ROLES {
            let (clusterrole, user) = (format!("--clusterrole={role}"), format!("--user={role}"));
            cluster
                .kubectl(&["create", "rolebinding", role, &clusterrole, &user])
                .ok();
            let may = || {
                cluster
                    .kubectl(&["auth", "can-i", "create", "jobs", "--as", role])
                    .code
                    == Some(0)
            };
            assert!(within(START_LIMIT, may), "the role is empty:\n{}", cluster.logs());
        }
        cluster.node = Some(Node::start(&cluster.access, sandbox, cpus));
        cluster
    }

    /// Makes containers connect to a closed port instead of the API server. The node and the administrator can still reach it.
    pub fn cut_off_api_server(&self) {
        self.access.configuration(OUTAGE, "127.0.0.1:1", "");
    }

    pub fn reconnect_api_server(&self) {
        std::fs::remove_file(self.access.folder.join(OUTAGE)).expect("it was cut off");
    }

    /// Runs `kubectl` as the administrator.
    pub fn kubectl(&self, arguments: &[&str]) -> ProgramOutput {
        self.access.kubectl(arguments)
    }

    /// Creates an object.
    pub fn create(&self, object: &Value) {
        self.access.create(object);
    }

    /// Runs `helm` with the role `admin`.
    pub fn helm(&self, arguments: &[&str]) -> ProgramOutput {
        programs::run(self.access.command("helm", arguments).envs(self.env("admin")))
    }

    /// Variables that give a program `kubectl`, and one of the [`ROLES`].
    pub fn env(&self, role: &str) -> [(&'static str, String); 2] {
        let configuration = self.access.configuration(
            &format!("role-{role}"),
            &self.access.server,
            &format!("of-{role}"),
        );
        let path = std::env::var("PATH").unwrap_or_default();
        [
            ("KUBECONFIG", configuration.display().to_string()),
            ("PATH", format!("{}:{path}", self.access.programs.display())),
        ]
    }

    /// Names of the Jobs that have not finished.
    pub fn jobs(&self) -> Vec<String> {
        let listed = self.kubectl(&["get", "jobs", "--output=json"]).json();
        let jobs = listed["items"].as_array().expect("a list");
        let running = jobs
            .iter()
            .filter(|job| job["status"]["active"].as_u64() > Some(0));
        running
            .map(|job| job["metadata"]["name"].as_str().expect("a name").to_string())
            .collect()
    }

    /// Replaces pod host names with their addresses.
    pub fn resolved(&self, text: &str) -> String {
        self.node.as_ref().expect("it is running").resolved(text)
    }

    /// The output of each pod so far, by its name.
    pub fn pod_logs(&self) -> BTreeMap<String, String> {
        self.node.as_ref().map(Node::logs).unwrap_or_default()
    }

    /// What the control plane and the containers have written.
    pub fn logs(&self) -> String {
        let daemons = self.daemons.iter().map(|daemon| {
            let text = daemon.stderr();
            let lines: Vec<&str> = text.lines().collect();
            lines[lines.len().saturating_sub(5)..].join("\n")
        });
        let daemons: Vec<String> = daemons.collect();
        let pods = self.pod_logs().into_iter();
        let pods: String = pods.map(|(name, text)| format!("--- {name}\n{text}\n")).collect();
        format!("{}\n{pods}", daemons.join("\n"))
    }

    fn daemon(&mut self, program: &Path, arguments: &[String]) {
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::null());
        self.daemons.push(programs::start(&mut command));
    }
}
