//! Times finalists as the packages that `imgcalc deploy` would write, with the code that times those. The engine's times are no
//! substitute: it and ONNX Runtime are fast on different layers and sizes.

use crate::package::net::LoadedNet;
use crate::package::timing::{Sent, Timed, runtime_for};
use crate::stages::access::stored_batch::StoredBatch;
use crate::stages::steady::Steady;
use crate::stages::{Observer, stop_if_asked};
use imgcalc_data::Base;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::package::Precision;
use imgcalc_shared::profile::{InferenceTime, Timing, class_has_gpu};
use imgcalc_shared::serving::Serving;
use imgcalc_shared::task::{AlternatingTask, Failure, Files, Storage};
use imgcalc_shared::training::Net;
use imgcalc_worker::stages::clocks::Counters;
use imgcalc_worker::stages::sample::{Transformed, as_files, few_of, sample};
use std::collections::BTreeMap;
use std::time::Instant;

/// A machine counts as busy if other work takes this share of the time.
const BUSY_SHARE: f64 = 0.1;
/// The times on the source's files decide nothing, so they get fewer rounds.
const SOURCE_ROUNDS: usize = 3;

/// The fields of [`imgcalc_shared::task::FinalistTimes`] with these names.
pub(super) struct PackageTimes {
    pub(super) rows: Vec<Vec<InferenceTime>>,
    pub(super) on_source_us: Vec<f64>,
}

/// `None` if the engine has to run its nets.
pub(super) fn times(
    base: &Base,
    manifest: &Manifest,
    task: &AlternatingTask,
    steady: &Steady,
    observer: &dyn Observer,
) -> Result<Option<PackageTimes>, Failure> {
    let pairs = task.pairs();
    let has_script = pairs
        .iter()
        .any(|(_, net)| matches!(net, Net::Torchscript { .. }));
    let has_gpu = class_has_gpu(&task.hardware);
    let serving = task.serving.unwrap_or(Serving::one_core(task.batch));
    // The engine has the worker's device, and does not count the cores that decode.
    let can_use_engine = serving.has_gpu() == has_gpu && serving.cores == 1;
    // Rough times are not worth the export of a script.
    if has_gpu && task.serving.is_none() || can_use_engine && has_script && steady.limit.is_zero() {
        return Ok(None);
    }
    let without_packages = |why: anyhow::Error| {
        if !can_use_engine {
            return Err(Failure::application(format!(
                "no package can be timed on {serving}: {why:#}"
            )));
        }
        tracing::warn!("the finalists are timed in libtorch, not as packages: {why:#}");
        Ok(None)
    };
    let runtime = match runtime_for(serving) {
        Ok(runtime) => runtime,
        Err(why) => return without_packages(why),
    };
    let pictures = if task.is_net_only {
        Vec::new()
    } else {
        sample(base, manifest, task.batch)?
    };
    let mut contents = BTreeMap::new();
    let mut stored = Vec::new();
    for &storage in task.storages.iter().filter(|_| !task.is_net_only) {
        let files = match storage {
            Storage::Files(files) => as_files(base, manifest, files, task.batch)?.0,
            Storage::Format(format) => {
                vec![Transformed::new(pictures.clone(), format.family(), format.keep())?.columns(format)?]
            }
        };
        let (few, images) = match storage {
            Storage::Files(kind) => few_of(&files, kind, task.batch),
            Storage::Format(_) => (&files[..], task.batch),
        };
        stored.push((storage, StoredBatch::packed(base, few)?, images));
        contents.insert(storage, files);
    }

    let is_float16 = serving.has_gpu() && task.net.detector().is_none();
    let precision = if is_float16 {
        Precision::Float16
    } else {
        Precision::Float32
    };
    let mut bodies = BTreeMap::new();
    let mut open = |storage: Storage, net: &Net, source: Option<&Vec<Vec<u8>>>| {
        let loaded = LoadedNet::untrained(base, manifest, net, &task.representation, storage.input())?;
        let sent = match (source, storage) {
            _ if task.is_net_only => Sent::blank(&loaded.package, task.batch),
            (Some(files), _) => Sent::Files(files.clone()),
            (None, Storage::Files(_)) => Sent::Files(contents[&storage].clone()),
            (None, Storage::Format(_)) => Sent::encoded(&pictures, &loaded.package)?,
        };
        Timed::new(
            &runtime,
            serving,
            &loaded.float_file(precision, &mut bodies)?,
            sent,
        )
    };
    let mut packages = Vec::new();
    for &(storage, net) in &pairs {
        stop_if_asked(observer)?;
        match open(storage, net, None) {
            Ok(package) => packages.push(package),
            Err(why) => return without_packages(why),
        }
    }

    let mut rows = vec![Vec::new(); pairs.len()];
    let mut fastest_read_us: BTreeMap<Storage, f64> = BTreeMap::new();
    let counters = Counters::now();
    let start = Instant::now();
    for round in 0..AlternatingTask::ROUNDS {
        let mut read_us = BTreeMap::new();
        for (storage, batch, images) in &stored {
            let times_us = batch.read_times_us(steady)?;
            let fastest = fastest_read_us.entry(*storage).or_insert(f64::INFINITY);
            *fastest = times_us
                .iter()
                .map(|us| us / f64::from(*images))
                .fold(*fastest, f64::min);
            read_us.insert(*storage, Timing::of(times_us, *images).median_us);
        }
        for at in super::turns(round, pairs.len()) {
            stop_if_asked(observer)?;
            let (storage, _) = pairs[at];
            let time = packages[at].round().map_err(|why| {
                Failure::application(format!("the package for {storage} cannot be timed: {why:#}"))
            })?;
            rows[at].push(match read_us.get(&storage) {
                Some(&read_us) => InferenceTime { read_us, ..time },
                None => InferenceTime::of_net(time.execute_us),
            });
        }
    }
    // Other work delays a read, but adds nothing to a net's CPU time. Only the least disturbed read is then comparable with that.
    if !task.is_net_only && Counters::now().taken_since(&counters, start.elapsed()) > BUSY_SHARE {
        for ((storage, _), row) in pairs.iter().zip(&mut rows) {
            for time in row {
                time.read_us = fastest_read_us[storage];
            }
        }
    }
    drop(packages);
    let mut on_source_us = Vec::new();
    if task.on_source && manifest.jpeg_files.is_some() {
        let (source, _) = as_files(base, manifest, Files::Source, task.batch)?;
        let median_us = |&(storage, net): &(Storage, &Net)| -> anyhow::Result<f64> {
            let mut package = open(storage, net, Some(&source))?;
            let rounds = (0..SOURCE_ROUNDS).map(|_| Ok(package.round()?.total_us()));
            Ok(Timing::of(rounds.collect::<anyhow::Result<_>>()?, 1).median_us)
        };
        let times: anyhow::Result<_> = pairs.iter().take(2).map(median_us).collect();
        let log = |why: &anyhow::Error| {
            tracing::warn!("the packages cannot be timed on the source's files: {why:#}")
        };
        on_source_us = times.inspect_err(log).unwrap_or_default();
    }
    Ok(Some(PackageTimes { rows, on_source_us }))
}
