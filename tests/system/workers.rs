//! Workers that a group or a build cannot use. The reason is reported to the worker or to the user running the build.

use imgcalc_proto::PROTOCOL;
use imgcalc_proto::v1::workers_client::WorkersClient;
use imgcalc_proto::v1::{LeaseRequest, RegisterRequest};
use imgcalc_tests::answers::{attempts, attempts_in, text};
use imgcalc_tests::disk::where_mounting_works;
use imgcalc_tests::group::Group;
use imgcalc_tests::logs::{Expected, unexpected};
use imgcalc_tests::processes::within;
use imgcalc_tests::programs::{self, PATIENCE, Running};
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::Spec;
use serde_json::Value;
use std::collections::BTreeSet;
use std::process::Command;
use tonic::Code;

const IMAGES: u32 = 1000;

#[test]
fn a_worker_of_another_release_is_refused() {
    let sandbox = Sandbox::new();
    let mut group = Group::running(&sandbox, &[]);
    let address = format!("http://{}", group.address(group.leader()));
    let old = RegisterRequest {
        protocol: PROTOCOL - 1,
        name: "old".into(),
        machine: "h".into(),
        hardware: "cpu".into(),
        threads: 1,
        base: None,
        process: 1,
        temporary: false,
        gpu: None,
        seats: 1,
        versions: Default::default(),
    };
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async {
        let mut client = WorkersClient::connect(address)
            .await
            .expect("the leader is listening");
        let refusal = client.register(old).await.expect_err("another protocol");
        assert_eq!(refusal.code(), Code::FailedPrecondition);
        for part in [
            "\"old\"",
            &format!("protocol {}", PROTOCOL - 1),
            &PROTOCOL.to_string(),
            "the same release",
        ] {
            assert!(refusal.message().contains(part), "no {part} in {refusal}");
        }
        let question = LeaseRequest {
            worker: "old".into(),
            wait_ms: 100,
            sequence: 1,
        };
        let reply = client.lease(question).await.expect("an answer").into_inner();
        assert!(reply.unknown_worker && reply.assignment.is_none(), "{reply:?}");
    });
    assert_eq!(group.workers(), Vec::<Value>::new());
    group.end();
}

#[test]
fn a_build_without_a_suitable_worker_says_what_it_waits_for() {
    let sandbox = Sandbox::new();
    let mut group = Group::running(&sandbox, &[]);
    sandbox.import_fashion("base", IMAGES);
    let spec = sandbox.spec("spec.toml", &Spec::tiny());
    group.ask(&["submit", &spec, "--hardware", "abacus"]).ok();
    let printed_status = |group: &Group| group.ask(&["status"]).ok().stdout;
    let status = printed_status(&group);
    assert!(
        status.contains("waits for  a worker: none is registered"),
        "{status}"
    );
    group.start_worker("other", &[]);
    group.wait_for_worker("other");
    let class = group.workers()[0]["hardware"]
        .as_str()
        .expect("a class")
        .to_string();
    // The worker first runs the training on pixels, which needs no profile.
    let is_reported = within(PATIENCE, || {
        let waits = group.status()["waits_for"].as_str().map(str::to_string);
        waits.is_some_and(|waits| waits.contains("hardware class abacus") && waits.contains(&class))
    });
    assert!(is_reported, "{}", printed_status(&group));
    group.end();
}

#[test]
fn a_build_continues_with_other_threads_and_is_timed_again_without_training() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", 64);
    let spec = |threads: u32| {
        let spec = Spec::smallest().keeping(&[2]).with("workers.threads", threads);
        sandbox.spec("spec.toml", &spec)
    };
    let weights = || BTreeSet::from_iter(sandbox.objects("base", "tasks/", ""));
    let tasks = || Vec::from_iter(attempts(&sandbox, "data").into_keys());
    let is_timed_on = |threads: &str| {
        let exported = sandbox
            .ask("data", &["profile", "export", "--out", "profile"])
            .ok();
        exported.stderr.contains(&format!("{threads} to profile"))
    };
    let first = sandbox.built("data", &spec(2), &["--json"]).json();
    let trained = weights();
    assert!(!trained.is_empty() && is_timed_on("-t2"));

    let moved = sandbox.built("data", &spec(1), &["--json"]).json();
    assert_eq!(moved["build"], first["build"]);
    assert!(is_timed_on("-t1"));
    let timed = tasks();
    sandbox.built("data", &spec(1), &[]);
    assert_eq!(tasks(), timed);

    let again = sandbox.ask("data", &["profile", "measure", "--json"]).json();
    assert_ne!(tasks(), timed);
    assert_eq!(weights(), trained);
    assert!(is_timed_on("-t1"));

    let elsewhere = sandbox
        .built("other", &spec(1), &["--json", "--profile", "profile"])
        .json();
    assert_eq!(elsewhere["build"], first["build"]);
    let time = |answer: &Value| answer["baselines"][0]["time_us"].as_f64().expect("a time");
    assert_eq!(time(&elsewhere), time(&again));
}

