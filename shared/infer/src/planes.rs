//! Turns images into planes, the input of the nets.

use imgcalc_codec::batch::Batch;
use imgcalc_codec::{Picture, encoded, place, prepare};
use imgcalc_native::avif::decode_fitted;
use imgcalc_native::jpeg::decode_for_model;
use imgcalc_shared::dataset::SIDE_MAX;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::model::Model;
use imgcalc_shared::package::Package;

const ONLY_FILES: &str = "this net was deployed with --files, and takes only ordinary image files";

/// The planes of an image file, and the size of its image. A model on ordinary files gets its input's height, width and
/// samples instead, because their number can differ from image to image.
pub fn of_file(file: &[u8], package: &Package) -> Result<(Vec<i16>, Size), String> {
    if !package.reads_pixels() {
        let (values, size) = prepare::prefix_with(decode_fitted, file, package, package.format.keep())?;
        return Ok((of_values(&values, package)?, size));
    }
    if encoded::is_encoded(file) {
        return Err(ONLY_FILES.into());
    }
    if let Some(model) = &package.model {
        return for_model(file, model);
    }
    let decoded = decode_fitted(file, Some(package.size), package.fit, Some(package.channels))?;
    let samples = &decoded.picture.samples;
    let mut planes = Vec::with_capacity(samples.len());
    for channel in 0..usize::from(package.channels) {
        planes.extend(
            samples
                .chunks_exact(package.channels.into())
                .map(|pixel| i16::from(pixel[channel]) - 128),
        );
    }
    Ok((planes, decoded.source_size))
}

/// [`of_file`] for a model on ordinary files.
pub fn for_model(file: &[u8], model: &Model) -> Result<(Vec<i16>, Size), String> {
    let fit = Fit::Stretch.with_white(model.white);
    let picture = decode_for_model(file, None, fit, Some(model.channels))?.picture;
    let resize = model.reading_files();
    let Size { height, width } = resize.frame.steps(picture.size, model.size).result;
    if height.max(width) > SIDE_MAX {
        return Err(format!(
            "the model would get {height}x{width} pixels; the limit is {SIDE_MAX} a side"
        ));
    }
    Ok((of_input(&picture.resized(resize, model.size)), picture.size))
}

/// The height, width and samples of such a model's input.
pub fn of_input(input: &Picture) -> Vec<i16> {
    let sides = [input.size.height as i16, input.size.width as i16];
    sides
        .into_iter()
        .chain(input.samples.iter().copied().map(i16::from))
        .collect()
}

/// The planes of an image, from its values in storage order. For a model, they stay in that order until they are decoded.
pub fn of_values(values: &[i16], package: &Package) -> Result<Vec<i16>, String> {
    if package.model.is_some() {
        return Ok(values.into());
    }
    let (family, keep) = (package.format.family(), package.format.keep());
    let mut planes = vec![0; package.shape().values()];
    let placed = place(values, family, package.size, package.channels, keep, &mut planes);
    placed.map_err(|error| error.to_string())?;
    Ok(planes)
}

/// Refuses a batch that the net of this package cannot use.
pub fn check(batch: &Batch<'_>, package: &Package) -> Result<(), String> {
    if package.reads_pixels() {
        return Err(ONLY_FILES.into());
    }
    let found = (batch.format, batch.layout.size(), batch.layout.channels());
    let needed = (package.format, package.size, package.channels);
    let text = |(format, size, channels): (Format, Size, u16)| {
        format!(
            "{}x{} in {format} (channels: {channels})",
            size.height, size.width
        )
    };
    match found == needed {
        true => Ok(()),
        false => Err(format!(
            "its images are {}, but the net needs {}",
            text(found),
            text(needed)
        )),
    }
}

/// The inputs of such a model, from the values of several images.
pub(crate) fn pictures(mut values: &[i16], channels: u16) -> anyhow::Result<Vec<Picture>> {
    let mut pictures = Vec::new();
    while let Some(&[height, width]) = values.split_off(..2) {
        let [height, width] = [height, width].map(|side| u32::from(side.unsigned_abs()));
        let own = values.split_off(..(height * width) as usize * usize::from(channels));
        let samples = own.unwrap_or_default().iter().map(|&level| level as u8);
        pictures.push(Picture::new(Size { height, width }, channels, samples.collect())?);
    }
    Ok(pictures)
}

/// The planes of an image of one colour.
pub fn blank(package: &Package) -> Vec<i16> {
    let mut values = vec![0; package.shape().values()];
    if package.reads_pixels() && package.model.is_some() {
        values.splice(..0, [package.size.height as i16, package.size.width as i16]);
    }
    values
}
