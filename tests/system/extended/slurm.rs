//! Workers that come and go on a real Slurm cluster, and lose their machines in the middle of a training.

use imgcalc_tests::dice::{Dice, SEED_VARIABLE};
use imgcalc_tests::group::Group;
use imgcalc_tests::programs::{PATIENCE, Running};
use imgcalc_tests::sandbox::{Sandbox, files};
use imgcalc_tests::scaling::{self, LOG_FILTER, Scenario, WORKER_ARGUMENTS};
use imgcalc_tests::slurm::Slurm;
use std::thread::sleep;
use std::time::{Duration, Instant};

const OUTAGE: Duration = Duration::from_secs(20);

/// Writes a file of pools on these partitions. Each pool has one job with two workers, which exit soon after their last
/// task.
fn write_pools(sandbox: &Sandbox, pools: &[(&str, &str)]) {
    let pool = |(name, partition): &(&str, &str)| {
        format!(
            "[[pool]]\nname = {name:?}\nmax = 2\nworkers_per_machine = 2\nthreads = 1\nidle_seconds = 3\n\
             worker = {WORKER_ARGUMENTS:?}\nslurm = [\"--partition={partition}\", \"--cpus-per-task=2\"]\n"
        )
    };
    let text: String = pools.iter().map(pool).collect();
    std::fs::write(sandbox.path("pools.toml"), text).expect("the pools are written");
}

/// The log of each job, without the lines that Slurm adds.
fn job_logs(sandbox: &Sandbox) -> Vec<String> {
    let is_ours = |line: &&str| !line.starts_with("srun: ") && !line.starts_with("slurmstepd");
    let log = |file| {
        let text = std::fs::read_to_string(file).unwrap_or_default();
        text.split_inclusive('\n').filter(is_ours).collect()
    };
    files(&sandbox.path("default/logs"))
        .into_iter()
        .map(log)
        .collect()
}

#[test]
fn a_build_gets_workers_from_slurm_and_gives_them_back() {
    let sandbox = Sandbox::new();
    let mut slurm = Slurm::start();
    let mut group = Group::new(&sandbox, 1, &[]);
    group.start();
    group.set_env(slurm.env());

    let (spot, wrong) = (("spot", "spot"), ("wrong", "nowhere"));
    let dry_run = |pools: &[(&str, &str)]| {
        write_pools(&sandbox, pools);
        let printed = group.ask(&["scale", "pools.toml", "--dry-run"]);
        // The script, Slurm's answer and the scaler's decision.
        for expected in ["exec srun", "in partition spot", "would start 2 workers"] {
            assert!(printed.stdout.contains(expected), "{printed:?}");
        }
        printed
    };
    dry_run(&[spot]).ok();
    let printed = dry_run(&[wrong, spot]);
    assert!(format!("{printed:?}").contains("nvalid partition"), "{printed:?}");
    printed.refused();
    assert_eq!(slurm.jobs("all"), Vec::<String>::new());

    write_pools(&sandbox, &[spot, wrong]);
    let logging = [("IMGCALC_LOG_FORMAT", "json"), ("RUST_LOG", LOG_FILTER)];
    let logging = logging.map(|(name, value)| (name.to_string(), value.to_string()));
    group.set_env([slurm.env(), logging.into()].concat());
    let scenario = Scenario {
        sandbox: &sandbox,
        ask: &|arguments| group.asking(arguments),
        logs: &|| job_logs(&sandbox),
    };
    let mut dice = Dice::thrown();
    eprintln!("to replay: {SEED_VARIABLE}={}", dice.seed);
    let scale = || group.asking(&["scale", "pools.toml"]);
    // A new scaler must find the workers that the previous one started.
    let mut replace = |scaler: Running| {
        sleep(Duration::from_millis(dice.below(2000)));
        assert!(!scaling::events(&scaler.kill().stderr).is_empty());
        scale()
    };
    let scaler = scale();
    let waiting = scenario.submit();
    scenario.wait_for_pause("wrong", "nvalid partition");
    let scaler = replace(scaler);
    scenario.advance();

    let (jobs, begin) = (slurm.jobs("all"), Instant::now());
    slurm.stop_controller();
    scenario.advance();
    scenario.wait_for_pause("spot", "its workers cannot be listed");
    sleep(OUTAGE.saturating_sub(begin.elapsed()));
    slurm.start_controller();
    scenario.assert_recovers();
    assert_eq!(slurm.jobs("all"), jobs);

    let scaler = replace(scaler);
    let nodes = slurm.ask("squeue", &["--noheader", "--states=RUNNING", "--format=%N"]);
    let nodes: Vec<&str> = nodes.lines().collect();
    assert_eq!((nodes.len(), group.workers().len()), (1, 2), "{nodes:?}");
    slurm.fail_node(nodes[0]);
    scenario.lose_workers();
    slurm.start_node(nodes[0]);
    scenario.advance();
    scaling::assert_metrics(&[format!("http://{}/metrics", group.address(1))]);

    // This job needs the whole cluster, so Slurm pre-empts the workers.
    let urgent = ["--exclusive", "--nodes=2", "--output=/dev/null", "--wrap=true"];
    scenario.preempt(|| drop(slurm.ask("sbatch", &urgent)));
    let scaler = replace(scaler);
    scenario.finish(waiting);
    scenario.wait("idle workers have exited", || {
        slurm.jobs("PENDING,RUNNING").is_empty()
    });
    scaler.interrupt();
    scaler.finish(PATIENCE).ok();
    group.end();
}
