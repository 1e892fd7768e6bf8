//! The native part of `imgcalc.Loader`. Nothing here holds the interpreter's lock while it reads, decodes or waits.

use crate::data_error;
use crate::format::PyFormat;
use imgcalc_data::dataset::NamedFormat;
use imgcalc_data::loader::{Batch, Epoch, Loader, Objects, Pin, Settings, Share};
use imgcalc_data::{Base, Cache, dataset};
use imgcalc_shared::task::{Failure, FailureClass};
use numpy::{PyArray1, PyReadonlyArray1, PyReadwriteArray1};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

pyo3::import_exception!(imgcalc.base, StorageError);

/// Boxes, labels, crowd flags and masks of one picture, each flat.
type Targets<'py> = (
    Bound<'py, PyArray1<f32>>,
    Bound<'py, PyArray1<i64>>,
    Vec<bool>,
    Option<Bound<'py, PyArray1<u8>>>,
);

/// One split of a dataset in one format.
#[pyclass(frozen, name = "Source", module = "imgcalc._imgcalc")]
pub struct PySource(Arc<Loader>);

/// The batches of one process in one epoch.
#[pyclass(name = "Epoch", module = "imgcalc._imgcalc")]
pub struct PyEpoch(Epoch);

/// A batch whose images may still be on their way.
#[pyclass(frozen, name = "Batch", module = "imgcalc._imgcalc")]
pub struct PyBatch(Batch);

fn raised(failure: Failure) -> PyErr {
    let is_newer = failure.message.contains(imgcalc_shared::envelope::NEWER);
    if failure.class == FailureClass::Storage && !is_newer {
        StorageError::new_err(failure.message)
    } else {
        data_error(failure.message)
    }
}

fn parsed<T: serde::de::DeserializeOwned>(json: &str) -> PyResult<T> {
    let value: serde_json::Value = serde_json::from_str(json).map_err(data_error)?;
    serde_json::from_value(value).map_err(|error| PyValueError::new_err(error.to_string()))
}

/// Number of steps that each process takes for a share, given as JSON.
#[pyfunction]
pub fn steps(share: &str) -> PyResult<u64> {
    Ok(parsed::<Share>(share)?.steps())
}

/// A format by its name, or by that of the build for which the dataset was stored in it.
#[pyfunction]
pub fn named_format(py: Python<'_>, base: &str, name: Option<&str>, text: &str) -> PyResult<PyFormat> {
    let stored_for = |build: &str| {
        let base = Base::open_existing(base)?;
        dataset::format_for(&base, &dataset::find(&base, name)?, build)
    };
    match text.parse().map_err(data_error)? {
        NamedFormat::Format(format) => Ok(PyFormat(format)),
        NamedFormat::Build(build) => py.detach(|| stored_for(&build)).map(PyFormat).map_err(raised),
    }
}

#[pymethods]
impl PySource {
    #[new]
    #[pyo3(signature = (base, name, settings, cache, version=None))]
    fn new(
        py: Python<'_>,
        base: &str,
        name: Option<&str>,
        settings: &str,
        cache: Option<(PathBuf, u64)>,
        version: Option<u32>,
    ) -> PyResult<PySource> {
        let settings: Settings = parsed(settings)?;
        let cache = cache
            .map(|(folder, bytes)| Cache::open(&folder, bytes))
            .transpose();
        let cache = cache.map_err(|error| StorageError::new_err(error.to_string()))?;
        let open = || {
            let base = cache.into_iter().fold(Base::open_existing(base)?, |base, cache| {
                base.with_cache(cache.into())
            });
            let dataset = dataset::find(&base, name)?;
            Loader::open_pinned(
                base,
                dataset,
                &settings,
                &Pin {
                    version,
                    ..Pin::default()
                },
            )
        };
        Ok(PySource(py.detach(open).map_err(raised)?.into()))
    }

    /// The same split of another version of the dataset. Both arguments are JSON.
    fn pinned(&self, py: Python<'_>, settings: &str, pin: &str) -> PyResult<PySource> {
        let settings: Settings = parsed(settings)?;
        let pin: Pin = parsed(pin)?;
        let open = || Loader::open_pinned(self.0.base().clone(), self.0.manifest().clone(), &settings, &pin);
        Ok(PySource(py.detach(open).map_err(raised)?.into()))
    }

    /// The version of the dataset, the digests of its appended parts, and whether these are mixed in lanes.
    fn version(&self) -> (u32, Vec<String>, bool) {
        (
            self.0.version(),
            self.0.appended().iter().map(ToString::to_string).collect(),
            self.0.has_lanes(),
        )
    }

    /// The dataset, without what was appended to it.
    fn manifest(&self) -> crate::manifest::PyManifest {
        crate::manifest::PyManifest(self.0.manifest().clone())
    }

    /// The number of images in the split, and a digest of which ones they are.
    fn images(&self) -> (u64, String) {
        (self.0.images(), self.0.identity().to_string())
    }

