//! Runs the backbone of a pretrained student, and writes the package of a trained one.

use super::definition;
use imgcalc_codec::place;
use imgcalc_data::{Base, nets};
use imgcalc_engine::{Planes, Predictor};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::fit::Fit;
use imgcalc_shared::format::Format;
use imgcalc_shared::model::Model;
use imgcalc_shared::package::{Package, Variant};
use imgcalc_shared::task::{Backbone, Failure, TaskId};
use imgcalc_shared::training::Net;
use imgcalc_worker::python;

/// The description of a student. The package of its model names the classes, and states the accuracy.
pub(super) fn package(
    model: &Model,
    dataset: Digest,
    classes: u16,
    training: TaskId,
    format: Format,
) -> Package {
    Package {
        name: "student".into(),
        format,
        size: model.stored_size(),
        fit: Fit::Model(model.storing()).with_white(model.white),
        channels: model.channels,
        classes: (0..classes).map(|class| class.to_string()).collect(),
        accuracy: 0.0,
        images: 0,
        dataset,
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
            // Another worker may have the packages that this one lacks.
            python::need(&["torch", "onnx", "safetensors"])
                .map_err(|why| Failure::machine(why.to_string()))?;
            python::export(script, Some(&weights), shape)?
        }
        None => predictor.body(package, net)?,
    };
    Ok(predictor.package(package, net, &body)?)
}

/// The features of the images with these values, for a student with this package.
pub(super) fn features(
    base: &Base,
    package: &Package,
    backbone: &Backbone,
    images: &[Vec<i16>],
) -> anyhow::Result<Vec<u8>> {
    let format = backbone.format;
    let shape = package.shape();
    let mut planes = vec![0; images.len() * shape.values()];
    for (values, out) in images.iter().zip(planes.chunks_mut(shape.values())) {
        place(
            values,
            format.family(),
            package.size,
            shape.channels,
            format.keep(),
            out,
        )?;
    }
    let weights = backbone
        .weights
        .map(|digest| nets::load_weights(base, &digest))
        .transpose()?;
    let definition = definition::of(base, &backbone.net)?;
    let features = Planes::new(&planes, shape, format.into()).and_then(|planes| {
        imgcalc_engine::features(&definition, weights.as_deref(), &backbone.normalisation, &planes)
    });
    Ok(features.map_err(Failure::from)?)
}
