//! Figures from several rounds, with their medians and ratios.

/// Lists of figures by name, in the order in which the names first appeared. A list usually has one figure
/// per round.
#[derive(Clone, Debug, Default)]
pub struct Figures(Vec<(String, Vec<f64>)>);

impl Figures {
    /// Appends a figure to the list with this name.
    pub fn push(&mut self, name: impl AsRef<str>, figure: f64) {
        let name = name.as_ref();
        match self.0.iter_mut().find(|(known, _)| known == name) {
            Some((_, figures)) => figures.push(figure),
            None => self.0.push((name.into(), vec![figure])),
        }
    }

    /// The list with this name; empty if there is none.
    pub fn get(&self, name: &str) -> &[f64] {
        let row = self.0.iter().find(|(known, _)| known == name);
        row.map_or(&[], |(_, figures)| figures)
    }

    pub fn rows(&self) -> impl Iterator<Item = (&str, &[f64])> {
        self.0
            .iter()
            .map(|(name, figures)| (name.as_str(), figures.as_slice()))
    }

    /// The median of a list; NaN if it is empty.
    pub fn median(&self, name: &str) -> f64 {
        median(self.get(name))
    }

    /// One list divided by another, round by round.
    pub fn ratios(&self, numerator: &str, denominator: &str) -> Vec<f64> {
        let pairs = self.get(numerator).iter().zip(self.get(denominator));
        pairs.map(|(a, b)| a / b).collect()
    }

    /// The median of [`Figures::ratios`]. A temporary slowdown of the machine affects both figures in a round.
    pub fn ratio(&self, numerator: &str, denominator: &str) -> f64 {
        median(&self.ratios(numerator, denominator))
    }
}

/// The median; NaN if there are no values.
pub fn median(values: &[f64]) -> f64 {
    quantile(values, 0.5)
}

/// The value below which this share of all values lies, interpolated between its neighbours; NaN if there are
/// no values.
pub fn quantile(values: &[f64], share: f64) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    let place = share * sorted.len().saturating_sub(1) as f64;
    let at = |place: f64| sorted.get(place as usize).copied().unwrap_or(f64::NAN);
    let (low, high) = (at(place), at(place.ceil()));
    low + (high - low) * place.fract()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_lie_between_their_neighbours() {
        let values = [4.0, 1.0, 2.0, 3.0];
        assert_eq!(
            [0.0, 0.25, 0.5, 1.0].map(|share| quantile(&values, share)),
            [1.0, 1.75, 2.5, 4.0]
        );
        assert!(median(&[]).is_nan());
    }

    #[test]
    fn a_ratio_is_the_median_of_the_rounds_ratios() {
        let mut figures = Figures::default();
        for (ours, theirs) in [(2.0, 1.0), (30.0, 10.0), (8.0, 2.0)] {
            figures.push("ours", ours);
            figures.push("theirs", theirs);
        }
        // The ratio of the medians would be 4.
        assert_eq!(figures.ratio("ours", "theirs"), 3.0);
    }
}
