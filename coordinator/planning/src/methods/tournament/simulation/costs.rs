//! What tasks take on a simulated H200. `docs/benchmarks/gpus.md` gives the source of each number.

use super::ROW_GROUP;
use crate::build::Build;
use crate::methods::tournament::testing;
use crate::operations::operations;
use crate::plan::prices::{decoding, encoding, file_coding};
use imgcalc_shared::format::Format;
use imgcalc_shared::net::{parameters, variables};
use imgcalc_shared::profile::InferenceTime;
use imgcalc_shared::task::{
    AlternatingTask, ColumnsTask, Files, Input, Outcome, Storage, TableTask, Task, TrainTask,
};
use imgcalc_shared::training::{Net, Precision, Tuning};
use std::collections::HashMap;

/// What a kernel takes without its arithmetic: within a CUDA graph, and if the host launches it.
const GRAPH_KERNEL_SECONDS: f64 = 5e-6;
const LAUNCH_SECONDS: f64 = 40e-6;
/// The launches of a training step: a fixed number, and so many for each variable of the net. A forward pass has a third of the latter.
const STEP_LAUNCHES: [f64; 2] = [50.0, 1.9];
/// Operations a second in 16 bits: for ResNets, and for nets with depthwise convolutions. In 32 bits, it is half.
const OPERATIONS_PER_SECOND: [f64; 2] = [170e12, 30e12];
/// Bytes a second: to a GPU, and between GPUs while they average their gradients.
const UPLOAD_BYTES: f64 = 20e9;
const AVERAGED_BYTES: f64 = 50e9;
/// The seconds to start any task, one that runs a net, and one on several GPUs.
const START_SECONDS: [f64; 3] = [0.2, 2.0, 8.0];
/// The images of a batch in a forward pass.
const FORWARD_BATCH: f64 = 256.0;
/// The seconds of timings with files of ten megapixels, rounded up: of the formats, the files and the net in the profile; of a candidate's
/// net; and of each row of a whole package.
const PROFILE_SECONDS: [f64; 3] = [8.0, 4.0, 4.0];
const NET_TIMING_SECONDS: f64 = 1.0;
const ROW_SECONDS: f64 = 5.0;
/// What a GPU adds for each net that it times, to open it and to plan its convolutions.
const SESSION_SECONDS: f64 = 1.0;
/// The time that one core takes to decode a file of the source.
const SOURCE_US: f64 = 1_100.0;

pub(super) struct Costs<'a> {
    build: &'a Build,
    /// For each row group, the formats of its columns.
    columns: HashMap<u32, Vec<Format>>,
}

