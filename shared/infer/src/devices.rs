//! Gives each batch of one net to a device. It knows nothing of ONNX Runtime but its messages.
//!
//! A GPU has one batch at a time, or two if it [takes turns](Devices::with_second_turn). The one that has been idle for longest gets
//! the next. The CPU runs any number at once.
//!
//! | a run fails | then |
//! |---|---|
//! | for lack of memory, with several images | that device keeps half the batch |
//! | otherwise, and succeeds on another GPU | the first GPU is left out |
//! | on every device | the images are to blame, and the caller gets the error |

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use crate::batches::Batches;
use crate::{Device, Error};

/// ONNX Runtime has no code for a shortage of memory. These are the words of its arena, CUDA, cuDNN and cuBLAS, and C++.
const SHORTAGES: [&str; 6] = [
    "Failed to allocate memory",
    "is smaller than requested bytes",
    "out of memory",
    "ALLOC_FAILED",
    "ALLOCATION_FAILED",
    "bad_alloc",
];

/// Where a net runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeviceReport {
    pub used: Vec<Device>,
    /// With the reasons.
    pub left_out: Vec<(Device, String)>,
    /// The smallest batch that a shortage of memory has led to.
    pub halved_batch: Option<usize>,
}

/// Images of one shape that wait for a net.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Request {
    pub(crate) images: usize,
    /// The number of values in each.
    pub(crate) values: usize,
    pub(crate) batches: Batches,
    /// Whether a run needs [`Batches::steady_min`] images.
    pub(crate) is_steady: bool,
}

/// One run, for the first images of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Batch {
    pub(crate) taken: usize,
    /// With the padding.
    pub(crate) computed: usize,
}

#[derive(Debug)]
pub(crate) struct Devices {
    devices: Vec<Device>,
    state: Mutex<State>,
    freed: Condvar,
}

/// Devices are known by their positions.
#[derive(Debug)]
struct State {
    idle: VecDeque<usize>,
    /// The devices that are not left out.
    usable: BTreeMap<usize, Memory>,
    left_out: BTreeMap<usize, String>,
    /// Whether a warm-up with this number of images, and of values in each, has succeeded.
    warmed: BTreeMap<(usize, usize), bool>,
}

#[derive(Clone, Copy, Debug)]
struct Memory {
    /// The most values in a batch of several images.
    values_max: usize,
    /// The smallest batch that has run in place of a larger one.
    halved_batch: Option<usize>,
}

struct Failure {
    position: usize,
    images: usize,
    why: String,
}

/// The use of a device for one run.
struct Lease<'a> {
    devices: &'a Devices,
    position: usize,
    values_max: usize,
}

impl Request {
    /// For exactly this number of images in one run.
    pub(crate) fn whole(images: usize, values: usize) -> Request {
        Request {
            images,
            values,
            batches: Batches::Fixed(images),
            is_steady: false,
        }
    }

    fn first_batch(&self, values_max: usize) -> Batch {
        let batches = self.batches.at_most(values_max / self.values.max(1));
        let taken = self.images.min(batches.largest());
        let least = if self.is_steady { batches.steady_min() } else { 1 };
        Batch {
            taken,
            computed: batches.padded(taken).max(least),
        }
    }

    fn can_shrink(&self) -> bool {
        !matches!(self.batches, Batches::Fixed(_))
    }
}

impl Devices {
    /// Each device comes with any reason why it cannot be used. At least one has none.
    pub(crate) fn new(devices: Vec<(Device, Option<String>)>) -> Devices {
        let unlimited = Memory {
            values_max: usize::MAX,
            halved_batch: None,
        };
        let all = Devices {
            devices: devices.iter().map(|(device, _)| *device).collect(),
            state: Mutex::new(State {
                idle: (0..devices.len()).collect(),
                usable: (0..devices.len()).map(|position| (position, unlimited)).collect(),
                left_out: BTreeMap::new(),
                warmed: BTreeMap::new(),
            }),
            freed: Condvar::new(),
        };
        for (position, (_, why)) in devices.into_iter().enumerate() {
            if let Some(why) = why {
                all.leave_out(position, why);
            }
        }
        all
    }