#[test]
fn a_worker_with_another_base_gets_no_tasks_and_one_with_a_missing_base_ends() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", IMAGES);
    sandbox.import_fashion("other", IMAGES);
    let spec = sandbox.spec("spec.toml", &Spec::tiny());
    let mut group = Group::running(&sandbox, &[]);
    group.start_worker("elsewhere", &["--base", &sandbox.url("other")]);
    group.start_worker("here", &["--base", &sandbox.url("base")]);
    group.start_worker("lost", &["--base", &sandbox.url("nowhere")]);
    let refusal = group.reap_worker("lost").refused();
    assert!(refusal.contains("nowhere"), "{refusal}");
    group.wait_for_worker("elsewhere");
    group.wait_for_worker("here");
    group.ask(&["submit", &spec, "--wait", "--json"]).ok();
    let all = attempts_in(&group.status());
    let attempts: Vec<&Value> = all.values().flat_map(|task| &task.attempts).collect();
    assert!(!attempts.is_empty());
    for attempt in attempts {
        assert_eq!(text(attempt, "worker"), "here", "{attempt}");
    }
    group.end();
    let no_base = Expected {
        text: "nowhere",
        why: "this worker's base does not exist",
    };
    assert_eq!(unexpected(&group.logs(), &[no_base]), Vec::<String>::new());
}

/// Starts a worker for a group through `unshare`, which isolates it as a container would.
fn start_apart(group: &Group, unshare: &[&str], more: &[&str]) -> Running {
    let addresses = group.addresses();
    let worker = group
        .sandbox
        .worker(&[&["--coordinators", &addresses, "--threads", "1"], more].concat());
    let mut command = Command::new("unshare");
    command
        .args(unshare)
        .arg(worker.get_program())
        .args(worker.get_args());
    for (name, value) in worker.get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    programs::start(&mut command)
}

#[test]
fn a_second_worker_with_the_same_name_is_refused_and_the_first_continues() {
    let sandbox = Sandbox::new();
    sandbox.import_fashion("base", IMAGES);
    let spec = sandbox.spec("spec.toml", &Spec::tiny());
    let mut group = Group::running(&sandbox, &["w1"]);
    let build = group.asking(&["submit", &spec, "--wait", "--json"]);
    let addresses = group.addresses();
    let twin = [
        "--coordinators",
        &addresses,
        "--name",
        "w1",
        "--grace-seconds",
        "1",
    ];
    let refusal = programs::run(&mut sandbox.worker(&twin)).refused();
    assert!(
        refusal.contains("\"w1\"") && refusal.contains("--name"),
        "{refusal}"
    );
    build.finish(PATIENCE).ok();
    for task in attempts_in(&group.status()).values() {
        let failed = task.attempts.iter().any(|attempt| !attempt["failure"].is_null());
        assert!(!failed, "{task:?}");
    }
    group.end();
}

/// These need namespaces.
mod extended {
    use super::*;

    #[test]
    fn workers_in_containers_with_the_same_host_name_and_process_id_get_different_names() {
        where_mounting_works(|| {
            let sandbox = Sandbox::new();
            let mut group = Group::running(&sandbox, &[]);
            let apart = ["--pid", "--fork", "--kill-child"];
            let workers = [(); 2].map(|()| start_apart(&group, &apart, &[]));
            let mut names = BTreeSet::new();
            let both = within(PATIENCE, || {
                let known = group.workers();
                names = known
                    .iter()
                    .map(|worker| text(worker, "name").to_string())
                    .collect();
                names.len() == 2
            });
            assert!(both, "{names:?}");
            drop(workers);
            group.end();
        });
    }

    #[test]
    fn a_worker_that_does_not_see_the_base_leaves_the_build_to_others() {
        where_mounting_works(|| {
            let sandbox = Sandbox::new();
            sandbox.import_fashion("base", IMAGES);
            let spec = sandbox.spec("spec.toml", &Spec::tiny());
            let mut group = Group::running(&sandbox, &[]);
            // An empty disk is mounted where the base should be.
            let script = format!(
                "mount -t tmpfs none '{}' && exec \"$@\"",
                sandbox.path("base").display()
            );
            let apart = ["--mount", "sh", "-c", &script, "sh"];
            let blind = start_apart(&group, &apart, &["--name", "blind"]);
            group.wait_for_worker("blind");
            let build = group.asking(&["submit", &spec, "--wait", "--json"]);
            let is_reported = within(PATIENCE, || {
                let printed = build.stderr();
                printed.contains("the build is waiting for") && printed.contains("blind: storage: ")
            });
            assert!(is_reported, "{}\n{}", build.stderr(), blind.stderr());
            let workers = group.ask(&["workers", "list"]).ok().stdout;
            assert!(
                workers.contains("mounted") && workers.contains("since"),
                "{workers}"
            );
            group.start_worker("sees", &[]);
            build.finish(PATIENCE).ok();
            let tasks = attempts_in(&group.status());
            let all_done = tasks.values().all(|task| task.status == "done");
            assert!(all_done, "{tasks:?}");
            drop(blind);
            group.end();
        });
    }
}
