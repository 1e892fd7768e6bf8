//! Turns images into planes, the input of the nets.

use imgcalc_avif::decode_fitted;
use imgcalc_codec::batch::Batch;
use imgcalc_codec::{encoded, place, prepare};
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::package::Package;

const ONLY_FILES: &str = "this net was deployed with --files, and takes only ordinary image files";

/// The planes of an image file, and the size of its image.
pub fn of_file(file: &[u8], package: &Package) -> Result<(Vec<i16>, Size), String> {
    if !package.reads_pixels() {
        let (values, size) = prepare::prefix_with(decode_fitted, file, package, package.format.keep())?;
        return Ok((of_values(&values, package)?, size));
    }
    if encoded::is_encoded(file) {
        return Err(ONLY_FILES.into());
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
