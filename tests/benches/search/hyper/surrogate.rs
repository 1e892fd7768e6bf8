//! The recorded grid as a function of a point.
//!
//! ```text
//! batch_size,label_smoothing,learning_rate,momentum,weight_decay,epoch_1,…,epoch_9
//! 32,0,0.004,0.5,0.00001,0.0885,…
//! ```
//!
//! Interpolation is linear along each range, or log-linear if the range is logarithmic. Choices are not
//! interpolated. The best point is therefore a grid point.

use super::{Curve, EPOCHS, Problem};
use anyhow::{Context, ensure};
use imgcalc_planning::search::{Domain, Parameters, Point, Value};
use std::path::PathBuf;

/// The search space. The grid covers all of it.
const SPACE: &str = "learning_rate = { log = [0.004, 4.0] }\nmomentum = { linear = [0.5, 0.98] }\n\
    weight_decay = { log = [1e-5, 1e-1] }\nbatch_size = { choice = [32, 128] }\n\
    label_smoothing = { linear = [0.0, 0.2] }";

pub(super) fn path() -> PathBuf {
    imgcalc_bench::root().join("tests/benches/search/hyper/table.csv")
}

/// Curves of validation accuracy over a space.
pub(super) struct Surrogate {
    parameters: Parameters,
    /// The best accuracy at the end of a full training.
    best: f64,
    /// The positions of the grid along each axis, in ascending order.
    axes: Vec<Vec<f64>>,
    /// One curve per grid point; the last axis varies fastest.
    curves: Vec<Vec<f64>>,
}

impl Surrogate {
    /// Reads the recorded grid.
    pub(super) fn read() -> anyhow::Result<Surrogate> {
        let parameters: Parameters = toml::from_str(SPACE)?;
        let text = std::fs::read_to_string(path())
            .with_context(|| format!("cannot read {}; RECORD=1 creates it", path().display()))?;
        let dimensions = parameters.0.len();
        let row = |line: &str| -> anyhow::Result<(Vec<f64>, Vec<f64>)> {
            let mut place: Vec<f64> = line.split(',').map(str::parse).collect::<Result<_, _>>()?;
            let curve = place.split_off(dimensions);
            let domains = parameters.0.values();
            Ok((
                place
                    .into_iter()
                    .zip(domains)
                    .map(|(value, domain)| placed(domain, value))
                    .collect(),
                curve,
            ))
        };
        let mut rows = text
            .lines()
            .skip(1)
            .map(row)
            .collect::<anyhow::Result<Vec<_>>>()?;
        rows.sort_by(|a, b| a.0.partial_cmp(&b.0).unwrap_or(std::cmp::Ordering::Equal));
        let axis = |dimension: usize| {
            let mut places: Vec<f64> = rows.iter().map(|(place, _)| place[dimension]).collect();
            places.sort_by(f64::total_cmp);
            places.dedup();
            places
        };
        let axes: Vec<Vec<f64>> = (0..dimensions).map(axis).collect();
        let points: usize = axes.iter().map(Vec::len).product();
        ensure!(
            points == rows.len(),
            "{} is missing a grid point",
            path().display()
        );
        let curves: Vec<Vec<f64>> = rows.into_iter().map(|(_, curve)| curve).collect();
        Ok(Surrogate {
            parameters,
            best: curves
                .iter()
                .map(|curve| curve[curve.len() - 1])
                .fold(0.0, f64::max),
            axes,
            curves,
        })
    }
}

impl Problem for Surrogate {
    fn parameters(&self) -> &Parameters {
        &self.parameters
    }

    /// The scores are accuracies from 0 to 1, and the regret is in percentage points.
    fn train(&self, point: &Point) -> Curve {
        // The corners of the cell around the point, with their weights.
        let mut corners = vec![(0, 1.0)];
        for ((name, domain), axis) in self.parameters.0.iter().zip(&self.axes) {
            let value = match &point.0[name] {
                Value::Real(real) => *real,
                Value::Integer(whole) => *whole as f64,
                other => panic!("{name} = {other} is not a number"),
            };
            let place = placed(domain, value);
            let after = (1..axis.len() - 1)
                .find(|&at| place < axis[at])
                .unwrap_or(axis.len() - 1);
            let share = ((place - axis[after - 1]) / (axis[after] - axis[after - 1])).clamp(0.0, 1.0);
            let sides = [(after - 1, 1.0 - share), (after, share)];
            let with = |&(index, weight): &(usize, f64)| {
                sides.map(|(at, share)| (index * axis.len() + at, weight * share))
            };
            corners = corners.iter().flat_map(with).collect();
        }
        let at = |epoch: usize| {
            corners
                .iter()
                .map(|&(index, weight)| weight * self.curves[index][epoch])
                .sum()
        };
        let scores: Vec<f64> = (0..EPOCHS.max as usize).map(at).collect();
        let regret = 100.0 * (self.best - scores[scores.len() - 1]);
        Curve { scores, regret }
    }
}

fn placed(domain: &Domain, value: f64) -> f64 {
    if matches!(domain, Domain::Log(_)) {
        value.ln()
    } else {
        value
    }
}
