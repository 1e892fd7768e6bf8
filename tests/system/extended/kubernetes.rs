//! `--pools` and the chart on a real Kubernetes control plane: coordinators, credentials, and workers that come and go.

use imgcalc_tests::answers::list;
use imgcalc_tests::group::Group;
use imgcalc_tests::kubernetes::Kubernetes;
use imgcalc_tests::processes::{self, Process, within};
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::scaling::{self, Scenario, WORKER_ARGUMENTS};
use imgcalc_tests::{programs, root, successors};
use serde_json::json;
use std::path::PathBuf;

const ADDRESSES: &str = "imgcalc-1.imgcalc:4700,imgcalc-2.imgcalc:4700,imgcalc-3.imgcalc:4700";
/// The end of a worker's argument, which Kubernetes must not expand.
const DOLLARS: &str = "$(IMGCALC_NODE)$$";
const REFUSAL: &str = "this team has no GPUs";

#[test]
fn the_role_edit_and_an_image_give_a_table_through_a_kill_and_leave_nothing() {
    let sandbox = Sandbox::new();
    let cluster = Kubernetes::start(&sandbox, 2);
    cluster
        .kubectl(&[
            "label",
            "namespace",
            "default",
            "pod-security.kubernetes.io/enforce=restricted",
        ])
        .ok();
    successors::install(&sandbox);
    let write_pool = |pod: &str| {
        let text = format!(
            "coordinator = 'localhost'\n[[pool]]\nname = 'own'\nmax = 1\nthreads = 1\nworker = ['--allow={}']\nkubernetes = {pod}",
            sandbox.path("").canonicalize().unwrap().display()
        );
        std::fs::write(sandbox.path("pools.toml"), text).unwrap();
    };
    write_pool("{ image = 'imgcalc', gpus = 0 }");
    let start = |command: &mut std::process::Command| programs::start(command.envs(cluster.env("edit")));
    successors::predict(&sandbox, start, || cluster.pod_logs().into_values().collect());
    let left = || {
        cluster
            .kubectl(&["get", "jobs,pods,secrets", "--output=name"])
            .ok()
            .stdout
    };
    assert!(within(programs::PATIENCE, || left().is_empty()), "{}", left());

    // A released file, whose template this role may not read.
    let pod = json!({ "securityContext": { "fsGroup": 1000 }, "containers": [{ "name": "worker", "image": "released" }] });
    cluster.create(&json!({ "apiVersion": "v1", "kind": "PodTemplate", "metadata": { "name": "gpu" }, "template": { "spec": pod } }));
    write_pool("{ template = 'gpu' }");
    let mut group = Group::running(&sandbox, &[]);
    let dry_run = || {
        start(&mut sandbox.command(&["scale", "pools.toml", "--dry-run", "--to", &group.addresses()]))
            .finish(programs::PATIENCE)
    };
    let refused = dry_run();
    assert!(
        refused.code == Some(1) && format!("{refused:?}").contains("forbidden"),
        "{refused:?}"
    );
    cluster
        .kubectl(&["create", "role", "reads", "--verb=get", "--resource=podtemplates"])
        .ok();
    cluster
        .kubectl(&["create", "rolebinding", "reads", "--role=reads", "--user=edit"])
        .ok();
    assert!(
        within(programs::PATIENCE, || dry_run()
            .stdout
            .contains("image: released")),
        "{:?}",
        dry_run()
    );
    group.end();
}

