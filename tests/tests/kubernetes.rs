//! The chart on a real Kubernetes control plane: coordinators, credentials, and workers that come and go.

use imgcalc_tests::answers::list;
use imgcalc_tests::kubernetes::Kubernetes;
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{self, PATIENCE};
use imgcalc_tests::root;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;
use serde_json::{Value, json};

const IMAGES: u32 = 1000;
const ADDRESSES: &str = "imgcalc-1.imgcalc:4700,imgcalc-2.imgcalc:4700,imgcalc-3.imgcalc:4700";

#[test]
fn the_chart_starts_a_group_whose_workers_come_and_go() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", IMAGES);
    let cluster = Kubernetes::start(&sandbox, 2);
    let cpu = json!({ "requests": { "cpu": 1 } });
    let pod = json!({ "securityContext": { "supplementalGroups": [5] }, "volumes": [{ "name": "data", "emptyDir": {} }] });
    let pool = json!({
        "name": "spot", "max": 2, "threads": 1, "idle_seconds": 3, "resources": cpu, "pod": pod,
        "volumeMounts": [{ "name": "data", "mountPath": "/data" }],
    });
    let values = json!({
        "coordinators": { "storage": "", "resources": null },
        "pools": [pool],
        "metrics": { "dashboard": true },
    });
    let file = sandbox.path("values.yaml");
    std::fs::write(&file, values.to_string()).expect("the values are written");
    let chart = root().join("cluster/chart").display().to_string();
    let values = file.to_str().expect("a plain path");
    let helm = |verb: &str, more: &[&str]| {
        cluster.helm(&[&[verb, "imgcalc", &chart, "--values", values][..], more].concat())
    };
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
        assert_ne!(certificate(), earlier);
        earlier = certificate();
    }
    let refused = helm("upgrade", &["--set", "coordinators.count=5"]).stderr;
    assert!(refused.contains("cannot change"), "{refused}");
    let get = ["get", "podtemplate", "imgcalc-spot", "--output=json"];
    let template = cluster.kubectl(&get).json();
    let pod = &template["template"]["spec"];
    assert_eq!(
        pod["securityContext"],
        json!({ "runAsNonRoot": true, "runAsUser": 1000, "runAsGroup": 1000, "fsGroup": 1000, "supplementalGroups": [5] })
    );
    assert_eq!(list(&pod["volumes"]).len(), 2, "{pod}");

    let credentials = sandbox.path("client");
    std::fs::create_dir(&credentials).expect("an empty folder");
    for name in ["ca.pem", "cert.pem", "key.pem", "token"] {
        let template = format!("--output=go-template={{{{index .data {name:?} | base64decode}}}}");
        let value = cluster
            .kubectl(&["get", "secret", "imgcalc-client", &template])
            .ok()
            .stdout;
        let path = credentials.join(name);
        std::fs::write(&path, value).expect("a file with credentials");
        let mode = std::os::unix::fs::PermissionsExt::from_mode(0o600);
        std::fs::set_permissions(&path, mode).expect("its mode");
    }
    let to = cluster.resolved(ADDRESSES);
    let ask = |arguments: &[&str]| {
        let mut command = sandbox.command(&[arguments, &["--to", &to]].concat());
        command.env("IMGCALC_CREDENTIALS", &credentials);
        programs::start(&mut command)
    };
    let answer = |arguments: &[&str]| -> Option<Value> {
        let printed = ask(arguments).finish(PATIENCE);
        serde_json::from_str(&printed.stdout).ok()
    };
    let spec = sandbox.spec("spec.toml", &Spec::few().with("training.epochs", 100));
    // No worker is running yet: the hardware class becomes known when the pool's first worker registers.
    let mut waiting = ask(&["submit", &spec, "--wait", "--json"]);
    let trains = within(PATIENCE, || {
        // There is no status before the build is submitted.
        let status = answer(&["status", "--json"]);
        let running = status.map(|status| list(&status["running"])).unwrap_or_default();
        waiting.is_over() || running.iter().any(|task| task["epoch"].as_u64() > Some(1))
    });
    assert!(
        trains && !waiting.is_over(),
        "{}\n{}",
        waiting.stderr(),
        cluster.logs()
    );

    // This pod needs the whole node, so the scheduler pre-empts the workers.
    cluster.create(&json!({
        "apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": { "name": "urgent" }, "value": 1000,
    }));
    let container = json!({
        "name": "urgent", "image": "any", "command": ["sleep", "2"], "resources": { "requests": { "cpu": 2 } },
    });
    cluster.create(&json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "urgent" },
        "spec": { "priorityClassName": "urgent", "restartPolicy": "Never", "containers": [container] },
    }));
    assert!(within(PATIENCE, || waiting.is_over()), "{}", cluster.logs());
    waiting.finish(PATIENCE).ok();
    let status = answer(&["status", "--json"]).expect("the status");
    let attempts = list(&status["attempts"])
        .into_iter()
        .flat_map(|task| list(&task["attempts"]));
    let failures: Vec<String> = attempts
        .filter(|attempt| !attempt["failure"].is_null())
        .map(|attempt| attempt["failure"]["class"].to_string())
        .collect();
    let all_preempted = failures.iter().all(|class| class == "\"preempted\"");
    assert!(!failures.is_empty() && all_preempted, "{failures:?}");
    let is_empty = within(PATIENCE, || cluster.jobs().is_empty());
    assert!(is_empty, "idle workers did not exit:\n{}", cluster.logs());
    let pools = answer(&["pools", "--json"]).expect("the pools");
    assert_eq!(
        pools[0]["hours"].as_f64().map(|hours| hours > 0.0),
        Some(true),
        "{pools}"
    );
}
