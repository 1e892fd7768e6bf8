//! Single images: `.ic` files.

use crate::data_error;
use crate::format::PyFormat;
use imgcalc_codec::encoded::{self, EncodedError, PlanesDecoder};
use imgcalc_codec::{Layout, Picture, Transform, batch, image_file};
use imgcalc_data::files::decode_for_model;
use imgcalc_infer::Input;
use imgcalc_shared::format::Size;
use numpy::{
    PyArray1, PyArray2, PyArray3, PyArrayMethods, PyReadonlyArray1, PyReadonlyArray2, PyReadonlyArray3,
};
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyString};

/// Planes, format, and the number of rows and columns of the image.
type Decoded<'py> = (Bound<'py, PyArray3<i16>>, PyFormat, (u32, u32));

/// Decodes an `.ic` file to planes (channels × rows × columns), its format and the size of the image.
#[pyfunction]
pub fn decode<'py>(py: Python<'py>, bytes: PyReadonlyArray1<'_, u8>) -> PyResult<Decoded<'py>> {
    let bytes = bytes.as_slice()?;
    let decoded = py.detach(|| -> Result<_, EncodedError> {
        let mut decoder = PlanesDecoder::default();
        let image = decoder.decode(bytes)?;
        let Size { height, width } = image.plane;
        let shape = [image.channels.into(), height as usize, width as usize];
        Ok((image.values.to_vec(), shape, image.format, image.size))
    });
    let (planes, shape, format, Size { height, width }) = decoded.map_err(data_error)?;
    let planes = PyArray1::from_vec(py, planes).reshape(shape)?;
    Ok((planes, PyFormat(format), (height, width)))
}

/// Decodes an `.ic` file to pixels for display: rows × columns × channels.
#[pyfunction]
pub fn decode_image<'py>(
    py: Python<'py>,
    bytes: PyReadonlyArray1<'_, u8>,
) -> PyResult<Bound<'py, PyArray3<u8>>> {
    let bytes = bytes.as_slice()?;
    let picture = py.detach(|| encoded::decode_picture(bytes)).map_err(data_error)?;
    pixels(py, picture)
}

/// Whether this is an `.ic` file.
#[pyfunction]
pub fn is_encoded(file: &[u8]) -> bool {
    encoded::is_encoded(file)
}

/// Decodes an image file to pixels (rows × columns × channels), then scales and converts them, exactly as an import does.
#[pyfunction(signature = (file, size, channels, fit = "stretch"))]
pub fn read_image<'py>(
    py: Python<'py>,
    file: &[u8],
    size: Option<(u32, u32)>,
    channels: Option<u16>,
    fit: &str,
) -> PyResult<Bound<'py, PyArray3<u8>>> {
    let fit = fit.parse().map_err(data_error)?;
    let size = size.map(|(height, width)| Size { height, width });
    let decoded = py.detach(|| image_file::decode_fitted(file, size, fit, channels));
    pixels(py, decoded.map_err(data_error)?.picture)
}

/// Decodes a whole image file as the proof of a model does.
#[pyfunction]
pub fn read_for_model<'py>(
    py: Python<'py>,
    file: &[u8],
    channels: u16,
    fit: &str,
) -> PyResult<Bound<'py, PyArray3<u8>>> {
    let fit = fit.parse().map_err(data_error)?;
    let decoded = py.detach(|| decode_for_model(file, None, fit, Some(channels)));
    pixels(py, decoded.map_err(data_error)?.picture)
}

/// Stretches, crops or pads pixels (rows × columns × channels) to a size (rows, columns).
#[pyfunction]
pub fn fit_image<'py>(
    py: Python<'py>,
    image: PyReadonlyArray3<'_, u8>,
    size: (u32, u32),
    fit: &str,
) -> PyResult<Bound<'py, PyArray3<u8>>> {
    let (picture, fit, (height, width)) = (picture(&image)?, fit.parse().map_err(data_error)?, size);
    let fitted = py.detach(|| picture.fitted(Size { height, width }, fit));
    pixels(py, fitted.map_err(data_error)?)
}

