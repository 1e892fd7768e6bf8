//! One unit of work for a worker, and its outcome.
//!
//! A task's id is the hash of all its inputs and of the version of its kind ([`Versions`]). Identical work therefore has
//! the same id in every build, and a committed result is never computed again.
//!
//! Each kind of task has its own inputs, its own outcome and an implementation of `Kind`, which
//! contains everything that the rest of the system needs to know about the task. To add a kind, add a variant to [`Task`] and
//! to [`Outcome`], and its name to `task/versions.rs`; the compiler then reports the other places to change.

mod alternating;
mod codec;
mod columns;
mod conversion;
mod convert;
mod design;
mod display;
mod embed;
mod evaluate;
mod failure;
mod faster;
mod files;
mod guess;
mod input;
mod job;
mod kind;
mod lessons;
mod model;
mod nets;
mod prediction;
mod profile;
pub(crate) mod round;
mod speed;
mod storage;
mod teach;
#[cfg(test)]
mod tests;
mod train;
mod versions;

pub use alternating::{AlternatingTask, FinalistTimes, NetRuntime};
pub use codec::{Codec, CodecFacts, FileType};
pub use columns::{ColumnsMade, ColumnsTask};
pub use conversion::{ConversionOutcome, ConversionRound, ConversionStep};
pub use convert::{ConvertStep, ConvertTask, Portion};
pub use design::{MARGIN_UNITS, ScoreTask, Scores, SharedNet, TableTask};
pub use embed::{AgreementPoint, EmbedTask, Embedded, FormatVector};
pub use evaluate::{Answers, Bits, EvaluateTask, Evaluated};
pub use failure::{Failure, FailureClass};
pub use faster::{Cascade, CascadeStep, FasterStep, LastStep, Lightened, StepTime};
pub use files::{BadFiles, Encoding, Files};
pub use guess::Guess;
pub use input::{Input, Start};
pub use job::{ConversionTask, JobRun, PredictionTask};
pub use lessons::{Backbone, Lesson, Lessons};
pub use model::{Changes, Compared, ModelAnswer, ModelStep, ModelTask, Probed, Sketch};
pub use nets::{Proxies, ProxiesTask, Supernet, SupernetTask};
pub use prediction::{Activity, PredictionOutcome, PredictionStep, RoundChoice, TableCount, Trust};
pub use profile::{AccessTask, BatchTiming, ExecuteTask, FilesTask, StepsTask};
pub use speed::{BatchTimes, Conditions, Measured, StepCost};
pub use storage::{ImageBytes, SizesTask, Storage};
pub use teach::{Features, Taught, TeachStep, TeachTask, Teaching, Unlabelled, Viewer};
pub use train::{EpochPoint, EpochRange, MirrorLoss, Mirrors, TrainTask, Trained};
pub use versions::Versions;

