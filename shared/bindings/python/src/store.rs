//! Reads from an object store with the programs' own client. Nothing here holds the interpreter's lock while it waits.

use crate::data_error;
use imgcalc_data::Base;
use imgcalc_shared::task::{Failure, FailureClass};
use numpy::PyArray1;
use pyo3::prelude::*;
use std::collections::BTreeMap;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

pyo3::import_exception!(imgcalc.base, StorageError);

/// How soon Ctrl-C is noticed while a request is being retried.
const SIGNAL_POLL: Duration = Duration::from_millis(100);

/// A connection to an object store. Its threads do not survive a fork, so only the process that opened it may use it.
#[pyclass(frozen, name = "Store", module = "imgcalc._imgcalc")]
pub struct PyStore {
    base: Base,
    process: u32,
}

#[pymethods]
impl PyStore {
    /// `exporter` is described in `Base::open_with_exporter`.
    #[new]
    fn new(py: Python<'_>, url: &str, exporter: Option<&str>) -> PyResult<PyStore> {
        let base = py.detach(|| match exporter {
            Some(command) => Base::open_with_exporter(url, command),
            None => Base::open(url),
        });
        Ok(PyStore {
            base: base.map_err(raised)?,
            process: std::process::id(),
        })
    }

    fn get<'py>(&self, py: Python<'py>, key: String) -> PyResult<Bound<'py, PyArray1<u8>>> {
        let bytes = self.wait(py, move |base| base.get(&key))?;
        Ok(PyArray1::from_vec(py, bytes.into()))
    }

    fn get_range<'py>(
        &self,
        py: Python<'py>,
        key: String,
        start: u64,
        end: u64,
    ) -> PyResult<Bound<'py, PyArray1<u8>>> {
        let bytes = self.wait(py, move |base| base.get_range(&key, start..end))?;
        Ok(PyArray1::from_vec(py, bytes.into()))
    }

    /// The digest of the images that have this name.
    fn digest_of(&self, py: Python<'_>, name: String) -> PyResult<String> {
        self.wait(py, move |base| {
            Ok(imgcalc_data::dataset::load_by_name(base, &name)?
                .digest
                .to_string())
        })
    }

    fn list(&self, py: Python<'_>, folder: String) -> PyResult<BTreeMap<String, u64>> {
        Ok(self
            .wait(py, move |base| base.list(&folder))?
            .into_iter()
            .collect())
    }
}

impl PyStore {
    /// Runs an operation on a thread of its own, because its retries may take minutes and cannot be interrupted.
    fn wait<T: Send + 'static>(
        &self,
        py: Python<'_>,
        operation: impl FnOnce(&Base) -> Result<T, Failure> + Send + 'static,
    ) -> PyResult<T> {
        let (base, (sender, mut receiver)) = (self.base.clone(), mpsc::channel());
        std::thread::Builder::new().spawn(move || {
            // After an interruption, nobody is waiting.
            let _ = sender.send(operation(&base));
        })?;
        loop {
            // A shared reference to a receiver cannot be sent.
            let receiver = &mut receiver;
            match py.detach(move || receiver.recv_timeout(SIGNAL_POLL)) {
                Ok(result) => return result.map_err(raised),
                Err(RecvTimeoutError::Timeout) => py.check_signals()?,
                Err(RecvTimeoutError::Disconnected) => {
                    return Err(StorageError::new_err(format!(
                        "the client for {} panicked",
                        self.base.url()
                    )));
                }
            }
        }
    }
}

impl Drop for PyStore {
    fn drop(&mut self) {
        // In a forked process, closing the connection would disturb the parent, which shares its sockets.
        if self.process != std::process::id() {
            std::mem::forget(self.base.clone());
        }
    }
}

fn raised(failure: Failure) -> PyErr {
    match failure.class {
        FailureClass::Storage => StorageError::new_err(failure.message),
        _ => data_error(failure.message),
    }
}
