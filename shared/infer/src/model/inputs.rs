//! From pictures to a model's inputs.

use imgcalc_codec::Picture;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::Model;
use imgcalc_shared::package::{Normalisation, PADS, PIXELS, graph_inputs};
use ort::value::{
    DynValue, Outlet, PrimitiveTensorElementType, SymbolicDimensions, Tensor, TensorElementType, ValueType,
};
use rayon::prelude::*;
use std::fmt::Debug;

use crate::session::Values;
use crate::{Error, InputError};

/// The input with which DETR is told which pixels are not padding.
const MASK: &str = "pixel_mask";
/// The width and height to which RT-DETR and D-FINE scale their boxes.
const SIZES: &str = "orig_target_sizes";
/// Maximum number of images in a batch whose size the model fixes.
const FIXED_BATCH_MAX: i64 = 1024;
/// Beside a GPU, all cores work on a batch with at least this many values. On one core, it would take about as long as the net.
pub(crate) const PARALLEL_VALUES_MIN: usize = 1 << 20;

/// What a model's file says about its input.
#[derive(Clone, Debug)]
pub struct ImageInput {
    name: String,
    /// `None` if there is no axis for the images, and −1 if any number will do.
    batch: Option<i64>,
    pub channels: u16,
    /// `None` if any size will do.
    pub size: Option<Size>,
    is_interleaved: bool,
    /// Whether it takes levels as they are, instead of floats.
    pub takes_bytes: bool,
    pub element: TensorElementType,
    takes_sizes: bool,
    /// Its type and shape, in words.
    pub described: String,
    /// The shape of [`MASK`], if the model has that input.
    mask: Option<Vec<i64>>,
}

/// Who turns pixels into the numbers that a model takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Normaliser {
    Thread,
    /// For a GPU that cannot do it.
    AllCores,
    /// See [`Normalisation::prepended`].
    Graph,
}

/// The pictures of one run, which are repeated until there are `images`.
struct Pictures<'a> {
    pictures: &'a [&'a Picture],
    images: usize,
    /// Their height and width, and the same with any padding.
    own: [usize; 2],
    padded: [usize; 2],
}

impl ImageInput {
    pub(super) fn of(inputs: &[Outlet]) -> Option<ImageInput> {
        let (masks, others): (Vec<_>, Vec<_>) = inputs.iter().partition(|input| input.name() == MASK);
        let (sizes, others): (Vec<_>, Vec<_>) = others.into_iter().partition(|input| input.name() == SIZES);
        let [input] = others[..] else { return None };
        let (batch, sides) = match input.dtype().tensor_shape()?[..] {
            [a, b, c] => (None, [a, b, c]),
            [batch @ (-1 | 1..=FIXED_BATCH_MAX), a, b, c] => (Some(batch), [a, b, c]),
            _ => return None,
        };
        let (channels, sides, is_interleaved) = match sides {
            [channels @ (1 | 3), height, width] => (channels, [height, width], false),
            [height, width, channels @ (1 | 3)] => (channels, [height, width], true),
            [-1, height, width] => (3, [height, width], false),
            _ => return None,
        };
        let [height, width] = sides.map(|side| u32::try_from(side).ok());
        Some(ImageInput {
            name: input.name().into(),
            batch,
            channels: channels as u16,
            size: height.zip(width).map(|(height, width)| Size { height, width }),
            is_interleaved,
            takes_bytes: match input.dtype().tensor_type()? {
                TensorElementType::Float32 | TensorElementType::Float16 => false,
                TensorElementType::Uint8 | TensorElementType::Int8 | TensorElementType::Int32 => true,
                _ => return None,
            },
            element: input.dtype().tensor_type()?,
            takes_sizes: !sizes.is_empty(),
            described: input.dtype().to_string(),
            mask: masks
                .first()
                .and_then(|mask| Some(mask.dtype().tensor_shape()?.to_vec())),
        })
    }