use crate::dataset::ObjectRef;
use crate::digest::Digest;
use crate::format::{Family, Size, Table};
use crate::profile::{AccessProfile, ExecuteProfile, FormatAccess, InferenceTime};
use crate::serving::Serving;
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
    /// Find out which images a trained net gets right.
    Evaluate(EvaluateTask),
    /// Run the teacher of a tournament.
    Teach(TeachTask),
    /// Count the bytes that images take in formats and as files.
    Sizes(SizesTask),
    /// Measure the inference times of formats and files in turn.
    ProfileAlternating(AlternatingTask),
    /// Score a way to store images with a shared net.
    Score(ScoreTask),
    /// Learn a table with a shared net.
    Table(TableTask),
    /// Run a model on original files and on stored ones.
    Model(ModelTask),
    /// Convert a portion of a source, for a client from before version 0.5.0.
    Convert(ConvertTask),
    /// Do one step of a prediction.
    Prediction(PredictionTask),
    /// Do one step of a conversion.
    Conversion(ConversionTask),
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
        /// If a batch was read as one object: the time to read it file by file, in µs per image.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        unpacked_read_us: Option<f64>,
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
    /// Outcome of [`Task::Evaluate`].
    Evaluate(Evaluated),
    /// Outcome of [`TeachStep::Label`].
    Taught(Taught),
    /// Outcome of [`Task::Sizes`].
    Sizes {
        /// One row per storage, in the order given in the task.
        rows: Vec<ImageBytes>,
    },
    /// Outcome of [`Task::ProfileAlternating`] and [`ModelStep::Time`].
    ProfileAlternating {
        /// One row per storage, in the order given in the task, with its time per image in each round.
        rows: Vec<Vec<InferenceTime>>,
    },
    /// Outcome of a [`Task::ProfileAlternating`] that has a reference net.
    ProfileFinalists(FinalistTimes),
    /// Outcome of [`Task::Score`].
    Score(Scores),
    /// The same with [`ScoreTask::has_margins`].
    Margins {
        /// Of all images together.
        scores: Scores,
        /// For each class and each of its images, the logit of that class minus the highest other one, in [`MARGIN_UNITS`]. A
        /// detector has none.
        margins: Vec<Vec<i8>>,
    },
    /// Outcome of [`Task::Table`].
    Table {
        /// The table that was learned; see [`Table::variants`].
        table: Table,
    },
    /// Outcome of [`ModelStep::Probe`].
    Probed(Probed),
    /// Outcome of [`ModelStep::Compare`].
    Compared(Compared),
    /// Of [`ModelStep::Sketch`].
    Sketches {
        /// Before and after, for each image.
        rows: Vec<[Sketch; 2]>,
    },
    /// Of [`FasterStep::Teach`].
    Lesson(Lesson),
    /// Of [`FasterStep::Export`], [`FasterStep::Record`], [`FasterStep::See`] and [`TeachStep::See`].
    Exported {
        /// The student's package, or what was recorded.
        file: ObjectRef,
    },
    /// Of [`FasterStep::Lighten`].
    Lightened(Lightened),
    /// Of [`FasterStep::Time`].
    StepTimes {
        /// One for each step.
        rows: Vec<StepTime>,
    },
    /// Of [`FasterStep::Price`].
    StepCosts {
        /// One for each step.
        rows: Vec<StepCost>,
        /// How they were measured.
        conditions: Conditions,
    },
    /// Of [`FasterStep::Measure`].
    Measured(Measured),
    /// Outcome of [`Task::Convert`].
    Converted,
    /// Outcome of [`Task::Prediction`].
    Prediction {
        /// What the step has found.
        found: PredictionOutcome,
        /// The CPU seconds of the step that the findings of no round count.
        seconds: f64,
    },
    /// Outcome of [`Task::Conversion`].
    Conversion {
        /// What the step has found.
        found: ConversionOutcome,
    },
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
            Task::Evaluate(task) => task,
            Task::Teach(task) => task,
            Task::Sizes(task) => task,
            Task::ProfileAlternating(task) => task,
            Task::Score(task) => task,
            Task::Table(task) => task,
            Task::Model(task) => task,
            Task::Convert(task) => task,
            Task::Prediction(task) => task,
            Task::Conversion(task) => task,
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
            Task::Evaluate(_) => "evaluate",
            Task::Teach(_) => "teach",
            Task::Sizes(_) => "sizes",
            Task::ProfileAlternating(_) => "profile_alternating",
            Task::Score(_) => "score",
            Task::Table(_) => "table",
            Task::Model(_) => "model",
            Task::Convert(_) => "convert",
            Task::Prediction(_) => "prediction",
            Task::Conversion(_) => "conversion",
        }
    }

    /// Whether programs of the previous release cannot read it.
    pub fn is_new(&self) -> bool {
        let is_large = |serving: Serving| serving.batch > Serving::BATCH_MAX;
        matches!(self, Task::ProfileAlternating(task) if task.serving.is_some_and(is_large))
    }

    /// The number of GPUs that it is planned for. It also runs on fewer.
    pub fn gpus(&self) -> u16 {
        let Task::Train(task) = self else { return 1 };
        task.hyper
            .tuning_steps()
            .map_or(1, |piece| 1 + piece.borrowed_gpus)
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

    /// Whether attempts write anything under their own keys.
    pub fn has_objects(&self) -> bool {
        self.has_checkpoints()
            || matches!(
                self,
                Task::Teach(_)
                    | Task::Model(ModelTask {
                        step: ModelStep::Faster(
                            FasterStep::Teach(_)
                                | FasterStep::TeachScaled(_)
                                | FasterStep::Record
                                | FasterStep::See(_)
                                | FasterStep::Export { .. }
                                | FasterStep::Lighten { .. }
                        ),
                        ..
                    })
            )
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
            Outcome::Lesson(lesson) => vec![("pictures", &lesson.pictures), ("answers", &lesson.answers)],
            Outcome::Exported { file } => vec![("net", file)],
            Outcome::Taught(taught) => vec![("answers", &taught.answers)],
            Outcome::Lightened(found) => found
                .int8
                .iter()
                .chain(&found.float16)
                .map(|file| ("net", file))
                .collect(),
            Outcome::Columns(_)
            | Outcome::StepCosts { .. }
            | Outcome::Measured(_)
            | Outcome::StepTimes { .. }
            | Outcome::ProfileAccess { .. }
            | Outcome::ProfileExecute(_)
            | Outcome::ProfileFiles { .. }
            | Outcome::ProfileTraining { .. }
            | Outcome::Proxies(_)
            | Outcome::Supernet(_)
            | Outcome::Embed(_)
            | Outcome::Evaluate(_)
            | Outcome::Sizes { .. }
            | Outcome::Score(_)
            | Outcome::Margins { .. }
            | Outcome::Probed(_)
            | Outcome::Compared(_)
            | Outcome::Sketches { .. }
            | Outcome::Converted
            | Outcome::Prediction { .. }
            | Outcome::Conversion { .. }
            | Outcome::Table { .. }
            | Outcome::ProfileFinalists(_)
            | Outcome::ProfileAlternating { .. } => Vec::new(),
        }
    }

    /// Bytes of columns or pixels that a training read from the base; 0 for other kinds.
    pub fn bytes_read(&self) -> u64 {
        match self {
            Outcome::Train(trained) => trained.bytes_read,
            Outcome::Supernet(found) => found.bytes_read,
            Outcome::Embed(embedded) => embedded.bytes_read,
            Outcome::Columns(_)
            | Outcome::Lesson(_)
            | Outcome::Exported { .. }
            | Outcome::Taught(_)
            | Outcome::Lightened(_)
            | Outcome::StepCosts { .. }
            | Outcome::Measured(_)
            | Outcome::StepTimes { .. }
            | Outcome::ProfileAccess { .. }
            | Outcome::ProfileExecute(_)
            | Outcome::ProfileFiles { .. }
            | Outcome::ProfileTraining { .. }
            | Outcome::Proxies(_)
            | Outcome::Evaluate(_)
            | Outcome::Sizes { .. }
            | Outcome::Score(_)
            | Outcome::Margins { .. }
            | Outcome::Probed(_)
            | Outcome::Compared(_)
            | Outcome::Sketches { .. }
            | Outcome::Converted
            | Outcome::Prediction { .. }
            | Outcome::Conversion { .. }
            | Outcome::Table { .. }
            | Outcome::ProfileFinalists(_)
            | Outcome::ProfileAlternating { .. } => 0,
        }
    }
}
