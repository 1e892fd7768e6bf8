//! Workers as Kubernetes Jobs, through `kubectl`, which knows how to log in to every cluster.
//!
//! A [`PodSpec`] gives a `PodTemplate`, and the worker's arguments are added to its first container. A Job is named after its worker, so no state has to be stored.

mod pod;
mod secret;

pub use pod::PodSpec;

use crate::command::run;
use crate::provider::KEPT;
use crate::{ClusterError, Listed, Provider, Worker, WorkerState};
use serde_json::{Value, json};
use std::process::Command;

/// Label on all Jobs started by this module.
const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
/// Environment variable holding the node name. Pods on the same node would skew each other's measurements, so the
/// coordinators must know which pods share a node.
const NODE: &str = "IMGCALC_NODE";

/// Runs workers as pods. They keep running when this is dropped.
#[derive(Debug)]
pub(crate) struct Kubernetes {
    pod: PodSpec,
}

impl Kubernetes {
    pub(crate) fn new(pod: PodSpec) -> Kubernetes {
        Kubernetes { pod }
    }

    fn kubectl(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("kubectl");
        // Do not add options such as `--request-timeout`: they make kubectl ignore the service account of its pod.
        command.args(arguments);
        command.args(
            self.pod
                .namespace
                .iter()
                .map(|name| format!("--namespace={name}")),
        );
        command
    }

    /// The Job for a worker. The template is read each time, so that changes apply to the next worker.
    fn job(&self, worker: &Worker) -> Result<Value, ClusterError> {
        let ask = |arguments: &[&str]| read(&run(self.kubectl(arguments).arg("--output=json"), "")?);
        let template = match (&self.pod.template, &self.pod.file) {
            (Some(name), _) => ask(&["get", "podtemplate", name])?,
            // This only turns YAML into JSON, and needs no rights.
            (None, Some(file)) => ask(&[
                "create",
                "--dry-run=client",
                "--validate=false",
                &format!("--filename={}", file.display()),
            ])?,
            (None, None) => self.pod.usual(),
        };
        job(worker, template)
    }
}

impl Provider for Kubernetes {
    fn start(&mut self, worker: &Worker) -> Result<(), ClusterError> {
        let job = self.job(worker)?.to_string();
        match &worker.credentials {
            Some(folder) => self.create_with_secret(&job, &worker.name, folder),
            None => run(&mut self.kubectl(&["create", "--filename=-"]), &job).map(drop),
        }
    }

    fn list(&mut self) -> Result<Vec<Listed>, ClusterError> {
        let label = format!("--selector={MANAGED_BY}=imgcalc");
        let listed = run(
            &mut self.kubectl(&["get", "jobs,pods", &label, "--output=json"]),
            "",
        )?;
        let listed = read(&listed)?;
        let items = listed["items"].as_array().map(Vec::as_slice).unwrap_or_default();
        let of_kind = |kind: &'static str| items.iter().filter(move |item| item["kind"] == kind);
        let pods: Vec<&Value> = of_kind("Pod").collect();
        let mut jobs: Vec<&Value> = of_kind("Job").collect();
        jobs.sort_by_key(|job| job["metadata"]["creationTimestamp"].as_str());
        Ok(jobs.into_iter().map(|job| listed_job(job, &pods)).collect())
    }

    fn stop(&mut self, name: &str) -> Result<(), ClusterError> {
        let delete = ["delete", "job", name, "--ignore-not-found", "--wait=false"];
        run(&mut self.kubectl(&delete), "").map(drop)
    }

    fn withdraw(&mut self, name: &str) -> Result<(), ClusterError> {
        // If its pod has just started, the worker hands its task back.
        self.stop(name)
    }

    fn forget(&mut self, name: &str) -> Result<(), ClusterError> {
        self.stop(name)
    }

