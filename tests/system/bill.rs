//! The bill of a joint search whose workers, scaler, store and coordinator fail, against the lives of the workers' processes.
//!
//! The runners are frozen during the faults. The build therefore outlasts them on any machine, and uses no CPU time meanwhile.

use image::ImageFormat;
use imgcalc_tests::answers::{list, number, text};
use imgcalc_tests::group::Group;
use imgcalc_tests::processes::{self, Process, Role, within};
use imgcalc_tests::programs::{self, PATIENCE, Running};
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::store::{self, Fault, FaultProxy, Plan, S3Server};
use imgcalc_tests::{images, root};
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// How often the test looks for workers.
const LOOK: Duration = Duration::from_millis(200);
/// How long a fault lasts. A bill that is wrong for so long misses the tolerance.
const OUTAGE: Duration = Duration::from_secs(12);
const TOLERANCE: f64 = 0.05;

/// Records the lives of workers, and holds up their runners.
#[derive(Default)]
struct Witness {
    /// When each process was first and last seen.
    lives: Mutex<BTreeMap<i32, (Instant, Instant)>>,
    lets_run: AtomicBool,
    is_over: AtomicBool,
}

impl Witness {
    fn watch(&self, sandbox: &Sandbox) {
        while !self.is_over.load(Ordering::Relaxed) {
            let now = Instant::now();
            let lets_run = self.lets_run.load(Ordering::Relaxed);
            let signal = if lets_run { Signal::CONT } else { Signal::STOP };
            for Process { pid, role } in sandbox.processes() {
                match role {
                    Role::Worker => self.lives.lock().unwrap().entry(pid).or_insert((now, now)).1 = now,
                    Role::Runner => processes::signal(&[pid], signal),
                    Role::Coordinator | Role::Other => {}
                }
            }
            std::thread::sleep(LOOK);
        }
    }

    fn seconds(&self) -> f64 {
        let lives = self.lives.lock().unwrap();
        lives
            .values()
            .map(|(first, last)| (*last - *first).as_secs_f64())
            .sum()
    }
}

fn pids(sandbox: &Sandbox, role: Role) -> Vec<i32> {
    let found = sandbox.processes().into_iter();
    found
        .filter(|process| process.role == role)
        .map(|process| process.pid)
        .collect()
}

struct Site<'a> {
    group: Group<'a>,
    witness: &'a Witness,
}

impl Drop for Site<'_> {
    fn drop(&mut self) {
        self.witness.is_over.store(true, Ordering::Relaxed);
    }
}

impl Site<'_> {
    fn scaler(&self) -> Running {
        self.group.asking(&["scale", "pools.toml"])
    }

    fn wait(&self, what: &str, holds: impl Fn(&Value) -> bool) -> Value {
        let mut status = Value::Null;
        let has_come = within(PATIENCE, || {
            let printed = self.group.ask(&["status", "--json"]);
            status = serde_json::from_str(&printed.stdout).unwrap_or_default();
            !status.is_null() && holds(&status)
        });
        assert!(has_come, "timed out waiting until {what}: {status:#}");
        let (bill, lived) = (&status["spending"]["money"], self.witness.seconds());
        eprintln!("{what}: the bill is {bill} for {lived:.1} s");
        status
    }

    /// Waits until a worker other than `not` is at work, and returns its name and its process id.
    fn at_work(&self, what: &str, not: &str) -> (String, i32) {
        let status = self.wait(what, |status| workers_in(status).iter().any(|name| name != not));
        let name = workers_in(&status).into_iter().find(|name| name != not).unwrap();
        let pid = std::fs::read_to_string(self.group.sandbox.path("machines").join(&name)).unwrap();
        (name, pid.trim().parse().unwrap())
    }
}

fn workers_in(status: &Value) -> Vec<String> {
    let running = list(&status["running"]);
    running
        .iter()
        .map(|attempt| text(attempt, "worker").into())
        .collect()
}

/// One worker at a time, which costs 1 per second.
fn write_pools(sandbox: &Sandbox) {
    let hardware = programs::run(&mut sandbox.worker(&["hardware", "--threads=1"]))
        .ok()
        .stdout;
    let command = [
        root().join("tests/system/bill/machines.sh"),
        programs::program("imgcalc-worker"),
    ];
    let pools = format!(
        "[[pool]]\nname = 'rented'\nmax = 1\nthreads = 1\nprice = 3600\nhardware = {:?}\ncommand = {command:?}\n",
        hardware.trim()
    );
    std::fs::write(sandbox.path("pools.toml"), pools).unwrap();
    std::fs::create_dir(sandbox.path("machines")).unwrap();
}

