//! A linear model of a response, fitted by ordinary least squares.
//!
//! ```text
//! y = μ + Σ α(primitive, level) + Σ β(pair) · x · x′ + ε
//! ```
//!
//! Every level has its own α, because accuracy does not always rise with density. An interaction has a single
//! β: x is the position of a level on a scale from −1 to 1, so a pair of primitives interacts if the effect of one changes
//! linearly with the other. A separate term for each pair of levels would take several times as many trainings.
//!
//! The formulas are from Montgomery, "Design and Analysis of Experiments" (2017), sections 10.3 to 10.5:
//! estimates b = (XᵀX)⁻¹Xᵀy, residual variance s² = Σ e² ÷ (n − p), and the interval cᵀb ± t · s ·
//! √(cᵀ(XᵀX)⁻¹c) for a combination c of the estimates. The effect of a primitive is the mean difference
//! between formats that differ in nothing else. Where possible, this mean leaves out combinations of levels that do
//! not exist.

use super::grid::{Grid, Levels, PRIMITIVES, Primitive, levels};
use imgcalc_shared::format::Format;
use nalgebra::{Cholesky, DMatrix, DVector};
use std::collections::BTreeSet;

/// Smallest pivot of the Cholesky factor of XᵀX, relative to the largest pivot. Below this, the formats cannot tell
/// two effects apart.
const PIVOT_MIN: f64 = 1e-5;

/// Minimum number of trainings beyond the number of terms in a model with interactions. With fewer, all intervals
/// would be too wide to be useful.
const SPARE_MIN: usize = 5;

/// The terms of a model, without a response.
#[derive(Clone, Debug)]
pub(super) struct Model {
    pub(super) grid: Grid,
    /// The position of each level on a scale from −1 to 1.
    places: [Vec<f64>; PRIMITIVES],
    /// The combinations of levels that are formats.
    formats: BTreeSet<Levels>,
    /// The interactions.
    pub(super) pairs: Vec<Pair>,
}

/// Two primitives that can interact.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Pair {
    pub(super) primitives: [Primitive; 2],
    /// Two levels of each primitive, the denser one first. They are as far apart as possible, provided that all four
    /// combinations are formats.
    pub(super) ends: [[u16; 2]; 2],
}

/// A fitted model.
#[derive(Clone, Debug)]
pub(super) struct Fit {
    pub(super) model: Model,
    estimates: DVector<f64>,
    /// (XᵀX)⁻¹.
    spread: DMatrix<f64>,
    /// s²; 0 if there are no degrees of freedom.
    variance: f64,
    pub(super) freedom: usize,
}

impl Model {
    /// A model of these formats with all interactions that they allow.
    pub(super) fn of(formats: &[Format]) -> Model {
        let grid = Grid::of(formats);
        let mut model = Model {
            places: Primitive::ALL.map(|primitive| places(primitive, grid.levels(primitive))),
            grid,
            formats: formats.iter().map(|&format| levels(format)).collect(),
            pairs: Vec::new(),
        };
        let pairs = Primitive::ALL.into_iter().flat_map(|a| {
            let after = Primitive::ALL.into_iter().filter(move |b| a < *b);
            after.map(move |b| [a, b])
        });
        model.pairs = pairs.filter_map(|primitives| model.pair(primitives)).collect();
        model
    }

    pub(super) fn without_interactions(&self) -> Model {
        Model {
            pairs: Vec::new(),
            ..self.clone()
        }
    }

    /// The model that this many trainings can support: with interactions, if enough trainings are left to
    /// estimate the noise.
    pub(super) fn for_trainings(&self, trainings: usize) -> Model {
        match trainings >= self.terms() + SPARE_MIN {
            true => self.clone(),
            false => self.without_interactions(),
        }
    }

    fn pair(&self, primitives: [Primitive; 2]) -> Option<Pair> {
        let steps = primitives.map(|primitive| {
            let levels = self.grid.levels(primitive);
            let denser = levels.iter().enumerate();
            let steps =
                denser.flat_map(|(at, &level)| levels[at + 1..].iter().map(move |&next| [level, next]));
            steps.collect::<Vec<_>>()
        });
        let length = |primitive: Primitive, [a, b]: [u16; 2]| {
            (self.place(primitive, b) - self.place(primitive, a)).abs()
        };
        let [of_a, of_b] = &steps;
        let both = of_a.iter().flat_map(|&a| of_b.iter().map(move |&b| [a, b]));
        let mut both: Vec<[[u16; 2]; 2]> = both.collect();
        let is_there = |ends: &[[u16; 2]; 2]| {
            self.formats.iter().any(|format| {
                ends[0].iter().all(|&a| {
                    ends[1].iter().all(|&b| {
                        let mut other = *format;
                        (other[primitives[0] as usize], other[primitives[1] as usize]) = (a, b);
                        self.formats.contains(&other)
                    })
                })
            })
        };
        let size = |ends: &[[u16; 2]; 2]| length(primitives[0], ends[0]) * length(primitives[1], ends[1]);
        both.sort_by(|a, b| size(b).total_cmp(&size(a)));
        let mut ends = both.into_iter().find(is_there)?;
        for (primitive, ends) in primitives.into_iter().zip(&mut ends) {
            // Only a larger kept share is denser; all other places rise as formats get sparser.
            let rises = self.place(primitive, ends[0]) < self.place(primitive, ends[1]);
            if rises == (primitive == Primitive::KeptShare) {
                ends.reverse();
            }
        }
        (size(&ends) > 0.0).then_some(Pair { primitives, ends })
    }