    fn preview(&self, worker: &Worker) -> Result<String, ClusterError> {
        let job = self.job(worker)?.to_string();
        let create = ["create", "--dry-run=server", "--output=yaml", "--filename=-"];
        if worker.credentials.is_some() {
            run(
                &mut self.kubectl(&create),
                &secret::empty(&worker.name).to_string(),
            )?;
        }
        run(&mut self.kubectl(&create), &job)
    }
}

fn read(text: &str) -> Result<Value, ClusterError> {
    serde_json::from_str(text).map_err(|error| ClusterError::Command {
        command: "kubectl".into(),
        reason: format!("its output is not JSON: {error}"),
    })
}

/// Adds a worker's arguments to a `PodTemplate`. The Job gets the template's labels, such as the one that selects
/// its Kueue queue.
fn job(worker: &Worker, mut template: Value) -> Result<Value, ClusterError> {
    let mut labels = template["metadata"]["labels"].take();
    let mut pod = template["template"].take();
    let pod_has_cpus = names_cpus(&pod["spec"]);
    let Some(container) = pod["spec"]["containers"].get_mut(0) else {
        return Err(ClusterError::Command {
            command: "kubectl".into(),
            reason: "the pool's template must be one object of the kind PodTemplate, with a container".into(),
        });
    };
    let mut worker = worker.clone();
    if let Some(folder) = &mut worker.credentials {
        secret::mount(container)?;
        *folder = secret::FOLDER.into();
    }
    // Kubernetes would expand `$(NAME)`, even inside a path, and reduce `$$` to `$`.
    let arguments = worker
        .all_arguments()
        .into_iter()
        .map(|text| text.replace('$', "$$"));
    let host = ["--host".to_string(), format!("$({NODE})")];
    extend(&mut container["args"], arguments.chain(host).map(Value::String));
    let env = variables(&worker, &container["env"]);
    container["env"] = env.into();
    // Without a request, a pod gets the smallest share of a busy node, and its times do not match its hardware class.
    if let Some(cpus) = worker.cpus.filter(|_| !pod_has_cpus && !names_cpus(container)) {
        container["resources"]["requests"]["cpu"] = json!(cpus.to_string());
    }
    if worker.credentials.is_some() {
        secret::add_volume(&mut pod["spec"], &worker.name)?;
    }
    pod["spec"]["restartPolicy"] = json!("Never");
    labels[MANAGED_BY] = json!("imgcalc");
    pod["metadata"]["labels"][MANAGED_BY] = json!("imgcalc");
    let taken_away = json!({
        "action": "FailJob",
        "onPodConditions": [{ "type": "DisruptionTarget", "status": "True" }],
    });
    Ok(json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": { "name": worker.name, "labels": labels },
        "spec": {
            "backoffLimit": 0,
            "ttlSecondsAfterFinished": KEPT.as_secs(),
            "podFailurePolicy": { "rules": [taken_away] },
            "template": pod,
        },
    }))
}

/// Whether a pod or a container has a request for CPUs, or a limit, which is then also the request.
fn names_cpus(holder: &Value) -> bool {
    let resources = &holder["resources"];
    !resources["requests"]["cpu"].is_null() || !resources["limits"]["cpu"].is_null()
}

/// The container's variables. The pool's own override those of the template, and both override the defaults.
fn variables(worker: &Worker, of_template: &Value) -> Vec<Value> {
    let plain = |name: &str, value: &str| json!({ "name": name, "value": value.replace('$', "$$") });
    let own = worker.env.iter().map(|(name, value)| plain(name, value));
    let of_template = of_template.as_array().into_iter().flatten().cloned();
    let defaults = worker.default_env().map(|(name, value)| plain(name, &value));
    let mut all =
        vec![json!({ "name": NODE, "valueFrom": { "fieldRef": { "fieldPath": "spec.nodeName" } } })];
    for variable in own.chain(of_template).chain(defaults) {
        if all.iter().all(|earlier| earlier["name"] != variable["name"]) {
            all.push(variable);
        }
    }
    all
}

