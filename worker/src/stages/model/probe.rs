//! A model's sensitivity without gradients: how far its outputs move for equally strong noise in each band of frequencies.

use super::Loaded;
use super::answers::distance;
use crate::stages::{Observer, stop_if_asked};
use imgcalc_codec::{Picture, Transform};
use imgcalc_data::dataset::load_originals;
use imgcalc_data::files::for_model::codec_like;
use imgcalc_shared::format::{Family, Table};
use imgcalc_shared::random::Random;
use imgcalc_shared::task::{Encoding, ModelTask, Probed};
use rayon::prelude::*;

/// The deviation of the noise in levels. It is far above that of rounding, and about that of good files.
const NOISE: f64 = 3.0;
/// The picture of the noise alone varies around this level.
const GREY: u8 = 128;

pub(super) fn run(
    loaded: &mut Loaded,
    task: &ModelTask,
    family: Family,
    observer: &dyn Observer,
) -> anyhow::Result<Probed> {
    let model = &*task.model;
    let originals = loaded.originals(task.images.clone())?;
    let read = |picture: &Picture| picture.resized(model.reading(), model.size);
    let clean = loaded.predict(&Vec::from_iter(
        originals.iter().map(|original| read(original.in_format())),
    ))?;
    let mut transform = Transform::new(family, model.stored_size(), model.channels)?;
    let mut random = Random::new(task.images.start.into(), "noise of a probe");
    // Bands × images.
    let mut moved: Vec<Vec<f64>> = Vec::new();
    for band in 0..usize::from(model.channels) * Table::KNOTS {
        stop_if_asked(observer)?;
        let noise = noise(
            &mut transform,
            (band / Table::KNOTS) as u16,
            band % Table::KNOTS,
            &mut random,
        )?;
        let noisy: Vec<Picture> = originals
            .par_iter()
            .map(|original| read(&plus(original.in_format(), &noise)))
            .collect();
        moved.push(
            loaded
                .predict(&noisy)?
                .iter()
                .zip(&clean)
                .map(|(after, before)| distance(before, after, model).powi(2))
                .collect(),
        );
    }
    // Every image counts the same, however close to a decision it is.
    let totals = Vec::from_iter((0..clean.len()).map(|image| {
        moved
            .iter()
            .map(|band| band[image])
            .sum::<f64>()
            .max(f64::MIN_POSITIVE)
    }));
    let shares = Vec::from_iter(moved.iter().map(|band| {
        band.iter()
            .zip(&totals)
            .map(|(own, total)| own / total)
            .sum::<f64>()
    }));
    let first = load_originals(
        &loaded.base,
        &loaded.manifest,
        task.images.start..task.images.start + 1,
    )?;
    Ok(Probed {
        responses: shares.as_chunks().0.into(),
        like_source: Encoding::divided(codec_like(&first[0], model.channels)?, 1),
    })
}

/// Noise in the frequencies on which one digit of a table acts.
fn noise(
    transform: &mut Transform,
    channel: u16,
    knot: usize,
    random: &mut Random,
) -> anyhow::Result<Picture> {
    let layout = transform.layout();
    let family = layout.family();
    let share = |cell| Table::shares(family.block, family.frequencies(cell))[knot];
    let all: f64 = (0..family.rings())
        .flat_map(|ring| family.cells(ring))
        .map(share)
        .sum();
    let mut values = vec![0; layout.values(family.rings())];
    for ring in 0..family.rings() {
        for (cell, blocks) in family
            .cells(ring)
            .zip(values[layout.run_start(ring, channel)..].chunks_mut(layout.blocks()))
        {
            let deviation =
                NOISE * f64::from(family.block) * (share(cell) / all.max(f64::MIN_POSITIVE)).sqrt();
            blocks.fill_with(|| random.symmetric(deviation * 3_f64.sqrt()).round() as i16);
        }
    }
    Ok(transform.picture(&values, family.rings(), 1.into())?)
}

fn plus(picture: &Picture, noise: &Picture) -> Picture {
    let samples = picture
        .samples
        .iter()
        .zip(&noise.samples)
        .map(|(level, noise)| level.saturating_add_signed(noise.wrapping_sub(GREY).cast_signed()));
    Picture {
        samples: samples.collect(),
        ..*picture
    }
}
