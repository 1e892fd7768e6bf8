//! Resizes a crop to the full image, on coefficients.
//!
//! Along one axis, the kept frequencies of n blocks are combined into one DCT over n·B pixels. This is padded
//! with zeros to N·B frequencies, as in a resize without aliasing, and split back into N blocks, from which
//! the kept frequencies are taken. Every step is linear, so each n needs one matrix. Keeping only the triangle
//! afterwards makes the result an approximation. If all frequencies are kept, it equals the band-limited
//! resize of the image, up to rounding. (Jiang and Feng, "The spatial relationship of DCT coefficients
//! between a block and its sub-blocks", 2002; Mukherjee and Mitra, "Arbitrary resizing of images in DCT
//! space", 2005.)

use super::Layout;
use super::draw::Draw;
use crate::EngineError;
use crate::data::dct;
use tch::{Device, Kind, Tensor};

/// Limit on the total size of the matrices for one training.
const TABLE_BYTES_MAX: i64 = 1 << 30;

/// Maximum side length of an image. Building a matrix requires a DCT over all pixels along one side: 512 MiB of
/// doubles at this limit.
const PIXELS_MAX: i64 = 1 << 13;

/// One matrix per crop size along an axis: sizes × side × side. Columns outside the crop are 0.
struct Axis {
    sizes: Vec<i64>,
    matrices: Tensor,
}

pub(super) struct Resize {
    axes: [Axis; 2],
    /// See `Blocks::factors`. Resizing mixes frequencies, so their values must be on one scale.
    factors: Option<Tensor>,
    mask: Option<Tensor>,
    channels: i64,
}

impl Resize {
    /// `sizes` are the possible crop sizes, in blocks.
    pub(super) fn new(layout: &Layout, sizes: &[[i64; 2]], device: Device) -> Result<Resize, EngineError> {
        let along = |axis: usize| {
            let mut sizes: Vec<i64> = sizes.iter().map(|size| size[axis]).collect();
            sizes.sort_unstable();
            sizes.dedup();
            sizes
        };
        let sizes = [along(0), along(1)];
        let [height, width] = layout.sides();
        let pixels = layout.blocks.map(|blocks| blocks * i64::from(layout.kind.block));
        let refuse = |reason: String, remedy: &str| {
            Err(EngineError::BadData(format!(
                "augmentation: crop: images of {height} × {width} values {reason}; set the crop to 0{remedy}"
            )))
        };
        if pixels[0].max(pixels[1]) > PIXELS_MAX {
            let [rows, columns] = pixels;
            return refuse(
                format!("have {rows} × {columns} pixels, but the limit is {PIXELS_MAX} per side"),
                "",
            );
        }
        let bytes: i64 = (0..2)
            .map(|axis| sizes[axis].len() as i64 * layout.sides()[axis].pow(2) * 4)
            .sum();
        if bytes > TABLE_BYTES_MAX {
            return refuse(
                format!("need {bytes} bytes of matrices, but the limit is {TABLE_BYTES_MAX}"),
                " or lower it, so that there are fewer crop sizes",
            );
        }
        let [rows, columns] = sizes;
        Ok(Resize {
            axes: [
                Axis::new(layout, 0, rows, device)?,
                Axis::new(layout, 1, columns, device)?,
            ],
            factors: layout.kind.factors(layout.blocks, device)?,
            mask: layout.kind.mask(layout.blocks, Kind::Float, device)?,
            channels: layout.channels,
        })
    }

    /// The places of the matrices: first that for the columns of each image, and then that for the rows of each of its channels.
    pub(super) fn table(&self, draws: &[Draw]) -> Result<Tensor, EngineError> {
        let places = |axis: usize, times: i64| {
            let place = move |draw: &Draw| self.axes[axis].place(draw.crop.size[axis]);
            draws
                .iter()
                .flat_map(move |draw| (0..times).map(move |_| place(draw)))
        };
        let places: Vec<i64> = places(1, 1)
            .chain(places(0, self.channels))
            .collect::<Result<_, _>>()?;
        Ok(Tensor::f_from_slice(&places)?)
    }

