//! Images on the device as 16-bit integers, which take half the space of floats. The values come from
//! `imgcalc_data::columns`.

use super::{Blocks, check_shape};
use crate::transfer::{Window, upload_slice};
use crate::{EngineError, device};
use imgcalc_shared::format::{Quantisation, Size};
use imgcalc_shared::training::InputShape;
use tch::{Device, Kind, Tensor};

/// Images on the device, viewed in their own format or in one that is a subset of it. Clones share the memory.
#[derive(Debug)]
pub struct Planes {
    /// 16-bit integers, images × channels × rows × columns.
    held: Tensor,
    held_blocks: Blocks,
    shape: InputShape,
    blocks: Blocks,
    /// See [`Blocks::mask`]; `None` if there is nothing to mask.
    mask: Option<Tensor>,
    /// See [`steps`]; `None` if the values are divided already.
    steps: Option<[Tensor; 3]>,
}

impl Planes {
    /// Copies images to the device: images × channels × rows × columns.
    pub fn new(values: &[i16], shape: InputShape, blocks: Blocks) -> Result<Self, EngineError> {
        Planes::of(upload_slice(values, device::device())?, shape, blocks)
    }

    /// Copies this many images to the device, window by window, so that they need not fit into main memory.
    pub fn of_windows<E: From<EngineError>>(
        images: usize,
        windows: impl Iterator<Item = Result<Window, E>>,
        shape: InputShape,
        blocks: Blocks,
    ) -> Result<Self, E> {
        let all = (images * shape.values()) as i64;
        let flat = Tensor::f_empty([all], (Kind::Int16, device::device())).map_err(EngineError::from)?;
        let mut done = 0;
        for window in windows {
            let window = window?;
            let len = window.len() as i64;
            window.copy_to(&flat.f_narrow(0, done, len).map_err(EngineError::from)?)?;
            done += len;
        }
        if done != all {
            return Err(EngineError::BadData(format!(
                "{done} values do not make up {images} images of {shape}"
            ))
            .into());
        }
        Ok(Planes::of(flat, shape, blocks)?)
    }

    /// The images in a flat tensor on the device.
    pub(super) fn of(flat: Tensor, shape: InputShape, blocks: Blocks) -> Result<Self, EngineError> {
        check_shape(shape, blocks).map_err(EngineError::BadData)?;
        let values = flat.numel();
        if values == 0 || !values.is_multiple_of(shape.values()) {
            return Err(EngineError::BadData(format!(
                "{values} values do not make up whole images of {shape}"
            )));
        }
        Ok(Planes {
            held: flat.f_view(batch_size(shape))?,
            held_blocks: blocks,
            shape,
            blocks,
            mask: None,
            steps: None,
        })
    }

    /// `len` consecutive images, in the same memory.
    pub fn part(&self, start: usize, len: usize) -> Result<Planes, EngineError> {
        Ok(Planes {
            held: self.held.f_narrow(0, start as i64, len as i64)?,
            ..self.clone()
        })
    }

    pub fn shape(&self) -> InputShape {
        self.shape
    }

    pub fn blocks(&self) -> Blocks {
        self.blocks
    }