    /// Number of estimates.
    pub(super) fn terms(&self) -> usize {
        let levels = self.grid.0.iter().map(|levels| levels.len().saturating_sub(1));
        1 + levels.sum::<usize>() + self.pairs.len()
    }

    /// Whether these formats are enough to estimate every term.
    pub(super) fn can_fit(&self, formats: &[Format]) -> bool {
        self.factor(&self.rows(formats)).is_some()
    }

    /// The row of X for a format. The first level of each primitive is the reference, so it has no column.
    pub(super) fn row(&self, format: &Levels) -> DVector<f64> {
        let mut row = vec![1.0];
        for (levels, own) in self.grid.0.iter().zip(format) {
            row.extend(
                levels
                    .iter()
                    .skip(1)
                    .map(|level| f64::from(u8::from(level == own))),
            );
        }
        row.extend(self.pairs.iter().map(|pair| {
            let places = pair
                .primitives
                .map(|primitive| self.place(primitive, format[primitive as usize]));
            places[0] * places[1]
        }));
        DVector::from_vec(row)
    }

    /// For each of these levels of a primitive, the mean row of formats that differ in nothing else. The
    /// levels of the other primitives are in `among`. If there are no such formats, the other levels are taken from all formats,
    /// even if some of the resulting combinations are not formats.
    pub(super) fn means(&self, primitive: Primitive, wanted: &[u16], among: &Grid) -> Vec<DVector<f64>> {
        let at = |format: &Levels, level: u16| {
            let mut format = *format;
            format[primitive as usize] = level;
            format
        };
        let others: BTreeSet<Levels> = self.formats.iter().map(|format| at(format, wanted[0])).collect();
        let is_among = |format: &&Levels| {
            let mut others = Primitive::ALL.into_iter().filter(|other| *other != primitive);
            others.all(|other| among.levels(other).contains(&format[other as usize]))
        };
        let is_whole = |format: &&Levels| {
            wanted
                .iter()
                .all(|&level| self.formats.contains(&at(format, level)))
        };
        let mut shared: Vec<&Levels> = others.iter().filter(is_among).filter(is_whole).collect();
        if shared.is_empty() {
            shared = others.iter().collect();
        }
        let mean = |&level: &u16| {
            let rows = shared.iter().map(|format| self.row(&at(format, level)));
            rows.sum::<DVector<f64>>() / shared.len() as f64
        };
        wanted.iter().map(mean).collect()
    }

    fn place(&self, primitive: Primitive, level: u16) -> f64 {
        let at = self
            .grid
            .levels(primitive)
            .iter()
            .position(|other| *other == level);
        at.map_or(0.0, |at| self.places[primitive as usize][at])
    }

    pub(super) fn rows(&self, formats: &[Format]) -> DMatrix<f64> {
        let rows: Vec<_> = formats
            .iter()
            .map(|&format| self.row(&levels(format)).transpose())
            .collect();
        match rows.is_empty() {
            true => DMatrix::zeros(0, self.terms()),
            false => DMatrix::from_rows(&rows),
        }
    }

    fn factor(&self, rows: &DMatrix<f64>) -> Option<Cholesky<f64, nalgebra::Dyn>> {
        let factor = Cholesky::new(rows.transpose() * rows)?;
        let pivots = factor.l_dirty().diagonal();
        (pivots.min() > PIVOT_MIN * pivots.max()).then_some(factor)
    }

    /// Fits the model to the observed responses. `None` if there are too few.
    pub(super) fn fit(self, observed: &[(Format, f64)]) -> Option<Fit> {
        let formats: Vec<Format> = observed.iter().map(|(format, _)| *format).collect();
        let rows = self.rows(&formats);
        let factor = self.factor(&rows)?;
        let values = DVector::from_iterator(observed.len(), observed.iter().map(|(_, value)| *value));
        let estimates = factor.solve(&(rows.transpose() * &values));
        let freedom = rows.nrows() - rows.ncols();
        let residual = (values - &rows * &estimates).norm_squared();
        Some(Fit {
            model: self,
            estimates,
            spread: factor.inverse(),
            variance: if freedom > 0 {
                residual / freedom as f64
            } else {
                0.0
            },
            freedom,
        })
    }
}