fn search_with_faults(mut site: Site, base: &str, proxy: &FaultProxy) {
    let sandbox = site.group.sandbox;
    let scaler = site.scaler();
    assert!(within(PATIENCE, || !list(
        &site.group.ask(&["pools", "--json"]).json()
    )
    .is_empty()));
    // The epochs end the trainings, so the machine's speed decides nothing.
    let find = site.group.asking(&[
        "find",
        "photos",
        "--time=0.9x jpeg",
        "--budget=100000USD",
        r#"--net={"name": "plain", "width": 4}"#,
        "--size=16",
        "--epochs=1",
        "--base",
        base,
    ]);
    let (frozen, pid) = site.at_work("a worker has started", "");
    find.kill();

    processes::signal(&[pid], Signal::STOP);
    let (replacement, _) = site.at_work("a frozen worker is replaced", &frozen);
    assert!(!pids(sandbox, Role::Worker).contains(&pid));

    // The scaler alone sees this worker die. Its last reports arrive much later.
    site.group.coordinator(1).signal(Signal::STOP);
    std::thread::sleep(OUTAGE);
    processes::signal(&pids(sandbox, Role::Worker), Signal::KILL);
    std::thread::sleep(OUTAGE);
    site.group.coordinator(1).signal(Signal::CONT);
    let (third, _) = site.at_work("a worker has died while the coordinator was frozen", &replacement);

    scaler.signal(Signal::STOP);
    site.group.ask(&["pause", "photos"]).ok();
    std::thread::sleep(OUTAGE);
    site.group.ask(&["resume", "photos"]).ok();
    site.group.ask(&["extend", "photos", "--budget=200000USD"]).ok();
    scaler.signal(Signal::CONT);
    site.at_work("a pause and a raise with a frozen scaler are over", "");

    // Nobody sees this time, which the worker survives.
    scaler.kill();
    site.group.kill_coordinator(1);
    std::thread::sleep(OUTAGE);
    site.group.start_coordinator(1);
    let lived = site.witness.seconds();
    site.wait("a worker has outlived the scaler and the coordinator", |status| {
        number(&status["spending"], "money") > (1.0 - TOLERANCE) * lived
    });

    site.group.kill_coordinator(1);
    processes::signal(&pids(sandbox, Role::Worker), Signal::KILL);
    std::thread::sleep(OUTAGE);
    site.group.start_coordinator(1);
    let status = site.wait("everything was killed", |_| true);
    assert_eq!(workers_in(&status), [""; 0]);

    let _scaler = site.scaler();
    site.at_work("a new scaler has started a worker", &third);
    proxy.set(Plan::Always(Fault::Close));
    site.witness.lets_run.store(true, Ordering::Relaxed);
    assert!(within(PATIENCE, || proxy.spoiled() > 1));
    proxy.set(Plan::Calm);

    let status = site.wait("the build has ended", |status| status["state"] != "running");
    assert!(
        status["state"] == "done" && status["confirmation"].is_object(),
        "{status:#}"
    );
    assert!(within(PATIENCE, || pids(sandbox, Role::Worker).is_empty()));
    std::thread::sleep(OUTAGE);
    let status = site.wait("all workers have left", |_| true);
    let (bill, lived) = (number(&status["spending"], "money"), site.witness.seconds());
    assert!((bill / lived - 1.0).abs() <= TOLERANCE, "{bill} for {lived} s");
}

#[test]
fn the_bill_equals_the_lives_of_the_workers_whatever_fails() {
    let sandbox = Sandbox::without_avif().with_recorded_times(&[]);
    images::in_classes(&sandbox.path("photos"), &["one", "other"], 120, ImageFormat::Png);
    write_pools(&sandbox);
    let server = S3Server::start();
    let proxy = FaultProxy::start(&server.address());
    let mut group = Group::new(&sandbox, 1, &["--lease-seconds=4", "--grace-seconds=12"]);
    group.set_env(store::env(&proxy.address()));
    group.start();
    let witness = Witness::default();
    std::thread::scope(|scope| {
        scope.spawn(|| witness.watch(&sandbox));
        let witness = &witness;
        search_with_faults(Site { group, witness }, &server.url("base"), &proxy);
    });
}
