//! Curves of accuracy against bytes. A *line* is a format or a kind of file at all its factors or qualities.

use super::field::Candidate;
use imgcalc_shared::format::{Format, Quantisation};
use imgcalc_shared::task::{Encoding, Files, Storage};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Neighbours on a filled line differ by about this factor in bytes.
const FILL_STEP: f64 = 1.05;
/// Maximum number of candidates between two measured ones.
const FILLED_MAX: f64 = 40.0;

/// What formats and ordinary files take at one accuracy, by interpolation between trained candidates.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct EqualAccuracy {
    /// On the validation images, 0 to 1.
    pub accuracy: f64,
    pub format_bytes: f64,
    pub rival_bytes: f64,
}

/// The factor or the quality; `None` if there is no single one.
fn setting(storage: Storage) -> Option<u16> {
    match storage {
        Storage::Format(format) => {
            Some(format.quant().factor()).filter(|&factor| format.quant().factors == [factor; 3])
        }
        Storage::Files(Files::Encoded(encoding)) => encoding.codec.quality().map(u16::from),
        Storage::Files(_) => None,
    }
}

fn with_setting(storage: Storage, value: u16) -> Option<Storage> {
    setting(storage)?;
    Some(match storage {
        Storage::Format(format) => {
            let quant = Quantisation {
                factors: [value; 3],
                ..format.quant()
            };
            Storage::Format(format.family().format(format.keep(), quant).ok()?)
        }
        Storage::Files(Files::Encoded(encoding)) => Storage::Files(Files::Encoded(Encoding {
            codec: encoding.codec.with_quality(value.try_into().ok()?),
            ..encoding
        })),
        Storage::Files(_) => storage,
    })
}

/// A value that all members of a line share.
pub fn line(storage: Storage) -> Storage {
    with_setting(storage, 1).unwrap_or(storage)
}

/// Whether a format is one of these, or lies between two of them on a line.
pub fn spans(formats: &[Format], format: Format) -> bool {
    let own = line(Storage::Format(format));
    let alike = formats
        .iter()
        .filter(|other| line(Storage::Format(**other)) == own);
    let mut orders = alike.map(|other| other.quant().factor().cmp(&format.quant().factor()));
    orders.clone().any(|order| order.is_le()) && orders.any(|order| order.is_ge())
}

/// The nearest values that never fall, by pooling adjacent violators (isotonic regression).
pub fn rising(values: impl IntoIterator<Item = f64>) -> Vec<f64> {
    let mut pools: Vec<(f64, usize)> = Vec::new();
    for mut mean in values {
        let mut count = 1;
        while let Some((before, more)) = pools.pop_if(|(before, _)| *before > mean) {
            mean = (mean * count as f64 + before * more as f64) / (count + more) as f64;
            count += more;
        }
        pools.push((mean, count));
    }
    pools
        .into_iter()
        .flat_map(|(mean, count)| std::iter::repeat_n(mean, count))
        .collect()
}

/// Adds the settings between the measured ones of each line, with interpolated bytes and estimates.
pub fn filled(measured: Vec<(Candidate, f64)>) -> Vec<(Candidate, f64)> {
    let mut lines: BTreeMap<Storage, Vec<(Candidate, f64)>> = BTreeMap::new();
    for point in measured {
        lines.entry(line(point.0.storage)).or_default().push(point);
    }
    let mut all = BTreeMap::new();
    for mut points in lines.into_values() {
        points.sort_by(|a, b| a.0.bytes.total_cmp(&b.0.bytes));
        let estimates = rising(points.iter().map(|point| point.1));
        let points = Vec::from_iter(points.iter().map(|point| point.0).zip(estimates));
        let between = points
            .windows(2)
            .flat_map(|pair| between(pair[0], pair[1]))
            .flatten();
        all.extend(
            between
                .chain(points.iter().copied())
                .map(|point| (point.0.storage, point)),
        );
    }
    all.into_values().collect()
}

fn between(
    (low, worse): (Candidate, f64),
    (high, better): (Candidate, f64),
) -> Option<Vec<(Candidate, f64)>> {
    // The logarithm of the bytes is about linear in that of the factor, or of the quality's distance from a little above 100.
    let coarseness = |value: f64| {
        if low.storage.format().is_some() {
            value
        } else {
            110.0 - value
        }
    };
    let from = coarseness(setting(low.storage)?.into());
    let to = coarseness(setting(high.storage)?.into());
    let ratio = high.bytes.max(1.0) / low.bytes.max(1.0);
    let steps = ratio.log(FILL_STEP).ceil().min(FILLED_MAX);
    let point = |step: u32| {
        let value = (from * (to / from).powf(f64::from(step) / steps)).round();
        let share = (value / from).log(to / from);
        let candidate = Candidate {
            storage: with_setting(low.storage, coarseness(value) as u16)?,
            bytes: low.bytes * ratio.powf(share),
            ..high
        };
        Some((candidate, worse + share * (better - worse)))
    };
    (1..steps as u32).map(point).collect()
}

impl EqualAccuracy {
    /// From the bytes and accuracies of formats and of files, as near to `wanted` as both reach. `None` if they share no accuracy.
    pub fn of(sides: [Vec<(f64, f64)>; 2], wanted: f64) -> Option<EqualAccuracy> {
        let [formats, files] = sides.map(|mut points| {
            points.sort_by(|a, b| a.0.total_cmp(&b.0));
            let accuracies = rising(points.iter().map(|point| point.1));
            Vec::from_iter(points.iter().map(|point| point.0.max(1.0)).zip(accuracies))
        });
        let least = formats.first()?.1.max(files.first()?.1);
        let most = formats.last()?.1.min(files.last()?.1);
        let accuracy = wanted.min(most).max(least);
        let bytes = |curve: &[(f64, f64)]| {
            let at = curve.iter().position(|point| point.1 >= accuracy)?;
            let (high, better) = curve[at];
            Some(curve[..at].last().map_or(high, |&(low, worse)| {
                low * (high / low).powf((accuracy - worse) / (better - worse))
            }))
        };
        Some(EqualAccuracy {
            accuracy,
            format_bytes: bytes(&formats)?,
            rival_bytes: bytes(&files)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn falling_values_are_pooled() {
        assert_eq!(rising([1.0, 4.0, 5.0, 0.0, 6.0]), [1.0, 3.0, 3.0, 3.0, 6.0]);
    }

    #[test]
    fn bytes_are_compared_where_both_curves_have_the_same_accuracy() {
        let formats = vec![(100.0, 0.5), (400.0, 1.0)];
        let found = EqualAccuracy::of([formats.clone(), vec![(900.0, 0.875), (100.0, 0.625)]], 0.75).unwrap();
        assert_eq!((found.format_bytes, found.rival_bytes), (200.0, 300.0));
        assert_eq!(EqualAccuracy::of([formats, vec![(50.0, 0.25)]], 0.75), None);
    }

    #[test]
    fn a_space_spans_only_the_factors_between_its_own() {
        let space = ["1x1-b8-k4-q20", "1x1-b8-k4-q50", "1x1-b8-k2-q50"].map(|name| name.parse().unwrap());
        for (name, expected) in [
            ("k4-q31", true),
            ("k2-q50", true),
            ("k4-q51", false),
            ("k2-q31", false),
        ] {
            assert_eq!(
                spans(&space, format!("1x1-b8-{name}").parse().unwrap()),
                expected,
                "{name}"
            );
        }
    }
}
