//! Trains the grid in one real build.

use super::surrogate::path;
use imgcalc_planning::search::Point;
use imgcalc_tests::builds::Builds;
use serde::Deserialize;

/// One format that is cheap to train. The lowest learning rate is too low to learn anything in nine epochs,
/// and the highest is too high.
const SPEC: &str = r#"
[space]
samplings = ["1x1"]
blocks = [8]
keeps = { list = [4] }
quants = [20]
[buckets]
count = 1
sampled = 1
formats_per_bucket = 1
[net]
name = "small_resnet"
width = 8
blocks = [1, 1]
[training]
preset = "small-images"
epochs = 9
train_images = 2000
validation_images = 2000
test_images = 0
[search.hyper]
algorithm = { name = "grid" }
epochs = { min = 1, max = 9 }
budget = { trainings = 216 }
parallel = 2
[search.hyper.parameters]
learning_rate = { choice = [0.004, 0.016, 0.064, 0.25, 1.0, 4.0] }
momentum = { choice = [0.5, 0.75, 0.98] }
weight_decay = { choice = [1e-5, 1e-3, 1e-1] }
batch_size = { choice = [32, 128] }
label_smoothing = { choice = [0.0, 0.2] }
"#;

/// The accuracy assumed for epochs that are missing because the training failed: a random guess among ten classes.
const CHANCE: f64 = 0.1;

#[derive(Deserialize)]
struct Status {
    search: Searched,
}

#[derive(Deserialize)]
struct Searched {
    is_over: bool,
    trials: Vec<Trial>,
}

#[derive(Deserialize)]
struct Trial {
    point: Point,
    curve: Vec<Epoch>,
}

#[derive(Deserialize)]
struct Epoch {
    epoch: u32,
    accuracy: f64,
}

/// Runs the build, or continues it, and writes the table.
pub(super) fn record(builds: &Builds) -> anyhow::Result<()> {
    let (_, Status { search }) = builds.status("hyper-record", SPEC)?;
    anyhow::ensure!(
        search.is_over && !search.trials.is_empty(),
        "the grid has not been fully trained"
    );
    let names = search.trials[0].point.0.keys().cloned();
    let epochs = (1..=9).map(|epoch| format!("epoch_{epoch}"));
    let mut text = names.chain(epochs).collect::<Vec<_>>().join(",") + "\n";
    for trial in &search.trials {
        let at = |epoch| {
            trial
                .curve
                .iter()
                .find(|point| point.epoch == epoch)
                .map_or(CHANCE, |point| point.accuracy)
        };
        let values = trial.point.0.values().map(ToString::to_string);
        let scores = (1..=9).map(|epoch| format!("{:.4}", at(epoch)));
        text += &(values.chain(scores).collect::<Vec<_>>().join(",") + "\n");
    }
    Ok(std::fs::write(path(), text)?)
}
