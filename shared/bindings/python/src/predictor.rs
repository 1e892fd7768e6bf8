//! A package inside this process. `predictor.py` checks the arguments, and opens it again in each new process.

use std::ffi::CString;
use std::io;
use std::num::NonZeroU16;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use imgcalc_infer::steps::{self, Steps};
use imgcalc_infer::{Error, Input, Predictor, Runtime};
use imgcalc_shared::format::{Format, Sampling};
use imgcalc_shared::model::{ModelFacts, model_key, model_name_key};
use imgcalc_shared::package::{InputType, Package};
use imgcalc_shared::task::TaskId;
use pyo3::exceptions::{PyException, PyImportError, PyRuntimeError, PyRuntimeWarning};
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;
use pyo3::types::{PyBytes, PyDict, PyIterator};
use serde_json::json;

use crate::image::input;
use crate::{answer, data_error};

/// No further images are copied at once if so many bytes have been.
const BATCH_BYTES: usize = 256 << 20;

#[pyclass(name = "Predictor", module = "imgcalc._imgcalc", frozen)]
pub struct PyPredictor {
    predictor: Arc<Predictor>,
    /// The process that has its threads.
    process: u32,
    /// The smallest halved batch that a warning has named.
    reported_batch: AtomicUsize,
}

/// The file of a package, and those of any early nets beside it.
#[pyfunction]
pub fn read_package(
    py: Python<'_>,
    path: PathBuf,
) -> PyResult<(Bound<'_, PyBytes>, Vec<Bound<'_, PyBytes>>)> {
    let (last, early) = py.detach(|| steps::read(&path)).map_err(exception)?;
    Ok((
        PyBytes::new(py, &last),
        early.iter().map(|file| PyBytes::new(py, file)).collect(),
    ))
}

/// Whether a file claims to be a package.
#[pyfunction]
pub fn is_package(py: Python<'_>, file: PyBackedBytes) -> bool {
    py.detach(|| Package::is_one(&file))
}

/// The package of a model that `imgcalc nets add` has put into a base in this folder, under this name.
#[pyfunction]
pub fn package_of_model<'py>(
    py: Python<'py>,
    base: PathBuf,
    name: &str,
    white: u16,
    scaled_jpeg: bool,
) -> PyResult<Bound<'py, PyBytes>> {
    let facts =
        ModelFacts::from_bytes(&std::fs::read(base.join(model_name_key(name)))?).map_err(data_error)?;
    facts.check_normalisation().map_err(data_error)?;
    let mut model = facts.model.clone();
    model.white = NonZeroU16::new(white);
    model.rules.scaled_jpeg = scaled_jpeg;
    // It gets whole images, and not its own input.
    model.whole_files = true;
    // The format of a net on pixels means nothing.
    let format = Format::new(Sampling::Full, 8, 1, 1).map_err(data_error)?;
    let package = Package {
        classes: facts.classes(),
        ..Package::of_model(
            &model,
            format,
            InputType::Pixels,
            model.digest,
            TaskId(model.digest),
        )
    };
    Ok(PyBytes::new(
        py,
        &package.around(&std::fs::read(base.join(model_key(&model.digest)))?),
    ))
}

#[pymethods]
impl PyPredictor {
    #[new]
    fn new(
        py: Python<'_>,
        files: (PyBackedBytes, Vec<PyBackedBytes>),
        library: Option<PathBuf>,
        device: &str,
        threads: usize,
        audit: f64,
    ) -> PyResult<Self> {
        let (last, early) = &files;
        let opened = py.detach(|| {
            let runtime = Runtime::load(library.as_deref(), device.parse()?, threads)?;
            // Otherwise, a broken GPU would look like many bad images.
            runtime.check()?;
            Predictor::new(
                Steps::open(&runtime, last, audit)?.after(&runtime, early)?,
                threads,
            )
        });
        Ok(PyPredictor {
            predictor: Arc::new(opened.map_err(exception)?),
            process: std::process::id(),
            reported_batch: usize::MAX.into(),
        })
    }

