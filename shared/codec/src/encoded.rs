//! One image in one format: the `.ic` file that a deployed application stores.
//!
//! ```text
//! head      "imgcalc-image\0" u16 version                        16 bytes
//! layout    codec::Layout of the stored image                    16
//! fields    u16 keep, quantisation, u32 height, u32 width        12, 28, 52 or 77 (of the image before padding)
//! values    one coded run (module coding), storage order          …
//! checksum  u64 xxh3-64 of everything before it                   8
//! ```
//!
//! Integers are little-endian. If the blocks of the family do not tile an image, it is padded at the bottom
//! and on the right by repeating its last row and column. If they do, the file contains exactly the same
//! integers as a column would.

mod planes;

use crate::coding::{self, CodingError, RUN_VALUES_MAX, Shape};
use crate::multipliers::Multipliers;
use crate::sealed::{BadBytes, Magic, seal};
use crate::{CodecError, Layout, Picture, Transform, codebook, quantiser};
use imgcalc_shared::envelope::newer;
use imgcalc_shared::format::{Family, Format, Size};

pub use planes::{Planes, PlanesDecoder};

const MAGIC: Magic = Magic {
    name: "imgcalc-image\0",
    version: 3,
};

/// The values of one image with everything needed to interpret them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Encoded {
    /// Format of the values, including the factor by which they are divided.
    pub format: Format,
    /// Size of the image before padding.
    pub size: Size,
    /// Size of the padded image that the values describe.
    pub stored_size: Size,
    /// 1 (grey) or 3 (YCbCr).
    pub channels: u16,
    /// Quantised values of the padded image in storage order.
    pub values: Vec<i16>,
}

/// Why the input is not an encoded image, or why an image cannot be encoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodedError {
    /// The file is of the wrong kind or version, or has been truncated or altered.
    #[error(transparent)]
    Bytes(#[from] BadBytes),
    /// The bytes are intact, but the two sizes do not match.
    #[error("its stored size does not match the padded image")]
    StoredSize,
    /// The image's size, number of channels or format is not allowed.
    #[error(transparent)]
    Codec(#[from] CodecError),
    /// The checksum of the file matches, but its values cannot be decoded.
    #[error("its values are damaged: {0}")]
    Coding(CodingError),
    /// The checksum of the file matches, and its values have a coding of a newer release.
    #[error("{}", newer(format_args!("it has the unknown coding {}", .0)))]
    NewerCoding(u8),
    /// A small file was given to a reader that has no codebook for it.
    #[error(
        "it is a small file, and can be read only with the codebook that it was written with; `imgcalc deploy` writes that \
         next to the package"
    )]
    NoCodebook,
    /// A small file names another codebook than the one that it is read with.
    #[error(
        "it was written with another codebook; use the one from the same `imgcalc deploy`, or encode the image again"
    )]
    OtherCodebook,
    /// A batch must have 1 to 65,535 images and at least one anti-diagonal.
    #[error(
        "a batch must have 1 to 65535 images and from < keep, but it has {images} images, from = {from} and keep = {keep}"
    )]
    Batch {
        /// Number of images.
        images: usize,
        /// First anti-diagonal.
        from: u16,
        /// Keep of the format.
        keep: u16,
    },
    /// More than [`RUN_VALUES_MAX`] values were given for a batch.
    #[error("a batch cannot have {0} values: at most {RUN_VALUES_MAX} are allowed; use fewer images")]
    BatchTooLong(usize),
}

impl From<CodingError> for EncodedError {
    fn from(error: CodingError) -> Self {
        match error {
            CodingError::Coding(coding) => EncodedError::NewerCoding(coding),
            other => EncodedError::Coding(other),
        }
    }
}

impl EncodedError {
    /// Whether a newer release wrote the file or batch.
    pub fn is_newer(&self) -> bool {
        match self {
            EncodedError::Bytes(error) => error.is_newer(),
            EncodedError::Codec(error) => error.is_newer(),
            other => matches!(other, EncodedError::NewerCoding(_)),
        }
    }
}

/// Encodes a picture in this format, as the contents of an `.ic` file.
pub fn encode(picture: &Picture, format: Format) -> Result<Vec<u8>, EncodedError> {
    picture.check()?;
    let stored_size = padded_size(picture.size, format.family());
    let mut transform = Transform::new(format.family(), stored_size, picture.channels)?;
    let values = if stored_size == picture.size {
        transform.values(picture, format)?
    } else {
        transform.values(&resized(picture, stored_size), format)?
    };
    write(transform.layout(), format, picture.size, values)
}

