//! Times finalists as the packages that `imgcalc deploy` would write, with the code that times those. The engine's times are no
//! substitute: it and ONNX Runtime are fast on different layers and sizes.

use crate::package::net::LoadedNet;
use crate::package::timing::{Sent, Timed};
use crate::stages::access::stored_batch::StoredBatch;
use crate::stages::steady::Steady;
use crate::stages::{Observer, stop_if_asked};
use imgcalc_data::Base;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::profile::{InferenceTime, Timing, class_has_gpu};
use imgcalc_shared::task::{AlternatingTask, Failure, Storage};
use imgcalc_shared::training::Net;
use imgcalc_worker::onnx_runtime;
use imgcalc_worker::stages::clocks::Counters;
use imgcalc_worker::stages::sample::{Transformed, as_files, sample};
use std::collections::BTreeMap;
use std::time::Instant;

/// A machine counts as busy if other work takes this share of the time.
const BUSY_SHARE: f64 = 0.1;

/// The rows of the task; `None` if the engine has to run its nets.
pub(super) fn times(
    base: &Base,
    manifest: &Manifest,
    task: &AlternatingTask,
    steady: &Steady,
    observer: &dyn Observer,
) -> Result<Option<Vec<Vec<InferenceTime>>>, Failure> {
    let pairs = task.pairs();
    let has_script = pairs
        .iter()
        .any(|(_, net)| matches!(net, Net::Torchscript { .. }));
    // Packages are timed on the processor, and rough times are not worth the export of a script.
    if class_has_gpu(&task.hardware) || has_script && steady.limit.is_zero() {
        return Ok(None);
    }
    let log =
        |why: &anyhow::Error| tracing::warn!("the finalists are timed in libtorch, not as packages: {why:#}");
    let Ok(runtime) = onnx_runtime::on_cpu().inspect_err(log) else {
        return Ok(None);
    };
    let runtime = runtime.with_threads(1);
    let pictures = sample(base, manifest, task.batch)?;
    let mut contents = BTreeMap::new();
    let mut stored = Vec::new();
    for &storage in &task.storages {
        let files = match storage {
            Storage::Files(files) => as_files(base, manifest, files, task.batch)?.0,
            Storage::Format(format) => {
                vec![Transformed::new(pictures.clone(), format.family(), format.keep())?.columns(format)?]
            }
        };
        stored.push((storage, StoredBatch::packed(base, &files)?));
        contents.insert(storage, files);
    }

    let mut bodies = BTreeMap::new();
    let mut open = |storage: Storage, net: &Net| {
        let loaded = LoadedNet::untrained(base, manifest, net, &task.representation, storage.input())?;
        let sent = match storage {
            Storage::Files(_) => Sent::Files(contents[&storage].clone()),
            Storage::Format(_) => Sent::encoded(&pictures, &loaded.package)?,
        };
        Timed::new(&runtime, &loaded.float_file(&mut bodies)?, sent)
    };
    let mut packages = Vec::new();
    for &(storage, net) in &pairs {
        stop_if_asked(observer)?;
        let Ok(package) = open(storage, net).inspect_err(log) else {
            return Ok(None);
        };
        packages.push(package);
    }

    let mut rows = vec![Vec::new(); pairs.len()];
    let mut fastest_read_us: BTreeMap<Storage, f64> = BTreeMap::new();
    let counters = Counters::now();
    let start = Instant::now();
    for round in 0..AlternatingTask::ROUNDS {
        let mut read_us = BTreeMap::new();
        for (storage, batch) in &stored {
            let times_us = batch.read_times_us(steady)?;
            let fastest = fastest_read_us.entry(*storage).or_insert(f64::INFINITY);
            *fastest = times_us.iter().copied().fold(*fastest, f64::min);
            read_us.insert(*storage, Timing::of(times_us, task.batch).median_us);
        }
        for at in super::turns(round, pairs.len()) {
            stop_if_asked(observer)?;
            let (storage, _) = pairs[at];
            let time = packages[at].round().map_err(|why| {
                Failure::application(format!("the package for {storage} cannot be timed: {why:#}"))
            })?;
            rows[at].push(InferenceTime {
                read_us: read_us[&storage],
                ..time
            });
        }
    }
    // Other work delays a read, but adds nothing to a net's CPU time. Only the least disturbed read is then comparable with that.
    if Counters::now().taken_since(&counters, start.elapsed()) > BUSY_SHARE {
        for ((storage, _), row) in pairs.iter().zip(&mut rows) {
            for time in row {
                time.read_us = fastest_read_us[storage] / f64::from(task.batch);
            }
        }
    }
    Ok(Some(rows))
}
