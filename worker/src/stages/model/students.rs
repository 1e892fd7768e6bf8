//! What comes before and after the training of a student: its lessons, and its package.

use imgcalc_codec::{Picture, Transform, batch};
use imgcalc_data::Base;
use imgcalc_engine::{Planes, Predictor};
use imgcalc_infer::prediction::Prediction;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::model::Model;
use imgcalc_shared::package::{Package, Variant};
use imgcalc_shared::task::{Lesson, ModelTask, TaskId};
use imgcalc_shared::training::Net;

use super::{Loaded, Put};
use crate::python;
use crate::stages::train::lessons;
use crate::stages::{Observer, definition, stop_if_asked};

/// The number of decoded images in memory. The first so many are also flipped and turned.
const AT_ONCE: u32 = 64;

pub(super) fn teach(
    loaded: &mut Loaded,
    task: &ModelTask,
    format: Format,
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
            let predictions = loaded.predict(inputs.iter().copied())?;
            for (original, own) in originals.iter().zip(&predictions) {
                values.push(transform.values(original.in_format(), format)?);
                probabilities.extend(own.probabilities());
            }
            if part.start == 0 {
                invariance = Some(invariance_of(loaded, model, &inputs, &predictions)?);
            }
            Ok(())
        },
    )?;
    let values: Vec<&[i16]> = values.iter().map(Vec::as_slice).collect();
    Ok(Lesson {
        images: values.len() as u32,
        pictures: put("pictures", batch::encode(&values, transform.layout(), format, 0)?)?,
        answers: put("answers", lessons::seal(&probabilities))?,
        invariance,
    })
}

/// See [`Lesson::invariance`]. Only squares are turned.
fn invariance_of(
    loaded: &mut Loaded,
    model: &Model,
    inputs: &[&Picture],
    before: &[Prediction],
) -> anyhow::Result<[f64; 3]> {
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
        let after = loaded.predict(&inputs.iter().map(moved).collect::<Vec<_>>())?;
        let same = before
            .iter()
            .zip(&after)
            .filter(|(a, b)| model.decision(a.probabilities()) == model.decision(b.probabilities()));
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

/// The description of a student. The package of its model names the classes, and states the accuracy.
pub(super) fn package(task: &ModelTask, classes: u16, training: TaskId, format: Format) -> Package {
    let model = &task.model;
    Package {
        name: "student".into(),
        format,
        size: model.stored_size(),
        fit: Fit::Model(model.storing()).with_white(model.white),
        channels: model.channels,
        classes: (0..classes).map(|class| class.to_string()).collect(),
        accuracy: 0.0,
        images: 0,
        dataset: task.dataset,
        task: training,
        first: None,
        codebook: None,
        variant: Variant::default(),
        model: None,
        students: None,
    }
}

pub(super) fn export(
    base: &Base,
    package: &Package,
    net: &Net,
    weights: &ObjectRef,
) -> anyhow::Result<Vec<u8>> {
    let definition = definition::of(base, net)?;
    let weights = base.get_verified(weights)?;
    let shape = package.shape();
    let like = Planes::new(&vec![0; shape.values()], shape, package.format.into())?;
    let predictor = Predictor::new(&definition, &weights, &like, package.classes.len() as u16)?;
    let body = match definition.script() {
        Some(script) => {
            super::variants::need(&["torch", "onnx", "safetensors"])?;
            python::export(script, Some(&weights), shape)?
        }
        None => predictor.body(package, net)?,
    };
    Ok(predictor.package(package, net, &body)?)
}
