//! Chooses the formats that are trained.
//!
//! A full factorial design includes every format in the grid, which takes hundreds of trainings. The design here
//! is the subset that is D-optimal for the linear model of the analysis: the determinant of XᵀX is
//! maximal, so the estimates are as precise as the number of trainings allows. Unlike tables of fractional
//! designs, this works for any number of levels and trainings, even if some combinations of levels are not
//! formats. Chosen formats are exchanged for better ones as long as that helps, from several random starts
//! (Fedorov, "Theory of Optimal Experiments", 1972; Atkinson, Donev and Tobias, "Optimum Experimental
//! Designs, with SAS", 2007, chapter 12).

use super::Design;
use super::grid::{Grid, Primitive, levels};
use super::model::Model;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use nalgebra::{Cholesky, DMatrix, DVector};

const STARTS: u32 = 8;
const PASSES_MAX: usize = 50;

/// Maximum number of formats in a grid. The recommendation compares each with every other.
const GRID_MAX: usize = 2048;

/// Added to the diagonal of XᵀX, so that it has an inverse while a format is exchanged.
const RIDGE: f64 = 1e-6;

/// An exchange must raise the determinant by more than this fraction. Smaller gains may be rounding errors.
const GAIN_MIN: f64 = 1e-6;

/// Why there is no design.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum BadDesign {
    #[error(
        "all formats that fit the images have the same levels, so there is nothing to compare; add other levels to [space]"
    )]
    Single,
    #[error(
        "too few combinations of the levels are formats in the space, so the effects of the primitives cannot be told \
         apart; add more keeps or block sizes to [space]"
    )]
    Confounded,
    #[error(
        "{formats} combinations of the levels would be compared, but at most {GRID_MAX} are allowed; shorten some lists in [space]"
    )]
    TooMany { formats: usize },
    #[error("must be at least {least} to compare {levels}")]
    TooFew { least: usize, levels: String },
    #[error("is not one of the formats that are compared, which have these levels: {levels}")]
    OffGrid { levels: String },
    #[error(
        "no format in the space has {primitive} {level} with all other levels the same; choose another, or omit this field"
    )]
    Unreachable { primitive: &'static str, level: String },
}

/// The formats of a design with this many trainings. `feasible` are the formats in the space that fit the
/// images, densest first. `around` is the centre of a one-at-a-time design; by default, the densest format
/// that can be the centre.
pub fn choose(
    design: Design,
    feasible: &[Format],
    trainings: usize,
    around: Option<Format>,
    seed: u64,
) -> Result<Vec<Format>, BadDesign> {
    let grid = Grid::spread_over(feasible);
    let candidates: Vec<Format> = feasible
        .iter()
        .copied()
        .filter(|format| grid.holds(*format))
        .collect();
    if candidates.len() > GRID_MAX {
        return Err(BadDesign::TooMany {
            formats: candidates.len(),
        });
    }
    let whole = Model::of(&candidates);
    let model = whole.without_interactions();
    if model.terms() == 1 {
        return Err(BadDesign::Single);
    }
    if !model.can_fit(&candidates) {
        return Err(BadDesign::Confounded);
    }
    let too_few = |least: usize| BadDesign::TooFew {
        least,
        levels: super::levels_in_words(&candidates),
    };
    match design {
        // Intervals need at least one more training than there are terms to estimate.
        Design::Factorial if trainings <= model.terms() => Err(too_few(model.terms() + 1)),
        Design::Factorial => {
            let formats = factorial(&whole.for_trainings(trainings), &candidates, trainings, seed);
            match model.can_fit(&formats) {
                true => Ok(formats),
                false => Err(too_few(trainings + 1)),
            }
        }
        Design::OneAtATime => {
            let once = one_at_a_time(&candidates, &grid, around)?;
            match trainings < once.len() {
                true => Err(too_few(once.len())),
                false => Ok(once.into_iter().cycle().take(trainings).collect()),
            }
        }
    }
}

