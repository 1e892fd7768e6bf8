//! Turns an image file into the stored integers that a package's net expects, using the same code that imports
//! images and makes columns. Used by hosts, and by clients that send only these integers.

use crate::codebook::{self, Codebook};
use crate::encoded::{self, EncodedError, Head};
use crate::{Layout, Transform, batch, image_file};
use imgcalc_shared::package::Package;
use std::ops::Range;

/// The stored integers of an image, in storage order. Accepts every image file that can be imported, and `.ic` files in the
/// package's format or written with its codebook. The error explains why a file cannot be used.
pub fn values(file: &[u8], package: &Package) -> Result<Vec<i16>, String> {
    let (format, size, channels) = (package.format, package.size, package.channels);
    if codebook::is_small(file) {
        let values = Codebook::of_package(package).and_then(|codebook| codebook.read(file));
        return values.map_err(|error| error.to_string());
    }
    if encoded::is_encoded(file) {
        let file = Head::open(file).map_err(|error| error.to_string())?;
        let found = file.layout.channels();
        if (file.format, file.size, found) != (format, size, channels) {
            return Err(format!(
                "its image is {}x{} in {} (channels: {found}), but the net needs {}x{} in {format} (channels: {channels})",
                file.size.height, file.size.width, file.format, size.height, size.width
            ));
        }
        return file.values().map_err(|error| error.to_string());
    }
    let picture = image_file::decode_fitted(file, Some(size), package.fit, Some(channels))?.picture;
    let transform = Transform::new(format.family(), size, channels);
    let values = transform.and_then(|mut transform| transform.values(&picture, format));
    values.map_err(|error| error.to_string())
}

/// A batch of images for the package's host, from their values. Contains the anti-diagonals in this range.
pub fn batch(images: &[&[i16]], package: &Package, diagonals: Range<u16>) -> Result<Vec<u8>, EncodedError> {
    let format = package.format;
    let layout = Layout::new(format.family(), package.size, package.channels)?;
    let format = layout.format(diagonals.end, format.quant())?;
    batch::encode(images, layout, format, diagonals.start)
}
