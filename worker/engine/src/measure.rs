//! Measures the two stages of inference: copying images to the device, and running the net on them.

use crate::data::{Blocks, Input, Standardisation, upload};
use crate::net::{Definition, Network, Pass};
use crate::transfer::upload_slice;
use crate::{EngineError, Predictor, device};
use imgcalc_shared::random::Random;
use imgcalc_shared::training::{InputShape, Representation};
use std::time::{Duration, Instant};
use tch::{Kind, Tensor};

/// Limit on the number of values in a batch: 4 GiB of floats.
const BATCH_VALUES_MAX: u64 = 1 << 30;

/// Wall-clock times for the net's forward pass over one batch that is already on the device, in evaluation mode.
pub fn execute_times(
    net: impl Into<Definition>,
    shape: InputShape,
    classes: u16,
    batch: u32,
    warmup: usize,
    repeats: usize,
    budget: Duration,
) -> Result<Vec<Duration>, EngineError> {
    Execution::new(&net.into(), shape, classes, batch)?.times(warmup, repeats, budget)
}

/// A net and a batch on the device, ready to be measured.
pub struct Execution {
    network: Network,
    input: Tensor,
    /// What its times are read from, if not the wall clock.
    pub clock: Option<Clock>,
}

/// Gives the time since any fixed moment.
pub type Clock = fn() -> Duration;

impl Execution {
    pub fn new(net: &Definition, shape: InputShape, classes: u16, batch: u32) -> Result<Self, EngineError> {
        let values = check_batch(shape, batch)?;
        // Inference may use the fastest algorithms, even if an earlier training asked for deterministic ones.
        device::set_deterministic(false);
        let device = device::device();
        let mut network = Network::new(net, shape, classes, device)?;
        network.fill_from_seed(0)?;
        let mut random = Random::new(0, "input of a measurement");
        let numbers: Vec<f32> = (0..values)
            .map(|_| random.symmetric(3.0_f64.sqrt()) as f32)
            .collect();
        let size = [
            batch.into(),
            shape.channels.into(),
            shape.height.into(),
            shape.width.into(),
        ];
        let input = Tensor::f_from_slice(&numbers)?
            .f_view(size)?
            .f_to_device(device)?;
        let execution = Execution {
            network,
            input,
            clock: None,
        };
        prepare_gpu(|| execution.run())?;
        Ok(execution)
    }

    /// See [`execute_times`].
    pub fn times(
        &self,
        warmup: usize,
        repeats: usize,
        budget: Duration,
    ) -> Result<Vec<Duration>, EngineError> {
        times_on(self.clock, warmup, repeats, Some(budget), || self.run())
    }

    fn run(&self) -> Result<Tensor, EngineError> {
        let _no_gradients = tch::no_grad_guard();
        let outputs = self.network.forward(&self.input, Pass::Evaluate)?;
        if let Some(detector) = &self.network.detector {
            std::hint::black_box(detector.detect(&outputs)?);
        }
        Ok(outputs)
    }
}

impl Predictor {
    /// A net with its initial weights, for images of this shape. Only its time means anything.
    pub fn untrained(
        net: &Definition,
        shape: InputShape,
        blocks: Blocks,
        representation: &Representation,
        classes: u16,
    ) -> Result<Self, EngineError> {
        let mut network = Network::new(net, shape, classes, device::device())?;
        network.fill_from_seed(0)?;
        let input = measured_input(shape.values(), shape, blocks, representation, 1)?;
        Ok(Predictor { network, input })
    }
}

/// On a GPU, runs `work` once before anything is measured. The first run loads kernels and lets cuDNN choose its algorithms,
/// which can take longer than a whole measurement may.
pub(crate) fn prepare_gpu(work: impl FnOnce() -> Result<Tensor, EngineError>) -> Result<(), EngineError> {
    if device::device().is_cuda() {
        let _ = work()?;
    }
    device::synchronize()
}

/// Wall-clock times for transferring one batch from main memory to the device as the net's input: copying it,
/// converting it and computing its representation.
pub fn transfer_times(
    values: &[i16],
    shape: InputShape,
    blocks: Blocks,
    representation: &Representation,
    batch: u32,
    warmup: usize,
    repeats: usize,
) -> Result<Vec<Duration>, EngineError> {
    let input = measured_input(values.len(), shape, blocks, representation, batch)?;
    tch::no_grad(|| {
        times(warmup, repeats, None, || {
            input.prepare(upload(values, shape, device::device())?.f_to_kind(Kind::Float)?)
        })
    })
}