    /// For each position that an entry can have, its place in the planes.
    fn places(&self) -> Vec<u32> {
        self.0.packing().places()
    }

    /// Bytes read from the base so far, without those that the cache served.
    fn bytes_read(&self) -> u64 {
        self.0.base().bytes_read()
    }

    /// The names of all images, by id.
    fn names(&self, py: Python<'_>) -> PyResult<Vec<String>> {
        py.detach(|| self.0.names()).map_err(raised)
    }

    /// The rows and columns of a picture.
    fn size(&self) -> (u32, u32) {
        (self.0.size().height, self.0.size().width)
    }

    /// Those of the split's images, in stored order.
    fn ids<'py>(&self, py: Python<'py>) -> Bound<'py, PyArray1<i64>> {
        PyArray1::from_iter(py, self.0.ids_and_labels().map(|(id, _)| id.cast_signed()))
    }

    fn labels<'py>(&self, py: Python<'py>) -> Bound<'py, PyArray1<i64>> {
        PyArray1::from_iter(py, self.0.ids_and_labels().map(|(_, label)| label.into()))
    }

    /// Starts to read an epoch. The first two arguments are JSON.
    fn epoch(
        &self,
        shuffle: &str,
        share: &str,
        chosen: Option<PyReadonlyArray1<'_, u64>>,
    ) -> PyResult<PyEpoch> {
        let chosen = chosen.as_ref().map(|chosen| chosen.as_slice()).transpose()?;
        Epoch::of_chosen(self.0.clone(), parsed(shuffle)?, parsed(share)?, chosen)
            .map(PyEpoch)
            .map_err(raised)
    }
}

#[pymethods]
impl PyEpoch {
    /// The next batch, or `None` at the end.
    fn next(&mut self, py: Python<'_>) -> Option<PyBatch> {
        py.detach(|| self.0.next()).map(PyBatch)
    }

    /// The images at these positions of the epoch.
    fn at(&mut self, py: Python<'_>, positions: Vec<u64>) -> PyResult<PyBatch> {
        py.detach(|| self.0.batch_at(positions))
            .map(PyBatch)
            .ok_or_else(|| PyValueError::new_err("the epoch is not that long"))
    }

    /// The ranges of the epoch that all processes have left after this many steps.
    fn left_after(&self, steps: u64) -> Vec<(u64, u64)> {
        self.0.share().left_after(steps)
    }
}

#[pymethods]
impl PyBatch {
    /// Returns whether all images have been read, or else waits about this long.
    fn wait(&self, py: Python<'_>, seconds: f64) -> PyResult<bool> {
        py.detach(|| {
            self.0
                .wait(Duration::try_from_secs_f64(seconds).unwrap_or_default())
        })
        .map_err(raised)
    }

    fn ids<'py>(&self, py: Python<'py>) -> Bound<'py, PyArray1<i64>> {
        PyArray1::from_iter(py, self.0.ids().map(u64::cast_signed))
    }

    fn labels<'py>(&self, py: Python<'py>) -> Bound<'py, PyArray1<i64>> {
        PyArray1::from_iter(py, self.0.labels().map(i64::from))
    }

    /// The objects in each picture, if the dataset is for detection.
    fn objects<'py>(&self, py: Python<'py>) -> Option<Vec<Targets<'py>>> {
        let targets = |Objects {
                           boxes,
                           labels,
                           crowds,
                           masks,
                       }| {
            let labels = PyArray1::from_iter(py, labels.into_iter().map(i64::from));
            (
                PyArray1::from_vec(py, boxes.into_flattened()),
                labels,
                crowds,
                masks.map(|masks| PyArray1::from_vec(py, masks)),
            )
        };
        Some(py.detach(|| self.0.objects())?.into_iter().map(targets).collect())
    }

    /// Writes the pictures.
    fn render(&self, py: Python<'_>, mut out: PyReadwriteArray1<'_, f32>) -> PyResult<()> {
        let out = out.as_slice_mut()?;
        py.detach(|| self.0.render(out)).map_err(raised)
    }

    /// Writes the pictures as 8-bit pixels.
    fn render_bytes(&self, py: Python<'_>, mut out: PyReadwriteArray1<'_, u8>) -> PyResult<()> {
        let out = out.as_slice_mut()?;
        py.detach(|| self.0.render_bytes(out)).map_err(raised)
    }

    /// Length of what `pack` writes.
    fn packed_length(&self, py: Python<'_>) -> PyResult<usize> {
        py.detach(|| self.0.packed_length()).map_err(raised)
    }

    /// Writes the counts, the views and the entries of the images.
    fn pack(&self, py: Python<'_>, mut out: PyReadwriteArray1<'_, u32>) -> PyResult<()> {
        let out = out.as_slice_mut()?;
        py.detach(|| self.0.pack(out)).map_err(raised)
    }
}
