//! Workers that come and go on a real Slurm cluster, and lose their machines in the middle of a training. The scaler runs as
//! an ordinary user, and its workers are in a hidden partition.

use image::ImageFormat;
use imgcalc_cluster::{PROGRAM_VARIABLE, quoted};
use imgcalc_tests::answers::{assert_never_repeated, attempts, list, number};
use imgcalc_tests::dice::{Dice, SEED_VARIABLE};
use imgcalc_tests::group::Group;
use imgcalc_tests::images::class_folders;
use imgcalc_tests::processes::{self, within};
use imgcalc_tests::programs::{self, PATIENCE};
use imgcalc_tests::sandbox::{Sandbox, files};
use imgcalc_tests::scaling::{self, LOG_FILTER, Scenario, WORKER_ARGUMENTS};
use imgcalc_tests::slurm::Slurm;
use imgcalc_tests::successors;
use rustix::process::Signal;
use std::path::PathBuf;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

const OUTAGE: Duration = Duration::from_secs(20);
/// Time limit for Slurm and the scaler to change the state of a job.
const LIMIT: Duration = Duration::from_secs(180);
/// Variables in a user's shell that would hide the workers from `squeue` and `scancel`.
const FILTERS: [(&str, &str); 2] = [("SQUEUE_PARTITION", "main"), ("SCANCEL_PARTITION", "main")];

/// Writes a file of pools on these partitions. Each pool has one job with two workers, which exit soon after their last
/// task.
fn write_pools(sandbox: &Sandbox, pools: &[(&str, &str)]) {
    let pool = |(name, partition): &(&str, &str)| {
        format!(
            "[[pool]]\nname = {name:?}\nmax = 2\nworkers_per_machine = 2\nthreads = 1\nidle_seconds = 3\n\
             worker = {WORKER_ARGUMENTS:?}\nenv = {{ RUST_LOG = {LOG_FILTER:?} }}\nsqueue_seconds = 4\n\
             slurm = [\"--partition={partition}\", \"--mem-per-cpu=100\"]\n"
        )
    };
    let text: String = pools.iter().map(pool).collect();
    std::fs::write(sandbox.path("pools.toml"), text).expect("the pools are written");
}

/// One field of each job in the workers' partition that is in one of these states.
fn on_spot(slurm: &Slurm, states: &str, field: &str) -> Vec<String> {
    let options = [
        "--all",
        "--noheader",
        "--partition=spot",
        "--sort=i",
        "--states",
        states,
        "--format",
        field,
    ];
    slurm.ask("squeue", &options).lines().map(String::from).collect()
}

/// Submits a job as the user, and returns its id.
fn submit(sandbox: &Sandbox, slurm: &Slurm, arguments: &[&str]) -> String {
    let mut sbatch = sandbox.marked(slurm.as_user("sbatch"), arguments);
    sbatch
        .arg("--parsable")
        .env("IMGCALC_LOG_FORMAT", "json")
        .envs(FILTERS);
    programs::run(&mut sbatch).ok().stdout.trim().into()
}

/// `imgcalc scale` inside a job, as on clusters whose login nodes allow no long processes.
struct ScalerJob {
    id: String,
    pid: i32,
}

impl ScalerJob {
    fn start(group: &Group, slurm: &Slurm) -> ScalerJob {
        let program = quoted(&programs::program("imgcalc").display().to_string());
        let to = group.addresses();
        let script = format!("--wrap=echo $$ >$SLURM_JOB_ID.pid; exec {program} scale pools.toml --to {to}");
        // A worker's `srun` refuses to start if it inherits `--mem` in addition to its own `--mem-per-cpu`.
        let arguments = ["--partition=service", "--mem=100", "--output=%j.log", &script];
        let id = submit(group.sandbox, slurm, &arguments);
        let read = |end: &str| {
            std::fs::read_to_string(group.sandbox.path(&format!("{id}.{end}"))).unwrap_or_default()
        };
        let is_up = within(LIMIT, || read("log").contains("scaling spot"));
        assert!(is_up, "{}", read("log"));
        let pid = read("pid").trim().parse().expect("a process id");
        ScalerJob { id, pid }
    }

    /// Sends a signal, and checks that the job ends in this state and has logged only events.
    fn end(self, sandbox: &Sandbox, slurm: &Slurm, signal: Signal, state: &str) {
        processes::signal(&[self.pid], signal);
        let options = ["--noheader", "--states=all", "--format=%T", "--jobs", &self.id];
        let has_ended = within(LIMIT, || slurm.ask("squeue", &options).trim() == state);
        let log = own_lines(sandbox.path(&format!("{}.log", self.id)));
        assert!(has_ended && !scaling::events(&log).is_empty(), "{log}");
    }
}

