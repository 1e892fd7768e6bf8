//! Cheaper variants of the model itself: in fewer bits, on smaller pictures, and with scaled decoding.

use bytes::Bytes;
use imgcalc_data::dataset::load_originals;
use imgcalc_data::{Base, nets};
use imgcalc_infer::model::Array;
use imgcalc_shared::model::Model;
use imgcalc_shared::task::{Failure, FailureClass, LastStep, Lightened, ModelTask};
use std::ops::Range;

use super::{Loaded, Put, cascade};
use crate::python;

/// In percent of the sides.
const SHRINKS: [u8; 3] = [85, 70, 50];
/// No further image is added to a sample that has this many values.
const SAMPLE_VALUES: usize = 1 << 24;

pub(super) fn make(
    loaded: &mut Loaded,
    task: &ModelTask,
    int8: bool,
    float16: bool,
    scaled_jpeg: bool,
    put: Put,
) -> anyhow::Result<Lightened> {
    let model = &*task.model;
    let first = loaded.decode(0..1)?.remove(0);
    let mut found = Lightened::default();
    let mut size = first.input.size;
    for percent in SHRINKS {
        let smaller = model.shrinking(Some(percent));
        let is_smaller = std::mem::replace(&mut size, smaller.shrunk(first.input.size)) != size;
        // Some files claim to take any size, and then fail.
        if is_smaller
            && loaded.session.input.size.or(model.padded).is_none()
            && loaded.session.predict(&smaller, &[&first.input]).is_ok()
        {
            found.shrinks.push(percent);
        }
    }
    if scaled_jpeg {
        let files = load_originals(&loaded.base, &loaded.manifest, task.images.clone())?;
        found.scaled_jpeg = files
            .iter()
            .any(|file| cascade::scaled_input(file, model).is_some());
    }
    if int8 || float16 {
        need(&["onnx", "onnxruntime"])?;
        let own = file(&loaded.base, model, &LastStep::default())?;
        let lighter = if int8 {
            python::quantise_model(&own, &sample(loaded, model, task.images.clone())?)
        } else {
            python::halve_model(&own)
        };
        let tried = lighter.and_then(|file| {
            loaded
                .runtime
                .open_model_for(&file, model)?
                .predict(model, &[&first.input])?;
            Ok(file)
        });
        match tried {
            Ok(file) if int8 => found.int8 = Some(put("int8", file)?),
            Ok(file) => found.float16 = Some(put("float16", file)?),
            // A Python that was killed says nothing about the model.
            Err(why) if why.is::<python::NoResult>() => return Err(why),
            Err(why) => found.refusal = Some(format!("{:.300}", why.to_string())),
        }
    }
    Ok(found)
}

/// Another worker may have the packages that this one lacks.
pub(super) fn need(packages: &[&str]) -> Result<(), Failure> {
    python::need(packages).map_err(|why| Failure::new(FailureClass::Machine, why.to_string()))
}

pub(super) fn file(base: &Base, model: &Model, last: &LastStep) -> Result<Bytes, Failure> {
    last.file().map_or_else(
        || nets::load_model(base, &model.digest),
        |file| base.get_verified(file),
    )
}

/// The model's inputs for some of these images.
pub(super) fn sample(loaded: &Loaded, model: &Model, images: Range<u32>) -> anyhow::Result<Vec<Vec<Array>>> {
    let mut runs: Vec<Vec<Array>> = Vec::new();
    for original in loaded.decode(images)? {
        if runs
            .iter()
            .flatten()
            .map(|array| array.values.len())
            .sum::<usize>()
            < SAMPLE_VALUES
        {
            runs.push(loaded.session.input_arrays(model, &original.input)?);
        }
    }
    Ok(runs)
}
