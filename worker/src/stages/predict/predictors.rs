//! The predictors of a process. All lanes share one copy of a net's weights on each device, and a batch goes to whichever GPU is free.

use super::Resources;
use super::students::Student;
use crate::stages::clocks::{cpu_time, wall_time};
use crate::{agent, hardware, onnx_runtime};
use anyhow::{Context, ensure};
use bytes::Bytes;
use imgcalc_data::{Base, memory, nets};
use imgcalc_infer::batches::BATCH_MAX;
use imgcalc_infer::net::Net;
use imgcalc_infer::steps::Steps;
use imgcalc_infer::{Device, Predictor, Runtime, as_net_time, planes, take_net_time};
use imgcalc_jobs::predict::Nets;
use imgcalc_shared::model::{AUDIT_SHARE, Model};
use imgcalc_shared::package::{Normalisation, Package};
use imgcalc_shared::predict::{Gate, LeftOut, Spent, Usage};
use imgcalc_shared::task::Failure;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// One lane decodes while the other has the GPU.
const LANES_OF_GPU: usize = 2;
/// A classifier of our own is so fast that further lanes upload, and turn answers into rows.
const LANES_OF_FAST_GPU: usize = 4;
/// The memory that a core is taken to need for its files and pictures.
const CORE_BYTES: u64 = 64 << 20;

pub(super) struct Predictors {
    pub(super) nets: Nets,
    /// The package of the last net.
    pub(super) package: Arc<Package>,
    pub(super) pace: Pace,
    /// The wall time of the last net for one image, once it is warm. On a GPU, that is in a full batch.
    pub(super) image_seconds: f64,
    runtime: Runtime,
    /// Lanes get clones, so this one never runs.
    plain: Predictor,
    /// The same with the student that was lent last.
    with_student: Mutex<Option<(Gate, Predictor)>>,
}

/// How the lanes share the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Pace {
    pub(super) lanes: usize,
    cores: usize,
    pub(super) gpus: usize,
}

impl Pace {
    fn on_gpus(gpus: usize, cores: usize) -> Pace {
        Pace {
            lanes: LANES_OF_GPU * gpus,
            cores,
            gpus,
        }
    }

    /// A lane for each core, as far as `room` bytes allow if a run of the nets takes `run_bytes`. Fewer lanes share the cores.
    fn on_cpu(cores: usize, room: u64, run_bytes: u64) -> Pace {
        let cores = (room / 2 / CORE_BYTES).clamp(1, cores as u64);
        let lanes = (room.saturating_sub(cores * CORE_BYTES) / run_bytes.max(1)).clamp(1, cores);
        Pace {
            lanes: lanes as usize,
            cores: cores as usize,
            gpus: 0,
        }
    }

    /// The number of GPUs, or else of cores, that work side by side.
    pub(super) fn width(self) -> usize {
        if self.gpus > 0 { self.gpus } else { self.cores }
    }

    pub(super) fn has_several_cores(self) -> bool {
        self.gpus > 0 || self.cores > self.lanes
    }

    pub(super) fn clock(self) -> fn() -> Duration {
        if self.has_several_cores() {
            wall_time
        } else {
            cpu_time
        }
    }

    /// A lane's time on that clock, as CPU seconds or seconds of a GPU.
    pub(super) fn seconds(self, time: Duration) -> f64 {
        time.as_secs_f64() * self.width() as f64 / self.lanes as f64
    }

    /// The threads that decode for all lanes together; 1 if each lane decodes for itself.
    fn decoders(self) -> usize {
        let busy_lanes = if self.gpus > 0 { self.gpus } else { self.lanes };
        if self.cores > busy_lanes { self.cores } else { 1 }
    }
}

