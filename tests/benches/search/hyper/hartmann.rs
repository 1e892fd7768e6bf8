//! A problem that others made: the Hartmann function in six dimensions, with fidelities and noise.
//!
//! From Kandasamy, Dasarathy, Schneider and Póczos, "Multi-fidelity Bayesian Optimisation with Continuous
//! Approximations" (ICML 2017), with a single fidelity z, as in Watanabe's `mfhpo-benchmark-api` 2.2.2:
//!
//! ```text
//! g(z, x) = Σ_i (α_i − 0.1 (1 − z)) exp(−Σ_j A_ij (x_j − P_ij)²)
//! ```
//!
//! Here z is the share of the epochs that a trial has been trained for. Scores have normal noise with variance 0.05.

use super::{Curve, EPOCHS, Problem};
use imgcalc_planning::search::{Domain, Parameters, Point};
use std::hash::{DefaultHasher, Hash, Hasher};

const ALPHA: [f64; 4] = [1.0, 1.2, 3.0, 3.2];
const A: [[f64; 6]; 4] = [
    [10.0, 3.0, 17.0, 3.5, 1.7, 8.0],
    [0.05, 10.0, 17.0, 0.1, 8.0, 14.0],
    [3.0, 3.5, 1.7, 10.0, 17.0, 8.0],
    [17.0, 8.0, 0.05, 10.0, 0.1, 14.0],
];
const P: [[f64; 6]; 4] = [
    [0.1312, 0.1696, 0.5569, 0.0124, 0.8283, 0.5886],
    [0.2329, 0.4135, 0.8307, 0.3736, 0.1004, 0.9991],
    [0.2348, 0.1451, 0.3522, 0.2883, 0.3047, 0.6650],
    [0.4047, 0.8828, 0.8732, 0.5743, 0.1091, 0.0381],
];
const BIAS: f64 = 0.1;
const NOISE_VARIANCE: f64 = 0.05;
/// The published maximum, and its position.
const MAXIMUM: (f64, [f64; 6]) = (3.32237, [0.20169, 0.150011, 0.476874, 0.275332, 0.311652, 0.6573]);

pub(super) struct Hartmann(Parameters);

impl Hartmann {
    pub(super) fn new() -> anyhow::Result<Hartmann> {
        let found = value(1.0, &MAXIMUM.1);
        anyhow::ensure!(
            (found - MAXIMUM.0).abs() < 1e-5,
            "the maximum of the Hartmann function is {}, not {found}",
            MAXIMUM.0
        );
        let axis = |axis| (format!("x{axis}"), Domain::Linear([0.0, 1.0]));
        Ok(Hartmann(Parameters((0..6).map(axis).collect())))
    }
}

impl Problem for Hartmann {
    fn parameters(&self) -> &Parameters {
        &self.0
    }

    fn train(&self, point: &Point) -> Curve {
        let x = self.0.encode(point).expect("the point is in the space");
        let score = |epoch| {
            let z = f64::from(epoch) / f64::from(EPOCHS.max);
            value(z, &x) + NOISE_VARIANCE.sqrt() * normal(&x, epoch)
        };
        Curve {
            scores: (1..=EPOCHS.max).map(score).collect(),
            regret: MAXIMUM.0 - value(1.0, &x),
        }
    }
}

fn value(z: f64, x: &[f64]) -> f64 {
    let peak = |i: usize| {
        let distance: f64 = (0..6).map(|j| A[i][j] * (x[j] - P[i][j]).powi(2)).sum();
        (ALPHA[i] - BIAS * (1.0 - z)) * (-distance).exp()
    };
    (0..4).map(peak).sum()
}

/// Standard normal noise that depends only on the position and the epoch, as the result of a training does.
fn normal(x: &[f64], epoch: u32) -> f64 {
    let [radius, angle] = [0_u8, 1].map(|which| {
        let mut hasher = DefaultHasher::new();
        (which, epoch).hash(&mut hasher);
        x.iter().for_each(|x| x.to_bits().hash(&mut hasher));
        (hasher.finish() >> 11) as f64 / (1_u64 << 53) as f64
    });
    (-2.0 * (1.0 - radius).ln()).sqrt() * (std::f64::consts::TAU * angle).cos()
}
