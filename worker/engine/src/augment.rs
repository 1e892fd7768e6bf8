//! Augments training images on their coefficients, on the device, a whole batch at a time.
//!
//! Order: brightness, contrast and chroma; flips and quarter turns; translation; crop and resize; cutout.
//! Colour changes come first so that areas shifted in or cut out stay mid-grey. Every step except the crop's resize
//! gives exactly the same result as on pixels; the resize is band-limited (`resize.rs`). Unlike pixels, the
//! values are neither rounded nor clamped afterwards, because the net takes floats.
//!
//! "Image" here means the sampled image: for a format that skips every other row, a flip reorders the remaining
//! rows.

mod colour;
mod draw;
#[cfg(test)]
mod golden;
mod masks;
mod place;
mod resize;
#[cfg(test)]
mod tests;

use crate::data::{Blocks, Planes, check_shape};
use crate::measure::times;
use crate::transfer::Upload;
use crate::{EngineError, device};
use draw::{Draw, Ranges};
use imgcalc_shared::random::Random;
use imgcalc_shared::training::{Augment, Grid, InputShape};
use std::time::Duration;
use tch::{Device, Kind, Tensor};

/// Arrangement of an image's blocks.
#[derive(Clone, Copy, Debug)]
struct Layout {
    channels: i64,
    /// Rows and columns of blocks.
    blocks: [i64; 2],
    /// Side of the square that a block fills.
    side: i64,
    kind: Blocks,
}

/// The draws of a batch, as tables with a row for each image: colours, sources, signs, crops and cutouts. The table of a step that is
/// turned off is empty.
pub(crate) type Drawn = [Tensor; 5];

/// Augments batches of images of one shape.
pub(crate) struct Augmenter {
    layout: Layout,
    ranges: Ranges,
    colour: Option<colour::Colour>,
    /// Whether any step moves blocks, and whether moving also changes signs or leaves zeros.
    moves: bool,
    signs: bool,
    resize: Option<resize::Resize>,
    cutout: bool,
    device: Device,
}

impl Augmenter {
    /// Returns `None` if `augment` changes nothing. Refuses augmentations that cannot be applied to these images.
    pub(crate) fn new(
        augment: &Augment,
        shape: InputShape,
        blocks: Blocks,
        device: Device,
    ) -> Result<Option<Augmenter>, EngineError> {
        if augment.is_none() {
            return Ok(None);
        }
        check_shape(shape, blocks).map_err(EngineError::BadData)?;
        let layout = Layout::new(shape, blocks);
        let [rows, columns] = layout.blocks.map(|blocks| blocks as u32);
        let grid = Grid { rows, columns };
        augment
            .check_ranges()
            .and_then(|()| augment.check_grid(&format!("the input {shape}"), grid, shape.channels))
            .map_err(|error| error.of("augment"))?;
        let sizes: Vec<[i64; 2]> = augment
            .crop_sizes(grid)
            .iter()
            .map(|size| [size.rows.into(), size.columns.into()])
            .collect();
        let crop = augment.crop != 0.0;
        let mut augmenter = Augmenter::with(layout, crop.then_some(&sizes), device)?;
        augmenter.ranges = Ranges::new(augment, grid);
        let colours = [augment.brightness, augment.contrast, augment.chroma];
        if colours == [0.0; 3] {
            augmenter.colour = None;
        }
        let signs = [
            augment.horizontal_flip,
            augment.vertical_flip,
            augment.rotation,
            augment.translation,
        ];
        augmenter.signs = signs != [0.0; 4];
        augmenter.moves = augmenter.signs || crop;
        augmenter.cutout = augment.cutout != 0.0;
        Ok(Some(augmenter))
    }

    /// An augmenter with every step enabled, for crops of these sizes.
    fn with(layout: Layout, sizes: Option<&Vec<[i64; 2]>>, device: Device) -> Result<Augmenter, EngineError> {
        let [rows, columns] = layout.blocks.map(|blocks| blocks as u32);
        let resize = |sizes| resize::Resize::new(&layout, sizes, device);
        Ok(Augmenter {
            ranges: Ranges::new(&Augment::default(), Grid { rows, columns }),
            colour: colour::Colour::new(&layout, device)?,
            moves: true,
            signs: true,
            resize: sizes.map(|sizes| resize(sizes)).transpose()?,
            cutout: true,
            layout,
            device,
        })
    }

    /// Augments images × channels × rows × columns of stored values as floats, before standardisation. Every
    /// image consumes the same number of random values, regardless of its content and of which augmentations are
    /// enabled. `before` is the number of images that precede these in the same batch.
    pub(crate) fn apply(
        &self,
        values: Tensor,
        before: i64,
        random: &mut Random,
    ) -> Result<Tensor, EngineError> {
        let images = values.size().first().copied().unwrap_or(0);
        self.apply_draws(values, &self.draws(images, before, random))
    }