impl Predictors {
    /// Opens the nets on all devices, warms them up, and times the last.
    pub(super) fn open(base: &Base, nets: &Nets, resources: Resources) -> anyhow::Result<Predictors> {
        let files = match nets {
            Nets::Model(package) => package
                .model
                .iter()
                .map(|model| nets::load_model(base, &model.digest))
                .collect(),
            Nets::Package(files) => files
                .iter()
                .map(|file| base.get_verified(file))
                .collect::<Result<Vec<_>, _>>(),
        }?;
        let cores = usize::from(resources.threads);
        let mut runtime =
            onnx_runtime::load_on(resources.gpus, 1).map_err(|why| Failure::machine(why.to_string()))?;
        if runtime.has_gpu_batches() {
            // For the operators that stay on the CPU.
            runtime = runtime.with_threads(cores.div_ceil(resources.gpus));
        }
        let before = memory::resident();
        let mut steps = open_steps(&runtime, nets, &files)?;
        let mut image_seconds = warm_seconds(&runtime, &mut steps.last);
        let pace = if runtime.has_gpu_batches() {
            let pace = Pace::on_gpus(steps.last.devices().used.len(), cores);
            let lanes = if steps.last.batches.largest() > BATCH_MAX {
                LANES_OF_FAST_GPU * pace.gpus
            } else {
                pace.lanes
            };
            Pace { lanes, ..pace }
        } else {
            pace_within_memory(cores, before, &files)
        };
        if pace.gpus == 0 && pace.has_several_cores() {
            // The threads of a session serve all its runs, together with the lanes' own.
            runtime = runtime.with_threads(pace.cores - pace.lanes + 1);
            drop(steps);
            steps = open_steps(&runtime, nets, &files)?;
            image_seconds = warm_seconds(&runtime, &mut steps.last);
        }
        let plain = Predictor::new(steps, pace.decoders())?;
        Ok(Predictors {
            nets: nets.clone(),
            package: plain.package().clone(),
            pace,
            image_seconds,
            runtime,
            plain,
            with_student: Mutex::default(),
        })
    }

    /// Shares the sessions, but reads files by another description of the same model.
    pub(super) fn with_package(&self, package: Package) -> anyhow::Result<Predictors> {
        let graph = |model: &Model| (model.digest, model.size, Normalisation::of(model));
        ensure!(
            package.model.as_ref().map(graph) == self.package.model.as_ref().map(graph),
            "the description is of another model"
        );
        let plain = self.plain.with_package(package.clone());
        Ok(Predictors {
            nets: Nets::Model(package.into()),
            package: plain.package().clone(),
            runtime: self.runtime.clone(),
            plain,
            with_student: Mutex::default(),
            ..*self
        })
    }

    /// Lends `work` a predictor that has this student. Any number of threads may borrow one at the same time.
    pub(super) fn lend<T>(
        &self,
        student: Option<&Student>,
        work: impl FnOnce(&Predictor) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        work(&match student {
            Some(student) => as_net_time(|| self.predictor_with(student))?,
            None => self.plain.clone(),
        })
    }

    /// Corrects a lane's time for the last net. It counts as a share of a GPU, but has had a whole one if the other lanes were idle.
    pub(super) fn correct(&self, spent: &mut Spent) {
        if self.pace.gpus > 0 {
            spent.seconds = spent.seconds.max(spent.images as f64 * self.image_seconds);
        }
    }

    /// The images in a full batch of the last net; `None` on a CPU.
    pub(super) fn gpu_batch(&self) -> Option<usize> {
        (self.pace.gpus > 0).then(|| self.plain.last_net().batches.largest())
    }

    /// The devices of the last net, and the time of this thread in any nets since its last call.
    pub(super) fn usage(&self) -> Usage {
        let number = |device: Device| match device {
            Device::Cpu => None,
            Device::Cuda(number) => Some(number),
        };
        let report = self.plain.last_net().devices();
        let mut usage = Usage::default();
        usage.devices = report.used.into_iter().map(number).collect();
        usage.halved_batch = report.halved_batch;
        usage.nets = take_net_time();
        let failed = report.left_out.into_iter();
        let failed = failed.filter_map(|(device, why)| Some((number(device)?, why)));
        for (gpu, reason) in failed.chain(onnx_runtime::unusable_gpus()) {
            let machine = agent::machine::name();
            usage.leave_out(LeftOut { machine, gpu, reason });
        }
        usage
    }

