//! The native part of `imgcalc.Codebook`.

use crate::data_error;
use crate::format::PyFormat;
use crate::image::{picture, pixels};
use imgcalc_codec::Layout;
use imgcalc_codec::codebook::Codebook;
use imgcalc_shared::format::Size;
use numpy::{PyArray3, PyReadonlyArray2, PyReadonlyArray3};
use pyo3::prelude::*;

/// What the writers and the readers of small files share.
#[pyclass(frozen, name = "Codebook", module = "imgcalc._imgcalc")]
pub struct PyCodebook(Codebook);

#[pymethods]
impl PyCodebook {
    #[new]
    fn new(data: &[u8]) -> PyResult<PyCodebook> {
        let refused = |error| data_error(format!("the codebook cannot be read: {error}"));
        Codebook::from_bytes(data).map(PyCodebook).map_err(refused)
    }

    /// The format, the rows and columns, and the channels of its images.
    fn images(&self) -> (PyFormat, (u32, u32), u16) {
        let (layout, Size { height, width }) = (self.0.layout(), self.0.layout().size());
        (PyFormat(self.0.format()), (height, width), layout.channels())
    }

    /// How images are brought to its size.
    #[getter]
    fn image_fit(&self) -> String {
        self.0.image_fit().to_string()
    }

    /// Encodes fitted pixels (rows × columns × channels) as a small file.
    fn encode(&self, py: Python<'_>, image: PyReadonlyArray3<'_, u8>) -> PyResult<Vec<u8>> {
        let picture = picture(&image)?;
        py.detach(|| self.0.encode_fitted(picture)).map_err(data_error)
    }

    /// The pixels in a small file.
    fn decode_image<'py>(&self, py: Python<'py>, file: &[u8]) -> PyResult<Bound<'py, PyArray3<u8>>> {
        pixels(py, py.detach(|| self.0.picture(file)).map_err(data_error)?)
    }

    /// The self-contained file with the same values.
    fn expand(&self, py: Python<'_>, file: &[u8]) -> PyResult<Vec<u8>> {
        py.detach(|| self.0.expand(file.to_vec())).map_err(data_error)
    }
}

/// The bytes of the codebook that suits images with these values (images × values).
#[pyfunction(signature = (values, format, size, channels, fit = "stretch"))]
pub fn fit_codebook(
    values: PyReadonlyArray2<'_, i16>,
    format: &PyFormat,
    size: (u32, u32),
    channels: u16,
    fit: &str,
) -> PyResult<Vec<u8>> {
    let (height, width) = size;
    let layout = Layout::new(format.0.family(), Size { height, width }, channels).map_err(data_error)?;
    let images = Vec::from_iter(values.as_array().rows().into_iter().map(|row| row.to_vec()));
    Ok(Codebook::fit(layout, format.0, &images)
        .map_err(data_error)?
        .with_image_fit(fit.parse().map_err(data_error)?)
        .to_bytes())
}