/// Like [`transfer_times`] for pixels as a decoder leaves them: bytes, images × rows × columns × channels. They are
/// widened and reordered on the device.
pub fn pixel_transfer_times(
    pixels: &[u8],
    shape: InputShape,
    batch: u32,
    warmup: usize,
    repeats: usize,
) -> Result<Vec<Duration>, EngineError> {
    let input = measured_input(
        pixels.len(),
        shape,
        Blocks::PIXELS,
        &Representation::Coefficients,
        batch,
    )?;
    let [channels, rows, columns] = [shape.channels, shape.height, shape.width].map(i64::from);
    let device = device::device();
    tch::no_grad(|| {
        times(warmup, repeats, None, || {
            let bytes = upload_slice(pixels, device)?.f_view([-1, rows, columns, channels])?;
            let mut floats = Tensor::f_empty([batch.into(), channels, rows, columns], (Kind::Float, device))?;
            floats.f_copy_(&bytes.f_permute([0, 3, 1, 2])?)?;
            input.prepare(floats)
        })
    })
}

/// What turns this many values, which must be one batch, into the net's input.
fn measured_input(
    values: usize,
    shape: InputShape,
    blocks: Blocks,
    representation: &Representation,
    batch: u32,
) -> Result<Input, EngineError> {
    if values as u64 != check_batch(shape, batch)? {
        return Err(EngineError::BadData(format!(
            "{values} values do not make up {batch} images of {shape}"
        )));
    }
    let channels = shape.channels;
    let cells = usize::from(channels) * usize::from(blocks.side()).pow(2);
    let standard = Standardisation {
        channels,
        side: blocks.side(),
        mean: vec![0.5; cells],
        scale: vec![0.1; cells],
    };
    Input::new(representation, &standard, blocks, shape, device::device())
}

fn check_batch(shape: InputShape, batch: u32) -> Result<u64, EngineError> {
    let values = shape.values() as u128 * u128::from(batch);
    if values == 0 || values > u128::from(BATCH_VALUES_MAX) {
        return Err(EngineError::BadData(format!(
            "a batch of {batch} images of {shape} has {values} values, but must have 1 to {BATCH_VALUES_MAX} to be measured"
        )));
    }
    Ok(values as u64)
}

/// Wall-clock times for `work` on the device. After `warmup` untimed runs, it measures until it has
/// `repeats` samples or `budget` is spent, but always at least once.
pub(crate) fn times(
    warmup: usize,
    repeats: usize,
    budget: Option<Duration>,
    work: impl FnMut() -> Result<Tensor, EngineError>,
) -> Result<Vec<Duration>, EngineError> {
    times_on(None, warmup, repeats, budget, work)
}

/// The same on another clock, if there is one. The budget stays one of wall-clock time.
pub(crate) fn times_on(
    clock: Option<Clock>,
    warmup: usize,
    repeats: usize,
    budget: Option<Duration>,
    mut work: impl FnMut() -> Result<Tensor, EngineError>,
) -> Result<Vec<Duration>, EngineError> {
    let begin = Instant::now();
    let now = || clock.map_or_else(|| begin.elapsed(), |clock| clock());
    let spent = || budget.is_some_and(|budget| begin.elapsed() >= budget);
    for _ in 0..warmup {
        let _ = work()?;
        if spent() {
            break;
        }
    }
    device::synchronize()?;
    let mut times = Vec::with_capacity(repeats.clamp(1, 1 << 16));
    while times.is_empty() || times.len() < repeats && !spent() {
        let start = now();
        let _result = work()?;
        device::synchronize()?;
        times.push(now() - start);
    }
    Ok(times)
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::training::Net;

    const COEFFICIENTS: Representation = Representation::Coefficients;
    const SHAPE: InputShape = InputShape {
        channels: 3,
        height: 8,
        width: 8,
    };

    fn net() -> Net {
        Net::SmallResnet {
            width: 4,
            blocks: vec![1, 1],
        }
    }

    #[test]
    fn execution_is_timed_as_often_as_asked_or_as_the_budget_allows() {
        let times = execute_times(&net(), SHAPE, 10, 2, 1, 5, Duration::from_secs(60)).unwrap();
        assert!(times.len() == 5 && times.iter().all(|time| !time.is_zero()));
        assert_eq!(
            execute_times(&net(), SHAPE, 10, 2, 9, 5, Duration::ZERO)
                .unwrap()
                .len(),
            1
        );
    }

    #[test]
    fn transfer_is_timed_as_often_as_asked() {
        assert_eq!(
            transfer_times(
                &vec![1; 3 * 64 * 4],
                SHAPE,
                Blocks::PIXELS,
                &COEFFICIENTS,
                4,
                1,
                3
            )
            .unwrap()
            .len(),
            3
        );
    }

    #[test]
    fn impossible_batches_are_refused() {
        let huge = InputShape {
            channels: u16::MAX,
            height: u16::MAX,
            width: u16::MAX,
        };
        assert!(matches!(
            transfer_times(&[0; 5], SHAPE, Blocks::PIXELS, &COEFFICIENTS, 4, 1, 3),
            Err(EngineError::BadData(_))
        ));
        assert!(matches!(
            transfer_times(&[], SHAPE, Blocks::PIXELS, &COEFFICIENTS, 0, 1, 3),
            Err(EngineError::BadData(_))
        ));
        let times = execute_times(&net(), huge, 10, u32::MAX, 1, 5, Duration::ZERO);
        assert!(matches!(times, Err(EngineError::BadData(_))));
    }
}