/// The file with these values. `size` is that of the image before padding.
pub(crate) fn write(
    layout: Layout,
    format: Format,
    size: Size,
    mut values: Vec<i16>,
) -> Result<Vec<u8>, EncodedError> {
    Multipliers::new(layout, format.quant()).remove(0, &mut values)?;
    let mut bytes = MAGIC.holding(format.quant());
    bytes.extend_from_slice(&layout.to_bytes());
    bytes.extend_from_slice(&format.keep().to_le_bytes());
    bytes.extend(quantiser::to_bytes(format.quant()));
    bytes.extend_from_slice(&size.height.to_le_bytes());
    bytes.extend_from_slice(&size.width.to_le_bytes());
    bytes.extend_from_slice(&coding::encode(&values, Shape::FLAT)?);
    seal(&mut bytes);
    Ok(bytes)
}

/// Whether these bytes start like an `.ic` file, self-contained or small.
pub fn is_encoded(bytes: &[u8]) -> bool {
    MAGIC.names(bytes) || codebook::is_small(bytes)
}

/// Decodes the contents of an `.ic` file to quantised values, without transforming them back to pixels.
pub fn decode_values(bytes: &[u8]) -> Result<Encoded, EncodedError> {
    let head = Head::open(bytes)?;
    Ok(Encoded {
        format: head.format,
        size: head.size,
        stored_size: head.layout.size(),
        channels: head.layout.channels(),
        values: head.values()?,
    })
}

/// An `.ic` file whose values have not been decoded yet.
pub struct Head<'a> {
    /// Layout of the stored values.
    pub layout: Layout,
    /// Storage format of the image.
    pub format: Format,
    /// Size of the image before padding.
    pub size: Size,
    coded: &'a [u8],
}

impl Head<'_> {
    /// Checks everything except the values.
    pub fn open(bytes: &[u8]) -> Result<Head<'_>, EncodedError> {
        if codebook::is_small(bytes) {
            return Err(EncodedError::NoCodebook);
        }
        let mut fields = MAGIC.open(bytes)?;
        let layout = Layout::from_bytes(fields.array()?)?;
        let format = layout.format(fields.u16()?, fields.quantisation()?)?;
        let size = Size {
            height: fields.u32()?,
            width: fields.u32()?,
        };
        // Reject sizes larger than the stored one first: padding a huge size would overflow.
        let stored_size = layout.size();
        let inside =
            (1..=stored_size.height).contains(&size.height) && (1..=stored_size.width).contains(&size.width);
        if !inside || padded_size(size, layout.family()) != stored_size {
            return Err(EncodedError::StoredSize);
        }
        Ok(Head {
            layout,
            format,
            size,
            coded: fields.0,
        })
    }

    /// Decodes the quantised values, in storage order.
    pub fn values(&self) -> Result<Vec<i16>, EncodedError> {
        self.prefix(self.format.keep())
    }

    /// Decodes only the values of a smaller keep, or all if it is larger.
    pub fn prefix(&self, keep: u16) -> Result<Vec<i16>, EncodedError> {
        let all = self.layout.values(self.format.keep());
        let count = self.layout.values(keep.clamp(1, self.format.keep()));
        let piece = count.next_multiple_of(coding::PIECE_VALUES).min(all);
        let mut values = coding::decode_start(self.coded, Shape::FLAT, all, piece)?;
        values.truncate(count);
        Multipliers::new(self.layout, self.format.quant()).restore(0, &mut values);
        Ok(values)
    }
}

/// Decodes an image for display, cropped to its size before padding.
pub fn decode_picture(bytes: &[u8]) -> Result<Picture, EncodedError> {
    let Encoded {
        format,
        size,
        stored_size,
        channels,
        values,
    } = decode_values(bytes)?;
    let mut transform = Transform::new(format.family(), stored_size, channels)?;
    Ok(resized(
        &transform.picture(&values, format.keep(), format.quant())?,
        size,
    ))
}

/// This size, rounded up so that the blocks of the family tile it.
fn padded_size(size: Size, family: Family) -> Size {
    let block = u32::from(family.block);
    Size {
        height: size.height.next_multiple_of(block * family.sampling.row_step()),
        width: size.width.next_multiple_of(block * family.sampling.column_step()),
    }
}

/// Crops at the bottom and on the right, or repeats the last row and column there.
fn resized(picture: &Picture, size: Size) -> Picture {
    let (width, channels) = (picture.size.width as usize, usize::from(picture.channels));
    let mut samples = Vec::with_capacity(size.height as usize * size.width as usize * channels);
    for row in 0..size.height.min(picture.size.height) as usize {
        let pixels = &picture.samples[row * width * channels..][..width * channels];
        let copied = width.min(size.width as usize);
        samples.extend_from_slice(&pixels[..copied * channels]);
        for _ in copied..size.width as usize {
            samples.extend_from_slice(&pixels[(width - 1) * channels..]);
        }
    }
    let last_row = samples.len() - size.width as usize * channels;
    for _ in picture.size.height..size.height {
        samples.extend_from_within(last_row..last_row + size.width as usize * channels);
    }
    Picture {
        size,
        channels: picture.channels,
        samples,
    }
}