fn extend(list: &mut Value, more: impl IntoIterator<Item = Value>) {
    match list.as_array_mut() {
        Some(list) => list.extend(more),
        None => *list = more.into_iter().collect(),
    }
}

fn listed_job(job: &Value, pods: &[&Value]) -> Listed {
    let name = job["metadata"]["name"].as_str().unwrap_or_default().to_string();
    let has = |kind: &str| condition(job, kind).filter(|condition| condition["status"] == "True");
    let mut pods = pods.iter();
    let pod = pods.find(|pod| pod["metadata"]["labels"]["batch.kubernetes.io/job-name"] == *name);
    let state = match (has("Failed"), has("Complete")) {
        (Some(failed), _) if failed["reason"] == "PodFailurePolicy" => WorkerState::Preempted,
        (Some(failed), _) => {
            let reason = failed["reason"].as_str().unwrap_or("failed");
            WorkerState::Ended(format!("{reason}; see `kubectl logs job/{name}`"))
        }
        (None, Some(_)) => WorkerState::Ended(format!("it exited; see `kubectl logs job/{name}`")),
        (None, None) if job["status"]["ready"].as_u64() > Some(0) => WorkerState::Running,
        (None, None) => match pod {
            Some(pod) if pod["spec"]["nodeName"].is_string() => WorkerState::SettingUp(obstacle(pod)),
            Some(pod) => WorkerState::Queued(obstacle(pod)),
            // A quota or Kueue can keep a Job from getting its pod.
            None => WorkerState::Queued(format!("it has no pod yet; see `kubectl describe job/{name}`")),
        },
    };
    let since = match has("Failed").or(has("Complete")) {
        Some(end) => Some(end),
        None => pod.and_then(|pod| condition(pod, "PodScheduled")),
    };
    let since_ms = since
        .filter(|condition| condition["status"] == "True")
        .and_then(changed_at_ms);
    Listed {
        name,
        state,
        since_ms,
    }
}

/// When a condition got its status, in milliseconds since 1970.
fn changed_at_ms(condition: &Value) -> Option<u64> {
    let time = humantime::parse_rfc3339(condition["lastTransitionTime"].as_str()?).ok()?;
    Some(time.duration_since(std::time::UNIX_EPOCH).ok()?.as_millis() as u64)
}

/// Why a pod has not started, as reported by Kubernetes; empty if no reason is given.
fn obstacle(pod: &Value) -> String {
    let waiting = &pod["status"]["containerStatuses"][0]["state"]["waiting"];
    let unscheduled = condition(pod, "PodScheduled").filter(|condition| condition["status"] == "False");
    let (reason, message) = match unscheduled {
        Some(condition) => (&condition["reason"], &condition["message"]),
        None => (&waiting["reason"], &waiting["message"]),
    };
    let texts = [reason, message].map(|text| text.as_str().unwrap_or_default());
    texts.join(": ").trim_end_matches(": ").to_string()
}

