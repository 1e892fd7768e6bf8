//! The byte layout of a column object. All integers are little-endian.
//!
//! ```text
//! head      "imgcalc-column" u16 version            16 bytes
//! chunks    for each anti-diagonal d < keep, ascending
//!             for each channel
//!               one coded run (module coding) of the values
//!                 for each image
//!                   for each coefficient (i, j) of d, i ascending
//!                     for each block, row-major
//! footer    layout (codec::Layout)                  16
//!           quantisation (module quantiser), u16 keep   4 or 20
//!           u32 first image, u32 images              8
//!           u32 chunks                               4
//!           for each chunk, in the order above      12
//!             u32 bytes, u64 xxh3-64 of the bytes
//! trailer   u32 footer length in bytes               4
//!           u64 xxh3-64 of the footer                8
//!           "imgcalc-column" u16 version            16
//! ```
//!
//! The prefix for a keep extends from offset 0 to the end of its last chunk; there are no gaps between chunks.
//! Within a chunk, the values of an image are contiguous and in storage order.

use super::{ColumnError, Header, MAGIC};
use crate::coding;
use crate::sealed::checksum;
use crate::{CodecError, Quantiser, quantiser};
use imgcalc_shared::format::Quantisation;

/// Creates the object for these images. Each image is given as its values in storage order, for the header's
/// keep or a larger one, already divided by the header's factor.
pub fn write(header: &Header, images: &[Vec<i16>]) -> Result<Vec<u8>, ColumnError> {
    write_runs(header, images, Quantisation::NONE)
}

/// Like [`write()`], but takes undivided coefficients and divides them by the header's factor.
pub fn write_coefficients(header: &Header, images: &[Vec<i16>]) -> Result<Vec<u8>, ColumnError> {
    write_runs(header, images, header.quant)
}

fn write_runs(header: &Header, images: &[Vec<i16>], quant: Quantisation) -> Result<Vec<u8>, ColumnError> {
    let layout = header.checked_layout()?;
    if images.len() != header.images as usize {
        return Err(ColumnError::Given {
            given: images.len(),
            stated: header.images,
        });
    }
    let expected = layout.values(header.keep);
    if let Some(image) = images.iter().find(|image| image.len() < expected) {
        let found = image.len();
        return Err(CodecError::Count { expected, found }.into());
    }
    let mut object = MAGIC.holding(header.quant);
    let mut table = Vec::new();
    for (diagonal, channel) in layout.runs(header.keep) {
        let (start, length) = (layout.run_start(diagonal, channel), layout.run_values(diagonal));
        let mut values: Vec<i16> = images
            .iter()
            .flat_map(|image| &image[start..start + length])
            .copied()
            .collect();
        Quantiser::new(layout, quant).apply(diagonal, channel, &mut values);
        let chunk = coding::encode(&values, layout.shape()).map_err(ColumnError::Run)?;
        // Cannot overflow: a run has at most 2²⁸ values, and the coding adds less than 1 % to incompressible data.
        table.extend((chunk.len() as u32).to_le_bytes());
        table.extend(checksum(&chunk).to_le_bytes());
        object.extend(chunk);
    }

    let chunks = u32::from(header.keep) * u32::from(header.channels);
    let mut footer = layout.to_bytes().to_vec();
    footer.extend(quantiser::to_bytes(header.quant));
    footer.extend(header.keep.to_le_bytes());
    footer.extend(header.first_image.to_le_bytes());
    footer.extend(header.images.to_le_bytes());
    footer.extend(chunks.to_le_bytes());
    footer.extend(table);

    object.extend_from_slice(&footer);
    object.extend((footer.len() as u32).to_le_bytes());
    object.extend(checksum(&footer).to_le_bytes());
    object.extend(MAGIC.holding(header.quant));
    Ok(object)
}