    fn predictor_with(&self, student: &Student) -> anyhow::Result<Predictor> {
        let mut known = self.with_student.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, predictor)) = known.as_ref().filter(|(gate, _)| *gate == student.gate) {
            return Ok(predictor.clone());
        }
        // The earlier predictor is still open, so a student with another gate keeps its session on a GPU.
        let mut predictor = self.plain.clone();
        student.add_to(&mut predictor, &self.runtime)?;
        predictor.warm_up();
        *known = Some((student.gate.clone(), predictor.clone()));
        Ok(predictor)
    }
}

fn open_steps(runtime: &Runtime, nets: &Nets, files: &[Bytes]) -> anyhow::Result<Steps> {
    let (last, early) = files.split_first().context("the request names no net")?;
    let opened = match nets {
        Nets::Model(package) => runtime
            .open_described(last, *package.clone())
            .and_then(|net| Steps::of(runtime, net, early, AUDIT_SHARE)),
        Nets::Package(_) => {
            Steps::open(runtime, last, AUDIT_SHARE).and_then(|steps| steps.after(runtime, early))
        }
    };
    let mut steps = match opened {
        Err(why @ imgcalc_infer::Error::Runtime(_)) if runtime.has_gpu_batches() => {
            let advice = "check the free memory with `nvidia-smi`, or use --device cpu";
            return Err(Failure::machine(format!("no GPU can open the model; {advice}: {why}")).into());
        }
        opened => opened?,
    };
    steps.early = steps.early.into_iter().map(Net::for_tables).collect();
    steps.last = steps.last.for_tables();
    steps.early.iter().chain([&steps.last]).for_each(Net::warm_up);
    Ok(steps)
}

/// See [`Predictors::image_seconds`].
fn warm_seconds(runtime: &Runtime, net: &mut Net) -> f64 {
    // A GPU has had its first run already.
    let (images, runs) = if runtime.has_gpu_batches() {
        (net.batches.largest(), 1)
    } else {
        (1, 2)
    };
    let blanks = vec![planes::blank(&net.package); images];
    let mut time = Duration::ZERO;
    for _ in 0..runs {
        let start = wall_time();
        // Only the time matters, and a model may refuse a blank image.
        let _ = net.predict_all(&blanks);
        time = wall_time() - start;
    }
    time.as_secs_f64() / images as f64
}

/// For nets that have been opened from these files and run once, in a process that had `before` bytes.
fn pace_within_memory(cores: usize, before: u64, files: &[Bytes]) -> Pace {
    // The workers of one machine divide its memory as they do its cores.
    let all_cores = u64::from(hardware::cores());
    let allowed = memory::allowed() / all_cores * all_cores.min(cores as u64);
    let resident = memory::resident();
    let weights: u64 = files.iter().map(|file| file.len() as u64).sum();
    // A run reuses the memory that the opening has freed, so all but the weights is counted.
    let run_bytes = resident.saturating_sub(before + weights);
    let pace = Pace::on_cpu(cores, allowed.saturating_sub(resident), run_bytes);
    if pace.cores < cores {
        tracing::warn!(
            "only {} of {cores} cores are used, to stay within {} MiB of memory",
            pace.cores,
            allowed >> 20
        );
    }
    pace
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn less_memory_means_fewer_lanes_and_only_then_fewer_cores() {
        for (room_mib, lanes, cores) in [
            (u64::MAX >> 20, 96, 96),
            (16_384, 20, 96),
            (2048, 2, 16),
            (0, 1, 1),
        ] {
            let pace = Pace::on_cpu(96, room_mib << 20, 500 << 20);
            assert_eq!((pace.lanes, pace.width()), (lanes, cores));
            assert_eq!(pace.seconds(Duration::from_secs(lanes as u64)), cores as f64);
        }
    }
}
