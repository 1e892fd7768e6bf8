//! What a net gets of pictures that are stored in some way. Nothing is written: for a single pass over the images, that would
//! take longer than encoding them.

use super::train::{blocks, shape};
use imgcalc_codec::{CodecError, Picture, Transform, place};
use imgcalc_data::baseline::{self, dct};
use imgcalc_data::dataset;
use imgcalc_engine::Mix;
use imgcalc_shared::dataset::Manifest;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{Encoding, Failure, Input};
use rayon::prelude::*;
use std::slice;

/// Level shift of pixels, so that a net sees values around zero, as it does with coefficients.
pub(super) const PIXEL_SHIFT: i16 = 128;

/// Images × channels × rows × columns. All pictures have the same shape.
pub(crate) fn planes(pictures: &[Picture], input: Input) -> Result<Vec<i16>, Failure> {
    planes_and_bytes(pictures, input).map(|(planes, _)| planes)
}

/// Like [`planes`], with the size of all files together if the input comes from ordinary files.
pub(super) fn planes_and_bytes(pictures: &[Picture], input: Input) -> Result<(Vec<i16>, usize), Failure> {
    let at_once = if input.codec().is_some() { 1 } else { 8 };
    let each = pictures.par_chunks(at_once).map(|pictures| match input {
        Input::Format(format) => in_format(pictures, format)
            .map(|planes| (planes, 0))
            .map_err(|error| {
                Failure::application(format!("the images cannot be stored in {format}: {error}"))
            }),
        Input::Encoded(encoding) => in_file(&pictures[0], encoding),
        Input::Pixels => Ok((pictures.iter().flat_map(levels).collect(), 0)),
    });
    let (planes, bytes): (Vec<_>, Vec<usize>) = each.collect::<Result<_, _>>()?;
    Ok((planes.concat(), bytes.iter().sum()))
}

/// The mix of these inputs, for a training on the dataset's pixels.
pub(super) fn mix(manifest: &Manifest, inputs: &[Input]) -> Result<Mix, Failure> {
    let (size, channels, all) = (manifest.size, manifest.channels, inputs.to_vec());
    let area = size.height as usize * size.width as usize;
    let picture = move |levels: &[i16]| {
        let pixels = (0..area).flat_map(|at| levels[at..].iter().step_by(area));
        let samples = pixels.map(|level| (level + PIXEL_SHIFT) as u8).collect();
        Picture {
            size,
            channels,
            samples,
        }
    };
    let store = move |at: usize, levels: &[i16]| {
        let pictures: Vec<Picture> = levels
            .par_chunks(area * usize::from(channels))
            .map(picture)
            .collect();
        planes(&pictures, all[at]).map_err(|failure| failure.message)
    };
    let inputs = inputs
        .iter()
        .map(|&input| Ok((shape(manifest, input)?, blocks(input))));
    Ok(Mix {
        inputs: inputs.collect::<Result<_, Failure>>()?,
        store: Box::new(store),
    })
}

/// There is at least one picture.
fn in_format(pictures: &[Picture], format: Format) -> Result<Vec<i16>, CodecError> {
    let (family, size, channels) = (format.family(), pictures[0].size, pictures[0].channels);
    let mut transform = Transform::new(family, size, channels)?;
    let each = transform.layout().plane_values(format.keep());
    let mut planes = vec![0; pictures.len() * each];
    for (picture, out) in pictures.iter().zip(planes.chunks_mut(each)) {
        place(
            &transform.values(picture, format)?,
            family,
            size,
            channels,
            format.keep(),
            out,
        )?;
    }
    Ok(planes)
}

fn in_file(picture: &Picture, encoding: Encoding) -> Result<(Vec<i16>, usize), Failure> {
    if encoding.coefficients().is_some() {
        let file = baseline::encode(slice::from_ref(picture), encoding)?.concat();
        return Ok((dct::read(&file, picture.size, picture.channels)?, file.len()));
    }
    baseline::stored(picture, encoding).map(|(stored, bytes)| (levels(&stored), bytes))
}

pub(crate) fn levels(picture: &Picture) -> Vec<i16> {
    let mut planes = Vec::with_capacity(picture.samples.len());
    dataset::append_planes(&picture.samples, picture.channels, &mut planes);
    planes.iter_mut().for_each(|value| *value -= PIXEL_SHIFT);
    planes
}