    /// The input of a file that has not been opened; `None` unless it takes floats.
    pub(crate) fn of_floats(file: &[u8]) -> Option<ImageInput> {
        let outlets = graph_inputs(file)?.into_iter().map(|input| {
            let floats = [TensorElementType::Float32, TensorElementType::Float16];
            let is_it = |element: &TensorElementType| {
                ort::sys::ONNXTensorElementDataType::from(*element) as i32 == input.element
            };
            let tensor = ValueType::Tensor {
                ty: floats
                    .into_iter()
                    .find(is_it)
                    .unwrap_or(TensorElementType::Undefined),
                dimension_symbols: SymbolicDimensions::empty(input.shape.len()),
                shape: input.shape.into(),
            };
            Outlet::new(input.name, tensor)
        });
        ImageInput::of(&Vec::from_iter(outlets))
    }

    /// See [`Normalisation::prepended`].
    pub(crate) fn taking_pixels(&self, file: &[u8], normalisation: Normalisation) -> Option<Vec<u8>> {
        normalisation.prepended(file, &self.name, self.is_interleaved)
    }

    /// `None` if it takes any number of images.
    pub(super) fn fixed_batch(&self) -> Option<usize> {
        self.batch.unwrap_or(1).try_into().ok()
    }

    /// All inputs for so many images, unless the model fixes their number. The pictures have one size.
    pub(super) fn values(
        &self,
        model: &Model,
        pictures: &[&Picture],
        images: usize,
        normaliser: Normaliser,
    ) -> Result<Values, Error> {
        let images = self.fixed_batch().unwrap_or(images);
        let sides = |size: Size| [size.height as usize, size.width as usize];
        let own = sides(pictures[0].size);
        let [height, width] = model.padded.map_or(own, sides);
        if own[0] > height || own[1] > width {
            return Err(InputError::BeyondPadding.into());
        }
        let batch = Pictures {
            pictures,
            images,
            own,
            padded: [height, width],
        };
        let mut inputs = Vec::new();
        if normaliser == Normaliser::Graph {
            inputs.push((PIXELS.into(), self.bytes(model, &batch)?));
            if model.padded.is_some() {
                let ends = self.shape(0, [height - own[0], width - own[1]], 0, self.is_interleaved);
                let pads = Vec::from_iter(ends.iter().map(|_| 0).chain(ends.iter().map(|&end| end as i64)));
                inputs.push((PADS.into(), Tensor::from_array(([pads.len()], pads))?.into_dyn()));
            }
        } else {
            inputs.push((self.name.clone(), self.normalised(model, &batch, normaliser)?));
        }
        if self.takes_sizes {
            let sizes = [width as i64, height as i64].repeat(images);
            inputs.push((SIZES.into(), Tensor::from_array(([images, 2], sizes))?.into_dyn()));
        }
        if let Some(stated) = &self.mask {
            let shape = Vec::from_iter(
                stated
                    .iter()
                    .zip([images, height, width])
                    .map(|(&stated, own)| usize::try_from(stated).unwrap_or(own)),
            );
            let ones = if model.padded.is_some() {
                padded(&vec![1_i64; images * own[0] * own[1]], own, [height, width])
            } else {
                vec![1; shape.iter().product()]
            };
            inputs.push((MASK.into(), Tensor::from_array((shape, ones))?.into_dyn()));
        }
        Ok(inputs)
    }

    fn shape(
        &self,
        images: usize,
        [height, width]: [usize; 2],
        channels: usize,
        is_interleaved: bool,
    ) -> Vec<usize> {
        let sides = if is_interleaved {
            [height, width, channels]
        } else {
            [channels, height, width]
        };
        Vec::from_iter(self.batch.map(|_| images).into_iter().chain(sides))
    }

    /// The pixels as they are.
    fn bytes(&self, model: &Model, batch: &Pictures) -> Result<DynValue, Error> {
        let mut bytes = Vec::with_capacity(batch.images * batch.pictures[0].samples.len());
        for picture in batch.pictures.iter().cycle().take(batch.images) {
            bytes.extend_from_slice(&picture.samples);
        }
        let shape = self.shape(batch.images, batch.own, model.channels.into(), true);
        Ok(Tensor::from_array((shape, bytes))?.into_dyn())
    }

