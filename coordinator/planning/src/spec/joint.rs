//! `[search.joint]`: its checks, and the spaces that `preset = "find"` gives it.

use crate::methods::joint::settings::JointSearch;
use crate::methods::joint::settings::cpu_batch;
use crate::methods::nets::settings::NetAlgorithm;
use crate::spec::design::block_for;
use crate::spec::{DatasetFacts, HyperSearchSpec, Method, Spec};
use crate::time_budget::TimeBudget;
use imgcalc_shared::field::{FieldError, ensure, within};
use imgcalc_shared::format::Size;
use imgcalc_shared::net::side_min;
use imgcalc_shared::profile::class_has_gpu;
use imgcalc_shared::serving::{Serving, ServingDevice};
use imgcalc_shared::training::{Hyper, Net};

/// The sides of the pictures, in sixteenths of the images'.
const SIZES: [u32; 7] = [16, 12, 8, 6, 4, 3, 2];
/// The least side in pixels, unless it is at least half of the images'.
const SIDE_MIN: u32 = 12;
const DETECTOR_SIDE_MIN: u32 = 80;
/// A found classifier needs to see about this many images, so a small dataset gets more epochs, up to the maximum.
const IMAGES_SEEN: u32 = 300_000;
const EPOCHS_MAX: u32 = 100;

const CLASSIFIERS: &str = "names = [\"plain\", \"small_resnet\"]\nstages = [3, 4]\nwidths = [8, 12, 16, 24, 32, 48, 64]\ndepths = [1, 2]\n";
const BACKBONES: &str =
    "names = [\"small_resnet\"]\nstages = [3]\nwidths = [8, 12, 16, 24, 32]\ndepths = [1]\n";