#[test]
fn the_chart_starts_a_group_whose_workers_come_and_go() {
    let sandbox = Sandbox::new();
    let cluster = Kubernetes::start(&sandbox, 2);
    let restricted = "pod-security.kubernetes.io/enforce=restricted";
    cluster
        .kubectl(&["label", "namespace", "default", restricted])
        .ok();
    refuse_jobs_of_the_wrong_pool(&cluster);
    install(&sandbox, &cluster);
    let credentials = client_credentials(&sandbox, &cluster);
    let to = cluster.resolved(ADDRESSES);
    let scenario = Scenario {
        sandbox: &sandbox,
        ask: &|arguments| {
            let mut command = sandbox.command(&[arguments, &["--to", &to]].concat());
            programs::start(command.env("IMGCALC_CREDENTIALS", &credentials))
        },
        logs: &|| {
            let mut logs = cluster.pod_logs();
            // This pod also runs `kubectl`.
            logs.retain(|pod, _| !pod.starts_with("imgcalc-credentials"));
            logs.into_values().collect()
        },
    };
    let waiting = scenario.submit();
    scenario.advance();
    scenario.wait_for_pause("wrong", REFUSAL);
    assert!(
        process_with(&sandbox, DOLLARS).is_some(),
        "an argument was changed"
    );

    // Only a scaler that the Deployment has brought back can report the outage.
    cluster.cut_off_api_server();
    processes::kill(process_with(&sandbox, "pools.toml").expect("the scaler is running"));
    scenario.advance();
    scenario.wait_for_pause("spot", "its workers cannot be listed");
    cluster.reconnect_api_server();
    scenario.assert_recovers();

    scenario.lose_workers();
    scenario.advance();
    let file = |name: &str| credentials.join(name).display().to_string();
    let token = std::fs::read_to_string(file("token")).expect("the token");
    let options = [
        ("--cacert", file("ca.pem")),
        ("--cert", file("cert.pem")),
        ("--key", file("key.pem")),
        ("--oauth2-bearer", token.trim().into()),
    ];
    let options = options.into_iter().flat_map(|(name, value)| [name.into(), value]);
    let pages = to.split(',').map(|address| format!("https://{address}/metrics"));
    scaling::assert_metrics(&options.chain(pages).collect::<Vec<_>>());

    // This pod needs the whole node, so the scheduler pre-empts the workers, for whose threads CPUs were requested.
    cluster.create(&json!({
        "apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": { "name": "urgent" }, "value": 1000,
    }));
    let container = json!({
        "name": "urgent", "image": "any", "command": ["true"], "resources": { "requests": { "cpu": 2 } },
        "securityContext": {
            "runAsNonRoot": true, "seccompProfile": { "type": "RuntimeDefault" },
            "allowPrivilegeEscalation": false, "capabilities": { "drop": ["ALL"] },
        },
    });
    scenario.preempt(|| {
        cluster.create(&json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "urgent" },
            "spec": { "priorityClassName": "urgent", "restartPolicy": "Never", "containers": [container] },
        }));
    });
    scenario.finish(waiting);
    scenario.wait("idle workers have exited", || cluster.jobs().is_empty());
    scenario.wait_for_pool("spot", |pool| pool["hours"].as_f64() > Some(0.0));
    let status = (scenario.ask)(&["status", "--json"])
        .finish(programs::PATIENCE)
        .json();
    assert!(
        status["budgets"].to_string().contains("7.5"),
        "{}",
        status["budgets"]
    );

    // The new pod has an empty volume.
    cluster
        .kubectl(&["delete", "pod", "imgcalc-2", "--wait=false"])
        .ok();
    let answer = |arguments: &[&str]| (scenario.ask)(arguments).finish(programs::PATIENCE).json();
    scenario.wait("the coordinator has rejoined", || {
        let members = list(&answer(&["peers", "list", "--json"])["members"]);
        let voters = members.iter().filter(|member| member["votes"] == true);
        voters
            .map(|member| &member["id"])
            .eq(&[json!(1), json!(3), json!(4)])
    });
    assert_eq!(answer(&["status", "--json"])["attempts"], status["attempts"]);
}

/// Makes the API server refuse the Jobs that carry the labels of the pool `wrong`.
fn refuse_jobs_of_the_wrong_pool(cluster: &Kubernetes) {
    let (version, metadata) = ("admissionregistration.k8s.io/v1", json!({ "name": "teams" }));
    let jobs = json!({ "apiGroups": ["batch"], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["jobs"] });
    cluster.create(&json!({
        "apiVersion": version, "kind": "ValidatingAdmissionPolicy", "metadata": metadata,
        "spec": {
            "matchConstraints": { "resourceRules": [jobs], "objectSelector": { "matchLabels": { "team": "other" } } },
            "validations": [{ "expression": "false", "message": REFUSAL }],
        },
    }));
    cluster.create(&json!({
        "apiVersion": version, "kind": "ValidatingAdmissionPolicyBinding", "metadata": metadata,
        "spec": { "policyName": "teams", "validationActions": ["Deny"] },
    }));
}

/// Validates, installs and upgrades the chart.
fn install(sandbox: &Sandbox, cluster: &Kubernetes) {
    let pod = json!({ "securityContext": { "supplementalGroups": [5], "runAsGroup": null }, "volumes": [{ "name": "data", "emptyDir": {} }] });
    let cache = format!("--cache=/data/{DOLLARS}");
    let spot = json!({
        "name": "spot", "max": 2, "threads": 1, "idle_seconds": 3, "worker": ([&WORKER_ARGUMENTS[..], &[&cache]].concat()),
        "env": { "OF_POOL": 10_000_000 }, "pod": pod, "volumeMounts": [{ "name": "data", "mountPath": "/data" }],
    });
    let wrong = json!({
        "name": "wrong", "max": 1, "threads": 1, "labels": { "team": "other" }, "resources": { "limits": { "nvidia.com/gpu": 1 } },
    });
    let values = json!({
        "controlImage": "small",
        "imagePullSecrets": [{ "name": "registry" }],
        "env": { "OF_ALL": true, "OF_POOL": "replaced" },
        "serviceAccount": { "annotations": { "cloud/role": "images" } },
        "podLabels": { "cloud/identity": "true" },
        "coordinators": { "storage": "", "resources": null },
        "hours": 7.5,
        "logFormat": "json",
        "pools": [spot, wrong],
        "metrics": { "dashboard": true },
    });
    let write = |name: &str, text: String| {
        std::fs::write(sandbox.path(name), text).expect("the file is written");
        sandbox.path(name).display().to_string()
    };
    let values = write("values.yaml", values.to_string());
    let chart = root().join("cluster/chart").display().to_string();
    let helm = |verb: &str, more: &[&str]| {
        cluster.helm(&[&[verb, "imgcalc", &chart, "--values", &values][..], more].concat())
    };
    // The defaults include volume claims, which the test's node cannot provide.
    let rendered = [
        cluster.helm(&["template", "defaults", &chart]),
        helm("template", &[]),
    ];
    let manifests = write("manifests.yaml", rendered.map(|done| done.ok().stdout).concat());
    let strictly = ["--dry-run=server", "--validate=strict", "--filename", &manifests];
    cluster.kubectl(&[&["apply"][..], &strictly].concat()).ok();

    let certificate = || {
        let output = "--output=jsonpath={.data.cert\\.pem}";
        let get = ["get", "secret", "imgcalc-client", output];
        cluster.kubectl(&get).ok().stdout
    };
    let mut earlier = String::new();
    // An upgrade renews the credentials.
    for verb in ["install", "upgrade"] {
        let done = helm(verb, &[]);
        assert_eq!(done.code, Some(0), "{}\n{}", done.stderr, cluster.logs());
        let renewed = certificate();
        assert_ne!(renewed, earlier);
        earlier = renewed;
    }
    let refused = helm("upgrade", &["--set", "coordinators.count=5"]).stderr;
    assert!(refused.contains("cannot change"), "{refused}");
    assert_values_reach_the_pods(sandbox, cluster, &helm("template", &[]).ok().stdout);
}

