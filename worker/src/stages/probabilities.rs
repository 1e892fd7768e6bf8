//! The stored probabilities of a model, from which a student learns. They are in 65,535ths.

use imgcalc_shared::envelope;

const WHAT: &str = "imgcalc-probabilities";
const VERSION: u32 = 1;
const CERTAIN: f32 = u16::MAX as f32;

/// The object [`imgcalc_shared::task::Lesson::answers`].
pub(super) fn seal(probabilities: &[f32]) -> Vec<u8> {
    let numbers: Vec<u16> = probabilities
        .iter()
        .map(|share| (share * CERTAIN).round() as u16)
        .collect();
    envelope::seal_densely(WHAT, VERSION, &numbers)
}

pub fn open(object: &[u8]) -> anyhow::Result<Vec<f32>> {
    let numbers: Vec<u16> = envelope::open_long(WHAT, VERSION, object)?;
    Ok(numbers
        .into_iter()
        .map(|number| f32::from(number) / CERTAIN)
        .collect())
}