const TRIALS: &str = "
[search.hyper]
algorithm = { name = \"bayes\" }
epochs = { min = 3, max = 9 }
budget = { epochs = 1200 }   # at most

[search.hyper.parameters]
learning_rate = { log = [3e-4, 2e-2] }
weight_decay = { log = [3e-3, 0.3] }
\"augment.vertical_flip\" = { choice = [0.0, 0.5] }
\"augment.contrast\" = { linear = [0.0, 0.3] }
";

/// Whether a search over hyper-parameters is the preset's, whatever its budget.
pub(crate) fn has_usual_trials(search: &HyperSearchSpec) -> bool {
    let usual: Result<HyperSearchSpec, _> =
        toml::from_str(&TRIALS.replace("[search.hyper]", "").replace("search.hyper.", ""));
    usual.is_ok_and(|usual| {
        (usual.algorithm, usual.epochs, &usual.parameters)
            == (search.algorithm, search.epochs, &search.parameters)
    })
}

/// `[space]` and the searches. `epochs` are those of the spec's net.
pub(crate) fn tables(net: &Net, time: Option<TimeBudget>, epochs: u32, dataset: &DatasetFacts) -> String {
    let defaults = JointSearch::default();
    let (nets, least_side, epochs) = if net.detector().is_some() {
        (
            BACKBONES,
            DETECTOR_SIDE_MIN,
            if time.is_some() {
                6 * epochs
            } else {
                epochs + epochs / 2
            },
        )
    } else {
        (
            CLASSIFIERS,
            SIDE_MIN,
            (IMAGES_SEEN / dataset.splits.train.max(1)).clamp(defaults.epochs, EPOCHS_MAX),
        )
    };
    let block = u32::from(block_for(dataset.size));
    let side = dataset.size.height.min(dataset.size.width);
    let least_side = least_side.min(side / 2).max(side_min(net).unwrap_or(1).into());
    let mut keeps = SIZES.map(|sixteenths| (block * sixteenths).div_ceil(16)).to_vec();
    keeps.retain(|&keep| keep == block || side / block * keep >= least_side);
    keeps.dedup();
    // Whole trainings on larger pictures would cost much and gain little.
    if time.is_none() && keeps.iter().any(|keep| 2 * keep <= block) {
        keeps.retain(|keep| 2 * keep <= block);
    }
    // Without a time, every net gets a whole training, and there may be no budget.
    let (time, factors, trainings, trials) = match time {
        Some(time) => (format!("time = \"{time}\"\n"), "4, 16", 128, TRIALS),
        None => (String::new(), "10", 2, ""),
    };
    format!(
        "[space]\npreset = \"sigmod24\"\nsamplings = [\"1x1\"]\nblocks = [{block}]\nshapes = [\"square\"]\nkeeps = {{ list = {keeps:?} }}\n\
         quants = [{factors}]\n\n[search.joint]\n{time}epochs = {epochs}\nlearning_rate = {}\n\n\
         [search.nets]\nalgorithm = {{ name = \"random\" }}\nepochs = {epochs}\nbudget = {{ trainings = {trainings} }}   # at most\n\
         candidates = 512\n\n[search.nets.space]\n{nets}{trials}",
        defaults.learning_rate
    )
}

/// The default number of images in a timed batch, if it differs from that of other builds.
pub(crate) fn profile_batch(spec: &Spec, hardware: &str, size: Size) -> Option<u32> {
    let serves_on_cpu = spec.search.joint?.serve_on == Some(ServingDevice::Cpu) || !class_has_gpu(hardware);
    // Each core needs an image to decode.
    serves_on_cpu.then_some(cpu_batch(size).max(spec.search.joint?.serve_cores.unwrap_or(1).into()))
}

pub(crate) fn check(spec: &Spec) -> Result<(), FieldError> {
    let Some(joint) = spec.search.joint else {
        return Ok(());
    };
    within("search.joint.epochs", joint.epochs, 1..=Hyper::EPOCHS_MAX)?;
    let rate = joint.learning_rate;
    ensure(
        rate > 0.0 && rate < Hyper::RATE_BELOW,
        "search.joint.learning_rate",
        rate,
        "must be above 0 and below 100",
    )?;
    if let Some(lose) = joint.lose {
        let allowed = "must be above 0 and at most 0.5; one percentage point is 0.01";
        ensure(lose > 0.0 && lose <= 0.5, "search.joint.lose", lose, allowed)?;
    }
    if let Some(bytes) = joint.bytes {
        within("search.joint.bytes", bytes, 1.0..=1e9)?;
    }
    if let Some(cores) = joint.serve_cores {
        within("search.joint.serve_cores", cores, 1..=Serving::CORES_MAX)?;
    }
    let has_chain = !matches!(spec.method, Method::Design | Method::Sensitivity);
    let allowed = "a joint search compares formats by the chain or the embedding; leave this field out";
    ensure(has_chain, "method", format!("{:?}", spec.method.name()), allowed)?;
    let nets = spec.search.nets.as_ref();
    let trials = spec.search.hyper.as_ref();
    for (field, is_set) in [
        ("model", spec.model.is_some()),
        ("training.compare", !spec.training.compare.is_empty()),
        (
            "search.nets.format",
            nets.is_some_and(|search| search.format.is_some()),
        ),
        (
            "search.nets.time",
            nets.is_some_and(|search| search.time.is_some()),
        ),
        (
            "search.hyper.format",
            trials.is_some_and(|search| search.format.is_some()),
        ),
        (
            "search.hyper.time",
            trials.is_some_and(|search| search.time.is_some()),
        ),
    ] {
        ensure(
            !is_set,
            field,
            "…",
            "does not apply with [search.joint], which chooses formats and nets within its own `time`; leave it out",
        )?;
    }
    let shares_weights = nets.is_some_and(|search| matches!(search.algorithm, NetAlgorithm::Supernet { .. }));
    let allowed =
        "in a joint search, each net has its own format, so they cannot share weights; use another algorithm";
    ensure(!shares_weights, "search.nets.algorithm", "supernet", allowed)?;
    let allowed = "a joint search pays for trials by the epoch; give the most, such as { epochs = 1000 }";
    ensure(
        trials.is_none_or(|search| search.budget.epochs.is_some()),
        "search.hyper.budget",
        "{…}",
        allowed,
    )
}
