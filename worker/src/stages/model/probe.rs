//! A model's sensitivity without gradients: how far its outputs move when one band of frequencies, or one region, is rounded.

use super::Loaded;
use crate::stages::ahead::ahead;
use crate::stages::{Observer, stop_if_asked};
use imgcalc_codec::{Picture, PixelDecoder, Transform};
use imgcalc_data::dataset::load_originals;
use imgcalc_data::files::for_model::codec_like;
use imgcalc_infer::loss::distance;
use imgcalc_infer::probe::{Part, plus};
use imgcalc_shared::format::{Family, Positions, Table};
use imgcalc_shared::task::{Encoding, ModelTask, Probed};
use rayon::prelude::*;

/// The step that is rounded to. With a much smaller one, the error of a block's mean would vanish in 8-bit pixels.
const STEP: f64 = 40.0;

pub(super) fn run(
    loaded: &mut Loaded,
    task: &ModelTask,
    family: Family,
    observer: &dyn Observer,
) -> anyhow::Result<Probed> {
    let model = &*task.model;
    let read = |picture: &Picture| picture.resized(model.reading(), model.size);
    let mut transform = Transform::new(family, model.stored_size(), model.channels)?;
    let layout = transform.layout();
    let pixels = PixelDecoder::new(layout, family.format(family.rings(), 1)?)?;
    let bands = usize::from(model.channels) * Table::KNOTS;
    let parts = Part::all(layout);
    let mut responses = vec![0.0; bands + Positions::REGIONS];
    let mut energies = responses.clone();
    let originals = loaded.originals(task.images.clone())?;
    let prepared = originals.iter().map(|original| {
        let picture = original.in_format();
        let mut errors = transform.spectrum(picture, family.rings())?;
        errors
            .iter_mut()
            .for_each(|exact| *exact = (*exact / STEP).round() * STEP - *exact);
        let rounded = parts.par_iter().map(|part| {
            let (own, energy) = part.of(&errors);
            anyhow::Ok((read(&plus(picture, &pixels.picture(&own)?)), energy as f64))
        });
        let (pictures, own_energies): (Vec<Picture>, Vec<f64>) = rounded.collect::<Result<_, _>>()?;
        anyhow::Ok((read(picture), pictures, own_energies))
    });
    ahead(prepared, |prepared| {
        for one in prepared {
            stop_if_asked(observer)?;
            let (clean, pictures, own_energies) = one?;
            let clean = loaded.predict([&clean])?;
            let predictions = loaded.predict(&pictures)?;
            let moved = predictions
                .iter()
                .map(|after| distance(&clean[0], after, model).powi(2));
            // Every image counts the same, however close to a decision it is.
            let moved = Vec::from_iter(moved);
            for (part, share) in [shares(&moved[..bands]), shares(&moved[bands..])]
                .concat()
                .into_iter()
                .enumerate()
            {
                responses[part] += share;
                energies[part] += own_energies[part];
            }
        }
        anyhow::Ok(())
    })?;
    let sensitivities = responses
        .iter()
        .zip(energies)
        .map(|(response, energy): (_, f64)| if energy > 0.0 { response / energy } else { 0.0 });
    let sensitivities = Vec::from_iter(sensitivities);
    let first = load_originals(
        &loaded.base,
        &loaded.manifest,
        task.images.start..task.images.start + 1,
    )?;
    Ok(Probed {
        responses: shares(&sensitivities[..bands]).as_chunks().0.into(),
        regions: shares(&sensitivities[bands..])[..].try_into()?,
        like_source: Encoding::divided(codec_like(&first[0], model.channels)?, 1),
    })
}

fn shares(parts: &[f64]) -> Vec<f64> {
    let total = parts.iter().sum::<f64>().max(f64::MIN_POSITIVE);
    parts.iter().map(|part| part / total).collect()
}
