//! The worker seconds that a task takes. Every estimate of time or money comes from here.
//!
//! ```text
//! profiles, or a short timing ─▶ speed of each net ─▶ list price of a task ─▶ × real ÷ listed seconds of similar tasks
//! ```

mod speeds;

use super::method::Subject;
use std::collections::BTreeMap;

use imgcalc_shared::dataset::Subset;
use imgcalc_shared::net::NETS_PER_STEP;
use imgcalc_shared::task::{
    AlternatingTask, Codec, FasterStep, FileType, ModelStep, Outcome, Task, TaskId, TrainTask,
};
use imgcalc_shared::training::{InputShape, Net};

use super::work::FORWARD_SHARE;
use super::{Plan, Planned, Results, Stage, Work};
use crate::build::Build;
use speeds::Speeds;

/// The seconds to lease a task and to commit its result.
pub(crate) const TASK_SECONDS: f64 = 0.2;
/// A training also builds its net, and stores its weights.
const TRAINING_SECONDS: f64 = 0.4;
/// An epoch also gathers and augments its images.
const EPOCH_OVERHEAD: f64 = 1.15;
/// A measurement lasts for this many seconds, or for this many repeats if they take longer.
const MEASUREMENT_SECONDS: f64 = 0.25;
const MEASUREMENT_REPEATS: f64 = 21.0;
/// The seconds for which training steps of one batch size are timed, and a whole cascade.
const STEPS_SECONDS: f64 = 1.5;
const CASCADE_SECONDS: f64 = 15.0;
/// What one core takes to transform or to store a value of an image, and to decode one.
const ENCODE_VALUE_SECONDS: f64 = 1e-8;
const DECODE_VALUE_SECONDS: f64 = 3e-9;
/// What one core takes to write and read a pixel as AVIF, and with any other codec.
const AVIF_PIXEL_SECONDS: f64 = 1e-6;
const CODEC_PIXEL_SECONDS: f64 = 6e-8;
/// A correction counts half once its tasks have this list price, in seconds. So one slow start changes little.
const EVIDENCE_SECONDS: f64 = 3.0;

/// The default knows no timing, and assumes a usual speed for the build's hardware.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Prices {
    speeds: Speeds,
    /// The seconds that a model takes for an image.
    model_seconds: Option<f64>,
    evidence: BTreeMap<Group, Evidence>,
}

/// The finished part of a running task.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct PartDone {
    /// From 0 to 1.
    pub share: f64,
    pub seconds: f64,
}

/// What takes most of a task's time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Activity {
    Timing,
    Encoding,
    Avif,
    Training,
    Inference,
    Embedding,
    Other,
}

/// Tasks that share a correction: those of an activity, then of a net, then of a stage.
type Group = (Activity, Option<usize>, Option<Stage>);

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Evidence {
    listed_seconds: f64,
    real_seconds: f64,
}

impl Prices {
    /// From the profiles of a build, and from what its finished and running tasks have taken.
    pub fn of(
        build: &Build,
        plan: &Plan,
        results: &dyn Results,
        running: &BTreeMap<TaskId, PartDone>,
    ) -> Prices {
        let mut prices = Prices::default();
        for planned in &plan.tasks {
            match (&planned.task, results.outcome(&planned.id)) {
                (Task::ProfileExecute(task), Some(Outcome::ProfileExecute(profile))) => {
                    prices.note_step(
                        build,
                        &task.net,
                        task.shape,
                        profile.batch.median_us / 1e6 / FORWARD_SHARE,
                    );
                }
                (Task::ProfileTraining(task), Some(Outcome::ProfileTraining { rows })) => {
                    if let Some(us) = rows.iter().map(|row| row.step.median_us).min_by(f64::total_cmp) {
                        prices.note_step(build, &task.net, task.shape, us / 1e6);
                    }
                }
                _ => {}
            }
        }
        for planned in &plan.tasks {
            if let Some(done) = finished(build, planned, results).or(running.get(&planned.id).copied()) {
                prices.learn(build, planned, done);
            }
        }
        prices
    }

    /// For a model that takes this many seconds for an image.
    pub fn of_model(seconds: f64) -> Prices {
        Prices {
            model_seconds: Some(seconds),
            ..Prices::default()
        }
    }

