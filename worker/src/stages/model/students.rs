//! Records the lessons that a student is trained on.

use bytes::Bytes;
use imgcalc_codec::{Picture, Transform, batch};
use imgcalc_data::Base;
use imgcalc_data::dataset::{load_manifest, load_originals};
use imgcalc_data::files::for_model::Original;
use imgcalc_infer::loss::{self, Reader};
use imgcalc_infer::prediction::Prediction;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::model::Model;
use imgcalc_shared::task::{Lesson, ModelTask};
use rayon::prelude::*;

use super::cascade::scaled_values;
use super::{Loaded, Put};
use crate::stages::{Observer, probabilities, stop_if_asked};

/// The number of decoded images in memory. The first so many are also flipped and turned.
const AT_ONCE: u32 = 64;

pub(super) fn teach(
    loaded: &mut Loaded,
    task: &ModelTask,
    format: Format,
    is_scaled: bool,
    put: Put,
    observer: &dyn Observer,
) -> anyhow::Result<Lesson> {
    let model = &*task.model;
    let mut transform = Transform::new(format.family(), model.stored_size(), model.channels)?;
    let mut values = Vec::new();
    let mut probabilities = Vec::new();
    let mut invariance = None;
    loaded.each_part(
        task.images.clone(),
        AT_ONCE as usize,
        |loaded, part, originals| {
            stop_if_asked(observer)?;
            let inputs: Vec<&Picture> = originals.iter().map(|original| &original.input).collect();
            let predictions = if task.recorded.is_empty() {
                loaded.predict(inputs.iter().copied())?
            } else {
                loaded.references(part.clone(), &originals)?
            };
            let files = if is_scaled {
                load_originals(&loaded.base, &loaded.manifest, part.clone())?
            } else {
                Vec::new()
            };
            let scaled: Vec<_> = files
                .par_iter()
                .map(|file| scaled_values(file, model, format))
                .collect();
            let mut scaled = scaled.into_iter();
            for (original, own) in originals.iter().zip(&predictions) {
                let of_pixels = || transform.values(original.in_format(), format);
                values.push(scaled.next().flatten().map_or_else(of_pixels, Ok)?);
                probabilities.extend(loss::lesson(own, model)?);
            }
            if part.start == 0 {
                invariance = Some(invariance_of(
                    |moved| loaded.predict(&moved),
                    model,
                    &inputs,
                    &predictions,
                )?);
            }
            Ok(())
        },
    )?;
    let values: Vec<&[i16]> = values.iter().map(Vec::as_slice).collect();
    Ok(Lesson {
        images: values.len() as u32,
        pictures: put("pictures", batch::encode(&values, transform.layout(), format, 0)?)?,
        answers: put("answers", probabilities::seal(&probabilities))?,
        invariance,
    })
}

/// The values of the task's images in a format, as students get them of the original files.
pub fn student_values(base: &Base, task: &ModelTask, format: Format) -> anyhow::Result<Vec<Vec<i16>>> {
    let model = &*task.model;
    let files = load_originals(base, &load_manifest(base, &task.dataset)?, task.images.clone())?;
    let values = |file: &Bytes| match scaled_values(file, model, format) {
        Some(values) => Ok(values),
        None => {
            let mut transform = Transform::new(format.family(), model.stored_size(), model.channels)?;
            Ok(transform.values(Original::decode(file, model)?.in_format(), format)?)
        }
    };
    files.par_iter().map(values).collect()
}

/// See [`Lesson::invariance`]. Only squares are turned.
pub(in crate::stages) fn invariance_of(
    mut predict: impl FnMut(Vec<Picture>) -> anyhow::Result<Vec<Prediction>>,
    model: &Model,
    inputs: &[&Picture],
    before: &[Prediction],
) -> anyhow::Result<[f64; 3]> {
    let reader = Reader::new(model, &[]);
    let mut share = |source: fn(Size, u32, u32) -> [u32; 2]| {
        let moved = |picture: &&Picture| {
            let Picture { size, channels, .. } = **picture;
            let mut samples = Vec::with_capacity(picture.samples.len());
            for at in 0..size.height * size.width {
                let [row, column] = source(size, at / size.width, at % size.width);
                samples.extend_from_slice(
                    &picture.samples[(row * size.width + column) as usize * usize::from(channels)..]
                        [..channels.into()],
                );
            }
            Picture {
                size,
                channels,
                samples,
            }
        };
        let after = predict(inputs.iter().map(moved).collect())?;
        let same = before
            .iter()
            .zip(&after)
            .filter(|(a, b)| reader.answer(0, a) == reader.answer(0, b));
        anyhow::Ok(same.count() as f64 / inputs.len() as f64)
    };
    let are_square = inputs
        .iter()
        .map(|picture| picture.size)
        .chain([model.stored_size()])
        .all(|size| size.height == size.width);
    Ok([
        share(|size, row, column| [row, size.width - 1 - column])?,
        share(|size, row, column| [size.height - 1 - row, column])?,
        if are_square {
            share(|size, row, column| [size.height - 1 - column, row])?
        } else {
            0.0
        },
    ])
}
