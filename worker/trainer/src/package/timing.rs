//! Times packages in the predictor: from the bytes that a client sends to the answers, as they will be served. On one core, the clock
//! is the thread's CPU time, because other work would interrupt a slow net more often than a fast one. Otherwise it is the wall clock.

use bytes::Bytes;
use imgcalc_codec::batch::Batch;
use imgcalc_codec::column::{self, Footer, Header};
use imgcalc_codec::{Picture, Transform, prepare};

use imgcalc_infer::steps::Steps;
use imgcalc_infer::{Input, Predictor, Runtime};
use imgcalc_shared::package::Package;
use imgcalc_shared::package::order::Cost;
use imgcalc_shared::profile::InferenceTime;
use imgcalc_shared::serving::Serving;
use imgcalc_worker::onnx_runtime;
use imgcalc_worker::stages::clocks::cpu_time;

use std::sync::LazyLock;
use std::time::{Duration, Instant};

/// Clients send this many images together, or as many as have this many values.
pub(super) const SENT_IMAGES: usize = 64;
const SENT_VALUES_MAX: usize = 1 << 24;
const ROUNDS: usize = 7;
/// A batch is repeated for this long within a round, or this often. Its first run finds the caches filled by another net.
const ROUND_TIME: Duration = Duration::from_millis(20);
const REPEATS_MAX: usize = 5;
/// Slow nets and large files get smaller batches, which keep each core busy for about this long. Larger ones would not be faster.
const BATCH_TIME: Duration = Duration::from_millis(250);

/// Some images, as a client has them.
#[derive(Clone)]
pub(crate) enum Sent {
    /// The values of each image, for this package.
    Encoded(Box<Package>, Vec<Vec<i16>>),
    Files(Vec<Vec<u8>>),
}

pub(crate) struct Timed {
    predictor: Predictor,
    sent: Sent,
    /// For a GPU, a full batch of encoded images as one row group. All cores decode those, as they do files.
    columns: Option<Bytes>,
    batch: usize,
    clock: fn() -> Duration,
}

/// ONNX Runtime on the device and the cores for serving. Fails if this process has fewer.
pub(crate) fn runtime_for(serving: Serving) -> anyhow::Result<Runtime> {
    let cores = imgcalc_worker::hardware::cores();
    anyhow::ensure!(
        serving.cores <= cores,
        "serving needs {} cores, but this machine offers {cores}",
        serving.cores
    );
    if serving.has_gpu() {
        return onnx_runtime::on_gpu(serving.cores.into());
    }
    Ok(onnx_runtime::on_cpu()?.with_threads(serving.cores.into()))
}

fn wall_time() -> Duration {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    START.elapsed()
}

impl Sent {
    pub(crate) fn encoded(pictures: &[Picture], package: &Package) -> anyhow::Result<Sent> {
        let mut transform = Transform::new(package.format.family(), package.size, package.channels)?;
        let count = (SENT_VALUES_MAX / package.shape().values()).clamp(1, SENT_IMAGES);
        let values = pictures
            .iter()
            .take(count)
            .map(|picture| transform.values(picture, package.format));
        Ok(Sent::Encoded(
            package.clone().into(),
            values.collect::<Result<_, _>>()?,
        ))
    }

    /// Images without any content, for timing only the net.
    pub(crate) fn blank(package: &Package, images: u32) -> Sent {
        let values = package.shape().values();
        let count = (SENT_VALUES_MAX / values).clamp(1, images.max(1) as usize);
        let blank = vec![0; package.format.values(package.size) as usize * usize::from(package.channels)];
        Sent::Encoded(package.clone().into(), vec![blank; count])
    }

    /// The bytes per image, and no times yet.
    pub(super) fn cost(&self) -> anyhow::Result<Cost> {
        let bytes: usize = self.request(self.len())?.iter().map(Vec::len).sum();
        Ok(Cost {
            bytes: bytes as f64 / self.len() as f64,
            times_us: Vec::new(),
            alone_us: Vec::new(),
        })
    }

    fn len(&self) -> usize {
        match self {
            Sent::Encoded(_, values) => values.len(),
            Sent::Files(files) => files.len(),
        }
    }

    /// So many of its images as a row group, repeating them if need be. `None` for files.
    fn columns(&self, images: usize) -> anyhow::Result<Option<Bytes>> {
        let Sent::Encoded(package, values) = self else {
            return Ok(None);
        };
        let header = Header {
            family: package.format.family(),
            quant: package.format.quant(),
            size: package.size,
            channels: package.channels,
            keep: package.format.keep(),
            first_image: 0,
            images: images as u32,
        };
        let values = Vec::from_iter(values.iter().cycle().take(images).cloned());
        Ok(Some(column::write(&header, &values)?.into()))
    }