    /// What [`Augmenter::compute`] needs for a whole batch, in main memory. Its shapes depend only on the number of images.
    pub(crate) fn draw(&self, images: i64, random: &mut Random) -> Result<Drawn, EngineError> {
        self.tabulate(&self.draws(images, 0, random))
    }

    fn draws(&self, images: i64, before: i64, random: &mut Random) -> Vec<Draw> {
        let draws = (0..before + images).map(|_| self.ranges.draw(random));
        draws.skip(before as usize).collect()
    }

    /// Whether [`Augmenter::apply`] flips each image of a batch vertically and horizontally, given the same random
    /// numbers.
    pub(crate) fn flips(&self, images: i64, random: &mut Random) -> Vec<[bool; 2]> {
        (0..images).map(|_| self.ranges.draw(random).flips).collect()
    }

    /// Applies one draw per image.
    fn apply_draws(&self, values: Tensor, draws: &[Draw]) -> Result<Tensor, EngineError> {
        let mut drawn = self.tabulate(draws)?;
        for table in drawn.iter_mut().filter(|table| table.numel() > 0) {
            *table = table.upload(self.device)?;
        }
        self.compute(values, &drawn)
    }

    fn tabulate(&self, draws: &[Draw]) -> Result<Drawn, EngineError> {
        let layout = &self.layout;
        let or_empty = |table: Option<Result<Tensor, EngineError>>| {
            table.unwrap_or_else(|| Ok(Tensor::f_from_slice(&[0_f32; 0])?))
        };
        Ok([
            or_empty(self.colour.as_ref().map(|colour| colour.table(draws)))?,
            or_empty(self.moves.then(|| place::sources(draws, layout)))?,
            or_empty(self.signs.then(|| place::factors(draws, layout)))?,
            or_empty(self.resize.as_ref().map(|resize| resize.table(draws)))?,
            or_empty(self.cutout.then(|| masks::cutouts(draws, layout)))?,
        ])
    }

    /// Augments a batch by tables that are on the device. It neither uploads nor waits, so it can be captured.
    pub(crate) fn compute(&self, values: Tensor, drawn: &Drawn) -> Result<Tensor, EngineError> {
        let [colours, sources, signs, crops, cutouts] = drawn;
        tch::no_grad(|| {
            let mut values = match &self.colour {
                Some(colour) => colour.apply(&values, colours)?,
                None => values,
            };
            // Factors still to be applied: signs, and zeros where the image becomes mid-grey.
            let mut factor = None;
            if self.moves {
                values = place::gather(&values, sources, &self.layout)?;
                if self.signs {
                    factor = Some(masks::outer(signs, &self.layout)?);
                }
            }
            if let Some(resize) = &self.resize {
                if let Some(factor) = factor.take() {
                    values = values.f_mul_(&factor)?;
                }
                values = resize.apply(&values, crops)?;
                factor = resize.mask();
            }
            if self.cutout {
                let outside = masks::outer(cutouts, &self.layout)?.f_neg()?.f_add_scalar(1.0)?;
                factor = Some(match factor {
                    Some(factor) => outside.f_mul(&factor)?,
                    None => outside,
                });
            }
            match factor {
                Some(factor) => Ok(values.f_mul(&factor)?),
                None => Ok(values),
            }
        })
    }
}

impl Layout {
    fn new(shape: InputShape, kind: Blocks) -> Layout {
        let side = i64::from(kind.side());
        Layout {
            channels: shape.channels.into(),
            blocks: [i64::from(shape.height) / side, i64::from(shape.width) / side],
            side,
            kind,
        }
    }

    /// Rows and columns of values in a plane.
    fn sides(&self) -> [i64; 2] {
        self.blocks.map(|blocks| blocks * self.side)
    }
}

/// Wall-clock times for gathering all images from device memory as one batch of floats and augmenting them. If
/// `augment` changes nothing, the times cover the gathering alone.
pub fn augment_times(
    planes: &Planes,
    augment: &Augment,
    warmup: usize,
    repeats: usize,
) -> Result<Vec<Duration>, EngineError> {
    let device = device::device();
    let augmenter = Augmenter::new(augment, planes.shape(), planes.blocks(), device)?;
    let order = Random::new(0, "order of a measurement").permutation(planes.len());
    let order = Tensor::f_from_slice(&order)?.f_to_device(device)?;
    let mut random = Random::new(0, "augmentation of a measurement");
    times(warmup, repeats, None, || {
        let values = planes.select(&order)?.f_to_kind(Kind::Float)?;
        match &augmenter {
            Some(augmenter) => augmenter.apply(values, 0, &mut random),
            None => Ok(values),
        }
    })
}
