//! One round: a new group, one build, some strikes, and checks on the result.

use super::{EPOCHS_ALL, Epochs, Fault, IMAGES, expected};
use imgcalc_tests::answers::{Attempts, Outcome, assert_all_done, assert_never_repeated, attempts_in};
use imgcalc_tests::dice::{Dice, SEED_VARIABLE};
use imgcalc_tests::disk::SmallDisk;
use imgcalc_tests::group::{Group, coordinator};
use imgcalc_tests::line::{Line, Trouble};
use imgcalc_tests::logs::unexpected;
use imgcalc_tests::processes::{self, within};
use imgcalc_tests::programs::{PATIENCE, Running};
use imgcalc_tests::sandbox::{Sandbox, fashion_import};
use imgcalc_tests::spec::Spec;
use imgcalc_tests::store::{self, FaultProxy, Plan, S3Server};
use rustix::process::Signal;
use std::time::Duration;

const COORDINATORS: u64 = 3;
const WORKERS: [&str; 4] = ["w1", "w2", "w3", "w4"];
/// The coordinator with a small disk.
const ON_SMALL_DISK: u64 = 3;
const DISK_BYTES: u64 = 16 << 20;
const STORE: &str = "store";

/// Short, so that faults can last longer than a lease, but long enough for slow workers.
const SERVE: [&str; 4] = ["--lease-seconds", "6", "--grace-seconds", "4"];
/// Lease and grace together.
const LEASE: Duration = Duration::from_secs(10);
/// Minimum duration of each request to the store. An epoch makes two requests, so a build lasts longer than a
/// strike even on a fast machine.
const STORE_DELAY: Duration = Duration::from_millis(110);

pub struct Round<'a> {
    group: Group<'a>,
    expected: &'a Outcome,
    dice: Dice,
    proxy: FaultProxy,
    /// The programs reach the store through this proxy, so that the test can make the store hang.
    _store: Line,
    /// Declared after the group, so that it is unmounted after the coordinators have exited.
    disk: SmallDisk,
    epochs: Epochs,
    /// A snapshot of every task's attempts, taken after each strike.
    seen: Vec<Attempts>,
    /// The last acknowledged priority.
    priority: i64,
    spec: String,
}

/// How to end a fault.
#[derive(Debug)]
enum Cure {
    StartCoordinator(u64),
    StartWorker(&'static str),
    Thaw(Vec<i32>),
    Heal(String),
    MakeRoom,
    CalmStore,
}

impl<'a> Round<'a> {
    /// Starts a new group with new data.
    pub fn new(
        sandbox: &'a Sandbox,
        server: &S3Server,
        expected: &'a Outcome,
        number: u64,
        dice: Dice,
    ) -> Round<'a> {
        for id in 1..=COORDINATORS {
            // Left over from the previous round, whose disk is unmounted.
            let _ = std::fs::remove_dir_all(sandbox.path(&coordinator(id)));
        }
        let disk = SmallDisk::mount(&sandbox.path(&coordinator(ON_SMALL_DISK)), DISK_BYTES);
        let proxy = FaultProxy::start(&server.address());
        let mut group = Group::new(sandbox, COORDINATORS, &SERVE);
        let line = group.lines.to(STORE);
        line.leads_to(Some(proxy.address()));
        line.delays(STORE_DELAY);
        group.set_env(store::env(line.address()));
        let url = server.url(&format!("round-{number}"));
        group.tool(&fashion_import(&url, &IMAGES.to_string())).ok();
        let spec = sandbox.spec(&format!("round-{number}.toml"), &Spec::long().with("base", url));
        group.start();
        WORKERS.iter().for_each(|name| group.start_worker(name, &[]));
        Round {
            group,
            expected,
            dice,
            proxy,
            _store: line,
            disk,
            epochs: Epochs::default(),
            seen: Vec::new(),
            priority: 0,
            spec,
        }
    }

