//! Tournaments for tests, and a made-up machine that runs their tasks.

use crate::budget::Limit;
use crate::build::Build;
use crate::plan::prices::file_coding;
use crate::spec::testing::surroundings;
use crate::spec::{Spec, Surroundings};
use crate::testing::outcome;
use imgcalc_shared::dataset::{Splits, Truth};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::net::WeightsFacts;
use imgcalc_shared::profile::InferenceTime;
use imgcalc_shared::task::{Files, Input, Outcome, Storage, TableTask, Task, TrainTask};
use imgcalc_shared::training::{Net, Normalisation, Representation, Tuning, WholeNet};

pub const QUARTER: &str = "net.name = 'resnet18'\nsearch.joint.time = '0.25x jpeg'";
pub const DETECTOR: &str =
    "net = { name = 'faster_rcnn', backbone = { name = 'resnet18' } }\nsearch.joint.time = '0.5x jpeg'";

/// The preset of `find` with these fields, for images of 224 pixels, where the base has these nets of the shelf.
pub fn build(fields: &str, shelf: &[WholeNet], budget_seconds: Option<f64>) -> Result<Build, String> {
    let mut build = build_in(surroundings(224), 8_000, fields, shelf)?;
    build.budget = budget_seconds.map(|seconds| Limit::of_seconds(seconds).into());
    Ok(build)
}

/// The same in other surroundings, with so many training images, and without a budget.
pub(super) fn build_in(
    mut surroundings: Surroundings,
    train: u32,
    fields: &str,
    shelf: &[WholeNet],
) -> Result<Build, String> {
    let dataset = &mut surroundings.dataset;
    dataset.channels = 3;
    dataset.truth = if fields.contains("rcnn") {
        Truth::Boxes
    } else {
        Truth::Classes
    };
    dataset.splits = Splits {
        train,
        validation: 1_500,
        test: 2_000,
    };
    let weights = |net: &WholeNet| WeightsFacts {
        digest: Digest::of_value(net),
        bytes: 1,
        net: net.net(),
        channels: 3,
        classes: 1_000,
        representation: Representation::Picture(Normalisation::default()),
    };
    surroundings.shelf = shelf.iter().map(weights).collect();
    surroundings.weights = shelf.iter().find(|net| **net == WholeNet::Resnet18).map(weights);
    let start = surroundings
        .weights
        .as_ref()
        .map_or("", |_| "training.start.weights = 'w'");
    let text = format!("name = 't'\nbase = 'b'\ndataset = 'd'\npreset = 'find'\n{start}\n{fields}");
    let spec = Spec::parse(&text).map_err(|error| error.to_string())?;
    spec.resolve(&surroundings).map_err(|error| error.to_string())
}

/// It follows other rules than the planner assumes.
pub fn inference_time(build: &Build, net: &Net, storage: Storage) -> InferenceTime {
    let shape = build.stored_shape(storage);
    let operations = crate::operations::operations(net, shape, 10).unwrap_or(0) as f64;
    InferenceTime {
        read_us: 0.0,
        decode_us: shape.values() as f64 / 200.0,
        transfer_us: 0.0,
        execute_us: 20.0 + operations.powf(0.85) / 8e3,
    }
}

