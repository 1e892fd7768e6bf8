//! The predictors of a process. A lane borrows one for each batch, and a further one is opened only when all others are busy.

use super::Resources;
use super::students::Student;
use crate::onnx_runtime;
use crate::stages::clocks::{cpu_time, wall_time};
use anyhow::Context;
use bytes::Bytes;
use imgcalc_data::predict::Nets;
use imgcalc_data::{Base, nets};
use imgcalc_infer::net::Net;
use imgcalc_infer::steps::Steps;
use imgcalc_infer::{Device, Predictor, Runtime, planes};
use imgcalc_shared::model::AUDIT_SHARE;
use imgcalc_shared::package::Package;
use imgcalc_shared::predict::Gate;
use imgcalc_shared::task::Failure;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The most bytes of nets that the lanes on a CPU hold together. With a larger model, each lane gets several threads.
const NETS_BYTES_MAX: usize = 4 << 30;
/// One lane decodes while the other has the GPU.
const LANES_OF_GPU: usize = 2;

pub(super) struct Predictors {
    pub(super) nets: Nets,
    /// The package of the last net.
    pub(super) package: Arc<Package>,
    pub(super) pace: Pace,
    /// The wall time of the last net for one image.
    pub(super) image_seconds: f64,
    files: Vec<Bytes>,
    /// The most recently used comes last.
    idle: Mutex<Vec<Slot>>,
}

/// How the lanes share the machine.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pace {
    pub(super) lanes: usize,
    /// The threads that decode for one lane.
    threads: usize,
    pub(super) gpus: usize,
}

struct Slot {
    runtime: Runtime,
    predictor: Option<Predictor>,
    /// The gate of the student that has been added to the predictor.
    gate: Option<Gate>,
}

impl Pace {
    pub(super) fn has_several_cores(self) -> bool {
        self.gpus > 0 || self.threads > 1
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
        if self.gpus > 0 {
            time.as_secs_f64() / LANES_OF_GPU as f64
        } else {
            time.as_secs_f64() * self.threads as f64
        }
    }
}

impl Predictors {
    /// Opens and times the first predictor.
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
        let (pace, runtimes) = runtimes(files.iter().map(Bytes::len).sum(), resources)?;
        let first = open_predictor(&runtimes[0], nets, &files, pace)?;
        let package = first.package().clone();
        let start = wall_time();
        // Only the time matters, and a model may refuse a blank image.
        let _ = first.last_net().predict_all(&[planes::blank(&package)]);
        let image_seconds = (wall_time() - start).as_secs_f64();
        let mut idle: Vec<Slot> = runtimes
            .into_iter()
            .map(|runtime| Slot {
                runtime,
                predictor: None,
                gate: None,
            })
            .collect();
        idle[0].predictor = Some(first);
        idle.reverse();
        Ok(Predictors {
            nets: nets.clone(),
            package,
            pace,
            image_seconds,
            files,
            idle: Mutex::new(idle),
        })
    }

    /// Lends `work` a predictor that has this student.
    pub(super) fn lend<T>(
        &self,
        student: Option<&Student>,
        work: impl FnOnce(&Predictor) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let mut slot = self
            .idle()
            .pop()
            .context("there are more lanes than predictors")?;
        let result = self.prepare(&mut slot, student).and_then(work);
        self.idle().push(slot);
        result
    }

    fn prepare<'a>(&self, slot: &'a mut Slot, student: Option<&Student>) -> anyhow::Result<&'a Predictor> {
        let known = slot.predictor.take();
        let predictor = slot.predictor.insert(known.map_or_else(
            || open_predictor(&slot.runtime, &self.nets, &self.files, self.pace),
            Ok,
        )?);
        if slot.gate.as_ref() != student.map(|student| &student.gate) {
            slot.gate = None;
            predictor.remove_student();
            if let Some(student) = student {
                student.add_to(predictor, &slot.runtime)?;
                slot.gate = Some(student.gate.clone());
            }
        }
        Ok(predictor)
    }

    fn idle(&self) -> MutexGuard<'_, Vec<Slot>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A runtime for each lane, if the nets have this number of bytes.
fn runtimes(bytes: usize, resources: Resources) -> anyhow::Result<(Pace, Vec<Runtime>)> {
    let cores = usize::from(resources.threads);
    let threads = cores.div_ceil((NETS_BYTES_MAX / bytes.max(1)).max(1));
    let gpus = resources.gpus;
    let runtime = onnx_runtime::load(gpus > 0, threads).map_err(|why| Failure::machine(why.to_string()))?;
    if !runtime.has_gpu_batches() {
        let lanes = cores / threads;
        return Ok((
            Pace {
                lanes,
                threads,
                gpus: 0,
            },
            vec![runtime; lanes],
        ));
    }
    let pace = Pace {
        lanes: LANES_OF_GPU * gpus,
        threads: cores.div_ceil(gpus),
        gpus,
    };
    let runtimes = (0..pace.lanes).map(|lane| runtime.on(Device::Cuda((lane % gpus) as u8)));
    Ok((pace, runtimes.collect::<Result<_, _>>()?))
}

fn open_predictor(runtime: &Runtime, nets: &Nets, files: &[Bytes], pace: Pace) -> anyhow::Result<Predictor> {
    let (last, early) = files.split_first().context("the request names no net")?;
    let mut steps = match nets {
        Nets::Model(package) => Steps::of(
            runtime,
            runtime.open_described(last, *package.clone())?,
            early,
            AUDIT_SHARE,
        )?,
        Nets::Package(_) => Steps::open(runtime, last, AUDIT_SHARE)?.after(runtime, early)?,
    };
    steps.early = steps.early.into_iter().map(Net::for_tables).collect();
    steps.last = steps.last.for_tables();
    Ok(Predictor::new(steps, pace.threads)?)
}