    /// Records the seconds that a training step of a net takes for one image.
    pub fn note_step(&mut self, build: &Build, net: &Net, shape: InputShape, seconds: f64) {
        let pixels = u32::from(shape.height) * u32::from(shape.width);
        self.speeds.note(build, net, pixels, seconds);
    }

    /// Whether the build's net or model was timed.
    pub fn are_measured(&self, build: &Build) -> bool {
        let is_known = matches!(build.facts().subject, Subject::Model { seconds: Some(_) });
        self.model_seconds.is_some() || is_known || self.knows(&build.net)
    }

    /// The worker seconds of a whole task.
    pub fn seconds(&self, build: &Build, task: &Task) -> f64 {
        self.seconds_in(build, task, None)
    }

    pub(crate) fn seconds_in(&self, build: &Build, task: &Task, stage: Option<Stage>) -> f64 {
        let (activity, net, seconds) = self.listed(build, task);
        seconds * self.correction(activity, net, stage)
    }

    /// Whether a profile or a timing has measured this net.
    pub(crate) fn knows(&self, net: &Net) -> bool {
        self.speeds.position(net).is_some()
    }

    fn learn(&mut self, build: &Build, planned: &Planned, done: PartDone) {
        if let Task::Model(task) = &planned.task
            && task.passes() > 0
            && !self.are_measured(build)
        {
            self.model_seconds = Some(done.seconds / task.passes() as f64);
        }
        let (activity, net, seconds) = self.listed(build, &planned.task);
        for group in self.groups(activity, net, Some(planned.stage)) {
            let evidence = self.evidence.entry(group).or_default();
            evidence.listed_seconds += done.share * seconds;
            evidence.real_seconds += done.seconds;
        }
    }

    /// The widest group first.
    fn groups(&self, activity: Activity, net: Option<&Net>, stage: Option<Stage>) -> Vec<Group> {
        let net = net.and_then(|net| self.speeds.position(net));
        let mut groups = vec![
            (activity, None, None),
            (activity, net, None),
            (activity, net, stage.filter(|_| net.is_some())),
        ];
        groups.dedup();
        groups
    }

    /// The ratio of real to listed seconds. Each group refines the ratio of the wider one.
    pub(crate) fn correction(&self, activity: Activity, net: Option<&Net>, stage: Option<Stage>) -> f64 {
        let groups = self.groups(activity, net, stage);
        let known = groups.iter().filter_map(|group| self.evidence.get(group));
        known.fold(1.0, |wider, evidence| {
            // Where list prices are far too low, a task that was really long must still count.
            let weight = EVIDENCE_SECONDS / f64::max(wider, 1.0);
            (evidence.real_seconds + wider * weight) / (evidence.listed_seconds + weight)
        })
    }

    /// The list price of a training step for one image. `area` is a share of the full size.
    pub(crate) fn step(&self, build: &Build, net: &Net, area: f64) -> f64 {
        self.speeds.step(build, net, area * pixels(build))
    }

    /// The same for a forward pass.
    pub(crate) fn forward(&self, build: &Build, net: &Net, area: f64) -> f64 {
        FORWARD_SHARE * self.step(build, net, area)
    }

    /// The list price of [`Work::epochs`].
    pub(crate) fn epoch(&self, build: &Build) -> f64 {
        let image = if let Subject::Model { seconds } = build.facts().subject {
            let timed = self.model_seconds.or(seconds);
            timed.unwrap_or(0.0) + CODEC_PIXEL_SECONDS * pixels(build) / threads(build)
        } else {
            EPOCH_OVERHEAD * self.step(build, &build.net, 1.0)
        };
        image * f64::from(build.images.train)
    }

    /// The list price of a training, without encoding any files.
    pub(crate) fn training(&self, build: &Build, net: &Net, area: f64, epochs: f64, images: Subset) -> f64 {
        let epoch = EPOCH_OVERHEAD * f64::from(images.train) + FORWARD_SHARE * f64::from(images.validation);
        let steps = epochs * epoch + FORWARD_SHARE * f64::from(images.test);
        TRAINING_SECONDS
            + steps * self.step(build, net, area)
            + f64::from(images.total()) * decoding(build, area) / threads(build)
    }

    /// The list price of timing a net in one of the rounds of an [`AlternatingTask`].
    pub(crate) fn timed_round(&self, build: &Build, net: &Net, area: f64, batch: u32) -> f64 {
        MEASUREMENT_SECONDS.max(2.0 * f64::from(batch) * self.forward(build, net, area))
    }