    /// Gives each GPU a second batch at a time, which is uploaded while the first runs.
    pub(crate) fn with_second_turn(self) -> Devices {
        let gpus = (0..self.devices.len()).filter(|&position| self.devices[position] != Device::Cpu);
        self.state().idle.extend(gpus);
        self
    }

    pub(crate) fn device(&self, position: usize) -> Device {
        self.devices[position]
    }

    pub(crate) fn report(&self) -> DeviceReport {
        let state = self.state();
        let named = |(position, why): (&usize, &String)| (self.devices[*position], why.clone());
        DeviceReport {
            used: Vec::from_iter(state.usable.keys().map(|position| self.devices[*position])),
            left_out: state.left_out.iter().map(named).collect(),
            halved_batch: state.halved_batch(),
        }
    }

    /// These batches, as far as any device has memory for them. Each image has this number of values.
    pub(crate) fn fitting(&self, batches: Batches, values: usize) -> Batches {
        batches.at_most(self.values_max() / values.max(1))
    }

    /// Runs the first images of a request. `run` gets the position of a device, and the input that `prepare` has made.
    pub(crate) fn run<I, O>(
        &self,
        request: Request,
        prepare: impl Fn(Batch) -> Result<I, Error>,
        run: impl Fn(usize, &I) -> Result<O, String>,
    ) -> Result<(O, Batch), Error> {
        let mut failures = Vec::new();
        if let Some((output, batch)) = self.try_each(request, None, prepare, run, &mut failures)? {
            // A smaller batch may have left out the image that was to blame.
            for failure in failures
                .into_iter()
                .filter(|failure| failure.images <= batch.taken)
            {
                self.leave_out(failure.position, failure.why);
            }
            return Ok((output, batch));
        }
        failures.sort_by_key(|failure| failure.position);
        let names = Vec::from_iter(
            failures
                .iter()
                .map(|failure| self.devices[failure.position].to_string()),
        );
        Err(Error::Runtime(match failures.into_iter().next() {
            None => "no device has memory for the batch".into(),
            Some(failure) if self.devices == [Device::Cpu] => failure.why,
            Some(failure) => format!("on {}: {}", names.join(", "), failure.why),
        }))
    }

    /// Runs a batch on all devices at once, unless they have had its shape. Returns whether any has succeeded.
    pub(crate) fn warm_up<I, O>(
        &self,
        request: Request,
        prepare: impl Fn(Batch) -> Result<I, Error> + Sync,
        run: impl Fn(usize, &I) -> Result<O, String> + Sync,
    ) -> bool {
        let shape = || (request.first_batch(self.values_max()).computed, request.values);
        let wanted = shape();
        if let Some(has_run) = self.state().warmed.get(&wanted) {
            return *has_run;
        }
        let positions = Vec::from_iter(self.state().usable.keys().copied());
        let results = side_by_side(&positions, |&position| {
            let mut failures = Vec::new();
            let tried = self.try_each(request, Some(position), &prepare, &run, &mut failures);
            (matches!(tried, Ok(Some(_))), failures)
        });
        let has_run = results.iter().any(|(has_run, _)| *has_run);
        if has_run {
            for failure in results.into_iter().flat_map(|(_, failures)| failures) {
                self.leave_out(failure.position, failure.why);
            }
        }
        let fitted = shape();
        self.state().warmed.insert(fitted, has_run);
        has_run
    }

