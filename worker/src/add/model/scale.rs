//! Tells what quantised scores and percentages stand for.

use super::kind::is_named;
use super::rules::{Evidence, are_shares};
use anyhow::ensure;
use imgcalc_infer::model::{Array, Element};
use imgcalc_program::note;
use imgcalc_shared::model::{Scale, Scores, Settings};

const PERCENT: Scale = Scale { zero: 0, unit: 100 };
/// What probabilities are multiplied by before they become integers.
const UNITS: [u32; 6] = [256, 100, 128, 1000, 10_000, 32_768];
/// Quantised logits are taken to span about this much.
const LOGIT_SPAN: u32 = 16;
const IN_FLOATS: &str = "export it with an output of floats";

/// The scale on which probabilities fill the array's type, as in TFLite.
pub(super) fn of_type(array: &Array) -> Option<Scale> {
    let (zero, unit) = match array.element {
        Element::Uint8 => (0, 256),
        Element::Int8 => (-128, 256),
        Element::Uint16 => (0, 65_536),
        Element::Int16 => (0, 32_768),
        _ => return None,
    };
    Some(Scale { zero, unit })
}

/// The scale on which each picture's scores add up to 1. `None` for plain probabilities, which need none.
pub(super) fn of_softmax(array: &Array, classes: usize) -> Option<Scale> {
    let values = &array.values;
    // Each score may have been cut by a whole step, or rounded up by half of one.
    let adds_up = |scale: Scale, step: f32| {
        let slack = 2e-3 + (classes + 1) as f32 * step;
        let sums = 1.0 - slack..=1.0 + (slack / 2.0).min(0.5);
        classes > 1
            && values
                .iter()
                .all(|&value| (0.0..=1.0).contains(&scale.read(value)))
            && values
                .chunks(classes)
                .all(|row| sums.contains(&row.iter().map(|&value| scale.read(value)).sum::<f32>()))
    };
    if array.is_integer() {
        let mut scales = of_type(array)
            .into_iter()
            .chain(UNITS.map(|unit| Scale { zero: 0, unit }));
        return scales.find(|&scale| adds_up(scale, 1.0 / scale.unit as f32));
    }
    let were_bytes = [255.0_f32, 256.0].into_iter().any(|unit| {
        values
            .iter()
            .all(|value| (value * unit - (value * unit).round()).abs() < 1e-4)
    });
    let plain = Scale { zero: 0, unit: 1 };
    if were_bytes && values.iter().any(|value| (1e-3..0.999).contains(value)) && adds_up(plain, 1.0 / 255.0) {
        return Some(plain);
    }
    [100, 255, 256]
        .into_iter()
        .map(|unit| Scale { zero: 0, unit })
        .find(|&scale| adds_up(scale, 1e-5))
}

/// `None` for a classifier's plain logits or probabilities.
pub(super) fn of_classes(
    array: &Array,
    settings: &Settings,
    evidence: &Evidence,
) -> anyhow::Result<Option<(Scores, Scale)>> {
    let are_logits = settings
        .logits
        .unwrap_or(is_named(array, &["logit"]) && !array.is_integer());
    let shown = of_softmax(array, evidence.width(array)).filter(|_| !are_logits);
    let stated = of_type(array).filter(|_| settings.logits == Some(false));
    if let Some(scale) = settings.percentages.then_some(PERCENT).or(shown).or(stated) {
        return Ok(Some((Scores::Probabilities, scale)));
    }
    if !array.is_integer() {
        return Ok(None);
    }
    let unknown = format!("its output {array} holds quantised logits of an unknown scale");
    ensure!(
        settings.threshold.is_none(),
        "{unknown}, so --threshold cannot apply; leave it out, or {IN_FLOATS}"
    );
    note!("warning: {unknown}, so its classes are exact, but their probabilities are estimates");
    let [least, most] = [f32::min, f32::max].map(|pick| array.values.iter().copied().fold(f32::NAN, pick));
    let span = of_type(array)
        .map(|scale| scale.unit)
        .filter(|unit| *unit == 256)
        .unwrap_or((most - least) as u32);
    let unit = (span / LOGIT_SPAN).next_power_of_two();
    Ok(Some((Scores::Logits, Scale { zero: 0, unit })))
}

/// The scale of independent probabilities; `None` for plain scores. A guess is added to `assumed`.
pub(super) fn of_labels(
    array: &Array,
    settings: &Settings,
    evidence: &Evidence,
    assumed: &mut Vec<String>,
) -> anyhow::Result<Option<Scale>> {
    if settings.percentages {
        return Ok(Some(PERCENT));
    }
    let scale = of_type(array);
    // The quantised probability of a rare label is 0 on test pictures too.
    let decides = || {
        ["Greater", "GreaterOrEqual", "ArgMax"]
            .iter()
            .any(|operator| evidence.has_operator(operator))
    };
    if !array.is_integer() || are_shares(array) && (scale.is_none() || settings.logits.is_none() && decides())
    {
        return Ok(None);
    }
    ensure!(
        scale.is_some() && !settings.logits.unwrap_or(is_named(array, &["logit"])),
        "its output {array} holds integers of an unknown scale, so no threshold can apply; {IN_FLOATS}, or add --scores percentages if they are that"
    );
    assumed.extend(settings.logits.is_none().then(|| "--scores probabilities".into()));
    Ok(scale)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sum_of_scores_shows_their_scale() {
        for (element, values, expected) in [
            (Element::Uint8, [255.0, 0.0, 0.0], Some((0, 256))),
            (Element::Int8, [-43.0, -43.0, -43.0], Some((-128, 256))),
            (Element::Int64, [33.0, 33.0, 33.0], Some((0, 100))),
            (Element::Float64, [70.5, 20.0, 9.5], Some((0, 100))),
            (Element::Float32, [255.0 / 256.0, 0.0, 0.0], Some((0, 1))),
            (Element::Float32, [1.0, 0.0, 0.0], None),
            (Element::Float32, [0.7, 0.21, 0.09], None),
            (Element::Float32, [0.2, 0.35, 0.27], None),
            (Element::Uint8, [120.0, 140.0, 90.0], None),
        ] {
            let array = Array {
                name: "y".into(),
                shape: vec![1, 3],
                values: values.into(),
                element,
            };
            let found = of_softmax(&array, 3).map(|scale| (scale.zero, scale.unit));
            assert_eq!(found, expected, "{values:?}");
        }
    }
}