/// The centre, then all formats that differ from it in one primitive.
fn one_at_a_time(
    candidates: &[Format],
    grid: &Grid,
    around: Option<Format>,
) -> Result<Vec<Format>, BadDesign> {
    let of_centre = |centre: Format| {
        let mut formats = vec![centre];
        for primitive in Primitive::ALL {
            for &level in grid.levels(primitive) {
                let mut wanted = levels(centre);
                wanted[primitive as usize] = level;
                let found = candidates.iter().find(|format| levels(**format) == wanted);
                let format = found.ok_or_else(|| BadDesign::Unreachable {
                    primitive: primitive.words(),
                    level: primitive.text(level),
                })?;
                if *format != centre {
                    formats.push(*format);
                }
            }
        }
        Ok(formats)
    };
    match around {
        Some(around) if candidates.contains(&around) => of_centre(around),
        Some(_) => Err(BadDesign::OffGrid {
            levels: super::levels_in_words(candidates),
        }),
        None => {
            let mut found = candidates.iter().map(|&centre| of_centre(centre));
            found.find(Result::is_ok).unwrap_or(Err(BadDesign::Confounded))
        }
    }
}

/// The subset of the candidates that gives the most precise estimates, densest first.
fn factorial(model: &Model, candidates: &[Format], trainings: usize, seed: u64) -> Vec<Format> {
    let rows = model.rows(candidates);
    let mut best = (f64::NEG_INFINITY, Vec::new());
    for start in 0..STARTS {
        let mut order: Vec<usize> = (0..candidates.len()).collect();
        order.sort_by_cached_key(|index| Digest::of_value(&("sensitivity", seed, start, index)));
        let found = exchange(&rows, order.into_iter().cycle().take(trainings).collect());
        if found.0 > best.0 + GAIN_MIN {
            best = found;
        }
    }
    let (_, mut chosen) = best;
    chosen.sort_unstable();
    chosen.into_iter().map(|index| candidates[index]).collect()
}

/// Exchanges chosen rows for better ones until no exchange helps. Returns the logarithm of the determinant, and
/// the rows.
fn exchange(rows: &DMatrix<f64>, mut chosen: Vec<usize>) -> (f64, Vec<usize>) {
    let mut determinant = f64::NEG_INFINITY;
    for _ in 0..PASSES_MAX {
        let own = rows.select_rows(&chosen);
        let information = own.transpose() * own + DMatrix::identity(rows.ncols(), rows.ncols()) * RIDGE;
        let Some(factor) = Cholesky::new(information) else {
            break;
        };
        let before = std::mem::replace(&mut determinant, factor.ln_determinant());
        if determinant <= before + GAIN_MIN {
            break;
        }
        let mut state = Information::new(rows, factor.inverse());
        for place in &mut chosen {
            state.change(*place, -1.0);
            let best = state.gains.imax();
            if state.gains[best] > (1.0 + GAIN_MIN) * state.gains[*place] {
                *place = best;
            }
            state.change(*place, 1.0);
        }
    }
    (determinant, chosen)
}

/// The information contained in the chosen rows X.
struct Information<'a> {
    rows: &'a DMatrix<f64>,
    /// (XᵀX)⁻¹.
    inverse: DMatrix<f64>,
    /// For every row x, xᵀ(XᵀX)⁻¹x: the fraction by which it would raise the determinant.
    gains: DVector<f64>,
}

impl Information<'_> {
    fn new(rows: &DMatrix<f64>, inverse: DMatrix<f64>) -> Information<'_> {
        let gains = (rows * &inverse).component_mul(rows).column_sum();
        Information { rows, inverse, gains }
    }

    /// Adds a row if `sign` is 1, or removes it if `sign` is −1, with the Sherman–Morrison formula.
    fn change(&mut self, row: usize, sign: f64) {
        let direction = &self.inverse * self.rows.row(row).transpose();
        let scale = sign / (1.0 + sign * self.gains[row]).max(RIDGE);
        let across = self.rows * &direction;
        self.inverse -= &direction * direction.transpose() * scale;
        self.gains -= across.component_mul(&across) * scale;
    }
}