impl<'a> Costs<'a> {
    pub(super) fn new(build: &'a Build) -> Costs<'a> {
        Costs {
            build,
            columns: HashMap::new(),
        }
    }

    /// The outcome of a task on so many GPUs, and its seconds by the clock.
    pub(super) fn run(&mut self, task: &Task, gpus: usize) -> (Outcome, f64) {
        let (mut outcome, _) = testing::run(self.build, task, 1.0);
        let passes = |net: &Net, input: Input, images: u32| {
            START_SECONDS[1] + f64::from(images) * self.pass(net, input)
        };
        let seconds = match (task, &mut outcome) {
            (Task::ProfileAccess(_), _) => PROFILE_SECONDS[0],
            (Task::ProfileFiles(_), _) => PROFILE_SECONDS[1],
            (Task::ProfileExecute(_), _) => PROFILE_SECONDS[2] + SESSION_SECONDS,
            (Task::ProfileAlternating(task), Outcome::ProfileFinalists(times)) => {
                self.timing(task, &mut times.rows)
            }
            (Task::Evaluate(task), _) => passes(&task.net, task.input, task.images.total()),
            (Task::Teach(task), _) if let Some(viewer) = task.viewer() => {
                passes(&viewer.net, Input::Pixels, task.images_seen())
            }
            (Task::Score(task), _) => passes(&task.shared.net, task.input, task.shared.images.validation),
            (Task::Table(task), _) => passes(
                &task.shared.net,
                Input::Format(task.format),
                5 * TableTask::SENSITIVITY_IMAGES,
            ),
            (Task::Train(task), Outcome::Train(trained)) => {
                // Made-up accuracies would exceed 1 in such long trainings.
                trained.accuracy *= 0.8;
                let start = START_SECONDS[1 + usize::from(gpus > 1)];
                let validation =
                    f64::from(task.hyper.epochs * task.images.validation) * self.pass(&task.net, task.input);
                let each = self.image_in_training(task, gpus as f64);
                trained.image_seconds = trained.image_seconds.and(Some(each));
                let storing = f64::from(task.images.train) * self.storing(task.input);
                start + validation + storing + task.images_seen() as f64 * each
            }
            (Task::Columns(task), _) => self.make_columns(task),
            _ => START_SECONDS[1],
        };
        (outcome, START_SECONDS[0] + seconds)
    }

    /// What a batch takes in a CUDA graph, and without one. `passes` is 1 for a forward pass, and 3 for a step.
    fn batch(&self, net: &Net, input: Input, images: f64, passes: f64, precision: Precision) -> [f64; 2] {
        let build = self.build;
        let side = |pixels: u32| (f64::from(pixels) * input.area_share(build.size).sqrt()).round() as u16;
        let mut shape = build.pixel_shape();
        (shape.height, shape.width) = (side(build.size.height), side(build.size.width));
        let all = variables(net, build.channels, 10).unwrap_or_default();
        let is_depthwise = all
            .iter()
            .any(|variable| matches!(variable.shape[..], [_, 1, _, _]));
        let rate = OPERATIONS_PER_SECOND[usize::from(is_depthwise)]
            / if precision == Precision::F32 { 2.0 } else { 1.0 };
        let launches = passes / 3.0 * (STEP_LAUNCHES[0] + STEP_LAUNCHES[1] * all.len() as f64);
        let arithmetic = passes * images * operations(net, shape, 10).unwrap_or(0) as f64 / rate;
        let in_graph = arithmetic + launches * GRAPH_KERNEL_SECONDS;
        [in_graph, in_graph.max(launches * LAUNCH_SECONDS)]
    }

    /// What the worker's threads take to decode an image, or its upload if that is slower.
    fn feeding(&self, input: Input) -> f64 {
        let area = input.area_share(self.build.size);
        let bytes = 2.0 * area * self.build.pixel_shape().values() as f64;
        (decoding(self.build, area) / f64::from(self.build.threads)).max(bytes / UPLOAD_BYTES)
    }

    /// What writing and reading an image as an ordinary file takes.
    fn storing(&self, input: Input) -> f64 {
        let area = input.area_share(self.build.size);
        input
            .codec()
            .map_or(0.0, |codec| file_coding(self.build, codec, area))
    }

    fn pass(&self, net: &Net, input: Input) -> f64 {
        let forward = self.batch(net, input, FORWARD_BATCH, 1.0, Precision::F32)[1] / FORWARD_BATCH;
        self.storing(input) + self.feeding(input) + forward
    }

    /// Each GPU gets all images of a batch, and computes its share. The gradients are then averaged, without any overlap.
    fn image_in_training(&self, task: &TrainTask, gpus: f64) -> f64 {
        if matches!(task.hyper.tuning, Some(Tuning::Head | Tuning::Mirrors)) {
            return self.pass(&task.net, task.input);
        }
        let batch = f64::from(task.hyper.batch_size);
        let step = self.batch(&task.net, task.input, batch / gpus, 3.0, task.hyper.precision)
            [usize::from(gpus > 1.0)];
        let gradient_bytes = 4.0 * parameters(&task.net, self.build.channels, 10).unwrap_or(0) as f64;
        let averaging = 2.0 * (gpus - 1.0) / gpus * gradient_bytes / AVERAGED_BYTES;
        ((step + averaging) / batch).max(self.feeding(task.input))
    }

    fn timing(&self, task: &AlternatingTask, rows: &mut [Vec<InferenceTime>]) -> f64 {
        let batch = f64::from(task.batch);
        for ((storage, net), row) in task.pairs().into_iter().zip(&mut *rows) {
            let input = storage.input();
            let decode_us = match storage {
                _ if task.is_net_only => 0.0,
                Storage::Files(Files::Source) => SOURCE_US,
                _ if storage == Storage::Files(self.build.reference()) => SOURCE_US,
                _ => 1e6 * decoding(self.build, input.area_share(self.build.size)),
            };
            let cores = task.serving.map_or(1.0, |serving| serving.cores.into());
            row.fill(InferenceTime {
                decode_us: decode_us / cores,
                ..InferenceTime::of_net(1e6 * self.batch(net, input, batch, 1.0, Precision::Bf16)[0] / batch)
            });
        }
        let each = if task.is_net_only {
            NET_TIMING_SECONDS
        } else {
            ROW_SECONDS
        };
        (rows.len() + 2 * usize::from(task.on_source)) as f64 * (each + SESSION_SECONDS)
    }

    /// Only those that are missing take time.
    fn make_columns(&mut self, task: &ColumnsTask) -> f64 {
        let format = task.formats[0];
        let [first, end] = task.row_groups.unwrap_or([0, u32::MAX]);
        let held_out = self.build.images.train.div_ceil(ROW_GROUP);
        let training = 0..task.images.train.div_ceil(ROW_GROUP);
        let others = held_out..held_out + (task.images.validation + task.images.test).div_ceil(ROW_GROUP);
        let mut missing = 0;
        for group in training
            .chain(others)
            .filter(|group| (first..end).contains(group))
        {
            let made = self.columns.entry(group).or_default();
            if !made.iter().any(|other| other.serves(format)) {
                made.push(format);
                missing += ROW_GROUP;
            }
        }
        f64::from(missing) * encoding(self.build, Input::Format(format).area_share(self.build.size))
    }
}