fn condition<'a>(object: &'a Value, kind: &str) -> Option<&'a Value> {
    let conditions = object["status"]["conditions"].as_array()?;
    conditions.iter().find(|condition| condition["type"] == kind)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::provider::tests::worker;

    #[test]
    fn kubectl_gets_no_option_that_hides_the_service_account() {
        let kubernetes = Kubernetes::new(toml::from_str("template = 'gpu'\nnamespace = 'vision'").unwrap());
        let command = kubernetes.kubectl(&["get", "jobs"]);
        let arguments: Vec<_> = command.get_args().collect();
        assert_eq!(arguments, ["get", "jobs", "--namespace=vision"]);
    }

    #[test]
    fn a_pod_is_billed_from_when_it_has_a_node_until_its_job_ends() {
        let condition = |kind: &str, status: &str, second: u8| {
            let time = format!("1970-01-01T00:00:{second:02}Z");
            json!([{ "type": kind, "status": status, "lastTransitionTime": time }])
        };
        let listed = |of_job: Value, node: Value, of_pod: Value| {
            let job = json!({ "metadata": { "name": "a" }, "status": { "conditions": of_job } });
            let pod = json!({
                "metadata": { "labels": { "batch.kubernetes.io/job-name": "a" } },
                "spec": { "nodeName": node },
                "status": { "conditions": of_pod },
            });
            let listed = listed_job(&job, &[&pod]);
            (listed.state, listed.since_ms)
        };
        let scheduled = condition("PodScheduled", "True", 7);
        assert_eq!(
            listed(Value::Null, Value::Null, condition("PodScheduled", "False", 5)),
            (WorkerState::Queued(String::new()), None)
        );
        assert_eq!(
            listed(Value::Null, json!("node"), scheduled.clone()),
            (WorkerState::SettingUp(String::new()), Some(7_000))
        );
        let (state, since_ms) = listed(condition("Complete", "True", 9), json!("node"), scheduled);
        assert_eq!((state.has_ended(), since_ms), (true, Some(9_000)));
    }

    #[test]
    fn a_job_keeps_the_template_and_adds_the_worker() {
        let template = json!({
            "metadata": { "name": "gpu", "labels": { "kueue.x-k8s.io/queue-name": "vision" } },
            "template": { "spec": { "containers": [{ "name": "worker", "args": ["--cache", "/tmp"] }] } },
        });
        let worker = Worker {
            arguments: vec!["--base".into(), "file:///$(HOME)/$$".into()],
            ..worker(1)
        };
        let job = job(&worker, template).unwrap();
        assert_eq!(job["metadata"]["labels"]["kueue.x-k8s.io/queue-name"], "vision");
        let args = &job["spec"]["template"]["spec"]["containers"][0]["args"];
        let args: Vec<&str> = args
            .as_array()
            .unwrap()
            .iter()
            .filter_map(Value::as_str)
            .collect();
        assert_eq!(args[..2], ["--cache", "/tmp"]);
        assert_eq!(
            args[args.len() - 3..],
            ["file:///$$(HOME)/$$$$", "--host", "$(IMGCALC_NODE)"]
        );
        assert!(super::job(&worker, json!({})).is_err());
    }

    #[test]
    fn a_job_requests_cpus_unless_the_template_does() {
        let worker = Worker {
            cpus: Some(8),
            ..worker(1)
        };
        let (gpu, cpu) = (json!({ "nvidia.com/gpu": 1 }), json!({ "cpu": "7" }));
        for (of_pod, of_container, requested) in [
            (json!(null), json!(null), json!("8")),
            (json!(null), json!({ "limits": gpu }), json!("8")),
            (json!(null), json!({ "requests": cpu }), json!("7")),
            (json!(null), json!({ "limits": cpu }), json!(null)),
            (json!({ "limits": cpu }), json!(null), json!(null)),
        ] {
            let pod = json!({ "resources": of_pod, "containers": [{ "resources": of_container }] });
            let job = job(&worker, json!({ "template": { "spec": pod } })).unwrap();
            let container = &job["spec"]["template"]["spec"]["containers"][0];
            assert_eq!(container["resources"]["requests"]["cpu"], requested, "{pod}");
        }
    }

    #[test]
    fn the_pool_overrides_the_variables_of_the_template_and_that_overrides_the_defaults() {
        let worker = Worker {
            env: [("A".into(), "$(B)".into())].into(),
            ..worker(1)
        };
        let variable = |name: &str, value: &str| json!({ "name": name, "value": value });
        let policy = variable("OMP_WAIT_POLICY", "ACTIVE");
        let all = variables(&worker, &json!([variable("A", "old"), policy]));
        assert_eq!(
            all[1..],
            [variable("A", "$$(B)"), policy, variable("OMP_NUM_THREADS", "1")]
        );
    }
}
