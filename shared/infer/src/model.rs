//! A user's model in ONNX Runtime: from pictures to predictions. Proofs and packages both run it through this code.

mod batching;
mod box_unit;
mod objects;
mod outputs;
mod parts;

pub use box_unit::check_box_unit;
pub use outputs::{Array, Element, softmax};
pub(crate) use outputs::{check_finite, sigmoid};
pub use parts::Part;

use crate::batches::Sessions;
use crate::net::NetAnswer;
use crate::prediction::Prediction;
use crate::{Error, InputError};
use imgcalc_codec::Picture;
use imgcalc_shared::fit::{Filter, Resize};
use imgcalc_shared::format::Size;
use imgcalc_shared::model::Model;
use ort::session::Session;
use ort::value::{DynValue, Tensor, TensorElementType};
use rayon::prelude::*;

/// The input with which DETR is told which pixels are not padding.
const MASK: &str = "pixel_mask";
/// The width and height to which RT-DETR and D-FINE scale their boxes.
const SIZES: &str = "orig_target_sizes";
/// Maximum number of images in a batch whose size the model fixes.
const FIXED_BATCH_MAX: i64 = 1024;

#[derive(Debug)]
pub struct ModelSession {
    sessions: Sessions,
    pub input: ImageInput,
    /// The most values in a batch of several images. On a CPU it starts at 0, so that no digit of a proof depends on other images.
    batch_values: usize,
    /// Whether it answers a batch as it does single images, once that has been tried.
    takes_batches: Option<bool>,
    /// See [`crate::net::Net::for_tables`].
    is_for_tables: bool,
}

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

