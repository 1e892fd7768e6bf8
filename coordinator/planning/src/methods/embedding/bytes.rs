//! The formats for budgets of bytes. The walk cannot answer those: a coarser factor saves no time, so it takes only fine ones.

use imgcalc_shared::format::Format;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// All formats, by their cosine to the densest, highest first. A format never comes after one that keeps the same
/// coefficients with a larger factor: if the coarser one seems better, that is chance.
pub(crate) fn ranked_for_bytes(to_densest: &[(Format, f64)]) -> Vec<Format> {
    let mut merits = to_densest.to_vec();
    merits.sort_by(|a, b| {
        let coarsest_first = |format: Format| Reverse(format.quant().factor());
        coarsest_first(a.0)
            .cmp(&coarsest_first(b.0))
            .then(a.1.total_cmp(&b.1))
    });
    let mut highest = BTreeMap::new();
    for (format, merit) in &mut merits {
        let so_far = highest.entry((format.family(), format.keeps())).or_insert(*merit);
        *merit = merit.max(*so_far);
        *so_far = *merit;
    }
    merits.sort_by(|a, b| b.1.total_cmp(&a.1).then(a.0.density_order(b.0)));
    merits.into_iter().map(|(format, _)| format).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_coarse_factor_can_beat_a_smaller_picture_but_not_a_finer_factor() {
        let best_first = [
            ("1x1-b8-k8-q20", 1.0),
            ("1x1-b8-k4-q20", 0.7),
            ("1x1-b8-k4-q100", 0.9),
            ("1x1-b8-k8-q100", 0.8),
            ("1x1-b8-k2-q20", 0.5),
        ];
        let mut cosines = best_first.map(|(name, cosine)| (name.parse::<Format>().unwrap(), cosine));
        let expected = cosines.map(|(format, _)| format);
        cosines.reverse();
        assert_eq!(ranked_for_bytes(&cosines), expected);
    }
}