    /// Answers an iterator's paths, files or pixels. An exception among them becomes that image's error.
    fn predict<'py>(
        &self,
        py: Python<'py>,
        images: Bound<'py, PyIterator>,
    ) -> PyResult<Vec<Bound<'py, PyDict>>> {
        let mut job = self.predictor.job();
        let mut answers = Vec::new();
        let mut inputs = Vec::new();
        for given in images {
            let given = given?;
            let fields = PyDict::new(py);
            if given.is_instance_of::<PyException>() {
                fields.set_item("error", given.str()?)?;
            } else {
                inputs.push(input(&given)?);
            }
            answers.push(fields);
            if inputs.len() == Predictor::AT_ONCE || inputs.iter().map(bytes).sum::<usize>() >= BATCH_BYTES {
                py.detach(|| job.add(inputs.drain(..)));
                py.check_signals()?;
            }
        }
        let results = py.detach(|| {
            job.add(inputs);
            job.finish()
        });
        if let Some(images) = py.detach(|| self.predictor.last_net().devices().halved_batch)
            && images < self.reported_batch.fetch_min(images, Relaxed)
        {
            let message = CString::new(format!(
                "the device is short of memory, so batches are halved to {images}"
            ))?;
            PyErr::warn(py, &py.get_type::<PyRuntimeWarning>(), &message, 2)?;
        }
        for (fields, result) in answers.iter().filter(|fields| fields.is_empty()).zip(results) {
            match result {
                Ok(answered) => answer::fill(fields, &answered, self.predictor.package())?,
                Err(why) => fields.set_item("error", why.to_string())?,
            }
        }
        Ok(answers)
    }

    /// As JSON.
    fn package(&self) -> PyResult<String> {
        serde_json::to_string(&self.predictor.package().shown()).map_err(data_error)
    }

    /// As JSON; `None` without students.
    fn audit(&self) -> Option<String> {
        let audit = self.predictor.audit()?;
        let evidence = audit.tally().evidence;
        let classes = audit.classes().into_iter().map(|class| {
            (
                class.name,
                json!({ "images": class.images, "changes": class.changes }),
            )
        });
        let fields = json!({
            "images": evidence.images,
            "changes": evidence.changes,
            "limit": evidence.limit,
            "alarm": audit.alarm().is_some(),
            "classes": classes.collect::<serde_json::Map<_, _>>(),
        });
        Some(fields.to_string())
    }

    fn alarm(&self) -> Option<&str> {
        self.predictor.audit()?.alarm()
    }

    fn adopt_alarm(&self, message: String) {
        if let Some(audit) = self.predictor.audit() {
            audit.adopt_alarm(message);
        }
    }

    fn is_inherited(&self) -> bool {
        self.process != std::process::id()
    }
}

impl Drop for PyPredictor {
    fn drop(&mut self) {
        // Closing it after a fork would wait for threads that this process does not have.
        if self.is_inherited() {
            std::mem::forget(Arc::clone(&self.predictor));
        }
    }
}

/// What was copied for it.
fn bytes(input: &Input) -> usize {
    match input {
        Input::File(file) => file.len(),
        Input::Pixels(picture) => picture.samples.len(),
        Input::Path(_) | Input::Values(_) | Input::Prefix(..) | Input::Column(_) => 0,
    }
}

fn exception(error: Error) -> PyErr {
    match &error {
        Error::Read { cause, .. } => io::Error::new(cause.kind(), error.to_string()).into(),
        Error::Library { cause, .. } => PyImportError::new_err(format!(
            "imgcalc.Predictor needs ONNX Runtime; install imgcalc with the extra `onnx`, or run `pip install 'onnxruntime>=1.19.2'` ({cause})"
        )),
        Error::Gpu { .. } | Error::Trial { .. } | Error::Threads(_) => {
            PyRuntimeError::new_err(error.to_string())
        }
        _ => data_error(error),
    }
}