/// The outcome of a task and its seconds, on a worker that takes `slowness` times as long as usual. Longer trainings of larger nets
/// are mostly more accurate, and one in ten diverges.
pub fn run(build: &Build, task: &Task, slowness: f64) -> (Outcome, f64) {
    let mut made_up = outcome(task);
    let forward = |net: &Net, input: Input| {
        let storage = match input {
            Input::Format(format) => Storage::Format(format),
            Input::Encoded(encoding) => Storage::Files(Files::Encoded(encoding)),
            Input::Pixels => Storage::Files(Files::Source),
        };
        1.6 * inference_time(build, net, storage).total_us() / 1e6
    };
    let mut seconds = 0.3;
    match (task, &mut made_up) {
        (Task::ProfileAlternating(task), Outcome::ProfileFinalists(times)) => {
            for ((storage, net), row) in task.pairs().into_iter().zip(&mut times.rows) {
                let time = inference_time(build, net, storage);
                row.fill(if task.is_net_only {
                    InferenceTime::of_net(time.execute_us)
                } else {
                    time
                });
                seconds += 0.3;
            }
        }
        (Task::Columns(task), _) => seconds += 4e-4 * f64::from(task.images.total()),
        (Task::Evaluate(task), _) => {
            seconds += f64::from(task.images.total()) * forward(&task.net, task.input)
        }
        (Task::Score(task), Outcome::Margins { scores, .. }) => {
            seconds += f64::from(task.shared.images.validation) * forward(&task.shared.net, task.input);
            let (bytes, loss) = bytes_and_loss(task.input);
            scores.bytes = bytes;
            scores.confidence = 0.9 - loss;
        }
        (Task::Teach(teach), _) if let Some(viewer) = teach.viewer() => {
            seconds += f64::from(teach.images_seen())
                * 3.0
                * task.cost(build.size)
                * forward(&viewer.net, Input::Pixels)
        }
        (Task::Table(task), _) => {
            seconds += 5.0
                * f64::from(TableTask::SENSITIVITY_IMAGES)
                * forward(&task.shared.net, Input::Format(task.format))
        }
        (Task::Train(train), Outcome::Train(trained)) => {
            let forward = forward(&train.net, train.input);
            let takes_steps = !matches!(train.hyper.tuning, Some(Tuning::Head | Tuning::Mirrors));
            let frozen = train.hyper.tuning_steps().map_or(0.0, |piece| piece.frozen);
            let passes_in_step = if frozen > 0.1 { 2.8 } else { 4.0 };
            let each = if takes_steps {
                passes_in_step * forward
            } else {
                forward
            };
            let passes = if trained.mirrors.is_some() {
                4
            } else {
                train.hyper.epochs
            };
            seconds +=
                train.images_seen() as f64 * each + f64::from(passes * train.images.validation) * forward;
            trained.image_seconds = train.hyper.tuning_steps().map(|_| slowness * each);
            trained.guessing = 0.1;
            trained.accuracy = accuracy(train, forward, task.id().0);
            trained
                .curve
                .iter_mut()
                .for_each(|point| point.accuracy = trained.accuracy);
        }
        _ => {}
    }
    let (input, stored) = match task {
        Task::Train(task) => (task.input, task.images.total()),
        Task::Score(task) => (task.input, task.shared.images.validation),
        _ => (Input::Pixels, 0),
    };
    let coding = input.codec().map_or(0.0, |codec| {
        file_coding(build, codec, input.area_share(build.size))
    });
    (made_up, slowness * (seconds + f64::from(stored) * coding))
}

/// What an image takes, and what a net loses on it. At an equal loss, files take twice the bytes of a format.
pub fn bytes_and_loss(input: Input) -> (f64, f64) {
    let (factor, bytes) = match input {
        Input::Format(format) => (f64::from(format.quant().factors[0]), 30_000.0),
        Input::Encoded(encoding) => (
            1_000.0 / f64::from(encoding.codec.quality().unwrap_or(100).max(1)) - 8.0,
            60_000.0,
        ),
        Input::Pixels => (1.0, 150_000.0),
    };
    (
        bytes / factor.powf(0.8),
        (0.003 * (factor / 24.0).powf(1.6)).min(0.8),
    )
}

fn accuracy(task: &TrainTask, forward_seconds: f64, id: Digest) -> f64 {
    let luck = u8::from_str_radix(&id.to_string()[..2], 16).map_or(0.5, |byte| f64::from(byte) / 255.0);
    let Some(piece) = task.hyper.tuning_steps() else {
        return 0.7 + 0.02 * (1e3 * forward_seconds).ln() + 0.02 * luck;
    };
    if luck < 0.1 {
        return 0.1;
    }
    let seen_before = 0.03 * f64::from(piece.validation_images > 0);
    0.62 + 0.02 * ((1e3 * forward_seconds).ln() + (task.images_seen() as f64).ln())
        + seen_before
        + 0.02 * luck
}
