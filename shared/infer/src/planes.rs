//! Lays pixels and values out as a net reads them.

use imgcalc_codec::batch::Batch;
use imgcalc_codec::column::ColumnImage;
use imgcalc_codec::{Layout, Picture, PixelDecoder, place, prepare};
use imgcalc_shared::dataset::SIDE_MAX;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::model::Model;
use imgcalc_shared::package::Package;

use crate::InputError;

/// One image, ready for a net.
#[derive(Clone, Debug, PartialEq)]
pub enum Prepared {
    /// For one of our own nets.
    Planes(Vec<i16>),
    /// The same, until they are decoded into the net's batch.
    Column(ColumnImage),
    /// For a model, in storage order. They take less room in a queue than their picture.
    Values(Vec<i16>),
    /// A model's input.
    Picture(Picture),
}

impl Prepared {
    /// The number of values that it holds.
    pub fn values(&self) -> usize {
        match self {
            Prepared::Planes(values) | Prepared::Values(values) => values.len(),
            Prepared::Column(image) => image.plane_values(),
            Prepared::Picture(picture) => picture.samples.len(),
        }
    }
}

/// The planes of one image for one of our own nets.
#[derive(Clone, Copy)]
pub(crate) enum Planes<'a> {
    Decoded(&'a [i16]),
    Coded(&'a ColumnImage),
}

impl Planes<'_> {
    /// Replaces whatever `out` holds. Fails unless it has room for exactly their values.
    pub(crate) fn write_to(self, out: &mut [i16]) -> Result<(), InputError> {
        match self {
            Planes::Decoded(planes) if planes.len() == out.len() => out.copy_from_slice(planes),
            Planes::Decoded(_) => return Err(InputError::OtherNet),
            Planes::Coded(image) => {
                out.fill(0);
                image.planes(out)?;
            }
        }
        Ok(())
    }

    /// Fails unless they have this many values.
    pub(crate) fn append_to(self, batch: &mut Vec<i16>, values: usize) -> Result<(), InputError> {
        match self {
            Planes::Decoded(planes) if planes.len() == values => batch.extend_from_slice(planes),
            Planes::Decoded(_) => return Err(InputError::OtherNet),
            Planes::Coded(image) => {
                let start = batch.len();
                batch.resize(start + values, 0);
                image.planes(&mut batch[start..])?;
            }
        }
        Ok(())
    }
}

/// From an image's values in storage order.
pub fn of_values(values: &[i16], package: &Package) -> Result<Prepared, InputError> {
    if package.model.is_some() {
        return Ok(Prepared::Values(values.into()));
    }
    let format = package.format;
    let mut planes = vec![0; package.shape().values()];
    place(
        values,
        format.family(),
        package.size,
        package.channels,
        format.keep(),
        &mut planes,
    )?;
    Ok(Prepared::Planes(planes))
}

/// From the picture that the package's format stores.
pub fn of_stored(picture: &Picture, package: &Package) -> Result<Prepared, InputError> {
    let values = prepare::prefix_of_picture(picture, package, package.format.keep());
    of_values(&values.map_err(InputError::Undecodable)?, package)
}

/// For one of our own nets on ordinary files, from a picture of its size.
pub(crate) fn of_pixels(picture: &Picture) -> Prepared {
    let channels = usize::from(picture.channels);
    let mut planes = Vec::with_capacity(picture.samples.len());
    for channel in 0..channels {
        planes.extend(
            picture
                .samples
                .chunks_exact(channels)
                .map(|pixel| i16::from(pixel[channel]) - 128),
        );
    }
    Prepared::Planes(planes)
}

/// For a model, from the upright picture of an ordinary file.
pub(crate) fn for_model(picture: &Picture, model: &Model) -> Result<Prepared, InputError> {
    let resize = model.reading_files();
    let size = resize.frame.steps(picture.size, model.size).result;
    if size.height.max(size.width) > SIDE_MAX {
        return Err(InputError::TooManyPixels(size));
    }
    Ok(Prepared::Picture(picture.resized(resize, model.size)))
}

/// A model's input, from all values of a format.
pub fn picture(values: &[i16], decoder: &PixelDecoder, model: &Model) -> Result<Picture, InputError> {
    Ok(decoder.picture(values)?.resized(model.reading(), model.size))
}

/// An image of one colour.
pub fn blank(package: &Package) -> Prepared {
    let Some(Model { size, channels, .. }) = package.model else {
        return Prepared::Planes(vec![0; package.shape().values()]);
    };
    let samples = vec![128; (size.height * size.width) as usize * usize::from(channels)];
    Prepared::Picture(Picture {
        size,
        channels,
        samples,
    })
}

pub(crate) fn layout(package: &Package) -> Result<Layout, InputError> {
    Ok(Layout::new(
        package.format.family(),
        package.size,
        package.channels,
    )?)
}

/// Refuses a package whose last net must not get a format's values.
pub fn check_converted(package: &Package) -> Result<(), InputError> {
    if package.reads_pixels() {
        return Err(InputError::NeedsOrdinaryFile);
    }
    package.check_converted().or(Err(InputError::NeedsOriginal))
}

/// Refuses a batch that the net of this package cannot use.
pub fn check(batch: &Batch<'_>, package: &Package) -> Result<(), InputError> {
    if package.reads_pixels() {
        return Err(InputError::NeedsOrdinaryFile);
    }
    let found = (batch.format, batch.layout.size(), batch.layout.channels());
    let needed = (package.format, package.size, package.channels);
    if found == needed {
        return Ok(());
    }
    let text = |(format, size, channels): (Format, Size, u16)| {
        format!(
            "{}x{} in {format} (channels: {channels})",
            size.height, size.width
        )
    };
    Err(InputError::OtherFormat {
        found: text(found),
        needed: text(needed),
    })
}