    /// The activity of a task, its net, and its list price.
    fn listed<'a>(&self, build: &Build, task: &'a Task) -> (Activity, Option<&'a Net>, f64) {
        let size = build.size;
        let work = Work::of(build, task);
        let access = |area: f64, batch: u32| {
            0.1 * MEASUREMENT_SECONDS + 2.0 * MEASUREMENT_REPEATS * f64::from(batch) * decoding(build, area)
        };
        let inference = |net: &'a Net, area: f64, images: f64| {
            let image = self.forward(build, net, area) + encoding(build, area);
            (Activity::Inference, Some(net), images * image)
        };
        let (activity, net, seconds) = match task {
            // The size of a row group is not known here. Such tasks are all alike, so the first ones give their price.
            Task::Columns(task) if task.row_groups.is_some() => (Activity::Other, None, 0.0),
            Task::Columns(task) => {
                let areas = task.formats.iter().map(|format| format.area_share(size));
                (
                    Activity::Encoding,
                    None,
                    f64::from(task.images.total()) * encoding(build, areas.sum()),
                )
            }
            Task::Sizes(task) => {
                let areas = task
                    .storages
                    .iter()
                    .map(|storage| storage.input().area_share(size));
                (
                    Activity::Other,
                    None,
                    f64::from(task.images) * encoding(build, 3.0 * areas.sum::<f64>()),
                )
            }
            Task::ProfileAccess(task) => {
                let each = task
                    .formats
                    .iter()
                    .map(|format| access(format.area_share(size), task.batch));
                (Activity::Timing, None, each.sum())
            }
            Task::ProfileFiles(task) => (
                Activity::Timing,
                None,
                access(task.files.input().area_share(size), task.batch),
            ),
            Task::ProfileExecute(task) => {
                let image = MEASUREMENT_REPEATS * self.forward(build, &task.net, area_of(build, task.shape));
                let seconds =
                    MEASUREMENT_SECONDS.max(image * f64::from(task.batch)) + MEASUREMENT_SECONDS.max(image);
                (Activity::Timing, None, seconds)
            }
            Task::ProfileTraining(task) => {
                let image = self.step(build, &task.net, area_of(build, task.shape));
                let steps = task.batches.iter().map(|&batch| image * f64::from(batch));
                let each = steps.map(|step| 3.0 * step + STEPS_SECONDS.min(MEASUREMENT_REPEATS * step));
                (Activity::Timing, None, each.sum())
            }
            Task::ProfileAlternating(task) => {
                let pairs = task.pairs().into_iter();
                let round = pairs.map(|(storage, net)| {
                    self.timed_round(build, net, storage.input().area_share(size), task.batch)
                });
                (
                    Activity::Timing,
                    None,
                    AlternatingTask::ROUNDS as f64 * round.sum::<f64>(),
                )
            }
            Task::Train(task)
                if let Some(seconds) = build.method().costs().training_price(build, self, task) =>
            {
                (Activity::Training, None, seconds)
            }
            Task::Train(train) => {
                let epochs = epochs(train).max(1.0);
                let area = task.cost(size) / epochs;
                let encoded = if train.mix.is_empty() {
                    f64::from(train.input.codec().is_some()) * f64::from(train.images.total())
                } else {
                    epochs * f64::from(train.images.train)
                };
                let files = encoded * CODEC_PIXEL_SECONDS * area * pixels(build) / threads(build);
                (
                    Activity::Training,
                    Some(&train.net),
                    files + self.training(build, &train.net, area, epochs, train.images),
                )
            }
            Task::Supernet(task) => {
                let area = task.input.area_share(size);
                let epochs = f64::from(task.hyper.epochs) * f64::from(NETS_PER_STEP);
                let each = task.nets.iter().map(|net| {
                    self.training(build, net, area, epochs, task.images) / task.nets.len() as f64
                        + f64::from(task.images.validation) * self.forward(build, net, area)
                });
                (Activity::Training, None, each.sum())
            }
            // Each of the four scores takes about one training step.
            Task::Proxies(task) => inference(
                &task.net,
                task.input.area_share(size),
                4.0 * f64::from(task.batch) / FORWARD_SHARE,
            ),
            Task::Evaluate(task) => {
                inference(&task.net, task.input.area_share(size), task.images.total().into())
            }
            Task::Teach(teach) => match teach.viewer() {
                Some(viewer) => inference(&viewer.net, 3.0 * task.cost(size), teach.images_seen().into()),
                None => (Activity::Other, None, 0.0),
            },
            Task::Score(task) => {
                let images = task.shared.images.validation + task.shared.calibration;
                inference(&task.shared.net, task.input.area_share(size), images.into())
            }
            Task::Table(table) => {
                let area = table.format.area_share(size);
                inference(
                    &table.shared.net,
                    area,
                    work.epochs / area * f64::from(build.images.train) / FORWARD_SHARE,
                )
            }
            Task::Embed(task) => {
                let like_encoder = Net::SmallResnet {
                    width: task.embedding.width,
                    blocks: vec![1],
                };
                let images = work.epochs * f64::from(task.images.train);
                (
                    Activity::Embedding,
                    None,
                    images * self.step(build, &like_encoder, 1.0),
                )
            }
            Task::Model(task) if matches!(task.step, ModelStep::Faster(FasterStep::Measure { .. })) => {
                (Activity::Timing, None, CASCADE_SECONDS)
            }
            Task::Model(_) if work.epochs > 0.0 => {
                (Activity::Inference, None, work.epochs * self.epoch(build))
            }
            Task::Model(_) | Task::Convert(_) | Task::Prediction(_) | Task::Conversion(_) => {
                (Activity::Other, None, 0.0)
            }
        };
        let avif = avif(build, work);
        let activity = if avif > seconds { Activity::Avif } else { activity };
        (activity, net, TASK_SECONDS + seconds + avif)
    }
}

