//! Workers that come and go on a real Slurm cluster, and lose their machines in the middle of a training.

use imgcalc_tests::answers::{attempts_in, list};
use imgcalc_tests::group::Group;
use imgcalc_tests::processes::{self, Role, within};
use imgcalc_tests::programs::PATIENCE;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::slurm::Slurm;
use imgcalc_tests::spec::Spec;

const IMAGES: u32 = 1000;

/// A pool on this partition, whose workers exit soon after their last task.
fn pool(name: &str, partition: &str) -> String {
    format!(
        "[[pool]]\nname = {name:?}\nmax = 2\nthreads = 1\nidle_seconds = 3\nslurm = [\"--partition={partition}\", \"--cpus-per-task=1\"]\n"
    )
}

#[test]
fn a_build_gets_workers_from_slurm_and_gives_them_back() {
    let sandbox = Sandbox::new();
    let mut slurm = Slurm::start();
    let mut group = Group::new(&sandbox, 1, &[]);
    group.start();
    group.set_env(slurm.env());
    sandbox.import_fashion("base", IMAGES);
    let spec = sandbox.spec("spec.toml", &Spec::long());

    let file = sandbox.path("pools.toml");
    std::fs::write(&file, [pool("wrong", "nowhere"), pool("spot", "spot")].concat())
        .expect("the pools are written");
    let file = file.to_str().expect("a plain path");
    let refused = group.ask(&["scale", file, "--dry-run"]).refused();
    assert!(
        refused.contains("sbatch") && refused.contains("nvalid partition"),
        "{refused}"
    );

    // No worker is running yet: the hardware class becomes known when the first one registers.
    let scaler = group.asking(&["scale", file]);
    let mut waiting = group.asking(&["submit", &spec, "--wait", "--json"]);
    let is_submitted = within(PATIENCE, || {
        waiting.is_over() || !group.ask(&["ls", "--quiet"]).stdout.is_empty()
    });
    assert!(is_submitted && !waiting.is_over(), "{}", waiting.stderr());
    let trains = within(PATIENCE, || {
        let running = list(&group.status()["running"]);
        running.iter().any(|task| task["epoch"].as_u64() > Some(1))
    });
    assert!(trains, "{}", scaler.stderr());
    let log = scaler.kill().stderr;
    assert!(
        log.contains("wrong: a worker cannot be started") && log.contains("nvalid partition"),
        "{log}"
    );
    // A new scaler finds the workers that the first scaler started.
    let scaler = group.asking(&["scale", file]);
    // When a node fails, its workers cannot report it. The scaler learns of it from Slurm, long before their leases expire.
    let nodes = slurm.ask("squeue", &["--noheader", "--states=RUNNING", "--format=%N"]);
    let node = nodes.lines().next().expect("a worker is running");
    slurm.fail_node(node);
    let mut workers = sandbox.processes();
    workers.retain(|process| process.role == Role::Worker);
    workers.into_iter().for_each(processes::kill);
    let is_noticed = within(PATIENCE, || {
        let all = attempts_in(&group.status());
        let mut attempts = all.values().flat_map(|task| &task.attempts);
        attempts.any(|attempt| attempt["failure"]["message"].to_string().contains("machine"))
    });
    assert!(is_noticed, "{}", scaler.stderr());
    let trains = within(PATIENCE, || !list(&group.status()["running"]).is_empty());
    assert!(trains, "{}", scaler.stderr());
    slurm.start_node(node);
    // This job needs the whole cluster, so Slurm pre-empts the workers.
    slurm.ask(
        "sbatch",
        &["--exclusive", "--nodes=2", "--output=/dev/null", "--wrap=sleep 2"],
    );
    let mut most = 0;
    let ended = within(PATIENCE, || {
        let jobs = slurm.jobs("PENDING,RUNNING");
        most = most.max(jobs.iter().filter(|name| name.starts_with("spot-")).count());
        waiting.is_over()
    });
    assert!(
        ended && (1..=2).contains(&most),
        "{most} workers\n{}",
        scaler.stderr()
    );
    waiting.finish(PATIENCE).ok();
    let all = attempts_in(&group.status());
    let attempts = all.values().flat_map(|task| &task.attempts);
    let mut failures: Vec<_> = attempts.map(|attempt| &attempt["failure"]).collect();
    failures.retain(|failure| !failure.is_null());
    let all_preempted = failures.iter().all(|failure| failure["class"] == "preempted");
    // Attempts on the failed node have a different message.
    let is_taken = failures
        .iter()
        .any(|failure| failure["message"].to_string().contains("signal to shut down"));
    assert!(all_preempted && is_taken, "{failures:?}");
    let is_empty = within(PATIENCE, || slurm.jobs("PENDING,RUNNING").is_empty());
    assert!(is_empty, "idle workers did not exit:\n{}", scaler.stderr());
    // The scaler keeps running when Slurm stops responding for a while.
    slurm.stop_controller();
    let is_silent = within(PATIENCE, || {
        scaler.stderr().contains("its workers cannot be listed")
    });
    assert!(is_silent, "{}", scaler.stderr());
    slurm.start_controller();
    scaler.interrupt();
    scaler.finish(PATIENCE).ok();
    group.end();
}