/// Checks what the test's node ignores.
fn assert_values_reach_the_pods(sandbox: &Sandbox, cluster: &Kubernetes, manifests: &str) {
    // The hook, the coordinators and the scaler, and then the two pools.
    for (text, count) in [
        ("image: small", 3),
        ("imagePullSecrets:", 5),
        ("cloud/identity", 5),
    ] {
        assert_eq!(manifests.matches(text).count(), count, "{text}");
    }
    let get = |object: &str| cluster.kubectl(&["get", object, "--output=json"]).json();
    let pod = |pool: &str| {
        let text = &get("configmap/imgcalc-pools")["data"][format!("{pool}.yaml")];
        let file = sandbox.path("template.yaml").display().to_string();
        std::fs::write(&file, text.as_str().expect("a template")).unwrap();
        let read = ["create", "--dry-run=server", "--output=json", "--filename", &file];
        cluster.kubectl(&read).json()["template"]["spec"].take()
    };
    let (spot, wrong) = (pod("spot"), pod("wrong"));
    let security = json!({
        "runAsNonRoot": true, "runAsUser": 1000, "fsGroup": 1000, "fsGroupChangePolicy": "OnRootMismatch",
        "seccompProfile": { "type": "RuntimeDefault" }, "supplementalGroups": [5],
    });
    assert_eq!(spot["securityContext"], security);
    assert_eq!(list(&spot["volumes"]).len(), 3, "{spot}");
    assert_eq!(spot["volumes"][1]["emptyDir"]["medium"], "Memory");
    assert_eq!(spot["containers"][0]["volumeMounts"][1]["mountPath"], "/dev/shm");
    for (pod, name, expected) in [
        (&spot, "OF_ALL", Some("true")),
        (&spot, "OF_POOL", Some("10000000")),
        (&spot, "IMGCALC_DEVICE", None),
        (&wrong, "IMGCALC_DEVICE", Some("cuda")),
    ] {
        let mut variables = pod["containers"][0]["env"].as_array().into_iter().flatten();
        let variable = variables.find(|variable| variable["name"] == name);
        assert_eq!(
            variable.and_then(|variable| variable["value"].as_str()),
            expected,
            "{name}"
        );
    }
    for account in [
        "imgcalc",
        spot["serviceAccountName"].as_str().expect("an account"),
    ] {
        let account = get(&format!("serviceaccount/{account}"));
        assert_eq!(account["metadata"]["annotations"]["cloud/role"], "images");
    }
}

/// Copies the client's credentials from their Secret to a folder.
fn client_credentials(sandbox: &Sandbox, cluster: &Kubernetes) -> PathBuf {
    let credentials = sandbox.path("client");
    std::fs::create_dir(&credentials).expect("an empty folder");
    for name in ["ca.pem", "cert.pem", "key.pem", "token"] {
        let template = format!("--output=go-template={{{{index .data {name:?} | base64decode}}}}");
        let value = cluster.kubectl(&["get", "secret", "imgcalc-client", &template]);
        let path = credentials.join(name);
        std::fs::write(&path, value.ok().stdout).expect("a file with credentials");
        let mode = std::os::unix::fs::PermissionsExt::from_mode(0o600);
        std::fs::set_permissions(&path, mode).expect("its mode");
    }
    credentials
}

/// A process with an argument that ends in this text.
fn process_with(sandbox: &Sandbox, end: &str) -> Option<Process> {
    sandbox.processes().into_iter().find(|process| {
        let arguments = std::fs::read_to_string(format!("/proc/{}/cmdline", process.pid));
        arguments.is_ok_and(|arguments| arguments.split('\0').any(|argument| argument.ends_with(end)))
    })
}