    /// The files in a request for the first images.
    fn request(&self, images: usize) -> anyhow::Result<Vec<Vec<u8>>> {
        Ok(match self {
            Sent::Encoded(package, values) => {
                let values = Vec::from_iter(values[..images].iter().map(Vec::as_slice));
                vec![prepare::batch(&values, package, 0..package.format.keep())?]
            }
            Sent::Files(files) => files.iter().cycle().take(images).cloned().collect(),
        })
    }
}

impl Timed {
    /// Chooses the size of the batches, and warms the net up. The runtime comes from [`runtime_for`].
    pub(crate) fn new(runtime: &Runtime, serving: Serving, file: &[u8], sent: Sent) -> anyhow::Result<Timed> {
        let cores = usize::from(serving.cores);
        let predictor = Predictor::new(Steps::open(runtime, file, 0.0)?, cores)?;
        let has_one_thread = cores == 1 && !serving.has_gpu();
        let mut timed = Timed {
            predictor,
            sent,
            columns: None,
            batch: 1,
            clock: if has_one_thread { cpu_time } else { wall_time },
        };
        if serving.has_gpu() {
            // Every other size would cost a GPU another set of plans.
            timed.batch = (serving.batch as usize).min(timed.predictor.last_net().batches.largest());
            timed.columns = timed.sent.columns(timed.batch)?;
            timed.run(timed.batch)?;
            return Ok(timed);
        }
        let alone_us = timed.run(1)?.total_us().min(timed.run(1)?.total_us());
        let fitting = (1e6 * BATCH_TIME.as_secs_f64() / alone_us) as usize;
        let most = timed.sent.len().min(serving.batch as usize).max(1);
        timed.batch = fitting.max(1).saturating_mul(cores).min(most);
        timed.run(timed.batch)?;
        Ok(timed)
    }

    /// The median time per image over a few batches. It includes no reading.
    pub(crate) fn round(&mut self) -> anyhow::Result<InferenceTime> {
        let end = (self.clock)() + ROUND_TIME;
        let mut times = vec![self.run(self.batch)?];
        while times.len() < REPEATS_MAX && (self.clock)() < end {
            times.push(self.run(self.batch)?);
        }
        times.sort_by(|a, b| a.total_us().total_cmp(&b.total_us()));
        Ok(times[(times.len() - 1) / 2])
    }

    /// The time per image in one batch.
    fn run(&mut self, images: usize) -> anyhow::Result<InferenceTime> {
        let request = if self.columns.is_some() {
            Vec::new()
        } else {
            self.sent.request(images)?
        };
        let begin = (self.clock)();
        let mut inputs = Vec::new();
        if let Some(object) = &self.columns {
            let format = self.predictor.package().format;
            let footer = Footer::read(object.len() as u64, object)?;
            let places = Vec::from_iter(0..images as u32);
            inputs.extend(
                footer
                    .images(object.clone(), format.keep(), format.quant(), &places)?
                    .into_iter()
                    .map(Input::Column),
            );
        }
        for file in request {
            match self.sent {
                Sent::Files(_) => inputs.push(Input::File(file.into())),
                Sent::Encoded(..) => {
                    inputs.extend(Batch::open(&file)?.complete(&[])?.into_iter().map(Input::Values))
                }
            }
        }
        let mut log = Vec::new();
        let mut job = self.predictor.timed_job(self.clock, 0, &mut log);
        job.add(inputs);
        for result in job.finish() {
            result?;
        }
        // A coarse clock may not have advanced.
        let whole = ((self.clock)() - begin).max(Duration::from_micros(1));
        let in_net: Duration = log.iter().map(|work| work.net).sum();
        let per_image_us = |time: Duration| 1e6 * time.as_secs_f64() / images as f64;
        Ok(InferenceTime {
            read_us: 0.0,
            decode_us: per_image_us(whole.saturating_sub(in_net)),
            transfer_us: 0.0,
            execute_us: per_image_us(in_net),
        })
    }
}

/// Fills in the times of each. They take turns, so that other work on the machine slows them all alike.
pub(super) fn in_turns(mut all: Vec<Timed>, mut costs: Vec<&mut Cost>) -> anyhow::Result<()> {
    for _ in 0..ROUNDS {
        for (timed, cost) in all.iter_mut().zip(&mut costs) {
            cost.times_us.push(timed.round()?.total_us());
            cost.alone_us.push(timed.run(1)?.total_us());
        }
    }
    Ok(())
}
