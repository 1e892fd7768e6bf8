//! A test picture with sharp edges. `worker/export/preprocessing.py` gives the same one to the model's own library.

use anyhow::ensure;
use imgcalc_codec::Picture;
use imgcalc_host::model::normalise;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::Model;

const SIZE: Size = Size {
    height: 371,
    width: 500,
};
/// Only every so many values are compared.
const STRIDE: usize = 97;
/// The most that they may differ on average, in levels.
const DIFFERENCE_MAX: f64 = 0.5;

/// As this model gets it.
pub(super) fn picture(model: &Model) -> anyhow::Result<Picture> {
    let pixel = |row: u32, column: u32| {
        [1, 2, 3].map(|slope| (column * slope + 2 * row + 90 * ((column / 37 + row / 29) % 2)) as u8)
    };
    let samples = (0..SIZE.height * SIZE.width).flat_map(|at| pixel(at / SIZE.width, at % SIZE.width));
    Ok(Picture::new(SIZE, 3, samples.collect())?
        .with_channels(model.channels)?
        .resized(model.resize, model.size))
}

/// Fails unless the model's preprocessing gives the values that its library gave.
pub(super) fn check(model: &Model, expected: &[f32]) -> anyhow::Result<()> {
    let mut values = Vec::new();
    normalise(&picture(model)?, model, false, &mut values);
    let own = values.iter().step_by(STRIDE);
    let sum: f32 = own
        .clone()
        .zip(expected)
        .map(|(own, theirs)| (own - theirs).abs())
        .sum();
    let levels = f64::from(sum) * model.std[0] / expected.len() as f64;
    ensure!(
        own.len() == expected.len() && levels <= DIFFERENCE_MAX,
        "its library prepares images in a way that is not known here; the nearest, {model}, is off by {levels:.1} levels. Choose one with --resize"
    );
    Ok(())
}