/// `None` after several attempts, whose times include the wait for a lease to expire. With a budget they do not, and on pre-empted
/// workers such tasks may be the only long ones.
fn finished(build: &Build, planned: &Planned, results: &dyn Results) -> Option<PartDone> {
    let ended = results.ended(&planned.id)?;
    let outcome = ended.outcome.as_ref()?;
    let seconds = match &ended.took {
        Some((_, took)) => {
            (took.spans.len() == 1 || build.limit().is_some()).then(|| took.device_ms() as f64 / 1e3)?
        }
        None => outcome.trained()?.seconds,
    };
    Some(PartDone { share: 1.0, seconds })
}

/// The epochs that a task runs.
pub(crate) fn epochs(task: &TrainTask) -> f64 {
    task.until()
        .saturating_sub(task.range.map_or(0, |range| range.after))
        .into()
}

/// The list price of [`Work::avif_pixels`].
pub(crate) fn avif(build: &Build, work: Work) -> f64 {
    work.avif_pixels * AVIF_PIXEL_SECONDS / threads(build)
}

/// The list price of transforming an image, and storing it in formats whose shares of its area add up to `areas`.
pub(crate) fn encoding(build: &Build, areas: f64) -> f64 {
    (1.0 + areas) * build.pixel_shape().values() as f64 * ENCODE_VALUE_SECONDS / threads(build)
}

/// The list price of writing and reading an image as a file that is not AVIF.
pub(crate) fn coding(build: &Build, area: f64) -> f64 {
    CODEC_PIXEL_SECONDS * area * pixels(build) / threads(build)
}

/// The same for any codec.
pub(crate) fn file_coding(build: &Build, codec: Codec, area: f64) -> f64 {
    let factor = match codec.facts().file_type {
        Some(FileType::Avif) => AVIF_PIXEL_SECONDS / CODEC_PIXEL_SECONDS,
        Some(FileType::Webp) => 3.0,
        Some(FileType::Jpeg) => 0.4,
        Some(FileType::Png) | None => 1.0,
    };
    factor * coding(build, area)
}

/// The list price of decoding an image on one core.
pub(crate) fn decoding(build: &Build, area: f64) -> f64 {
    area * build.pixel_shape().values() as f64 * DECODE_VALUE_SECONDS
}

/// The share of the full size that an input has.
pub(crate) fn area_of(build: &Build, shape: InputShape) -> f64 {
    f64::from(shape.height) * f64::from(shape.width) / pixels(build)
}

fn pixels(build: &Build) -> f64 {
    (f64::from(build.size.height) * f64::from(build.size.width)).max(1.0)
}

fn threads(build: &Build) -> f64 {
    build.threads.max(1).into()
}