impl Fit {
    /// The estimated response, or the difference between two responses if `row` is a difference.
    pub(super) fn value(&self, row: &DVector<f64>) -> f64 {
        self.estimates.dot(row)
    }

    /// Half the width of the interval around [`Fit::value`]. `risk` is the probability that the true value is above
    /// the interval, and also that it is below. `None` if there are no spare trainings to estimate the noise from.
    pub(super) fn half(&self, row: &DVector<f64>, risk: f64) -> Option<f64> {
        let error = (self.variance * row.dot(&(&self.spread * row))).max(0.0).sqrt();
        (self.freedom > 0).then(|| student(self.freedom, risk) * error)
    }

    /// The estimated responses of some formats, and the standard errors of their differences.
    pub(super) fn compare(&self, formats: &[Format]) -> (Vec<f64>, impl Fn(usize, usize) -> f64) {
        let rows = self.model.rows(formats);
        let values = (&rows * &self.estimates).as_slice().to_vec();
        let together = &rows * &self.spread * rows.transpose() * self.variance;
        let error = move |a: usize, b: usize| {
            let variance = together[(a, a)] + together[(b, b)] - 2.0 * together[(a, b)];
            variance.max(0.0).sqrt()
        };
        (values, error)
    }
}

fn places(primitive: Primitive, levels: &[u16]) -> Vec<f64> {
    let places: Vec<f64> = levels.iter().map(|&level| primitive.place(level)).collect();
    let low = places.iter().copied().fold(f64::INFINITY, f64::min);
    let high = places.iter().copied().fold(f64::NEG_INFINITY, f64::max);
    let scaled = |place: f64| match low < high {
        true => 2.0 * (place - low) / (high - low) - 1.0,
        false => 0.0,
    };
    places.into_iter().map(scaled).collect()
}

/// The value that a variable with Student's t distribution exceeds with probability `risk`, which must be at most ½.
pub(super) fn student(freedom: usize, risk: f64) -> f64 {
    let (mut low, mut high) = (0.0, 1.0);
    while exceeds(freedom, high) > risk {
        high *= 2.0;
    }
    for _ in 0..60 {
        let middle = f64::midpoint(low, high);
        if exceeds(freedom, middle) > risk {
            low = middle;
        } else {
            high = middle;
        }
    }
    high
}

/// The probability that such a variable exceeds t ≥ 0: Abramowitz and Stegun, "Handbook of Mathematical
/// Functions" (1964), 26.7.3 and 26.7.4.
fn exceeds(freedom: usize, t: f64) -> f64 {
    let angle = (t / (freedom as f64).sqrt()).atan();
    let (sine, cosine) = angle.sin_cos();
    let is_odd = freedom % 2 == 1;
    let mut term = if is_odd { cosine } else { 1.0 };
    let mut sum = 0.0;
    for step in (if is_odd { 2 } else { 1 }..freedom).step_by(2) {
        sum += term;
        term *= cosine * cosine * step as f64 / (step + 1) as f64;
    }
    let within = match is_odd {
        true => (angle + sine * sum) * std::f64::consts::FRAC_2_PI,
        false => sine * sum,
    };
    (1.0 - within) / 2.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_are_those_of_the_published_table() {
        // Percentage points of the t distribution: Montgomery, appendix II.
        for (freedom, risk, expected) in [
            (1, 0.025, 12.706),
            (2, 0.025, 4.303),
            (3, 0.05, 2.353),
            (4, 0.005, 4.604),
            (9, 0.025, 2.262),
            (20, 0.01, 2.528),
            (120, 0.025, 1.980),
        ] {
            let found = student(freedom, risk);
            assert!((found - expected).abs() < 6e-4, "{freedom}, {risk}: {found}");
        }
    }

    #[test]
    fn a_response_without_noise_is_found_exactly() {
        let formats = ["1x1", "4x4"].into_iter().flat_map(|sampling| {
            ["8-k8", "8-k4", "16-k16", "16-k8"].map(|rest| format!("{sampling}-b{rest}-q20").parse().unwrap())
        });
        let formats: Vec<Format> = formats.collect();
        let truth = |format: Format| {
            let [sampling, block, share, ..] = levels(format).map(f64::from);
            0.9 - 0.1 * sampling / 3.0 - 0.05 * block / 8.0
                + 0.02 * (sampling / 1.5 - 1.0) * (share / 64.0 - 3.0)
        };
        let observed: Vec<(Format, f64)> = formats.iter().map(|&format| (format, truth(format))).collect();
        let model = Model::of(&formats);
        assert_eq!(model.terms(), 1 + 3 + 3);
        assert!(!model.can_fit(&formats[..6]));
        let fit = model.fit(&observed).unwrap();
        assert_eq!(fit.freedom, 1);
        let (values, error) = fit.compare(&formats);
        for (value, (_, expected)) in values.iter().zip(&observed) {
            assert!((value - expected).abs() < 1e-12);
        }
        assert!(error(0, 5) < 1e-12 && error(3, 3) == 0.0);
    }
}
