//! A model's sensitivity without gradients: how far its outputs move when one band of frequencies is rounded.

use super::Loaded;
use super::answers::distance;
use crate::stages::{Observer, stop_if_asked};
use imgcalc_codec::{Picture, Transform};
use imgcalc_data::dataset::load_originals;
use imgcalc_data::files::for_model::codec_like;
use imgcalc_shared::format::{Family, Table};
use imgcalc_shared::task::{Encoding, ModelTask, Probed};
use rayon::prelude::*;

/// The step that is rounded to. With a much smaller one, the error of a block's mean would vanish in 8-bit pixels.
const STEP: f64 = 40.0;
/// The picture of an error alone varies around this level.
const GREY: u8 = 128;

pub(super) fn run(
    loaded: &mut Loaded,
    task: &ModelTask,
    family: Family,
    observer: &dyn Observer,
) -> anyhow::Result<Probed> {
    let model = &*task.model;
    let read = |picture: &Picture| picture.resized(model.reading(), model.size);
    let transform = || Transform::new(family, model.stored_size(), model.channels);
    let bands = usize::from(model.channels) * Table::KNOTS;
    let mut responses = vec![0.0; bands];
    let mut energies = vec![0.0; bands];
    for original in loaded.originals(task.images.clone())? {
        stop_if_asked(observer)?;
        let picture = original.in_format();
        let spectrum = transform()?.spectrum(picture, family.rings())?;
        let rounded = (0..bands).into_par_iter().map(|band| {
            let (error, energy) = error_in(band, &spectrum, &mut transform()?)?;
            anyhow::Ok((read(&plus(picture, &error)), energy))
        });
        let (pictures, own_energies): (Vec<_>, Vec<_>) = rounded.collect::<Result<_, _>>()?;
        let clean = loaded.predict([&read(picture)])?;
        let predictions = loaded.predict(&pictures)?;
        let moved = predictions
            .iter()
            .map(|after| distance(&clean[0], after, model).powi(2));
        // Every image counts the same, however close to a decision it is.
        for (band, share) in shares(moved.collect()).into_iter().enumerate() {
            responses[band] += share;
            energies[band] += own_energies[band];
        }
    }
    let sensitivities = responses
        .iter()
        .zip(energies)
        .map(|(response, energy): (_, f64)| if energy > 0.0 { response / energy } else { 0.0 });
    let first = load_originals(
        &loaded.base,
        &loaded.manifest,
        task.images.start..task.images.start + 1,
    )?;
    Ok(Probed {
        responses: shares(sensitivities.collect()).as_chunks().0.into(),
        like_source: Encoding::divided(codec_like(&first[0], model.channels)?, 1),
    })
}

fn shares(parts: Vec<f64>) -> Vec<f64> {
    let total = parts.iter().sum::<f64>().max(f64::MIN_POSITIVE);
    parts.into_iter().map(|part| part / total).collect()
}

/// The error of rounding in the frequencies on which one digit of a table acts, and the sum of its squares.
fn error_in(band: usize, spectrum: &[f64], transform: &mut Transform) -> anyhow::Result<(Picture, f64)> {
    let layout = transform.layout();
    let family = layout.family();
    let mut errors = vec![0; spectrum.len()];
    let mut energy = 0.0;
    for ring in 0..family.rings() {
        let first = layout.run_start(ring, (band / Table::KNOTS) as u16);
        for (cell, start) in family.cells(ring).zip((first..).step_by(layout.blocks())) {
            let weight = Table::shares(family.block, family.frequencies(cell))[band % Table::KNOTS].sqrt();
            if weight == 0.0 {
                continue;
            }
            for (error, exact) in errors[start..][..layout.blocks()]
                .iter_mut()
                .zip(&spectrum[start..])
            {
                *error = (weight * ((exact / STEP).round() * STEP - exact)).round() as i16;
                energy += f64::from(*error).powi(2);
            }
        }
    }
    Ok((transform.picture(&errors, family.rings(), 1.into())?, energy))
}

fn plus(picture: &Picture, error: &Picture) -> Picture {
    let samples = picture
        .samples
        .iter()
        .zip(&error.samples)
        .map(|(level, error)| level.saturating_add_signed(error.wrapping_sub(GREY).cast_signed()));
    Picture {
        samples: samples.collect(),
        ..*picture
    }
}
