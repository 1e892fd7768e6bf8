//! Estimates how promising a point is, from the ratio of two kernel densities.
//!
//! Falkner, Klein and Hutter, "BOHB: Robust and Efficient Hyperparameter Optimization at Scale" (ICML 2018),
//! section 4 and algorithm 2, based on Bergstra, Bardenet, Bengio and Kégl, "Algorithms for Hyper-Parameter
//! Optimization" (NIPS 2011), section 4. With l the density of the good points and g that of the others, the
//! expected improvement grows with l(x) ÷ g(x) (Bergstra et al., equation 7). Unlike in Bergstra et al., each
//! density covers all parameters together, with a product kernel.
//!
//! N results at the same number of epochs are split into good ones and others (Falkner et al., equation 3,
//! N_min = d + 1):
//!
//! ```text
//! N_l = max(N_min, q N)        N_g = max(N_min, N − N_l)
//! ```
//!
//! The kernel is Gaussian for ordered parameters, and the Aitchison–Aitken kernel ("Multivariate Binary
//! Discrimination by the Kernel Method", 1976) for choices. Bandwidths follow the normal reference rule,
//! 1.06 σ n^(−1 ÷ (4 + d)), as in the authors' implementation (`normal_reference` in statsmodels). For a choice
//! with relative frequencies p, σ is √((1 − Σ p²) ÷ 2). For two values this is their standard deviation, and it
//! does not depend on how the values are numbered.

use super::draw::Draws;

/// q: the fraction of the results that counts as good.
const GOOD: f64 = 0.15;
/// N_s: the number of candidates drawn from l.
const CANDIDATES: usize = 64;
/// b_w: the factor by which bandwidths are widened when drawing candidates.
const WIDER: f64 = 3.0;
/// ρ: the fraction of the points that is drawn at random, regardless of the model.
pub(super) const RANDOM_SHARE: f64 = 1.0 / 3.0;
/// Minimum bandwidth, as in the authors' implementation. Without it, equal values would give a model that
/// allows no other value.
const WIDTH_MIN: f64 = 1e-3;
/// Minimum density, so that the ratio is always defined, as in the authors' implementation.
const DENSITY_MIN: f64 = 1e-32;

/// Two densities over the unit cube.
pub(super) struct Model<'a> {
    /// For each parameter, the number of its values if they have no order, otherwise `None`.
    categories: &'a [Option<usize>],
    good: Density,
    others: Density,
}

struct Density {
    positions: Vec<Vec<f64>>,
    widths: Vec<f64>,
}

/// Number of results that a model needs, all at the same number of epochs: N_min + 2 (Falkner et al., algorithm 2, line 2).
pub(super) fn results_min(parameters: usize) -> usize {
    parameters + 3
}

impl<'a> Model<'a> {
    /// Fits the model to points sorted by score, best first. There must be at least [`results_min`] of them.
    pub(super) fn fit(categories: &'a [Option<usize>], ranked: &[Vec<f64>]) -> Model<'a> {
        let least = (categories.len() + 1).min(ranked.len());
        let good = least.max((GOOD * ranked.len() as f64) as usize);
        let others = least.max(ranked.len() - good);
        Model {
            categories,
            good: Density::of(categories, &ranked[..good]),
            others: Density::of(categories, &ranked[ranked.len() - others..]),
        }
    }

    /// Number of points that count as good.
    pub(super) fn good(&self) -> usize {
        self.good.positions.len()
    }

    /// Draws candidates from the widened density of the good points.
    pub(super) fn candidates(&self, draws: &mut Draws) -> Vec<Vec<f64>> {
        let candidate = |_| {
            let centre = &self.good.positions[draws.below(self.good.positions.len())];
            let parameters = self.categories.iter().zip(centre).zip(&self.good.widths);
            parameters
                .map(|((kind, &centre), &width)| match kind {
                    Some(_) if !draws.chance(width) => centre,
                    Some(_) => draws.unit(),
                    None => draws.normal_in_unit(centre, WIDER * width),
                })
                .collect()
        };
        (0..CANDIDATES).map(candidate).collect()
    }

    /// Natural logarithm of the ratio between the density of the good points and that of the others.
    pub(super) fn log_ratio(&self, position: &[f64]) -> f64 {
        let [good, others] =
            [&self.good, &self.others].map(|density| density.at(self.categories, position).max(DENSITY_MIN));
        good.ln() - others.ln()
    }
}

impl Density {
    fn of(categories: &[Option<usize>], positions: &[Vec<f64>]) -> Density {
        let shrink = (positions.len() as f64).powf(-1.0 / (4.0 + categories.len() as f64));
        let width = |(parameter, kind): (usize, &Option<usize>)| {
            let column = positions.iter().map(|position| position[parameter]);
            let width = (1.06 * spread(column, *kind) * shrink).max(WIDTH_MIN);
            match kind {
                // With a larger width, unobserved values would become more likely than observed ones.
                Some(count) => width.min((*count as f64 - 1.0) / *count as f64),
                None => width,
            }
        };
        Density {
            positions: positions.to_vec(),
            widths: categories.iter().enumerate().map(width).collect(),
        }
    }

