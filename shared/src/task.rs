//! One unit of work for a worker, and its outcome.
//!
//! A task's id is the hash of all its inputs and of the version of its kind ([`Versions`]). Identical work therefore has
//! the same id in every build, and a committed result is never computed again.
//!
//! Each kind of task has its own inputs, its own outcome and an implementation of `Kind`, which
//! contains everything that the rest of the system needs to know about the task. To add a kind, add a variant to [`Task`] and
//! to [`Outcome`], and its name to `task/versions.rs`; the compiler then reports the other places to change.

mod columns;
mod display;
mod embed;
mod failure;
mod files;
mod guess;
mod input;
mod kind;
mod nets;
mod profile;
mod train;
mod versions;

pub use columns::{ColumnsMade, ColumnsTask};
pub use embed::{AgreementPoint, EmbedTask, Embedded, FormatVector};
pub use failure::{Failure, FailureClass};
pub use files::{BadFiles, Codec, Encoding, Files};
pub use guess::Guess;
pub use input::{Input, Start};
pub use nets::{Proxies, ProxiesTask, Supernet, SupernetTask};
pub use profile::{AccessTask, BatchTiming, ExecuteTask, FilesTask, StepsTask};
pub use train::{EpochPoint, EpochRange, TrainTask, Trained};
pub use versions::Versions;

use crate::dataset::ObjectRef;
use crate::digest::Digest;
use crate::format::{Family, Size};
use crate::profile::{AccessProfile, ExecuteProfile, FormatAccess};
use kind::Kind;
use serde::{Deserialize, Serialize};

/// Id of a task: the hash of its inputs and of the version of its kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TaskId(pub Digest);

/// A task with every input that affects its outcome.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Task {
    /// Compute and store the columns of one family.
    Columns(ColumnsTask),
    /// Measure the time to read, decode and transfer images of several formats.
    ProfileAccess(AccessTask),
    /// Measure the execution time of a net.
    ProfileExecute(ExecuteTask),
    /// Measure conventional image files as a baseline.
    ProfileFiles(FilesTask),
    /// Measure training steps at several batch sizes.
    ProfileTraining(StepsTask),
    /// Score an untrained net.
    Proxies(ProxiesTask),
    /// Train nets that share weights, and score each of them.
    Supernet(SupernetTask),
    /// Train a net, either in full or for a range of epochs.
    Train(TrainTask),
    /// Compute a vector for each format, so that similar formats have similar vectors.
    Embed(EmbedTask),
}

/// The outcome of a task. It holds only facts and object keys: the data itself stays in the base.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Outcome {
    /// Outcome of [`Task::Columns`].
    Columns(ColumnsMade),
    /// Outcome of [`Task::ProfileAccess`].
    ProfileAccess {
        /// One row per requested format, in the order given in the task.
        rows: Vec<FormatAccess>,
    },
    /// Outcome of [`Task::ProfileExecute`].
    ProfileExecute(ExecuteProfile),
    /// Outcome of [`Task::ProfileFiles`].
    ProfileFiles {
        /// Time and size per image, in batches and one image at a time.
        access: AccessProfile,
    },
    /// Outcome of [`Task::ProfileTraining`].
    ProfileTraining {
        /// One row per batch size, in the order given in the task, up to the largest that fits into memory.
        rows: Vec<BatchTiming>,
    },
    /// Outcome of [`Task::Proxies`].
    Proxies(Proxies),
    /// Outcome of [`Task::Supernet`].
    Supernet(Supernet),
    /// Outcome of [`Task::Train`].
    Train(Trained),
    /// Outcome of [`Task::Embed`].
    Embed(Embedded),
}

impl Task {
    fn kind(&self) -> &dyn Kind {
        match self {
            Task::Columns(task) => task,
            Task::ProfileAccess(task) => task,
            Task::ProfileExecute(task) => task,
            Task::ProfileFiles(task) => task,
            Task::ProfileTraining(task) => task,
            Task::Proxies(task) => task,
            Task::Supernet(task) => task,
            Task::Train(task) => task,
            Task::Embed(task) => task,
        }
    }

