//! `imgcalc.Format`.

use crate::data_error;
use imgcalc_codec::Layout;
use imgcalc_shared::format::{Format, Size};
use pyo3::prelude::*;

/// One storage format: sampling × block size × keep × quantisation factor, written `1x1-b32-k3-q50`.
#[pyclass(frozen, eq, hash, from_py_object, name = "Format", module = "imgcalc")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct PyFormat(pub Format);

#[pymethods]
impl PyFormat {
    #[new]
    fn new(text: &str) -> PyResult<PyFormat> {
        text.parse().map(PyFormat).map_err(data_error)
    }

    /// Which pixels are stored: `1x1`, `2x2-r`, `2x2-c` or `4x4`.
    #[getter]
    fn sampling(&self) -> String {
        self.0.sampling().to_string()
    }

    /// Side length B of a block in pixels.
    #[getter]
    fn block(&self) -> u16 {
        self.0.block()
    }

    /// Which coefficients of a block are kept first, such as `upper-left` or `square`.
    #[getter]
    fn block_shape(&self) -> String {
        self.0.shape().to_string()
    }

    /// Whether the planes hold high frequencies in place of low ones, so that they do not make a picture.
    #[getter]
    fn is_mirrored(&self) -> bool {
        self.0.shape().is_mirrored()
    }

    /// The keeps of Y, Cb and Cr.
    #[getter]
    fn keeps(&self) -> (u16, u16, u16) {
        self.0.keeps().into()
    }

    /// The factor of every coefficient in the square of a block: 3 × side × side. The values of planes already include those for positions.
    fn factors(&self) -> Vec<Vec<Vec<u16>>> {
        let (family, quant, side) = (self.0.family(), self.0.quant(), self.0.side());
        let row = |channel: usize, i: u16| -> Vec<u16> {
            (0..side)
                .map(|j| quant.step(family, channel, (i, j)).factor)
                .collect()
        };
        (0..3)
            .map(|channel| (0..side).map(|i| row(channel, i)).collect())
            .collect()
    }

    /// The format whose values are the first `keep` rings of this one's.
    fn prefix(&self, keep: u16) -> PyResult<PyFormat> {
        let refused = || data_error(format!("keep {keep} is not between 1 and that of {}", self.0));
        self.0.prefix(keep).map(PyFormat).ok_or_else(refused)
    }

    /// The largest keep of any channel. In a triangle, coefficient (i, j) of a block is kept if i + j < keep.
    #[getter]
    fn keep(&self) -> u16 {
        self.0.keep()
    }

    /// The factor by which the mean of a block of luma is divided; see `factors` for all others.
    #[getter]
    fn quant(&self) -> u16 {
        self.0.quant().factor()
    }

    /// Side length of the square that a block occupies in the planes: the smaller of keep and block.
    #[getter]
    fn side(&self) -> u16 {
        self.0.side()
    }

    /// Sampling, block size and shape. Formats with the same family and factor share their columns.
    #[getter]
    fn family(&self) -> String {
        self.0.family().to_string()
    }

    /// Whether columns stored in this format contain everything that `wanted` needs.
    fn serves(&self, wanted: &PyFormat) -> bool {
        self.0.serves(wanted.0)
    }

    /// Shape (channels, rows, columns) of the planes of an image of this size.
    #[pyo3(signature = (height, width, channels = 3))]
    fn shape(&self, height: u32, width: u32, channels: u16) -> PyResult<(usize, usize, usize)> {
        let layout = Layout::new(self.0.family(), Size { height, width }, channels).map_err(data_error)?;
        let plane = layout.plane(self.0.keep());
        Ok((channels.into(), plane.height as usize, plane.width as usize))
    }

    /// Number of values kept for an image of this size. All other values in its planes are zero.
    #[pyo3(signature = (height, width, channels = 3))]
    fn kept(&self, height: u32, width: u32, channels: u16) -> PyResult<usize> {
        let layout = Layout::new(self.0.family(), Size { height, width }, channels).map_err(data_error)?;
        Ok(layout.values(self.0.keep()))
    }

    fn __str__(&self) -> String {
        self.0.to_string()
    }

    fn __repr__(&self) -> String {
        format!("Format(\"{}\")", self.0)
    }

    // For pickle.
    fn __getnewargs__(&self) -> (String,) {
        (self.0.to_string(),)
    }
}
