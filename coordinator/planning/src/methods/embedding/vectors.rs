//! Cosine similarity of vectors, and the mean vector of all formats.

use imgcalc_shared::format::{Family, Format};
use imgcalc_shared::task::FormatVector;
use std::collections::BTreeMap;

/// The cosine of the angle between two vectors; 0 if one of them has length 0.
pub(super) fn cosine(a: &[f64], b: &[f64]) -> f64 {
    let dot = |a: &[f64], b: &[f64]| a.iter().zip(b).map(|(a, b)| a * b).sum::<f64>();
    let lengths = (dot(a, a) * dot(b, b)).sqrt();
    match lengths > 0.0 {
        true => (dot(a, b) / lengths).clamp(-1.0, 1.0),
        false => 0.0,
    }
}

/// Every format with its cosine to `target`; empty if that has no vector.
pub(crate) fn cosines_to(target: Format, rows: &[FormatVector]) -> Vec<(Format, f64)> {
    let Some(target) = rows.iter().find(|row| row.format == target).map(unit) else {
        return Vec::new();
    };
    rows.iter()
        .map(|row| (row.format, cosine(&unit(row), &target)))
        .collect()
}

/// The vector scaled to length 1. A vector of length 0 stays unchanged.
pub(super) fn unit(row: &FormatVector) -> Vec<f64> {
    let wide: Vec<f64> = row.vector.iter().map(|&number| f64::from(number)).collect();
    let length = wide.iter().map(|number| number * number).sum::<f64>().sqrt();
    match length > 0.0 {
        true => wide.into_iter().map(|number| number / length).collect(),
        false => wide,
    }
}

/// The mean of the per-family means, up to a constant factor. This way, a large block size, which allows many keeps,
/// has no more weight than a small one.
pub(super) fn common(vectors: &BTreeMap<Format, Vec<f64>>) -> Vec<f64> {
    let dimensions = vectors.values().next().map_or(0, Vec::len);
    let mut families: BTreeMap<Family, (Vec<f64>, f64)> = BTreeMap::new();
    for (format, vector) in vectors {
        let (sum, count) = families
            .entry(format.family())
            .or_insert_with(|| (vec![0.0; dimensions], 0.0));
        sum.iter_mut()
            .zip(vector)
            .for_each(|(sum, number)| *sum += number);
        *count += 1.0;
    }
    let mut common = vec![0.0; dimensions];
    for (sum, count) in families.values() {
        common
            .iter_mut()
            .zip(sum)
            .for_each(|(common, sum)| *common += sum / count);
    }
    common
}
