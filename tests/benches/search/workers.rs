//! What more workers gain. The real planner runs in virtual time, with durations that are recorded here.
//!
//! - A small chain really runs on one worker and on two, and is then simulated with its own tasks.
//! - `find --faster` really runs twice for each model, on two workers: planned for one, and planned for the whole pool.
//! - A chain of the paper's size cannot run here. Its trainings take what steps of a ResNet-50 take at their size.

use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::Context;
use imgcalc_bench::{Bench, Table, fresh, root, setting, short};
use imgcalc_client::spec_file;
use imgcalc_client::target::Target;
use imgcalc_planning::plan::Timeline;
use imgcalc_planning::testing;
use imgcalc_shared::format::Size;
use imgcalc_shared::task::Task;
use imgcalc_shared::training::Net;
use imgcalc_tests::builds::Builds;
use imgcalc_tests::programs;

const POOL: usize = 64;
const HEAD: &str = "name = 'chain'\nbase = 'base'\ndataset = 'fashion-mnist-32'\n";
/// Six whole buckets. The space and the epochs are the published ones by default.
const PAPER: &str = "net.name = 'resnet50'\ntraining.train_images = 5000\nbuckets = { sampled = 6, formats_per_bucket = 1000 }";
/// The sides at which its steps are timed. The last is that of the images.
const SIDES: [u32; 4] = [8, 64, 128, 256];

pub fn run(bench: &Bench) -> anyhow::Result<Vec<Table>> {
    let mut times = Table::new(
        "Seconds for a whole build",
        ["one worker", "workers", "on those", "× as fast"],
    );
    let mut row = |name: &str, workers: usize, [alone, together]: [f64; 2]| {
        times.row(
            name,
            [
                short(alone),
                workers.to_string(),
                short(together),
                short(alone / together),
            ],
        );
    };
    let small = bench.folder.join("small");
    row(
        "small chain, real",
        2,
        [small_chain(&small, 1)?, small_chain(&small, 2)?],
    );
    row(
        "small chain, simulated",
        2,
        [replay(&small, "chain", 1)?, replay(&small, "chain", 2)?],
    );
    row("the paper's chain, simulated", POOL, large_chain(&small)?);
    let folder = bench.folder.join("faster");
    let models = setting("MODEL").context("this section needs MODEL='folder …'")?;
    for model in models.split_whitespace().map(|model| root().join(model)) {
        let name = model.file_name().unwrap_or_default().to_string_lossy();
        let on = |workers| faster(&folder, &model, &format!("{name}-on-{workers}"), workers);
        row(
            &format!("`find --faster` for {name}, simulated"),
            POOL,
            [on(1)?, on(POOL)?],
        );
    }
    Ok(vec![times])
}

/// The seconds that it takes in an empty data directory.
fn small_chain(folder: &Path, workers: usize) -> anyhow::Result<f64> {
    let builds = Builds::prepare(&fresh(folder.into())?, &root().join(".deps/fashion-mnist"), 32)?;
    let spec = builds.spec("chain");
    let whole = "epochs = 4\nepochs_transfer = 2\n[buckets]\ncount = 1\nsampled = 1\nformats_per_bucket = 36";
    std::fs::write(&spec, [HEAD, crate::builds::SMALL_SPACE, whole].concat())?;
    let start = Instant::now();
    builds.imgcalc(&["build", &spec.to_string_lossy(), &format!("--workers={workers}")])?;
    Ok(start.elapsed().as_secs_f64())
}

/// Simulates a finished build with its own results and durations.
fn replay(folder: &Path, name: &str, workers: usize) -> anyhow::Result<f64> {
    let view = tokio::runtime::Runtime::new()?.block_on(Target::in_folder(folder).view(Some(name)))?;
    let recorded = |task: &Task| {
        let ended = &view.results[&task.id()];
        let (_, took) = ended.took.as_ref().expect("every task has run here");
        (
            ended.outcome.clone().expect("no task was abandoned"),
            took.device_ms() as f64 / 1e3,
        )
    };
    Ok(Timeline::of(&view.build, workers, &recorded, &|| false)?.length())
}

fn faster(folder: &Path, model: &Path, name: &str, workers: usize) -> anyhow::Result<f64> {
    let builds = Builds::without_import(folder, "");
    let images = crate::folder("PHOTOS")?;
    let path = builds.imgcalc(&[
        "find",
        &images.to_string_lossy(),
        "--model",
        &model.to_string_lossy(),
        "--faster",
        "--workers=2",
        "--spec-only",
    ])?;
    let mut spec: toml::Table = std::fs::read_to_string(path.trim_end())?.parse()?;
    spec["name"] = name.into();
    spec["workers"]["count"] = (workers as i64).into();
    std::fs::write(builds.spec(name), spec.to_string())?;
    builds.imgcalc(&["build", &builds.spec(name).to_string_lossy(), "--workers=2"])?;
    replay(folder, name, workers)
}

/// The seconds on one worker and on the pool. Profiles and columns count as nothing.
fn large_chain(folder: &Path) -> anyhow::Result<[f64; 2]> {
    let file = spec_file::parse([HEAD, PAPER].concat().as_bytes(), folder)?;
    let mut dataset = spec_file::dataset(&file)?;
    dataset.size = Size::square(SIDES[3]);
    dataset.channels = 3;
    let build = file
        .spec
        .resolve(&spec_file::surroundings(&file, dataset, "any".into())?)?;
    let paces = SIDES.map(|side| {
        (
            (f64::from(side) / f64::from(SIDES[3])).powi(2),
            pace(&build.net, side),
        )
    });
    let seconds = |task: &Task| {
        let Task::Train(train) = task else {
            return 0.0;
        };
        let area = train.input.area_share(build.size);
        let above = paces.partition_point(|(own, _)| *own < area).max(1);
        let (left, low) = paces[above - 1];
        let (right, high) = paces[above];
        f64::from(train.hyper.epochs * train.images.train)
            * (low + (high - low) * (area - left) / (right - left))
    };
    let on = |workers| {
        Timeline::of(
            &build.clone().on_workers(workers),
            workers,
            &|task| (testing::outcome(task), seconds(task)),
            &|| false,
        )
    };
    Ok([on(1)?.length(), on(POOL)?.length()])
}

/// The seconds that one thread takes to train on an image.
fn pace(net: &Net, side: u32) -> f64 {
    let mut command = Command::new(programs::program("imgcalc-worker"));
    command.args([
        "pace",
        "--threads=1",
        &format!("--height={side}"),
        &format!("--width={side}"),
    ]);
    command.arg(serde_json::to_string(net).expect("a net is plain data"));
    programs::run(&mut command)
        .json()
        .as_f64()
        .expect("it prints seconds for an image")
}
