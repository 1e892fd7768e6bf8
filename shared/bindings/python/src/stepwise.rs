//! The images that a client takes through a model's students. Each step decodes or transforms only its own keep.

use crate::data_error;
use crate::image::input;
use imgcalc_codec::{Layout, batch};
use imgcalc_data::decode::png;
use imgcalc_infer::{Contents, Image, Input, InputError};
use imgcalc_shared::envelope;
use imgcalc_shared::package::Package;
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use std::io;
use std::sync::Arc;

/// Some images, each with its place among all that were given.
#[pyclass(name = "Stepwise", module = "imgcalc._imgcalc", frozen)]
pub struct PyStepwise {
    package: Arc<Package>,
    images: Vec<(usize, Arc<Image>)>,
}

/// Decodes what the first step needs of an image. Returns the bytes that were given.
fn load(image: &mut Image, package: &Package) -> Result<usize, InputError> {
    let first = package
        .students
        .as_ref()
        .and_then(|students| students.keeps.first());
    image.decode_ahead(first.copied().unwrap_or(package.format.keep()))?;
    match image.contents()? {
        Contents::Converted(file) | Contents::Original(file) => Ok(file.len()),
        Contents::Pixels(pixels) => Ok(pixels.samples.len()),
        Contents::Values(_) => Err(InputError::NeedsOrdinaryFile),
    }
}

#[pymethods]
impl PyStepwise {
    /// Reads paths, files or pixels until they take `bytes_max`. `package` is JSON, and `first` the place of the first image.
    #[new]
    fn new(package: &str, images: Vec<Bound<'_, PyAny>>, first: usize, bytes_max: usize) -> PyResult<Self> {
        let package: Arc<Package> = envelope::parse_intact(package.as_bytes()).map_err(data_error)?;
        package.check().map_err(data_error)?;
        let stored_bytes =
            (package.size.height * package.size.width) as usize * usize::from(package.channels);
        let mut read = Vec::with_capacity(images.len());
        let mut bytes = 0;
        for (at, given) in (first..).zip(&images) {
            let mut input = input(given)?;
            if let Input::Path(path) = &input {
                let file = given.py().detach(|| std::fs::read(path));
                let file =
                    file.map_err(|why| io::Error::new(why.kind(), format!("{}: {why}", path.display())))?;
                input = Input::File(file.into());
            }
            let mut image = Image::new(input, &package);
            bytes += stored_bytes
                + given
                    .py()
                    .detach(|| load(&mut image, &package))
                    .map_err(|why| unusable(at, &why))?;
            read.push((at, Arc::new(image)));
            if bytes >= bytes_max {
                break;
            }
        }
        Ok(PyStepwise {
            package,
            images: read,
        })
    }

    fn __len__(&self) -> usize {
        self.images.len()
    }

    fn __getitem__(&self, places: Vec<usize>) -> PyResult<Self> {
        let images: Option<_> = places.iter().map(|&at| self.images.get(at).cloned()).collect();
        Ok(PyStepwise {
            package: Arc::clone(&self.package),
            images: images.ok_or_else(|| data_error("the host answered more images than it got"))?,
        })
    }

    /// A batch with the anti-diagonals from `first` to below `keep`.
    fn batch<'py>(
        &self,
        py: Python<'py>,
        first: u16,
        keep: u16,
        compress: bool,
    ) -> PyResult<Bound<'py, PyBytes>> {
        let package = &*self.package;
        let layout =
            Layout::new(package.format.family(), package.size, package.channels).map_err(data_error)?;
        let format = layout.format(keep, package.format.quant()).map_err(data_error)?;
        let encode = if compress {
            batch::encode
        } else {
            batch::encode_packed
        };
        let bytes = py.detach(|| {
            let each = self
                .images
                .iter()
                .map(|(at, image)| image.prefix(keep).map_err(|why| unusable(*at, &why)));
            let values = each.collect::<PyResult<Vec<_>>>()?;
            let values: Vec<&[i16]> = values.iter().map(AsRef::as_ref).collect();
            encode(&values, layout, format, first).map_err(data_error)
        })?;
        Ok(PyBytes::new(py, &bytes))
    }

    /// What the model gets: each file as it is, and pixels as PNG.
    fn files<'py>(&self, py: Python<'py>) -> PyResult<Vec<Bound<'py, PyBytes>>> {
        let each = self.images.iter().map(|(at, image)| {
            match image.contents().map_err(|why| unusable(*at, &why))? {
                Contents::Converted(file) | Contents::Original(file) => Ok(PyBytes::new(py, file)),
                Contents::Pixels(pixels) => {
                    Ok(PyBytes::new(py, &py.detach(|| png(pixels)).map_err(data_error)?))
                }
                Contents::Values(_) => Err(unusable(*at, &InputError::NeedsOrdinaryFile)),
            }
        });
        each.collect()
    }
}

fn unusable(at: usize, why: &InputError) -> PyErr {
    data_error(format!("image {at} cannot be used: {why}"))
}