impl ImageInput {
    fn of(session: &Session) -> Option<ImageInput> {
        let (masks, others): (Vec<_>, Vec<_>) =
            session.inputs().iter().partition(|input| input.name() == MASK);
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
}

/// Appends the numbers that a model gets for a picture: channel after channel, unless they are interleaved.
pub fn normalise(picture: &Picture, model: &Model, is_interleaved: bool, values: &mut Vec<f32>) {
    let start = values.len();
    values.resize(start + picture.samples.len(), 0.0);
    normalise_into(picture, model, is_interleaved, &mut values[start..]);
}

fn normalise_into(picture: &Picture, model: &Model, is_interleaved: bool, values: &mut [f32]) {
    let channels = usize::from(picture.channels);
    for channel in 0..channels {
        let by_level: [f32; 256] =
            std::array::from_fn(|level| ((level as f64 - model.mean[channel]) / model.std[channel]) as f32);
        let source = if model.bgr {
            channels - 1 - channel
        } else {
            channel
        };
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

impl ModelSession {
    pub(crate) fn new(sessions: Sessions) -> Result<ModelSession, Error> {
        let Some(input) = ImageInput::of(sessions.any()) else {
            let inputs = sessions
                .any()
                .inputs()
                .iter()
                .map(|input| format!("{:?} {}", input.name(), input.dtype()));
            return Err(Error::ModelInputs(inputs.collect()));
        };
        Ok(ModelSession {
            batch_values: if sessions.keep_shapes() {
                batching::GPU_VALUES
            } else {
                0
            },
            takes_batches: None,
            is_for_tables: false,
            sessions,
            input,
        })
    }

    /// The names of all outputs.
    pub fn output_names(&self) -> Vec<String> {
        self.sessions
            .any()
            .outputs()
            .iter()
            .map(|output| output.name().into())
            .collect()
    }

    /// The names and types of the outputs that are not among these arrays.
    pub fn other_outputs(&self, arrays: &[Array]) -> Vec<String> {
        self.sessions
            .any()
            .outputs()
            .iter()
            .filter(|output| arrays.iter().all(|array| array.name != output.name()))
            .map(|output| format!("{:?} ({})", output.name(), output.dtype()))
            .collect()
    }

    /// An entry of the file's metadata.
    pub fn metadata(&self, key: &str) -> Option<String> {
        self.sessions.any().metadata().ok()?.custom(key)
    }

    /// One prediction for each picture, which has been resized already. Objects are listed down to [`Model::score_min`].
    pub fn predict(&mut self, model: &Model, pictures: &[&Picture]) -> Result<Vec<Prediction>, Error> {
        let answers = self.answer(model, pictures)?;
        Ok(answers.into_iter().map(|(prediction, _)| prediction).collect())
    }

    pub(crate) fn answer(&mut self, model: &Model, pictures: &[&Picture]) -> Result<Vec<NetAnswer>, Error> {
        let shrink =
            |picture: &&Picture| picture.resized(Resize::stretch(Filter::OpenCv), model.shrunk(picture.size));
        let shrunk: Vec<Picture> = match model.rules.shrink {
            None => Vec::new(),
            Some(_) if self.sessions.keep_shapes() => pictures.par_iter().map(shrink).collect(),
            Some(_) => pictures.iter().map(shrink).collect(),
        };
        let pictures: Vec<&Picture> = if shrunk.is_empty() {
            pictures.into()
        } else {
            shrunk.iter().collect()
        };
        let mut predictions = Vec::with_capacity(pictures.len());
        for places in self.batches(model, &pictures) {
            let batch: Vec<&Picture> = places.iter().map(|&at| pictures[at]).collect();
            let sizes = self.batch_sizes(model, batch[0].size);
            let least = if self.is_for_tables { sizes.steady_min() } else { 1 };
            let images = sizes.padded(batch.len()).max(least);
            let arrays = self.run(model, &batch, images)?;
            predictions.extend(places.into_iter().zip(outputs::read(
                model,
                &arrays,
                images,
                batch[0].size,
                self.is_for_tables,
            )?));
        }
        predictions.sort_by_key(|(at, _)| *at);
        Ok(predictions.into_iter().map(|(_, own)| own).collect())
    }

    /// `None` if it takes any number of images.
    pub fn fixed_batch(&self) -> Option<usize> {
        self.input.batch.unwrap_or(1).try_into().ok()
    }

    /// The outputs that `model` names, or all if it names none, for one batch. A short batch is filled with repeats.
    pub fn outputs(&mut self, model: &Model, pictures: &[&Picture]) -> Result<Vec<Array>, Error> {
        let images = self.batch_sizes(model, pictures[0].size).padded(pictures.len());
        self.run(model, pictures, images)
    }

    fn run(&mut self, model: &Model, pictures: &[&Picture], images: usize) -> Result<Vec<Array>, Error> {
        let inputs = self.inputs(model, pictures, images)?;
        let outputs = self.sessions.of(images)?.run(inputs)?;
        if model.outputs.is_empty() {
            return Ok(outputs
                .iter()
                .filter_map(|(name, value)| Array::of(name, &value))
                .collect());
        }
        let named = |name: &String| {
            let array = outputs
                .get(name)
                .and_then(|value| Array::of(name, value))
                .ok_or_else(|| Error::MissingOutput(name.clone()))?;
            check_finite(name, &array.values)?;
            Ok(array)
        };
        model.outputs.iter().map(named).collect()
    }

    /// All that the model gets for one picture.
    pub fn input_arrays(&self, model: &Model, picture: &Picture) -> Result<Vec<Array>, Error> {
        Ok(self
            .inputs(model, &[picture], 1)?
            .iter()
            .filter_map(|(name, value)| Array::of(name, value))
            .collect())
    }

    /// For so many images, unless the model fixes their number.
    fn inputs(
        &self,
        model: &Model,
        pictures: &[&Picture],
        images: usize,
    ) -> Result<Vec<(String, DynValue)>, Error> {
        let input = &self.input;
        let images = self.fixed_batch().unwrap_or(images);
        let sides = |size: Size| [size.height as usize, size.width as usize];
        let own = sides(pictures[0].size);
        let [height, width] = model.padded.map_or(own, sides);
        if own[0] > height || own[1] > width {
            return Err(InputError::BeyondPadding.into());
        }
        let channels = usize::from(model.channels);
        let sides = if input.is_interleaved {
            [height, width, channels]
        } else {
            [channels, height, width]
        };
        let shape = Vec::from_iter(input.batch.map(|_| images).into_iter().chain(sides));
        let samples = pictures[0].samples.len();
        let mut values = vec![0.0; images * samples];
        let fill = |(nth, values): (usize, &mut [f32])| {
            normalise_into(
                pictures[nth % pictures.len()],
                model,
                input.is_interleaved,
                values,
            );
        };
        if self.sessions.keep_shapes() {
            // On one core, this would take about as long as a GPU takes for the net.
            values.par_chunks_mut(samples).enumerate().for_each(fill);
        } else {
            values.chunks_mut(samples).enumerate().for_each(fill);
        }
        if model.padded.is_some() {
            let each = if input.is_interleaved { channels } else { 1 };
            values = padded(&values, [own[0], each * own[1]], [height, each * width]);
        }
        let tensor = if input.element == TensorElementType::Int32 {
            let levels: Vec<_> = values.into_iter().map(|value| value.round() as i32).collect();
            Tensor::from_array((shape, levels))?.into_dyn()
        } else if input.element == TensorElementType::Float16 {
            let halves: Vec<_> = values.into_iter().map(half::f16::from_f32).collect();
            Tensor::from_array((shape, halves))?.into_dyn()
        } else if input.element == TensorElementType::Int8 {
            let levels: Vec<_> = values.into_iter().map(|value| value.round() as i8).collect();
            Tensor::from_array((shape, levels))?.into_dyn()
        } else if input.takes_bytes {
            Tensor::from_array((
                shape,
                Vec::from_iter(values.into_iter().map(|value| value.round() as u8)),
            ))?
            .into_dyn()
        } else {
            Tensor::from_array((shape, values))?.into_dyn()
        };
        let mut inputs = vec![(input.name.clone(), tensor)];
        if input.takes_sizes {
            let sizes = [width as i64, height as i64].repeat(images);
            inputs.push((SIZES.into(), Tensor::from_array(([images, 2], sizes))?.into_dyn()));
        }
        if let Some(stated) = &input.mask {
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
}

/// Planes of `from` rows and columns, with zeros on the right and below.
fn padded<T: Copy + Default>(values: &[T], from: [usize; 2], to: [usize; 2]) -> Vec<T> {
    let mut all = vec![T::default(); values.len() / (from[0] * from[1]) * to[0] * to[1]];
    for (at, row) in values.chunks(from[1]).enumerate() {
        all[(at / from[0] * to[0] + at % from[0]) * to[1]..][..from[1]].copy_from_slice(row);
    }
    all
}