    /// `None` if it has failed on all devices, or on the `only` one.
    fn try_each<I, O>(
        &self,
        request: Request,
        only: Option<usize>,
        prepare: impl Fn(Batch) -> Result<I, Error>,
        run: impl Fn(usize, &I) -> Result<O, String>,
        failures: &mut Vec<Failure>,
    ) -> Result<Option<(O, Batch)>, Error> {
        // No GPU waits for this, unless it has less memory than another.
        let mut batch = request.first_batch(self.values_max());
        let mut input = prepare(batch)?;
        while let Some(lease) = self.lease(|position, memory| {
            only.is_none_or(|only| only == position)
                && failures.iter().all(|failure| failure.position != position)
                && (request.can_shrink()
                    || batch.computed == 1
                    || batch.computed * request.values <= memory.values_max)
        }) {
            let position = lease.position;
            let fitting = request.first_batch(lease.values_max);
            if fitting != batch {
                batch = fitting;
                input = prepare(batch)?;
            }
            match run(position, &input) {
                Ok(output) => {
                    if batch.computed < request.first_batch(usize::MAX).computed {
                        self.note_halved(position, batch.computed);
                    }
                    return Ok(Some((output, batch)));
                }
                Err(why) if request.can_shrink() && batch.computed > 1 && is_shortage(&why) => {
                    if let Some(memory) = self.state().usable.get_mut(&position) {
                        memory.values_max = memory.values_max.min(batch.computed / 2 * request.values);
                    }
                }
                Err(why) => failures.push(Failure {
                    position,
                    images: batch.taken,
                    why,
                }),
            }
        }
        Ok(None)
    }

    /// Waits for a device that suits; `None` if there is none.
    fn lease(&self, suits: impl Fn(usize, &Memory) -> bool) -> Option<Lease<'_>> {
        let mut state = self.state();
        loop {
            let is_wanted = |position: &usize| {
                let memory = state.usable.get(position);
                memory.is_some_and(|memory| suits(*position, memory))
            };
            if let Some(place) = state.idle.iter().position(is_wanted) {
                let position = state.idle[place];
                if self.devices[position] != Device::Cpu {
                    state.idle.remove(place);
                }
                return Some(Lease {
                    devices: self,
                    position,
                    values_max: state.usable[&position].values_max,
                });
            }
            state.usable.keys().copied().find(is_wanted)?;
            state = self.freed.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn note_halved(&self, position: usize, images: usize) {
        let mut state = self.state();
        let is_news = state.halved_batch().is_none_or(|known| images < known);
        if let Some(memory) = state.usable.get_mut(&position) {
            memory.halved_batch = Some(memory.halved_batch.map_or(images, |known| known.min(images)));
            if is_news {
                let device = self.devices[position];
                tracing::warn!("{device} is short of memory, so its batches are halved to {images}");
            }
        }
    }

    /// The last device stays, so that its errors reach the caller.
    fn leave_out(&self, position: usize, why: String) {
        let mut state = self.state();
        if state.usable.len() > 1 && state.usable.remove(&position).is_some() {
            tracing::warn!("{} is left out: {why}", self.devices[position]);
            state.left_out.insert(position, why);
            self.freed.notify_all();
        }
    }

    fn values_max(&self) -> usize {
        let state = self.state();
        let limits = state.usable.values().map(|memory| memory.values_max);
        limits.max().unwrap_or(usize::MAX)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn halved_batch(&self) -> Option<usize> {
        self.usable
            .values()
            .filter_map(|memory| memory.halved_batch)
            .min()
    }
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        if self.devices.devices[self.position] != Device::Cpu {
            self.devices.state().idle.push_back(self.position);
            self.devices.freed.notify_all();
        }
    }
}

fn is_shortage(message: &str) -> bool {
    SHORTAGES.iter().any(|words| message.contains(words))
}

/// Works on each item in a thread of its own. That is for waiting on GPUs, which may outnumber the threads of a pool.
pub(crate) fn side_by_side<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    if let [only] = items {
        return vec![work(only)];
    }
    std::thread::scope(|scope| {
        let threads = Vec::from_iter(items.iter().map(|item| scope.spawn(|| work(item))));
        let joined = threads.into_iter().map(|thread| thread.join());
        joined
            .map(|result| result.unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}

#[cfg(test)]
mod tests;