    /// Runs a build, applies the strikes and checks the result.
    pub fn run(mut self, strikes: &[Vec<Fault>]) {
        let spec = self.spec.clone();
        let hardware = self.wait_for_workers();
        let submit = ["submit", &spec, "--profile", "profile", "--hardware", &hardware];
        self.group.ask(&submit).ok();
        let mut watch = self
            .group
            .asking(&["submit", &spec, "--hardware", &hardware, "--wait", "--json"]);
        for (number, strike) in (0..).zip(strikes) {
            // The build continues during a strike and must not end before the last one.
            let share = (f64::from(number) + 0.2 + 0.7 * self.dice.share()) / (strikes.len() as f64 + 2.0);
            self.wait_for_epochs((share * EPOCHS_ALL as f64) as u64, &mut watch);
            std::thread::sleep(Duration::from_millis(self.dice.below(60)));
            self.strike(strike);
            self.check_acknowledged();
        }
        let replay = self.replay();
        watch.finish(PATIENCE).ok();
        let outcome = Outcome::printed(|arguments| self.group.ask(arguments));
        assert_eq!(outcome.chain, self.expected.chain, "the trainings differ{replay}");
        assert_eq!(
            outcome.formats, self.expected.formats,
            "the answers differ{replay}"
        );
        self.check_acknowledged();
        let last = self.seen.pop().expect("just checked");
        assert_all_done(&last, "profile", &replay);
        self.group.end();
        let found = unexpected(&self.group.logs(), &expected(strikes));
        assert!(
            found.is_empty(),
            "unexpected warnings{replay}:\n{}",
            found.join("\n")
        );
    }

    fn replay(&self) -> String {
        format!(
            "; replay with make faults ROUNDS=1 {SEED_VARIABLE}={}",
            self.dice.seed
        )
    }

    /// Waits for all workers and returns their common hardware class.
    fn wait_for_workers(&self) -> String {
        let mut class = String::new();
        let all_registered = within(PATIENCE, || {
            let workers = self.group.workers();
            let first = workers.first().and_then(|worker| worker["hardware"].as_str());
            class = first.unwrap_or_default().to_string();
            workers.len() == WORKERS.len()
        });
        assert!(all_registered, "not all workers registered");
        class
    }

    fn wait_for_epochs(&mut self, moment: u64, watch: &mut Running) {
        let (proxy, epochs) = (&self.proxy, &mut self.epochs);
        let is_reached = within(PATIENCE, || {
            epochs.done(proxy.take_seen()) >= moment || watch.is_over()
        });
        let replay = self.replay();
        assert!(
            is_reached && !watch.is_over(),
            "the build ended before the strike, or is making no progress{replay}\n{}\n{}",
            watch.stderr(),
            self.last_log_lines()
        );
    }

    /// The last lines of every log, for error messages.
    fn last_log_lines(&self) -> String {
        let ends = self.group.logs().into_iter().map(|(party, log)| {
            let lines: Vec<&str> = log.lines().collect();
            let last = &lines[lines.len().saturating_sub(12)..];
            format!("--- {party}\n{}\n", last.join("\n"))
        });
        ends.collect()
    }

    /// Injects all faults in a strike, sends a request while they are active, and then clears them.
    fn strike(&mut self, faults: &[Fault]) {
        let leader = self.group.leader();
        eprintln!(
            "{faults:?} after {} of {EPOCHS_ALL} epochs; coordinator {leader} is the leader",
            self.epochs.done(Vec::new())
        );
        let mut cures: Vec<(Duration, Cure)> = Vec::new();
        for fault in faults {
            cures.extend(self.throw(*fault, leader));
        }
        self.priority += 1;
        let priority = self.priority.to_string();
        let asked = self.group.asking(&["priority", "tiny", &priority]);
        cures.sort_by_key(|(after, _)| *after);
        let mut slept = Duration::ZERO;
        for (after, cure) in cures {
            std::thread::sleep(after.saturating_sub(slept));
            slept = after;
            self.mend(cure);
        }
        asked.finish(PATIENCE).ok();
    }