    /// The name of its kind, as in its JSON.
    pub fn kind_name(&self) -> &'static str {
        match self {
            Task::Columns(_) => "columns",
            Task::ProfileAccess(_) => "profile_access",
            Task::ProfileExecute(_) => "profile_execute",
            Task::ProfileFiles(_) => "profile_files",
            Task::ProfileTraining(_) => "profile_training",
            Task::Proxies(_) => "proxies",
            Task::Supernet(_) => "supernet",
            Task::Train(_) => "train",
            Task::Embed(_) => "embed",
        }
    }

    /// Its id at the version that this program runs. A build may use another version, so coordinators ask the build.
    pub fn id(&self) -> TaskId {
        self.id_at(Versions::current().of(self.kind_name()))
    }

    /// Hashes the inputs and a version of the kind.
    pub fn id_at(&self, version: u32) -> TaskId {
        TaskId(Digest::of_value(&("imgcalc-task", version, self)))
    }

    /// The dataset that the task reads, if any.
    pub fn dataset(&self) -> Option<Digest> {
        self.kind().facts().dataset
    }

    /// The family whose columns the task makes or reads, if any.
    pub fn family(&self) -> Option<Family> {
        self.kind().facts().family
    }

    /// The hardware class on which the task must run. Only profiles have one.
    pub fn hardware(&self) -> Option<&str> {
        self.kind().facts().hardware
    }

    /// Whether the task measures time and must therefore run alone on its machine.
    pub fn is_profile(&self) -> bool {
        self.hardware().is_some()
    }

    /// The training that provides the initial weights, if any.
    pub fn parent(&self) -> Option<TaskId> {
        self.start().parent()
    }

    /// The source of the initial weights.
    pub fn start(&self) -> Start {
        self.kind().facts().start
    }

    /// Whether attempts write checkpoints. They are deleted once the task has a result.
    pub fn has_checkpoints(&self) -> bool {
        self.kind().facts().has_checkpoints
    }

    /// Estimated work on images of this size. The unit is one epoch of the same net on pixels: the cost of a
    /// convolution is proportional to the area of its input. Making columns takes one pass over the images
    /// and counts as 1; profiles and proxies are short and count as 0.
    pub fn cost(&self, size: Size) -> f64 {
        self.kind().cost(size)
    }

    /// Whether an outcome is of the right kind, answers exactly this task and contains only plausible numbers.
    pub fn accepts(&self, outcome: &Outcome) -> bool {
        self.kind().accepts(outcome)
    }

    /// Makes up an outcome that this task accepts. Used to rehearse a plan, and in tests.
    pub fn guess(&self, guess: &Guess) -> Outcome {
        self.kind().guess(guess)
    }
}

impl Outcome {
    /// The result of a training, or `None` for an outcome of another kind.
    pub fn trained(&self) -> Option<&Trained> {
        match self {
            Outcome::Train(trained) => Some(trained),
            _ => None,
        }
    }

    /// The objects in the base that the outcome refers to, each with the name of its role.
    pub fn objects(&self) -> Vec<(&'static str, &ObjectRef)> {
        match self {
            Outcome::Train(trained) => {
                let state = trained.state.iter().map(|state| ("state", state));
                std::iter::once(("weights", &trained.weights))
                    .chain(state)
                    .collect()
            }
            Outcome::Columns(_)
            | Outcome::ProfileAccess { .. }
            | Outcome::ProfileExecute(_)
            | Outcome::ProfileFiles { .. }
            | Outcome::ProfileTraining { .. }
            | Outcome::Proxies(_)
            | Outcome::Supernet(_)
            | Outcome::Embed(_) => Vec::new(),
        }
    }

