//! Column objects: parsing their footers and decoding a byte range to planes.

use crate::data_error;
use crate::format::PyFormat;
use crate::manifest::PyManifest;
use imgcalc_codec::column::{Footer, Header};
use numpy::{PyArray1, PyArray4, PyArrayMethods, PyReadonlyArray1};
use pyo3::prelude::*;

/// Describes what a column object contains, and where.
#[pyclass(frozen, name = "Footer", module = "imgcalc._imgcalc")]
#[derive(Debug)]
pub struct PyFooter(Footer);

#[pymethods]
impl PyFooter {
    /// Number of bytes at the end of an object that `read` needs.
    #[staticmethod]
    fn tail_bytes(manifest: &PyManifest, stored: &PyFormat) -> u64 {
        Header::of(&manifest.0, stored.0, &(0..0)).tail_bytes()
    }

    /// Parses the footer of an object of this length from its last `tail_bytes` bytes.
    #[staticmethod]
    fn read(object_length: u64, tail: PyReadonlyArray1<'_, u8>) -> PyResult<PyFooter> {
        let footer = Footer::read(object_length, tail.as_slice()?);
        Ok(PyFooter(footer.map_err(data_error)?))
    }

    /// Raises an error unless these are the columns of these images of the dataset.
    fn check(&self, manifest: &PyManifest, stored: &PyFormat, start: u32, end: u32) -> PyResult<()> {
        if *self.0.header() != Header::of(&manifest.0, stored.0, &(start..end)) {
            return Err(data_error(
                "they are not those of this dataset, format and row group",
            ));
        }
        Ok(())
    }

    /// Number of bytes from the start of the object that contain everything up to this keep.
    fn prefix(&self, keep: u16) -> PyResult<u64> {
        Ok(self.0.prefix(keep).map_err(data_error)?.end)
    }

    /// Decodes all images to planes (images × channels × rows × columns) from the first bytes of the object.
    fn planes<'py>(
        &self,
        py: Python<'py>,
        prefix: PyReadonlyArray1<'_, u8>,
        format: &PyFormat,
    ) -> PyResult<Bound<'py, PyArray4<i16>>> {
        let (bytes, keep) = (prefix.as_slice()?, format.0.keep());
        let planes = py
            .detach(|| self.0.planes(bytes, keep, format.0.quant()))
            .map_err(data_error)?;
        let (images, plane) = (self.0.header().images as usize, self.0.layout().plane(keep));
        let channels = usize::from(self.0.header().channels);
        let shape = [images, channels, plane.height as usize, plane.width as usize];
        // The array takes over the memory.
        PyArray1::from_vec(py, planes).reshape(shape)
    }
}
