//! The node of the test's cluster. It does what a kubelet does, but runs containers as processes on this machine.
//!
//! Containers have neither a file system nor host names of their own here, so the node gives each pod a loopback
//! address, and replaces mount paths, host names and 0.0.0.0 in commands and variables with what they stand for.

use super::{Access, OUTAGE};
use crate::processes::{self, MARK_VARIABLE};
use crate::programs::{self, Running};
use crate::sandbox::Sandbox;
use crate::scaling::LOG_FILTER;
use rustix::process::Signal;
use serde_json::{Deserializer, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::io::BufReader;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

const NAME: &str = "node";
const POLL: Duration = Duration::from_millis(50);
/// The numbers that pods with a host name can have.
const NUMBERS: std::ops::RangeInclusive<u8> = 1..=9;

#[derive(Debug)]
pub(super) struct Node {
    /// Second and third bytes of its pods' addresses, so that several tests can run at the same time.
    network: u16,
    stops: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
    watch: Child,
    printed: Arc<Mutex<BTreeMap<String, String>>>,
}

struct Kubelet {
    access: Access,
    network: u16,
    variables: Vec<(String, String)>,
    pods: BTreeMap<String, Pod>,
    /// The uids of deleted pods. Their last events may arrive when a new pod already has their name.
    deleted: BTreeSet<String>,
    printed: Arc<Mutex<BTreeMap<String, String>>>,
}

struct Pod {
    object: Value,
    running: Running,
    is_leaving: bool,
}

impl Node {
    pub(super) fn start(access: &Access, sandbox: &Sandbox, cpus: u32) -> Node {
        access.create(&json!({ "apiVersion": "v1", "kind": "Node", "metadata": { "name": NAME } }));
        let capacity = json!({ "cpu": cpus.to_string(), "memory": "64Gi", "pods": "99" });
        let ready = json!([{ "type": "Ready", "status": "True" }]);
        let status =
            json!({ "status": { "capacity": capacity, "allocatable": capacity, "conditions": ready } });
        let patch = ["patch", "node", NAME, "--subresource=status", "--patch"];
        access
            .kubectl(&[&patch[..], &[&status.to_string()]].concat())
            .ok();
        let selector = format!("--field-selector=spec.nodeName={NAME}");
        let mut watch = access.command(
            "kubectl",
            &["get", "pods", "--all-namespaces", "--watch", "--output=json"],
        );
        let mut watch = watch
            .arg(selector)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .expect("kubectl starts");
        let output = watch.stdout.take().expect("it is piped");
        let (sender, events) = channel();
        std::thread::spawn(move || {
            let pods = Deserializer::from_reader(BufReader::new(output)).into_iter::<Value>();
            pods.map_while(Result::ok)
                .take_while(|pod| sender.send(pod.clone()).is_ok())
                .for_each(drop);
        });
        let network = std::process::id() as u16;
        let mut variables = vec![(MARK_VARIABLE.to_string(), sandbox.mark().to_string())];
        variables.push(("IMGCALC_MEASURE_SECONDS".into(), "0".into()));
        variables.push(("RUST_LOG".into(), LOG_FILTER.into()));
        let path = std::env::var("PATH").unwrap_or_default();
        let programs = programs::program("imgcalc");
        let programs = programs.parent().expect("it is in a folder").display();
        let tools = access.programs.display();
        let own = sandbox.path("bin").display().to_string();
        variables.push(("PATH".into(), format!("{own}:{programs}:{tools}:{path}")));
        // The image's user has no home folder. As root, kubectl creates this one for its cache.
        variables.push(("HOME".into(), sandbox.path("no-home").display().to_string()));
        variables.push(("HF_HUB_OFFLINE".into(), "1".into()));
        let (stops, printed) = (Arc::new(AtomicBool::new(false)), Arc::default());
        let mut kubelet = Kubelet {
            access: access.clone(),
            network,
            variables,
            pods: BTreeMap::new(),
            deleted: BTreeSet::new(),
            printed: Arc::clone(&printed),
        };
        let stop = Arc::clone(&stops);
        let thread = std::thread::spawn(move || {
            while !stop.load(Ordering::Relaxed) {
                kubelet.step(&events);
            }
        });
        Node {
            network,
            stops,
            thread: Some(thread),
            watch,
            printed,
        }
    }

    /// Replaces pod host names with their addresses.
    pub(super) fn resolved(&self, text: &str) -> String {
        resolved(text, self.network)
    }

    /// The output of each pod, by its name.
    pub(super) fn logs(&self) -> BTreeMap<String, String> {
        self.printed.lock().expect("the node has not panicked").clone()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.stops.store(true, Ordering::Relaxed);
        // The containers' processes are killed when the thread exits.
        let _ = self.thread.take().map(JoinHandle::join);
        let _ = self.watch.kill();
        let _ = self.watch.wait();
    }
}

/// Address of the pod with this number; pods without a number use 0.
fn address(network: u16, number: u8) -> String {
    let [high, low] = network.to_be_bytes();
    format!("127.{high}.{low}.{}", 10 + number)
}

/// Replaces names such as `imgcalc-2.imgcalc`.
fn resolved(text: &str, network: u16) -> String {
    NUMBERS.fold(text.to_string(), |text, number| {
        let name = format!("imgcalc-{number}.imgcalc");
        text.replace(&name, &address(network, number))
    })
}

impl Kubelet {
    fn step(&mut self, events: &Receiver<Value>) {
        if let Ok(pod) = events.recv_timeout(POLL) {
            self.see(pod);
        }
        let mut ended = Vec::new();
        for (name, pod) in &mut self.pods {
            // Checked first, so that the last lines of its output are not missed.
            if pod.running.is_over() {
                ended.push(name.clone());
            }
            let mut printed = self.printed.lock().expect("no panic under the lock");
            printed.insert(
                name.clone(),
                [pod.running.stderr(), pod.running.stdout()].concat(),
            );
        }
        for name in ended {
            let Some(pod) = self.pods.remove(&name) else {
                continue;
            };
            let code = pod.running.finish(Duration::from_secs(1)).code.unwrap_or(137);
            let phase = if code == 0 { "Succeeded" } else { "Failed" };
            let end = json!({ "terminated": { "exitCode": code, "reason": phase } });
            self.report(&pod.object, phase, false, &end);
            if pod.is_leaving {
                self.delete(&pod.object);
            }
        }
    }

    fn see(&mut self, object: Value) {
        if self.deleted.contains(&text(&object["metadata"]["uid"])) {
            return;
        }
        let name = text(&object["metadata"]["name"]);
        let is_leaving = !object["metadata"]["deletionTimestamp"].is_null();
        match self.pods.get_mut(&name) {
            Some(pod) if is_leaving && !pod.is_leaving => {
                pod.is_leaving = true;
                processes::signal(&[pod.running.pid()], Signal::TERM);
            }
            Some(_) => {}
            None if is_leaving => self.delete(&object),
            None if object["status"]["phase"] == "Pending" => self.start(name, object),
            None => {}
        }
    }

    fn delete(&mut self, pod: &Value) {
        self.deleted.insert(text(&pod["metadata"]["uid"]));
        let name = text(&pod["metadata"]["name"]);
        let delete = [
            "delete",
            "pod",
            &name,
            "--force",
            "--grace-period=0",
            "--wait=false",
        ];
        self.access
            .kubectl(&[&delete[..], &["--ignore-not-found"]].concat());
    }

    fn report(&self, pod: &Value, phase: &str, ready: bool, state: &Value) {
        let container = &pod["spec"]["containers"][0];
        let status = json!({ "status": {
            "phase": phase,
            "podIP": self.address_of(pod),
            "conditions": [{ "type": "Ready", "status": if ready { "True" } else { "False" } }],
            "containerStatuses": [{
                "name": container["name"], "image": container["image"], "imageID": "", "ready": ready, "restartCount": 0,
                "state": state,
            }],
        } });
        let (name, status) = (text(&pod["metadata"]["name"]), status.to_string());
        self.access
            .kubectl(&["patch", "pod", &name, "--subresource=status", "--patch", &status]);
    }

    fn address_of(&self, pod: &Value) -> String {
        let number = &pod["metadata"]["labels"]["apps.kubernetes.io/pod-index"];
        address(self.network, text(number).parse().unwrap_or(0))
    }

    fn start(&mut self, name: String, object: Value) {
        let container = &object["spec"]["containers"][0];
        let address = self.address_of(&object);
        let mut places = self.volumes(&name, &object["spec"]);
        places.push(("0.0.0.0".into(), address));
        let translated = |text: String| {
            let text = places
                .iter()
                .fold(text, |text, (path, place)| text.replace(path, place));
            resolved(&text, self.network)
        };
        let mut variables: Vec<(String, String)> = self.variables.clone();
        let account = text(&object["spec"]["serviceAccountName"]);
        if !account.is_empty() {
            let token = self.access.kubectl(&["create", "token", &account]).ok().stdout;
            let server = &self.access.server;
            let path = self.access.configuration(&account, server, token.trim());
            let paths = format!("{}:{}", self.access.folder.join(OUTAGE).display(), path.display());
            variables.push(("KUBECONFIG".into(), paths));
        }
        for variable in list(&container["env"]) {
            let value = match text(&variable["valueFrom"]["fieldRef"]["fieldPath"]).as_str() {
                "" => text(&variable["value"]),
                "spec.nodeName" => text(&object["spec"]["nodeName"]),
                "metadata.labels['apps.kubernetes.io/pod-index']" => {
                    text(&object["metadata"]["labels"]["apps.kubernetes.io/pod-index"])
                }
                other => panic!("the node does not know the field {other}"),
            };
            variables.push((text(&variable["name"]), translated(value)));
        }
        let expanded = |text: String| {
            let replace =
                |text: String, (name, value): &(String, String)| text.replace(&format!("$({name})"), value);
            // `$$` stands for a `$` that does not start a reference.
            let parts = text
                .split("$$")
                .map(|part| variables.iter().fold(part.to_string(), replace));
            parts.collect::<Vec<_>>().join("$")
        };
        let words = list(&container["command"]).iter().chain(list(&container["args"]));
        let words: Vec<String> = words.map(|word| translated(expanded(text(word)))).collect();
        // The shell searches the container's PATH.
        let mut command = Command::new("sh");
        command.args(["-c", "exec \"$0\" \"$@\""]).args(&words);
        command.env_remove("USER").env_remove("LOGNAME");
        command.envs(variables).current_dir(&self.access.folder);
        let running = programs::start(&mut command);
        let begin = json!({ "running": { "startedAt": object["metadata"]["creationTimestamp"] } });
        self.report(&object, "Running", true, &begin);
        let pod = Pod {
            object,
            running,
            is_leaving: false,
        };
        self.pods.insert(name, pod);
    }

    /// Makes a folder for each volume. Returns the mount paths with their folders.
    fn volumes(&self, pod: &str, spec: &Value) -> Vec<(String, String)> {
        let mounts = list(&spec["containers"][0]["volumeMounts"]);
        let mount = |mount: &Value| {
            let name = text(&mount["name"]);
            let folder = self.access.folder.join(pod).join(&name);
            // An earlier pod of this name has left nothing behind.
            let _ = std::fs::remove_dir_all(&folder);
            std::fs::create_dir_all(&folder).expect("a folder for the volume");
            let volumes = list(&spec["volumes"]);
            let volume = volumes.iter().find(|volume| volume["name"] == *name);
            let volume = volume.expect("the API server has checked it");
            let secret = text(&volume["secret"]["secretName"]);
            let map = text(&volume["configMap"]["name"]);
            let get = if map.is_empty() {
                ["get", "secret", &secret]
            } else {
                ["get", "configmap", &map]
            };
            if !get[2].is_empty() {
                let value = if map.is_empty() {
                    "($value | base64decode)"
                } else {
                    "$value"
                };
                let template = format!(
                    "{{{{range $key, $value := .data}}}}{{{{$key}}}}\u{1}{{{{{value}}}}}\u{1}{{{{end}}}}"
                );
                let template = format!("--output=go-template={template}");
                // Only an optional volume may stay empty.
                let sources = [&volume["secret"], &volume["configMap"]];
                let optional = sources.iter().any(|source| source["optional"] == true);
                let ignore = format!("--ignore-not-found={optional}");
                let data = self
                    .access
                    .kubectl(&[&get[..], &[&template, &ignore]].concat())
                    .ok()
                    .stdout;
                let parts: Vec<&str> = data.split('\u{1}').collect();
                for [name, content] in parts.as_chunks().0 {
                    let path = folder.join(name);
                    std::fs::write(&path, content).expect("a file of the volume");
                    let mode = std::os::unix::fs::PermissionsExt::from_mode(0o400);
                    std::fs::set_permissions(&path, mode).expect("its mode");
                }
            }
            (text(&mount["mountPath"]), folder.display().to_string())
        };
        mounts.iter().map(mount).collect()
    }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_string()
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}
