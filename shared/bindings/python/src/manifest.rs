//! The manifest of a dataset, and the keys of its parts.

use crate::data_error;
use crate::format::PyFormat;
use imgcalc_codec::column::{self, Choice};
use imgcalc_shared::dataset::{self, Manifest};
use imgcalc_shared::digest::Digest;
use numpy::{PyArray1, PyReadonlyArray1};
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use std::ops::Range;

/// Description of a dataset: images of one size with labels and splits, identified by one content digest.
#[pyclass(frozen, name = "Manifest", module = "imgcalc._imgcalc")]
#[derive(Debug)]
pub struct PyManifest(pub Manifest);

/// Stored format, number of images, and the key and images (from, to) of each object.
type Chosen = (PyFormat, u64, Vec<(String, u32, u32)>);

/// Key of the manifest of a dataset.
#[pyfunction]
pub fn manifest_key(digest: &str) -> PyResult<String> {
    let digest: Digest = digest.parse().map_err(data_error)?;
    Ok(dataset::manifest_key(&digest))
}

/// Key of the object that maps a name to a dataset. For an empty name, the folder that holds all such objects.
#[pyfunction]
pub fn name_key(name: &str) -> PyResult<String> {
    if !name.is_empty() && !dataset::is_name(name) {
        return Err(data_error(format!(
            "{name:?} cannot name a dataset: {}",
            dataset::NAME_RULE
        )));
    }
    Ok(dataset::name_key(name))
}

/// Reads the digest of a dataset from the object that maps its name to it.
#[pyfunction]
pub fn named_digest(bytes: PyReadonlyArray1<'_, u8>) -> PyResult<String> {
    let digest = dataset::open_name(bytes.as_slice()?).map_err(data_error)?;
    Ok(digest.to_string())
}

#[pymethods]
impl PyManifest {
    #[new]
    fn new(bytes: &[u8]) -> PyResult<PyManifest> {
        Manifest::from_bytes(bytes).map(PyManifest).map_err(data_error)
    }

    /// The name chosen by the user.
    #[getter]
    fn name(&self) -> &str {
        &self.0.name
    }

    /// Digest of everything that affects a training.
    #[getter]
    fn digest(&self) -> String {
        self.0.digest.to_string()
    }

    /// Class names. A label is an index into this list.
    #[getter]
    fn classes(&self) -> Vec<String> {
        self.0.classes.clone()
    }

    /// Number of rows and columns of every image.
    #[getter]
    fn size(&self) -> (u32, u32) {
        (self.0.size.height, self.0.size.width)
    }

    /// How the images were brought to that size.
    #[getter]
    fn fit(&self) -> String {
        self.0.fit.to_string()
    }

    /// 1 (grey) or 3 (colour).
    #[getter]
    fn channels(&self) -> u16 {
        self.0.channels
    }

    /// Number of images for training, validation and testing. The splits follow each other in this order.
    #[getter]
    fn splits(&self) -> (u32, u32, u32) {
        let splits = self.0.splits;
        (splits.train, splits.validation, splits.test)
    }

    /// Number of images per row group.
    #[getter]
    fn row_group(&self) -> u32 {
        self.0.row_group
    }

    /// Key of the object that holds the labels.
    #[getter]
    fn labels_key(&self) -> &str {
        &self.0.labels.key
    }

    /// Length of that object in bytes.
    #[getter]
    fn labels_bytes(&self) -> u64 {
        self.0.labels.bytes
    }

    /// Reads the labels of all images from the bytes of their object.
    fn labels<'py>(
        &self,
        py: Python<'py>,
        bytes: PyReadonlyArray1<'_, u8>,
    ) -> PyResult<Bound<'py, PyArray1<i64>>> {
        let bytes = bytes.as_slice()?;
        if bytes.len() as u64 != self.0.labels.bytes || Digest::of(bytes) != self.0.labels.digest {
            return Err(data_error("their content does not match the recorded digest"));
        }
        let labels = self.0.parse_labels(bytes).map_err(data_error)?;
        Ok(PyArray1::from_iter(py, labels.into_iter().map(i64::from)))
    }

    /// Where a representative run of `count` images starts among images with these labels.
    #[staticmethod]
    fn sample_start(labels: Vec<u16>, count: u32) -> u32 {
        imgcalc_shared::dataset::sample_start(&labels, count)
    }

    /// The first image from `start` up to `end` that has columns for `format` among those with these keys.
    fn first_stored(&self, keys: Vec<String>, format: &PyFormat, start: u32, end: u32) -> Option<u32> {
        let objects = keys.iter().filter_map(|key| column::parse_key(&self.0, key));
        let inside = objects
            .filter(|(stored, images)| stored.serves(format.0) && images.start < end && start < images.end);
        inside.map(|(_, images)| images.start.max(start)).min()
    }

    /// Common prefix of the keys of all columns.
    #[getter]
    fn columns_folder(&self) -> String {
        column::folder(&self.0.digest)
    }

    /// Key of the columns of one row group that are stored in this format.
    fn columns_key(&self, stored: &PyFormat, group: u32) -> String {
        column::key(&self.0.digest, stored.0, group)
    }

    /// The stored format of the columns with this key. `None` if it is not the key of a column of this dataset.
    fn stored_format(&self, key: &str) -> Option<PyFormat> {
        let (stored, _) = column::parse_key(&self.0, key)?;
        Some(PyFormat(stored))
    }

    /// Of the columns with these keys, chooses those that serve `format` for the most images from `start` up to
    /// `end`. Returns their stored format, how many of the images they hold, and for each row group the key of the object
    /// and its images (from, to). `None` if no columns serve the format.
    fn choose_columns(&self, keys: Vec<String>, format: &PyFormat, start: u32, end: u32) -> Option<Chosen> {
        let keys = keys.iter().map(String::as_str);
        let choice = Choice::new(&self.0, keys, format.0, std::slice::from_ref(&(start..end)))?;
        let object = |images: &Range<u32>| {
            let key = column::key_of(&self.0, choice.stored, images);
            (key, images.start, images.end)
        };
        let objects = choice.objects.values().flatten().map(object).collect();
        Some((PyFormat(choice.stored), choice.images, objects))
    }

    // For pickle.
    fn __getnewargs__<'py>(&self, py: Python<'py>) -> (Bound<'py, PyBytes>,) {
        (PyBytes::new(py, &self.0.to_bytes()),)
    }
}