/// Encodes pixels (rows × columns × channels) as an `.ic` file, after scaling them to a size (rows, columns) and converting
/// them to a number of channels.
#[pyfunction]
pub fn encode<'py>(
    py: Python<'py>,
    image: PyReadonlyArray3<'_, u8>,
    format: &PyFormat,
    to_size: Option<(u32, u32)>,
    to_channels: Option<u16>,
) -> PyResult<Bound<'py, PyBytes>> {
    let picture = picture(&image)?;
    let encoded = py.detach(|| {
        let to_size = to_size.map_or(picture.size, |(height, width)| Size { height, width });
        let to_channels = to_channels.unwrap_or(picture.channels);
        let picture = picture.scaled(to_size)?.with_channels(to_channels)?;
        encoded::encode(&picture, format.0)
    });
    Ok(PyBytes::new(py, &encoded.map_err(data_error)?))
}

/// The values of several images in storage order (images × values), after scaling and converting them.
#[pyfunction]
pub fn values<'py>(
    py: Python<'py>,
    images: Vec<PyReadonlyArray3<'_, u8>>,
    format: &PyFormat,
    size: (u32, u32),
    channels: u16,
) -> PyResult<Bound<'py, PyArray2<i16>>> {
    let (height, width) = size;
    let size = Size { height, width };
    let mut transform = Transform::new(format.0.family(), size, channels).map_err(data_error)?;
    let mut values = Vec::new();
    for image in &images {
        let picture = picture(image)?;
        let image_values = py.detach(|| {
            let picture = picture.scaled(size)?.with_channels(channels)?;
            transform.values(&picture, format.0)
        });
        values.extend(image_values.map_err(data_error)?);
    }
    let shape = [images.len(), transform.layout().values(format.0.keep())];
    PyArray1::from_vec(py, values).reshape(shape)
}

/// Encodes the values of images as a batch for a host, without the anti-diagonals below `first`. An image may have more
/// values than the format keeps.
#[pyfunction]
pub fn encode_batch<'py>(
    py: Python<'py>,
    values: PyReadonlyArray2<'_, i16>,
    format: &PyFormat,
    size: (u32, u32),
    channels: u16,
    first: u16,
) -> PyResult<Bound<'py, PyBytes>> {
    let (height, width) = size;
    let layout = Layout::new(format.0.family(), Size { height, width }, channels).map_err(data_error)?;
    let row_values = values.as_array().dim().1.max(1);
    let images: Vec<&[i16]> = values.as_slice()?.chunks(row_values).collect();
    let encoded = py.detach(|| batch::encode(&images, layout, format.0, first));
    Ok(PyBytes::new(py, &encoded.map_err(data_error)?))
}

pub(crate) fn pixels(py: Python<'_>, picture: Picture) -> PyResult<Bound<'_, PyArray3<u8>>> {
    let Size { height, width } = picture.size;
    let shape = [height as usize, width as usize, picture.channels.into()];
    PyArray1::from_vec(py, picture.samples).reshape(shape)
}

/// From a path as `str`, the contents of a file, or pixels.
pub(crate) fn input(given: &Bound<'_, PyAny>) -> PyResult<Input> {
    Ok(if given.is_instance_of::<PyString>() {
        Input::Path(given.extract()?)
    } else if let Ok(file) = given.extract::<&[u8]>() {
        Input::File(file.to_vec().into())
    } else {
        Input::Pixels(picture(&given.extract::<PyReadonlyArray3<'_, u8>>()?)?)
    })
}

pub fn picture(image: &PyReadonlyArray3<'_, u8>) -> PyResult<Picture> {
    let (height, width, channels) = image.as_array().dim();
    // Numbers that do not fit are clamped to the maximum, which is rejected as too large.
    let side = |pixels: usize| u32::try_from(pixels).unwrap_or(u32::MAX);
    Ok(Picture {
        size: Size {
            height: side(height),
            width: side(width),
        },
        channels: u16::try_from(channels).unwrap_or(u16::MAX),
        samples: image.as_slice()?.to_vec(),
    })
}