    /// Resizes each image's window, which is in the upper left corner, to the full image. Values that the format
    /// does not keep remain; see [`Resize::mask`].
    pub(super) fn apply(&self, values: &Tensor, table: &Tensor) -> Result<Tensor, EngineError> {
        let images = values.size()[0];
        let matrices = |axis: usize, first: i64, count: i64| {
            self.axes[axis]
                .matrices
                .f_index_select(0, &table.f_narrow(0, first, count)?)
        };
        let scaled = self
            .factors
            .as_ref()
            .map(|factors| values.f_mul(factors))
            .transpose()?;
        let values = scaled.as_ref().unwrap_or(values);
        let size = values.size();
        let [height, width] = [size[2], size[3]];
        // One matrix per image serves the columns of all its channels; the rows need one per channel.
        let columns = matrices(1, 0, images)?.f_transpose(1, 2)?;
        let wide = values
            .f_reshape([images, self.channels * height, width])?
            .f_bmm(&columns)?;
        let rows = matrices(0, images, images * self.channels)?;
        let high = rows.f_bmm(&wide.f_view([images * self.channels, height, width])?)?;
        let resized = high.f_view([images, self.channels, height, width])?;
        match &self.factors {
            Some(factors) => Ok(resized.f_div(factors)?),
            None => Ok(resized),
        }
    }

    /// Mask to multiply by after [`Resize::apply`]; `None` if all frequencies are kept.
    pub(super) fn mask(&self) -> Option<Tensor> {
        self.mask.as_ref().map(Tensor::shallow_clone)
    }
}

impl Axis {
    fn new(layout: &Layout, axis: usize, sizes: Vec<i64>, device: Device) -> Result<Axis, EngineError> {
        let (blocks, side) = (layout.blocks[axis], layout.sides()[axis]);
        let shape = [sizes.len() as i64, side, side];
        let matrices = Tensor::f_zeros(shape, (Kind::Float, device))?;
        for (place, &size) in sizes.iter().enumerate() {
            // Images that are not cropped stay bit-identical.
            let matrix = match size == blocks {
                true => Tensor::f_eye(side, (Kind::Double, Device::Cpu))?,
                false => matrix(size, blocks, layout.kind.block.into(), layout.side)?,
            };
            let mut target = matrices
                .f_select(0, place as i64)?
                .f_narrow(1, 0, size * layout.side)?;
            target.f_copy_(&matrix)?;
        }
        Ok(Axis { sizes, matrices })
    }

    fn place(&self, size: i64) -> Result<i64, EngineError> {
        match self.sizes.iter().position(|&known| known == size) {
            Some(place) => Ok(place as i64),
            None => Err(EngineError::BadData(format!(
                "there is no matrix for a crop of {size} blocks"
            ))),
        }
    }
}

/// Maps the `kept` frequencies of each of n blocks of `side` pixels to those of `blocks` blocks.
fn matrix(n: i64, blocks: i64, side: i64, kept: i64) -> Result<Tensor, EngineError> {
    let pixels = n * side;
    let block = dct(side, kept)?;
    // One DCT over all pixels, from the kept frequencies of n blocks.
    let composed = dct(pixels, pixels)?
        .f_view([pixels * n, side])?
        .f_matmul(&block.f_transpose(0, 1)?)?
        .f_view([pixels, n * kept])?;
    // The lowest frequencies of the full image, split into blocks again.
    let whole = dct(blocks * side, pixels)?;
    let decomposed = whole
        .f_view([pixels * blocks, side])?
        .f_matmul(&block.f_transpose(0, 1)?)?
        .f_view([pixels, blocks * kept])?;
    // Preserves the level of a constant image.
    let scale = (blocks as f64 / n as f64).sqrt();
    Ok(decomposed
        .f_transpose(0, 1)?
        .f_matmul(&composed)?
        .f_mul_scalar(scale)?)
}