/// The log of a job, without the lines that Slurm adds.
fn own_lines(file: PathBuf) -> String {
    let is_ours = |line: &&str| !line.starts_with("srun: ") && !line.starts_with("slurmstepd");
    let text = std::fs::read_to_string(file).unwrap_or_default();
    text.split_inclusive('\n').filter(is_ours).collect()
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
    let scenario = Scenario {
        sandbox: &sandbox,
        ask: &|arguments| group.asking(arguments),
        logs: &|| {
            files(&sandbox.path("default/logs"))
                .into_iter()
                .map(own_lines)
                .collect()
        },
    };
    let mut dice = Dice::thrown();
    eprintln!("to replay: {SEED_VARIABLE}={}", dice.seed);
    // A new scaler must find the workers that the previous one started.
    let mut replace = |scaler: ScalerJob, slurm: &Slurm| {
        sleep(Duration::from_millis(dice.below(2000)));
        scaler.end(&sandbox, slurm, Signal::KILL, "FAILED");
        ScalerJob::start(&group, slurm)
    };
    let scaler = ScalerJob::start(&group, &slurm);
    let waiting = scenario.submit();
    scenario.wait_for_pause("wrong", "nvalid partition");
    let scaler = replace(scaler, &slurm);
    scenario.advance();

    // One job, with a CPU for each worker.
    assert_eq!(on_spot(&slurm, "RUNNING", "%C"), ["2"]);
    let visible = programs::run(slurm.as_user("squeue").arg("--me")).ok().stdout;
    assert_eq!(visible.contains("spot"), !slurm.has_ordinary_user(), "{visible}");

    let (jobs, begin) = (on_spot(&slurm, "all", "%j"), Instant::now());
    slurm.stop_controller();
    scenario.advance();
    scenario.wait_for_pause("spot", "its workers cannot be listed");
    sleep(OUTAGE.saturating_sub(begin.elapsed()));
    slurm.start_controller();
    scenario.assert_recovers();
    assert_eq!(on_spot(&slurm, "all", "%j"), jobs);

    let scaler = replace(scaler, &slurm);
    let nodes = on_spot(&slurm, "RUNNING", "%N");
    assert_eq!((nodes.len(), group.workers().len()), (1, 2), "{nodes:?}");
    slurm.fail_node(&nodes[0]);
    scenario.lose_workers();
    slurm.start_node(&nodes[0]);
    scenario.advance();
    scaling::assert_metrics(&[format!("http://{}/metrics", group.address(1))]);

    // This job needs both of their nodes, so Slurm pre-empts the workers.
    let urgent = ["--exclusive", "--nodes=2", "--output=/dev/null", "--wrap=true"];
    scenario.preempt(|| drop(slurm.ask("sbatch", &urgent)));
    let scaler = replace(scaler, &slurm);
    scenario.finish(waiting);
    scenario.wait("idle workers have exited", || {
        on_spot(&slurm, "PENDING,RUNNING", "%j").is_empty()
    });
    scaler.end(&sandbox, &slurm, Signal::INT, "COMPLETED");
    group.end();
}

#[test]
fn workers_that_are_not_needed_are_withdrawn_whatever_they_wait_for() {
    let (sandbox, slurm) = (Sandbox::new(), Slurm::start());
    let mut group = Group::new(&sandbox, 1, &[]);
    group.start();
    group.set_env(slurm.env());
    let pools =
        "[[pool]]\nname = \"spot\"\nmax = 4\nthreads = 1\nhardware = \"h\"\nslurm = [\"--partition=spot\"]\n";
    std::fs::write(sandbox.path("pools.toml"), pools).expect("the pools are written");
    let preview = group.ask(&["scale", "pools.toml", "--dry-run"]).ok().stdout;
    let name = preview.split_whitespace().find(|word| word.starts_with("spot-"));
    let name = name.expect("the name of a worker");

    // Jobs that an earlier scaler has left, and one that is not a worker.
    let job = |name: &str, more: &[&str]| {
        let arguments = [
            "--partition=spot",
            "--output=/dev/null",
            "--wrap=exec sleep 600",
            "--job-name",
            name,
        ];
        submit(&sandbox, &slurm, &[&arguments[..], more].concat())
    };
    let worker = |number: u8| format!("{}{number}", &name[..name.len() - 1]);
    let (suspended, requeued) = (job(&worker(1), &[]), job(&worker(2), &[]));
    job(&worker(3), &["--hold"]);
    job("other", &["--hold"]);
    let reach = |states: [&str; 4]| within(LIMIT, || on_spot(&slurm, "all", "%T") == states);
    assert!(reach(["RUNNING", "RUNNING", "PENDING", "PENDING"]));
    slurm.ask("scontrol", &["suspend", &suspended]);
    slurm.ask("scontrol", &["requeuehold", "State=SpecialExit", &requeued]);
    assert!(reach(["SUSPENDED", "SPECIAL_EXIT", "PENDING", "PENDING"]));

    let arguments = ["scale", "pools.toml", "--to", &group.addresses()];
    let mut command = sandbox.marked(slurm.as_user(programs::program("imgcalc")), &arguments);
    let scaler = programs::start(command.envs(FILTERS));
    let are_withdrawn = reach(["CANCELLED", "CANCELLED", "CANCELLED", "PENDING"]);
    assert!(
        are_withdrawn,
        "{:?}\n{}",
        on_spot(&slurm, "all", "%T"),
        scaler.stderr()
    );
    scaler.interrupt();
    scaler.finish(PATIENCE).ok();
    group.end();
}

