//! The faults injected into a group, and the warnings that each may cause.

pub mod round;

use imgcalc_tests::answers::Outcome;
use imgcalc_tests::dice::Dice;
use imgcalc_tests::logs::Expected;
use imgcalc_tests::profile;
use imgcalc_tests::sandbox::Sandbox;
use imgcalc_tests::spec::{LONG_EPOCHS, LONG_EPOCHS_TRANSFER, Spec};
use std::collections::BTreeSet;

/// Number of images in the dataset, excluding the test images.
pub const IMAGES: u32 = 1000;
/// Total epochs for five links and two trainings from scratch.
pub const EPOCHS_ALL: u64 = (2 * LONG_EPOCHS + 5 * LONG_EPOCHS_TRANSFER) as u64;

/// One fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The leader is killed.
    KillLeader,
    /// A follower is killed.
    KillFollower,
    /// Two of three coordinators are killed, so there is no majority for a while.
    KillMajority,
    /// The leader is frozen, usually for longer than an election takes.
    FreezeLeader,
    /// The leader cannot be reached.
    PartitionLeader,
    /// A follower cannot be reached.
    PartitionFollower,
    /// The leader and another coordinator cannot reach each other; everyone else can reach both.
    PartitionPair,
    /// A coordinator's disk is full.
    FillDisk,
    /// A worker is killed.
    KillWorker,
    /// A runner is killed, but not its worker.
    KillRunner,
    /// A worker and its runner are frozen for longer than a lease plus its grace period.
    FreezeWorker,
    /// A worker cannot reach any coordinator for longer than a lease plus its grace period.
    PartitionWorker,
    /// The object store responds with 500 and 503.
    StoreFails,
    /// The object store stops responding.
    StoreHangs,
}

/// Coordinator faults. They are injected one at a time, because two at once could leave too few coordinators running.
const OF_COORDINATORS: [Fault; 8] = [
    Fault::KillLeader,
    Fault::KillFollower,
    Fault::KillMajority,
    Fault::FreezeLeader,
    Fault::PartitionLeader,
    Fault::PartitionFollower,
    Fault::PartitionPair,
    Fault::FillDisk,
];
/// All other faults, which can occur together with any coordinator fault.
const OF_OTHERS: [Fault; 6] = [
    Fault::KillWorker,
    Fault::KillRunner,
    Fault::FreezeWorker,
    Fault::PartitionWorker,
    Fault::StoreFails,
    Fault::StoreHangs,
];

/// Strikes (sets of simultaneous faults) that together contain every fault once. Each has one coordinator fault, and
/// most also have one other fault.
pub fn deck(dice: &mut Dice) -> Vec<Vec<Fault>> {
    let (mut first, mut second) = (OF_COORDINATORS, OF_OTHERS);
    dice.shuffle(&mut first);
    dice.shuffle(&mut second);
    let mut strikes: Vec<Vec<Fault>> = first.into_iter().map(|fault| vec![fault]).collect();
    for (strike, fault) in strikes.iter_mut().zip(second) {
        strike.push(fault);
    }
    dice.shuffle(&mut strikes);
    strikes
}

/// A log line that some faults cause.
struct Alarm {
    line: Expected,
    /// Each of these faults can cause it.
    by: &'static [Fault],
}

/// Every warning and error that may appear, with the faults that cause it.
const ALARMS: [Alarm; 9] = [
    Alarm {
        line: Expected {
            text: "; still trying",
            why: "a runner reports that a request to the store has gone unanswered",
        },
        by: &[Fault::FreezeWorker, Fault::StoreHangs],
    },
    Alarm {
        line: Expected {
            text: "failed: pre-empted: the task is no longer leased to this attempt",
            why: "a worker that was silent for too long loses its task",
        },
        by: &[
            Fault::FreezeWorker,
            Fault::PartitionWorker,
            Fault::PartitionLeader,
            Fault::PartitionPair,
            Fault::FreezeLeader,
        ],
    },
    Alarm {
        line: Expected {
            text: "cannot continue from a checkpoint: there is no ",
            why: "two attempts of a task overlap, and one deletes a checkpoint that the other has just listed",
        },
        by: &[Fault::FreezeWorker, Fault::PartitionWorker],
    },
    Alarm {
        line: Expected {
            text: "closed the connection; if it is a coordinator with certificates",
            why: "a new worker cannot distinguish a failing coordinator from one that requires certificates",
        },
        by: &[Fault::KillWorker],
    },
    Alarm {
        line: Expected {
            text: "the runner is gone",
            why: "it was killed",
        },
        by: &[Fault::KillRunner],
    },
    Alarm {
        line: Expected {
            text: "failed: worker lost: the runner",
            why: "its attempt ends with it and does not count against the task",
        },
        by: &[Fault::KillRunner],
    },
    Alarm {
        line: Expected {
            text: "No space left on device",
            why: "a coordinator reports that its disk is full when it writes logs and when it stops",
        },
        by: &[Fault::FillDisk],
    },
    Alarm {
        line: Expected {
            text: "error: the disk is full",
            why: "a coordinator with no space for its ledger does not start",
        },
        by: &[Fault::FillDisk],
    },
    Alarm {
        line: Expected {
            text: "failed: storage",
            why: "an attempt fails if the store is unavailable for some time",
        },
        by: &[Fault::StoreFails, Fault::StoreHangs],
    },
];

/// The warnings and errors that these faults may cause.
pub fn expected(strikes: &[Vec<Fault>]) -> Vec<Expected> {
    let thrown: Vec<Fault> = strikes.concat();
    let may = |alarm: &&Alarm| alarm.by.iter().any(|fault| thrown.contains(fault));
    ALARMS.iter().filter(may).map(|alarm| alarm.line).collect()
}

/// Runs the build on one machine without faults, and writes `profile`, the profile that all rounds use.
pub fn undisturbed(sandbox: &Sandbox) -> Outcome {
    sandbox.import_fashion("base", IMAGES);
    profile::made_up(sandbox, &Spec::long(), "profile");
    let spec = sandbox.spec("calm.toml", &Spec::long());
    sandbox.built("calm", &spec, &["--profile", "profile"]);
    Outcome::of(sandbox, "calm")
}

/// The progress of the trainings in a base, derived from the checkpoints that are written to the store.
#[derive(Default)]
pub struct Epochs(BTreeSet<(String, String)>);

impl Epochs {
    /// Takes HTTP request lines and returns the total number of epochs completed across all trainings.
    pub fn done(&mut self, requests: Vec<String>) -> u64 {
        for line in requests.iter().filter(|line| line.starts_with("PUT ")) {
            let key = line.split_once("/tasks/").map(|(_, key)| key);
            if let Some((task, rest)) = key.and_then(|key| key.split_once('/'))
                && let Some((_, name)) = rest.split_once("/checkpoint-")
            {
                // Only checkpoints at the end of an epoch count: `5.safetensors`, not `5-17.safetensors`.
                let epoch = name.split_once('.').map_or(name, |(epoch, _)| epoch);
                if epoch.parse::<u64>().is_ok() {
                    self.0.insert((task.into(), epoch.into()));
                }
            }
        }
        self.0.len() as u64
    }
}