    /// Bytes of columns or pixels that a training read from the base; 0 for other kinds.
    pub fn bytes_read(&self) -> u64 {
        match self {
            Outcome::Train(trained) => trained.bytes_read,
            Outcome::Supernet(found) => found.bytes_read,
            Outcome::Embed(embedded) => embedded.bytes_read,
            Outcome::Columns(_)
            | Outcome::ProfileAccess { .. }
            | Outcome::ProfileExecute(_)
            | Outcome::ProfileFiles { .. }
            | Outcome::ProfileTraining { .. }
            | Outcome::Proxies(_) => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dataset::Splits;
    use crate::format::{Format, Sampling};
    use crate::profile::AccessProfile;
    use crate::training::{Hyper, Net, Representation};

    fn columns(keep: u16) -> Task {
        let images = Splits {
            train: 10,
            validation: 5,
            test: 0,
        };
        Task::Columns(ColumnsTask {
            dataset: Digest::of(b"d"),
            formats: vec![Format::new(Sampling::Full, 8, keep, 50).unwrap()],
            images,
        })
    }

    #[test]
    fn equal_inputs_have_equal_ids_and_different_inputs_do_not() {
        assert_eq!(columns(8).id(), columns(8).id());
        assert_ne!(columns(8).id(), columns(7).id());
    }

    #[test]
    fn ids_are_stable_across_releases() {
        // Builds find their results by these ids. A new field of a task must be left out while it has its default.
        assert_eq!(columns(8).id_at(1).to_string()[..16], *"c92dbba63eaacdf0");
    }

    #[test]
    fn proxies_must_be_finite() {
        let task = Task::Proxies(ProxiesTask {
            dataset: Digest::of(b"d"),
            images: Splits {
                train: 10,
                validation: 5,
                test: 0,
            },
            input: Input::Pixels,
            representation: Representation::Coefficients,
            net: Net::Resnet18 {},
            batch: 8,
            seed: 0,
            threads: 1,
        });
        let outcome = |naswot: f64| {
            Outcome::Proxies(Proxies {
                synflow: -3.0,
                grad_norm: 1.0,
                jacobian_covariance: -9.0,
                naswot,
            })
        };
        assert!(task.accepts(&outcome(5.0)));
        assert!(!task.accepts(&outcome(f64::NAN)) && !task.accepts(&outcome(f64::INFINITY)));
        assert!(!columns(8).accepts(&outcome(5.0)));
    }

    #[test]
    fn the_outcome_of_a_training_needs_a_valid_curve_up_to_its_last_epoch() {
        let training = |range: Option<EpochRange>| TrainTask {
            dataset: Digest::of(b"d"),
            images: Splits {
                train: 10,
                validation: 5,
                test: 0,
            },
            input: Input::Pixels,
            net: Net::Resnet18 {},
            hyper: Hyper {
                epochs: 4,
                ..Hyper::default()
            },
            start: Start::Scratch,
            threads: 1,
            range,
        };
        let object = ObjectRef {
            key: "w".into(),
            bytes: 1,
            digest: Digest::of(b"w"),
        };
        let guess = Guess {
            accuracy: 0.5,
            time_us: &|_| 1.0,
            bytes: &|_| 1.0,
            object,
        };
        let point = |epoch: u32| EpochPoint {
            epoch,
            loss: 1.0,
            accuracy: 0.5,
        };
        for (range, epochs) in [
            (None, 1..=4),
            (Some(EpochRange { after: 2, until: 4 }), 3..=4),
            (Some(EpochRange { after: 0, until: 2 }), 1..=2),
        ] {
            let task = Task::Train(training(range));
            let Outcome::Train(mut trained) = task.guess(&guess) else {
                panic!("{task}");
            };
            trained.curve = epochs.map(point).collect();
            assert!(task.accepts(&Outcome::Train(trained.clone())));
            let refused = |change: &dyn Fn(&mut Trained)| {
                let mut trained = trained.clone();
                change(&mut trained);
                !task.accepts(&Outcome::Train(trained))
            };
            for accuracy in [7.0, -0.1, f64::NAN, f64::INFINITY] {
                assert!(refused(&|trained| trained.accuracy = accuracy));
                assert!(refused(&|trained| trained.guessing = accuracy));
                assert!(refused(&|trained| trained.curve[0].accuracy = accuracy));
            }
            assert!(refused(&|trained| trained.curve[0].loss = f64::NAN));
            assert!(refused(&|trained| trained.curve.clear()));
            assert!(refused(&|trained| trained.curve.reverse()));
            assert!(refused(&|trained| trained.curve.push(point(5))));
            assert!(refused(
                &|trained| trained.curve[0].epoch = range.map_or(0, |range| range.after)
            ));
            assert!(refused(&|trained| trained.curve.truncate(1)));
        }
    }

    #[test]
    fn a_supernet_outcome_needs_a_valid_accuracy_for_each_net() {
        let task = Task::Supernet(SupernetTask {
            dataset: Digest::of(b"d"),
            images: Splits {
                train: 10,
                validation: 5,
                test: 0,
            },
            input: Input::Pixels,
            nets: vec![Net::Resnet18 {}; 2],
            hyper: Hyper {
                epochs: 1,
                ..Hyper::default()
            },
            threads: 1,
        });
        let found = Supernet {
            accuracies: vec![0.5, 1.0],
            curve: vec![EpochPoint {
                epoch: 1,
                loss: 2.0,
                accuracy: 0.5,
            }],
            bytes_read: 1,
            seconds: 1.0,
            batch_halved_to: None,
        };
        assert!(task.accepts(&Outcome::Supernet(found.clone())));
        let refused = |change: fn(&mut Supernet)| {
            let mut found = found.clone();
            change(&mut found);
            !task.accepts(&Outcome::Supernet(found))
        };
        assert!(refused(|found| found.accuracies.truncate(1)));
        assert!(refused(|found| found.accuracies.push(0.5)));
        assert!(refused(|found| found.accuracies[0] = 1.5));
        assert!(refused(|found| found.accuracies[1] = f64::NAN));
        assert!(refused(|found| found.curve.clear()));
        assert!(refused(|found| found.curve[0].epoch = 2));
        assert!(refused(|found| found.curve[0].loss = f64::NAN));
        assert!(refused(|found| found.curve[0].accuracy = -0.5));
        assert!(refused(|found| found.seconds = f64::INFINITY));
        assert!(!columns(8).accepts(&Outcome::Supernet(found)));
        assert_eq!(task.to_string(), "supernet of 2 nets on pixels");
        assert!(!task.is_profile() && task.hardware().is_none() && task.dataset().is_some());
    }

    #[test]
    fn an_outcome_of_another_kind_is_not_accepted() {
        let timing = crate::profile::Timing {
            median_us: 1.0,
            p95_us: 1.0,
            repeats: 1,
            disturbance: 0.0,
            watts: None,
        };
        let access = crate::profile::Access {
            read: timing,
            decode: timing,
            transfer: timing,
            bytes: 1.0,
        };
        let outcome = Outcome::ProfileFiles {
            access: AccessProfile {
                batch: access,
                single: access,
            },
        };
        assert!(!columns(8).accepts(&outcome));
        assert!(columns(8).accepts(&Outcome::Columns(ColumnsMade { objects: 1, bytes: 1 })));
    }
}