#[test]
fn one_command_makes_a_net_faster_through_kills_and_leaves_no_job() {
    let sandbox = Sandbox::new();
    let slurm = Slurm::start();
    class_folders(&sandbox.path("photos"), 200, ImageFormat::Png);
    let worker = successors::install(&sandbox);
    let write_pool = |option: &str| {
        let text = format!(
            "coordinator = 'localhost'\n[[pool]]\nname = 'own'\nmax = 1\nthreads = 1\nslurm = ['{option}']\n\
             squeue_seconds = 1\nworker = ['--grace-seconds=2']"
        );
        std::fs::write(sandbox.path("pools.toml"), text).expect("the pools are written");
    };
    let start = |line: &str| {
        let mut command = sandbox.command(&Vec::from_iter(line.split(' ')));
        command.args(["--pools=pools.toml", "--json"]);
        command.env(PROGRAM_VARIABLE, &worker);
        programs::start(command.envs(slurm.env()).envs(programs::python_with_nets()))
    };
    let find = r#"find photos --faster --student=none --student-time=200ms --lose=20% --size=16 --epochs=10 --net={"name":"plain","width":8}"#;
    let jobs = || slurm.jobs("PENDING,RUNNING,COMPLETING");

    write_pool("--partition=nowhere");
    let why = start(find).finish(PATIENCE).refused();
    assert!(why.contains("nvalid partition"), "{why}");
    assert!(!sandbox.path("default/base/datasets").exists());

    write_pool("--hold");
    let waiting = start(find);
    assert!(within(LIMIT, || jobs().len() == 1), "{}", waiting.stderr());
    waiting.signal(Signal::TERM);
    assert_eq!(waiting.finish(PATIENCE).code, Some(130));
    assert!(jobs().is_empty());

    write_pool("--partition=main");
    let first = start(find);
    assert!(
        within(LIMIT, || sandbox.logs("default").contains(": done")),
        "{}",
        first.stderr()
    );
    // Other commands find the run's credentials by themselves.
    sandbox.imgcalc(&["pools"]).ok();
    first.kill();
    let left = jobs();
    assert_eq!(left.len(), 1);

    successors::change_class(&sandbox);
    let second = start(find);
    assert!(
        within(PATIENCE, || second.stderr().contains("build photos-model-")),
        "{}",
        second.stderr()
    );
    assert!(!jobs().contains(&left[0]));
    assert!(
        second.stderr().contains("continuing build photos-reference-"),
        "{}",
        second.stderr()
    );
    let mut before = attempts(&sandbox, "default");
    assert!(within(LIMIT, || {
        before = attempts(&sandbox, "default");
        before.values().any(|task| task.status == "done")
    }));
    successors::change_class(&sandbox);
    successors::kill(&sandbox);

    let done = second.finish(PATIENCE);
    assert!(done.stderr.contains("-t2 was left"), "{}", done.stderr);
    let found = &done.json()["faster"];
    assert!(found["hardware"].as_str().unwrap().ends_with("-t1"), "{found:#}");
    assert!(
        number(found, "accuracy") > 0.6 && found["images"] == 80,
        "{found:#}"
    );
    assert!(
        list(&found["assumed"]).is_empty() && list(&found["left_out"]).is_empty(),
        "{found:#}"
    );
    let variant = &found["variants"][0];
    assert!(
        variant["int8"].is_object() && number(variant, "changed") < 0.2,
        "{found:#}"
    );
    assert_never_repeated(&before, &attempts(&sandbox, "default"));
    assert!(jobs().is_empty());

    let converted = start("convert photos --like=photos-reference --as=jpeg-75 --out=small");
    assert_eq!(converted.finish(PATIENCE).json()["new"]["images"], 200);
    assert!(jobs().is_empty());

    let start =
        |command: &mut Command| programs::start(command.envs(slurm.env()).env(PROGRAM_VARIABLE, &worker));
    std::fs::remove_dir_all(sandbox.path("default/logs")).unwrap();
    successors::predict(&sandbox, start, || sandbox.logs("default"));
    assert!(jobs().is_empty());
}
