//! One net in ONNX Runtime, with one copy of its weights on each device. Any number of threads may share it.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ffi::CString;
use std::ptr::{self, NonNull};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

use imgcalc_shared::digest::Digest;
use ort::AsPointer;
use ort::memory::Allocator;
use ort::value::DynValue;

use crate::batches::Batches;
use crate::devices::{Batch, DeviceReport, Devices, Request, side_by_side};
use crate::staging::Pinned;
use crate::{Device, Error};

/// The inputs or the outputs of a run, with their names.
pub(crate) type Values = Vec<(String, DynValue)>;

/// What a net gets in one run.
pub(crate) enum Inputs {
    /// In main memory.
    Plain(Values),
    /// The planes of one of our own nets, for a session that [stages](Session::staging_gpu) them.
    Pinned(Pinned),
}

impl From<Values> for Inputs {
    fn from(values: Values) -> Inputs {
        Inputs::Plain(values)
    }
}

thread_local! {
    static NET_TIME: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

#[derive(Debug)]
pub(crate) struct Session {
    /// For each device; `None` if the net could not be opened there.
    opened: Vec<Option<ort::session::Session>>,
    devices: Devices,
    /// For each device, held during a run on a GPU. Empty unless its inputs are staged.
    running: Vec<Mutex<()>>,
    pub(crate) has_gpu_batches: bool,
}

/// The sessions that are in use, by a digest of their files and settings.
#[derive(Debug, Default)]
pub(crate) struct OpenSessions(Mutex<BTreeMap<Digest, Weak<Session>>>);

/// The elapsed time in which this thread has run nets or waited for their devices, since its last call.
pub fn take_net_time() -> Duration {
    NET_TIME.take()
}

/// Counts all of this work for [`take_net_time`].
pub fn as_net_time<T>(work: impl FnOnce() -> T) -> T {
    let before = NET_TIME.get();
    let start = Instant::now();
    let result = work();
    NET_TIME.set(before + start.elapsed());
    result
}

impl Session {
    /// Opens a net on all devices at once. It fails only if none can be used.
    pub(crate) fn open(
        devices: &[Device],
        has_gpu_batches: bool,
        open: impl Fn(Device) -> Result<ort::session::Session, Error> + Sync,
    ) -> Result<Session, Error> {
        let mut results = side_by_side(devices, |device| open(*device));
        if results.iter().all(Result::is_err) {
            results.swap_remove(0)?;
        }
        let reasons = results
            .iter()
            .map(|result| result.as_ref().err().map(Error::cause));
        Ok(Session {
            devices: Devices::new(devices.iter().copied().zip(reasons).collect()),
            opened: results.into_iter().map(Result::ok).collect(),
            running: Vec::new(),
            has_gpu_batches,
        })
    }

    /// The same session for inputs that are uploaded beforehand, if it is on GPUs.
    pub(crate) fn staged(self) -> Session {
        if self.devices.device(0) == Device::Cpu {
            return self;
        }
        Session {
            running: self.opened.iter().map(|_| Mutex::new(())).collect(),
            devices: self.devices.with_second_turn(),
            ..self
        }
    }

    /// A GPU through which pinned memory can be had; `None` unless its inputs are staged.
    pub(crate) fn staging_gpu(&self) -> Option<u8> {
        if self.running.is_empty() {
            return None;
        }
        match self.devices().used.first()? {
            Device::Cuda(number) => Some(*number),
            Device::Cpu => None,
        }
    }

    /// For facts about the file.
    pub(crate) fn any(&self) -> &ort::session::Session {
        let mut opened = self.opened.iter().flatten();
        opened.next().expect("a device has opened it")
    }

    pub(crate) fn devices(&self) -> DeviceReport {
        self.devices.report()
    }

    /// See [`Devices::fitting`].
    pub(crate) fn fitting(&self, batches: Batches, values: usize) -> Batches {
        self.devices.fitting(batches, values)
    }

    /// The outputs for the first images of a request.
    pub(crate) fn run<I: Into<Inputs>>(
        &self,
        request: Request,
        inputs: impl Fn(Batch) -> Result<I, Error>,
    ) -> Result<(Values, Batch), Error> {
        let run = |position: usize, inputs: &Inputs| self.run_on(position, inputs);
        // Making the inputs may decode them.
        let making = Cell::new(Duration::ZERO);
        let inputs = |batch: Batch| {
            let start = Instant::now();
            inputs(batch)
                .map(I::into)
                .inspect(|_| making.update(|time| time + start.elapsed()))
        };
        let result = as_net_time(|| self.devices.run(request, inputs, run));
        NET_TIME.set(NET_TIME.get().saturating_sub(making.get()));
        result
    }

    /// See [`Devices::warm_up`].
    pub(crate) fn warm_up<I: Into<Inputs>>(
        &self,
        request: Request,
        inputs: impl Fn(Batch) -> Result<I, Error> + Sync,
    ) -> bool {
        let run = |position: usize, inputs: &Inputs| self.run_on(position, inputs);
        as_net_time(|| {
            self.devices
                .warm_up(request, |batch| inputs(batch).map(I::into), run)
        })
    }

    fn run_on(&self, position: usize, inputs: &Inputs) -> Result<Values, String> {
        let session = self.opened[position].as_ref().ok_or("the net is not open")?;
        let alone = || {
            self.running
                .get(position)
                .map(|lock| lock.lock().unwrap_or_else(PoisonError::into_inner))
        };
        let outputs = match (inputs, self.devices.device(position)) {
            (Inputs::Plain(values), _) => {
                let _alone = alone();
                run(
                    session,
                    &Vec::from_iter(values.iter().map(|(name, value)| (name.as_str(), value.ptr()))),
                )
            }
            (Inputs::Pinned(planes), Device::Cuda(gpu)) => {
                let mut uploaded = planes.upload(gpu)?;
                let _alone = alone();
                uploaded
                    .tensor()
                    .and_then(|tensor| run(session, &[("planes", tensor.ptr())]))
            }
            (Inputs::Pinned(_), Device::Cpu) => return Err("the CPU takes no staged input".into()),
        };
        outputs.map_err(|why| why.to_string())
    }
}

impl OpenSessions {
    pub(crate) fn get_or_open(
        &self,
        key: Digest,
        open: impl FnOnce() -> Result<Session, Error>,
    ) -> Result<Arc<Session>, Error> {
        let mut sessions = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        sessions.retain(|_, session| session.strong_count() > 0);
        if let Some(session) = sessions.get(&key).and_then(Weak::upgrade) {
            return Ok(session);
        }
        let session = Arc::new(open()?);
        sessions.insert(key, Arc::downgrade(&session));
        Ok(session)
    }
}

/// Like ort's own `run`, which needs the session for itself, because concurrent runs have crashed on GPUs.
#[allow(unsafe_code)] // one call of ONNX Runtime's C API
fn run(session: &ort::session::Session, inputs: &[(&str, *const ort::sys::OrtValue)]) -> ort::Result<Values> {
    let names = Vec::from_iter(session.outputs().iter().map(|output| output.name()));
    let all_names = inputs.iter().map(|(name, _)| *name).chain(names.iter().copied());
    let texts: Vec<CString> = all_names.map(CString::new).collect::<Result<_, _>>()?;
    let pointers = Vec::from_iter(texts.iter().map(|text| text.as_ptr()));
    let (input_names, output_names) = pointers.split_at(inputs.len());
    let values = Vec::from_iter(inputs.iter().map(|(_, value)| *value));
    let mut outputs = vec![ptr::null_mut(); names.len()];
    // SAFETY: each list has the length that is passed, and outlives the call with its values. ONNX Runtime allows concurrent runs of a
    // session on the CPU, and a GPU gets one run at a time.
    unsafe {
        ort::Error::result_from_status((ort::api().Run)(
            session.ptr().cast_mut(),
            ptr::null(),
            input_names.as_ptr(),
            values.as_ptr(),
            values.len(),
            output_names.as_ptr(),
            outputs.len(),
            outputs.as_mut_ptr(),
        ))?;
    }
    let allocator = Allocator::default();
    // SAFETY: the caller of a run owns its outputs. They are in the CPU's memory, and each keeps the allocator that frees it.
    let owned = |output| unsafe { DynValue::from_ptr(output, Some(&allocator)) };
    let named = names.into_iter().zip(outputs);
    Ok(named
        .filter_map(|(name, output)| Some((name.to_string(), owned(NonNull::new(output)?))))
        .collect())
}