    pub fn len(&self) -> usize {
        self.held.size().first().map_or(0, |&images| images as usize)
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Bytes of device memory used, which clones share.
    pub fn bytes(&self) -> u64 {
        2 * self.held.numel() as u64
    }

    /// Views the same images as different `Blocks`, with the same or fewer coefficients. The quantisation factor must
    /// be the same, unless the images are undivided, in which case any factor is allowed.
    pub fn seen_as(&self, blocks: Blocks) -> Result<Planes, EngineError> {
        let held = self.held_blocks;
        let (has, needs) = (held.quant.keeps(held.keep), blocks.quant.keeps(blocks.keep));
        let is_inside = held.family() == blocks.family()
            && blocks.keep > 0
            && (0..3).all(|at: usize| needs[at] <= has[at]);
        let Some(rest) = held.quant.rest(blocks.quant).filter(|_| is_inside) else {
            return Err(EngineError::BadData(format!(
                "{held:?} cannot be viewed as {blocks:?}"
            )));
        };
        let size = self.held.size();
        let (from, to) = (i64::from(held.side()), i64::from(blocks.side()));
        let [_, channels, height, width] = size[..] else {
            return Err(EngineError::BadData(format!(
                "images must have 4 dimensions, not {size:?}"
            )));
        };
        let grid = [height / from, width / from];
        let [height, width] = grid.map(|blocks| (blocks * to) as u16);
        let shape = InputShape {
            channels: channels as u16,
            height,
            width,
        };
        let device = self.held.device();

        Ok(Planes {
            held: self.held.shallow_clone(),
            held_blocks: held,
            shape,
            blocks,
            mask: match needs == has {
                true => None,
                false => blocks.mask(grid, Kind::Int16, device)?,
            },
            steps: match rest.division() == Quantisation::NONE {
                true => None,
                false => Some(steps(blocks, grid, device)?),
            },
        })
    }

    /// Integer values of the images with these indices.
    pub(crate) fn select(&self, images: &Tensor) -> Result<Tensor, EngineError> {
        self.narrow(self.held.f_index_select(0, images)?)
    }

    /// Integer values of `len` consecutive images.
    pub(crate) fn range(&self, start: usize, len: usize) -> Result<Tensor, EngineError> {
        self.narrow(self.held.f_narrow(0, start as i64, len as i64)?)
    }

    /// Extracts the requested coefficients from the stored images.
    fn narrow(&self, images: Tensor) -> Result<Tensor, EngineError> {
        if self.blocks == self.held_blocks {
            return Ok(images);
        }
        let (from, to) = (i64::from(self.held_blocks.side()), i64::from(self.blocks.side()));
        let [n, channels, rows, columns] = batch_size(self.shape);
        let blocks = images.f_view([n, channels, rows / to, from, columns / to, from])?;
        let part = blocks.f_narrow(3, 0, to)?.f_narrow(5, 0, to)?;
        let mut part = part.f_reshape([n, channels, rows, columns])?;
        if let Some(mask) = &self.mask {
            part = part.f_mul(mask)?;
        }
        match &self.steps {
            Some(steps) => divide(&part, steps),
            None => Ok(part),
        }
    }
}

impl Clone for Planes {
    fn clone(&self) -> Self {
        Planes {
            held: self.held.shallow_clone(),
            mask: self.mask.as_ref().map(Tensor::shallow_clone),
            steps: self
                .steps
                .as_ref()
                .map(|steps| steps.each_ref().map(Tensor::shallow_clone)),
            ..*self
        }
    }
}

/// Any number of images × channels × rows × columns.
fn batch_size(shape: InputShape) -> [i64; 4] {
    [-1, shape.channels.into(), shape.height.into(), shape.width.into()]
}

/// Copies integers from main memory to the device.
pub(crate) fn upload(values: &[i16], shape: InputShape, device: Device) -> Result<Tensor, EngineError> {
    Ok(upload_slice(values, device)?.f_view(batch_size(shape))?)
}

/// For each value: what is added to its magnitude, what that is divided by, and the multiplier for its position.
fn steps(blocks: Blocks, grid: [i64; 2], device: Device) -> Result<[Tensor; 3], EngineError> {
    let side = i64::from(blocks.side());
    let of_blocks = blocks.quant.table.positions().multipliers(Size {
        height: grid[0] as u32,
        width: grid[1] as u32,
    });
    let each = |number: &dyn Fn(u8, (u16, u16)) -> i32| {
        let numbers =
            (0..grid[0] * side).flat_map(|row| (0..grid[1] * side).map(move |column| (row, column)));
        let numbers = numbers.map(|(row, column)| {
            number(
                of_blocks[(row / side * grid[1] + column / side) as usize],
                ((row % side) as u16, (column % side) as u16),
            )
        });
        Tensor::f_from_slice(&Vec::from_iter(numbers))?
            .f_view([grid[0] * side, -1])?
            .f_to_device(device)
    };
    let multipliers = each(&|multiplier, cell| if cell == (0, 0) { 1 } else { multiplier.into() })?;
    let outside_zone = each(&|_, cell| {
        if blocks.family().frequencies(cell) == (0, 0) {
            100
        } else {
            100 - i32::from(blocks.quant.dead_zone)
        }
    })?;
    let factors = blocks
        .table(grid, Kind::Int, device, |step, _| step.factor.into())?
        .f_mul(&multipliers)?;
    Ok([
        factors.f_mul(&outside_zone)?.f_div_scalar_mode(200, "trunc")?,
        factors,
        multipliers,
    ])
}

/// Divides undivided integers as the codec does.
fn divide(values: &Tensor, [offsets, factors, multipliers]: &[Tensor; 3]) -> Result<Tensor, EngineError> {
    // Widens before removing the sign: −32,768 has no positive counterpart in 16 bits.
    let mut magnitude = values.f_to_kind(Kind::Int)?.f_abs()?;
    let rounded = magnitude.f_add_(offsets)?.f_div_tensor_mode(factors, "trunc")?;
    Ok(rounded
        .f_mul(multipliers)?
        .f_mul(&values.f_sign()?)?
        .f_to_kind(Kind::Int16)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_codec::{Picture, Transform, place, quantise};
    use imgcalc_shared::format::{Family, Format, Size};

    fn placed(format: Format, size: Size, quant: u16) -> Vec<i16> {
        let Size { height, width } = format.plane(size);
        let all = 2 * 3 * format.values(size) as usize;
        let values: Vec<i16> = (0..all)
            .map(|index| quantise((index * 37 % 1001) as i16 - 500, quant))
            .collect();
        let mut planes = vec![0; 2 * 3 * (height * width) as usize];
        let family = format.family();
        let images = values.chunks_exact(values.len() / 2);
        for (values, planes) in images.zip(planes.chunks_exact_mut(3 * (height * width) as usize)) {
            place(values, family, size, 3, format.keep(), planes).unwrap();
        }
        planes
    }

    fn shape(format: Format, size: Size) -> InputShape {
        let Size { height, width } = format.plane(size);
        InputShape {
            channels: 3,
            height: height as u16,
            width: width as u16,
        }
    }

    #[test]
    fn planes_of_a_larger_keep_serve_every_smaller_one() {
        let family: Family = "2x2-r-b8".parse().unwrap();
        let size = Size {
            height: 32,
            width: 24,
        };
        for (stored, quant) in [(15, 1), (9, 7), (8, 1), (5, 7)] {
            let held = family.format(stored, quant).unwrap();
            let values = placed(held, size, quant);
            let planes = Planes::new(&values, shape(held, size), held.into()).unwrap();
            for keep in 1..=stored {
                let format = family.format(keep, 7).unwrap();
                // A smaller keep is the upper-left part of each block, so the expected values are picked from
                // the larger one.
                let seen = planes.seen_as(format.into()).unwrap();
                assert_eq!(seen.shape(), shape(format, size));
                let found: Vec<i16> = Vec::try_from(seen.range(0, 2).unwrap().contiguous().view(-1)).unwrap();
                assert_eq!(
                    found,
                    narrowed(&values, held, format, size),
                    "{format} out of {held}"
                );
            }
        }
    }

    #[test]
    fn a_view_has_the_integers_that_the_codec_gives_for_its_format() {
        let size = Size {
            height: 24,
            width: 36,
        };
        let samples = (0..24 * 36 * 3u32).map(|at| (at * at % 251) as u8);
        let picture = Picture::new(size, 3, samples.collect()).unwrap();
        let encoded = |format: Format| {
            let mut transform = Transform::new(format.family(), size, 3).unwrap();
            let values = transform.values(&picture, format).unwrap();
            let mut planes = vec![0; shape(format, size).values()];
            place(&values, format.family(), size, 3, format.keep(), &mut planes).unwrap();
            planes
        };
        for formats in [
            ["square-k12-q1", "square-k8.4.0-q5.8.5-g200-z30"],
            ["square-k12-q1", "square-k9-q5-z30-tkiihhfgj.jijhefjk.7bcbijjk"],
            [
                "square-k12-q1",
                "square-k9-q5-z30-tkiihhfgj-pc8o88.84448.94048.8474a.08888",
            ],
            ["wide-k9.9.5-q5-g100", "wide-k9.3.3-q5-g100"],
            ["tall-k9-q5.8.8", "tall-k0.6.0-q8"],
            ["lower-right-k23-q1", "lower-right-k14-q3-z60"],
        ] {
            let [held, format] = formats.map(|rest| format!("1x1-b12-{rest}").parse::<Format>().unwrap());
            let planes = Planes::new(&encoded(held), shape(held, size), held.into()).unwrap();
            let seen = planes.seen_as(format.into()).unwrap().range(0, 1).unwrap();
            let found: Vec<i16> = Vec::try_from(seen.contiguous().view(-1)).unwrap();
            assert_eq!(found, encoded(format), "{format} out of {held}");
        }
    }

    /// Reference implementation, value by value.
    fn narrowed(values: &[i16], held: Format, format: Format, size: Size) -> Vec<i16> {
        let (from, to) = (usize::from(held.side()), usize::from(format.side()));
        let quant = if held.quant() == format.quant() {
            1
        } else {
            format.quant().factor()
        };
        let wide = held.plane(size).width as usize;
        let at = |row: usize, column: usize| {
            let (i, j) = (row % to, column % to);
            match i + j < usize::from(format.keep()) {
                true => quantise(
                    values[(row / to * from + i) * wide + column / to * from + j],
                    quant,
                ),
                false => 0,
            }
        };
        let (rows, columns) = (values.len() / wide / from * to, wide / from * to);
        (0..rows)
            .flat_map(|row| (0..columns).map(move |column| (row, column)))
            .map(|(row, column)| at(row, column))
            .collect()
    }

    #[test]
    fn views_of_missing_coefficients_are_refused() {
        let format: Format = "1x1-b8-k4-q20".parse().unwrap();
        let size = Size::square(16);
        let planes = Planes::new(&placed(format, size, 20), shape(format, size), format.into()).unwrap();
        for other in [
            "1x1-b8-k5-q20",
            "1x1-b8-k4-q50",
            "1x1-b16-k4-q20",
            "1x1-b8-square-k2-q20",
        ] {
            let other: Format = other.parse().unwrap();
            assert!(planes.seen_as(other.into()).is_err(), "{other}");
        }
        assert!(Planes::new(&[0; 7], shape(format, size), format.into()).is_err());
    }
}
