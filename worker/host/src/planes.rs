//! Turns images into planes, the input of the nets.

use imgcalc_codec::batch::Batch;
use imgcalc_codec::{place, prepare};
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::package::Package;

/// The planes of an image file.
pub fn of_file(file: &[u8], package: &Package) -> Result<Vec<i16>, String> {
    of_values(&prepare::values(file, package)?, package)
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