    fn normalised(&self, model: &Model, batch: &Pictures, normaliser: Normaliser) -> Result<DynValue, Error> {
        let changes_nothing = self.is_interleaved
            && (model.mean, model.std, model.bgr) == ([0.0; 3], [1.0; 3], false)
            && batch.own == batch.padded;
        match self.element {
            TensorElementType::Uint8 if changes_nothing => self.bytes(model, batch),
            TensorElementType::Uint8 => self.looked_up(model, batch, normaliser, |value| value.round() as u8),
            TensorElementType::Int8 => self.looked_up(model, batch, normaliser, |value| value.round() as i8),
            TensorElementType::Int32 => {
                self.looked_up(model, batch, normaliser, |value| value.round() as i32)
            }
            TensorElementType::Float16 => self.looked_up(model, batch, normaliser, half::f16::from_f32),
            _ => self.looked_up(model, batch, normaliser, |value| value),
        }
    }

    fn looked_up<T: PrimitiveTensorElementType + Copy + Debug + Default + Send + Sync + 'static>(
        &self,
        model: &Model,
        batch: &Pictures,
        normaliser: Normaliser,
        convert: fn(f32) -> T,
    ) -> Result<DynValue, Error> {
        let Pictures { pictures, own, .. } = *batch;
        let [height, width] = batch.padded;
        let channels = usize::from(model.channels);
        let samples = pictures[0].samples.len();
        let tables = tables(model).map(|table| table.map(convert));
        let mut values = vec![T::default(); batch.images * samples];
        let fill = |(nth, values): (usize, &mut [T])| {
            look_up(
                pictures[nth % pictures.len()],
                &tables,
                model.bgr,
                self.is_interleaved,
                values,
            );
        };
        if normaliser == Normaliser::AllCores && values.len() >= PARALLEL_VALUES_MIN {
            values.par_chunks_mut(samples).enumerate().for_each(fill);
        } else {
            values.chunks_mut(samples).enumerate().for_each(fill);
        }
        if model.padded.is_some() {
            let each = if self.is_interleaved { channels } else { 1 };
            values = padded(&values, [own[0], each * own[1]], [height, each * width]);
        }
        let shape = self.shape(batch.images, batch.padded, channels, self.is_interleaved);
        Ok(Tensor::from_array((shape, values))?.into_dyn())
    }
}

/// Appends the numbers that a model gets for a picture: channel after channel, unless they are interleaved.
pub fn normalise(picture: &Picture, model: &Model, is_interleaved: bool, values: &mut Vec<f32>) {
    let start = values.len();
    values.resize(start + picture.samples.len(), 0.0);
    look_up(
        picture,
        &tables(model),
        model.bgr,
        is_interleaved,
        &mut values[start..],
    );
}

/// The number for each level, in each of the model's channels.
fn tables(model: &Model) -> [[f32; 256]; 3] {
    [0, 1, 2].map(|channel| {
        std::array::from_fn(|level| ((level as f64 - model.mean[channel]) / model.std[channel]) as f32)
    })
}

fn look_up<T: Copy>(
    picture: &Picture,
    tables: &[[T; 256]; 3],
    bgr: bool,
    is_interleaved: bool,
    values: &mut [T],
) {
    let channels = usize::from(picture.channels);
    for (channel, by_level) in tables.iter().enumerate().take(channels) {
        let source = if bgr { channels - 1 - channel } else { channel };
        let own = picture
            .samples
            .chunks_exact(channels)
            .map(|pixel| by_level[usize::from(pixel[source])]);
        if is_interleaved {
            values
                .chunks_exact_mut(channels)
                .zip(own)
                .for_each(|(pixel, own)| pixel[channel] = own);
        } else {
            let plane = &mut values[channel * picture.samples.len() / channels..];
            plane.iter_mut().zip(own).for_each(|(value, own)| *value = own);
        }
    }
}

/// Planes of `from` rows and columns, with zeros on the right and below.
fn padded<T: Copy + Default>(values: &[T], from: [usize; 2], to: [usize; 2]) -> Vec<T> {
    let mut all = vec![T::default(); values.len() / (from[0] * from[1]) * to[0] * to[1]];
    for (at, row) in values.chunks(from[1]).enumerate() {
        all[(at / from[0] * to[0] + at % from[0]) * to[1]..][..from[1]].copy_from_slice(row);
    }
    all
}