    fn throw(&mut self, fault: Fault, leader: u64) -> Vec<(Duration, Cure)> {
        let mut others: Vec<u64> = (1..=COORDINATORS).filter(|id| *id != leader).collect();
        self.dice.shuffle(&mut others);
        let follower = others[0];
        let worker = WORKERS[self.dice.below(WORKERS.len() as u64) as usize];
        let after = Duration::from_millis(500 + self.dice.below(4000));
        let beyond_lease = LEASE + Duration::from_millis(500 + self.dice.below(2000));
        let trouble = match self.dice.below(2) {
            0 => Trouble::Silence,
            _ => Trouble::Reset,
        };
        let cure = match fault {
            Fault::KillLeader | Fault::KillFollower => {
                let victim = if fault == Fault::KillLeader {
                    leader
                } else {
                    follower
                };
                self.group.kill_coordinator(victim);
                Cure::StartCoordinator(victim)
            }
            Fault::KillMajority => {
                self.group.kill_coordinator(follower);
                self.group.kill_coordinator(leader);
                let later = after + Duration::from_millis(self.dice.below(2000));
                return vec![
                    (after, Cure::StartCoordinator(leader)),
                    (later, Cure::StartCoordinator(follower)),
                ];
            }
            Fault::FreezeLeader => {
                let pids = vec![self.group.coordinator(leader).pid()];
                processes::signal(&pids, Signal::STOP);
                Cure::Thaw(pids)
            }
            Fault::PartitionLeader | Fault::PartitionFollower => {
                let victim = coordinator(if fault == Fault::PartitionLeader {
                    leader
                } else {
                    follower
                });
                self.group.lines.trouble(&victim, None, trouble);
                Cure::Heal(victim)
            }
            Fault::PartitionPair => {
                let (one, two) = (coordinator(leader), coordinator(follower));
                self.group.lines.trouble(&one, Some(&two), trouble);
                Cure::Heal(one)
            }
            Fault::FillDisk => {
                self.fill_disk();
                Cure::MakeRoom
            }
            Fault::KillWorker => {
                self.group.end_worker(worker, Signal::KILL);
                Cure::StartWorker(worker)
            }
            Fault::KillRunner => {
                let runners = self.group.runners();
                if !runners.is_empty() {
                    processes::kill(runners[self.dice.below(runners.len() as u64) as usize]);
                }
                return Vec::new();
            }
            Fault::FreezeWorker => {
                let pids = self.group.worker_with_runner(worker);
                processes::signal(&pids, Signal::STOP);
                return vec![(beyond_lease, Cure::Thaw(pids))];
            }
            Fault::PartitionWorker => {
                self.group.lines.trouble(worker, None, trouble);
                return vec![(beyond_lease, Cure::Heal(worker.into()))];
            }
            Fault::StoreFails => {
                let faults = vec![store::Fault::Status(500), store::Fault::Overloaded];
                let seed = self.dice.throw();
                self.proxy.set(Plan::Share {
                    percent: 100,
                    seed,
                    faults,
                });
                Cure::CalmStore
            }
            Fault::StoreHangs => {
                self.group.lines.trouble(STORE, None, Trouble::Silence);
                Cure::Heal(STORE.into())
            }
        };
        vec![(after, cure)]
    }

    /// Fills the small disk. The coordinator keeps running at first, because space for its ledger is preallocated.
    /// After a restart there may not be enough space, in which case the coordinator must report that.
    fn fill_disk(&mut self) {
        self.disk.leave_room(0);
        self.priority += 1;
        let priority = self.priority.to_string();
        self.group.ask(&["priority", "tiny", &priority]).ok();
        self.group.kill_coordinator(ON_SMALL_DISK);
        if let Err(printed) = self.group.try_coordinator(ON_SMALL_DISK) {
            let refusal = printed.refused();
            let messages = ["No space left", "is full", "disk full"];
            assert!(messages.iter().any(|words| refusal.contains(words)), "{refusal}");
        }
    }

    fn mend(&mut self, cure: Cure) {
        match cure {
            Cure::StartCoordinator(id) => self.group.start_coordinator(id),
            Cure::StartWorker(name) => self.group.start_worker(name, &[]),
            Cure::Thaw(pids) => processes::signal(&pids, Signal::CONT),
            Cure::Heal(party) => self.group.lines.heal(&party),
            Cure::MakeRoom => {
                self.disk.make_room();
                self.revive(ON_SMALL_DISK);
            }
            Cure::CalmStore => self.proxy.set(Plan::Calm),
        }
    }

    /// Starts a coordinator unless it is already running. If it is exiting because of the full disk, it is restarted.
    fn revive(&mut self, id: u64) {
        let list = ["peers", "list"];
        let answers = within(PATIENCE, || {
            if self.group.running_coordinators().contains(&id) && self.group.coordinator(id).is_over() {
                self.group.reap_coordinator(id);
            }
            if !self.group.running_coordinators().contains(&id) {
                self.group.start_coordinator(id);
            }
            let asked = self.group.asking_at(&self.group.address(id), &list);
            asked.finish(PATIENCE).code == Some(0)
        });
        assert!(
            answers,
            "coordinator {id} did not come back{}\n{}",
            self.replay(),
            self.last_log_lines()
        );
    }

    /// Checks that everything that was acknowledged is still true.
    fn check_acknowledged(&mut self) {
        let replay = self.replay();
        let now = attempts_in(&self.group.status());
        for before in &self.seen {
            assert_never_repeated(before, &now);
        }
        self.seen.push(now);
        let builds = self.group.ask(&["ls", "--json"]).json();
        assert_eq!(
            builds[0]["priority"], self.priority,
            "the acknowledged priority was lost{replay}"
        );
    }
}
