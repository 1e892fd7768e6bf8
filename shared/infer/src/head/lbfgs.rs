//! L-BFGS with a backtracking line search (Nocedal and Wright, "Numerical Optimization", algorithms 7.4 and 3.1).

use ndarray::Array1;
use std::collections::VecDeque;

/// The number of steps that it remembers, and how often it halves one at most.
const MEMORY: usize = 10;
const HALVINGS: usize = 20;
/// A step must gain this share of what its slope promises.
const GAIN_MIN: f64 = 1e-4;

/// A step, the change of the gradient along it, and the product of the two.
type Pair = (Array1<f32>, Array1<f32>, f32);

/// The point after at most so many steps. `loss` gives a value and its gradient.
pub(super) fn minimum(
    mut point: Array1<f32>,
    steps: usize,
    loss: impl Fn(&Array1<f32>) -> (f64, Array1<f32>),
) -> Array1<f32> {
    let (mut value, mut gradient) = loss(&point);
    let mut history = VecDeque::new();
    for _ in 0..steps {
        let halved = |step: &Array1<f32>| Some(step / 2.0);
        let tried = std::iter::successors(Some(direction(&gradient, &history)), halved);
        let found = tried.take(HALVINGS).find_map(|step| {
            let (next_value, next_gradient) = loss(&(&point + &step));
            let needed = value + GAIN_MIN * f64::from(gradient.dot(&step)).min(0.0);
            (next_value < needed).then_some((step, next_value, next_gradient))
        });
        let Some((step, next_value, next_gradient)) = found else {
            break;
        };
        let change = &next_gradient - &gradient;
        let product = step.dot(&change);
        point += &step;
        value = next_value;
        gradient = next_gradient;
        history.extend((product > 0.0).then_some((step, change, product)));
        history.drain(..history.len().saturating_sub(MEMORY));
    }
    point
}

fn direction(gradient: &Array1<f32>, history: &VecDeque<Pair>) -> Array1<f32> {
    let mut direction = -gradient;
    let mut shares = Vec::new();
    for (step, change, product) in history.iter().rev() {
        let share = step.dot(&direction) / product;
        direction.scaled_add(-share, change);
        shares.push(share);
    }
    direction *= match history.back() {
        Some((_, change, product)) => product / change.dot(change),
        None => 1.0 / gradient.dot(gradient).sqrt().max(1.0),
    };
    for ((step, change, product), share) in history.iter().zip(shares.into_iter().rev()) {
        let correction = share - change.dot(&direction) / product;
        direction.scaled_add(correction, step);
    }
    direction
}

#[cfg(test)]
mod tests {
    use super::*;
    use ndarray::array;

    #[test]
    fn the_minimum_of_a_narrow_valley_is_found() {
        let target = array![3.0_f32, -2.0, 0.5];
        let steepness = array![1.0_f32, 100.0, 10_000.0];
        let found = minimum(Array1::zeros(3), 100, |point| {
            let miss = point - &target;
            let slope = &miss * &steepness;
            (miss.dot(&slope).into(), slope * 2.0)
        });
        assert!((&found - &target).iter().all(|miss| miss.abs() < 1e-3), "{found}");
    }
}