    fn at(&self, categories: &[Option<usize>], position: &[f64]) -> f64 {
        let kernel = |centre: &Vec<f64>| -> f64 {
            let axes = categories
                .iter()
                .zip(&self.widths)
                .zip(position.iter().zip(centre));
            axes.map(|((kind, &width), (&x, &centre))| match *kind {
                Some(1) => 1.0,
                Some(count) if cell(x, count) == cell(centre, count) => 1.0 - width,
                Some(count) => width / (count as f64 - 1.0),
                None => {
                    (-0.5 * ((x - centre) / width).powi(2)).exp() / (width * std::f64::consts::TAU.sqrt())
                }
            })
            .product()
        };
        self.positions.iter().map(kernel).sum::<f64>() / self.positions.len() as f64
    }
}

/// Standard deviation of the points, or its equivalent if the values have no order.
fn spread(column: impl Iterator<Item = f64> + Clone, kind: Option<usize>) -> f64 {
    let count = column.clone().count() as f64;
    match kind {
        Some(values) => {
            let mut shares = vec![0.0; values];
            column.for_each(|position| shares[cell(position, values)] += 1.0 / count);
            ((1.0 - shares.iter().map(|share| share * share).sum::<f64>()) / 2.0)
                .max(0.0)
                .sqrt()
        }
        None => {
            let mean = column.clone().sum::<f64>() / count;
            (column.map(|position| (position - mean).powi(2)).sum::<f64>() / count).sqrt()
        }
    }
}

fn cell(position: f64, count: usize) -> usize {
    ((position * count as f64) as usize).min(count - 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::search::TrialId;

    /// Twenty points on a line, from the best on the left to the worst on the right.
    fn line() -> Vec<Vec<f64>> {
        (0..20).map(|at| vec![at as f64 / 20.0, 0.5]).collect()
    }

    #[test]
    fn results_split_as_the_paper_says() {
        let categories = [None, None];
        for (results, good, others) in [(5, 3, 3), (6, 3, 3), (7, 3, 4), (20, 3, 17), (40, 6, 34)] {
            let model = Model::fit(&categories, &vec![vec![0.1, 0.2]; results]);
            assert_eq!(
                (model.good(), model.others.positions.len()),
                (good, others),
                "{results}"
            );
        }
        assert_eq!(results_min(2), 5);
    }

    #[test]
    fn the_ratio_falls_from_the_good_points_to_the_others() {
        let categories = [None, None];
        let model = Model::fit(&categories, &line());
        let along: Vec<f64> = [0.05, 0.3, 0.6].map(|x| model.log_ratio(&[x, 0.5])).to_vec();
        assert!(
            along[0] > 1.0 && along[0] > along[1] && along[1] > along[2],
            "{along:?}"
        );
    }

    #[test]
    fn densities_sum_to_one() {
        let density = Density::of(&[None], &[vec![0.4], vec![0.5], vec![0.55]]);
        let sum: f64 = (-3000..4000)
            .map(|x| density.at(&[None], &[f64::from(x) / 1000.0]) / 1000.0)
            .sum();
        assert!((sum - 1.0).abs() < 1e-6, "{sum}");
        let density = Density::of(&[Some(3)], &[vec![0.1], vec![0.2], vec![0.9]]);
        let sum: f64 = [0.1, 0.5, 0.9].map(|x| density.at(&[Some(3)], &[x])).iter().sum();
        assert!((sum - 1.0).abs() < 1e-12, "{sum}");
    }

    #[test]
    fn bandwidths_follow_the_normal_reference_rule() {
        let density = Density::of(&[None], &[vec![0.2], vec![0.6]]);
        assert!((density.widths[0] - 1.06 * 0.2 * 2.0_f64.powf(-0.2)).abs() < 1e-12);
        assert_eq!(Density::of(&[None], &[vec![0.2], vec![0.2]]).widths, [WIDTH_MIN]);
        assert_eq!(Density::of(&[Some(1)], &[vec![0.5], vec![0.5]]).widths, [0.0]);
    }

    #[test]
    fn candidates_lie_around_the_good_points() {
        let categories = [None, Some(4)];
        let positions: Vec<Vec<f64>> = (0..30)
            .map(|at| vec![at as f64 / 30.0, (at / 10) as f64 / 4.0 + 0.1])
            .collect();
        let model = Model::fit(&categories, &positions);
        let mut draws = Draws::of("test", 1, TrialId(0), 0);
        let candidates = model.candidates(&mut draws);
        assert_eq!(candidates.len(), CANDIDATES);
        let mean = candidates.iter().map(|position| position[0]).sum::<f64>() / CANDIDATES as f64;
        assert!(mean < 0.4, "{mean}");
        let same = candidates
            .iter()
            .filter(|position| cell(position[1], 4) == 0)
            .count();
        assert!(same > CANDIDATES / 2, "{same}");
    }
}
