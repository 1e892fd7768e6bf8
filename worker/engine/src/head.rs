//! A pretrained net as a student: the features that its frozen backbone gives, and the head that is fitted to them.

use imgcalc_shared::net::{self, Variable};
use imgcalc_shared::training::{Net, Normalisation};
use tch::{Device, Kind, Tensor};

use crate::data::{Input, Planes};
use crate::detector::numbers;
use crate::evaluate::{ALL, for_each_batch};
use crate::net::{Network, Values};
use crate::{Definition, EngineError, Targets, container, device, weights};

const MAGIC: &str = "imgcalc-features";
const ARRAY: &str = "features";
/// The penalty on the squared weights, beside the summed loss, for features whose mean length is 1.
const PENALTY: f64 = 0.02;
/// The steps of L-BFGS, the number of them that it remembers, and how often it halves one at most.
const STEPS: usize = 100;
const MEMORY: usize = 10;
const HALVINGS: usize = 20;
/// A step must gain this share of what its slope promises.
const GAIN_MIN: f64 = 1e-4;

/// The output layer, if it is a single linear one.
pub(crate) struct Head {
    weight: Variable,
    bias: Variable,
}

impl Head {
    pub(crate) fn of(network: &Network) -> Option<Head> {
        let mut variables = network.head();
        variables.sort_by_key(|variable| variable.shape.len());
        let [bias, weight] = <[Variable; 2]>::try_from(variables).ok()?;
        let is_linear = bias.shape.len() == 1 && weight.shape.get(2..)?.iter().all(|&side| side == 1);
        is_linear.then_some(Head { weight, bias })
    }

    /// `weight` has a row for each output.
    fn set(&self, network: &mut Network, weight: &Tensor, bias: &Tensor) -> Result<(), EngineError> {
        let mut values = network.values()?;
        for (variable, tensor) in [(&self.weight, weight), (&self.bias, bias)] {
            values.insert(variable.name.clone(), (variable.shape.clone(), numbers(tensor)?));
        }
        network.fill(&values)
    }

    /// By logistic regression. `features` are those of the first images of `targets`.
    pub(crate) fn fit(
        &self,
        network: &mut Network,
        features: &[impl AsRef<[u8]>],
        targets: &Targets,
    ) -> Result<(), EngineError> {
        let width = self.weight.shape[1];
        let mut all = Vec::new();
        for part in features {
            let ((), mut values) = container::read(MAGIC, part.as_ref())
                .map_err(|why| why.of("the features", EngineError::BadData))?;
            let own = values
                .remove(ARRAY)
                .filter(|(shape, _)| shape.get(1) == Some(&width));
            all.extend(
                own.ok_or_else(|| EngineError::BadData("the features are those of another net".into()))?
                    .1,
            );
        }
        let features = Tensor::f_from_slice(&all)?
            .f_view([-1, width])?
            .f_to_device(device::device())?;
        let images = features.size()[0];
        let mean = features.f_mean_dim(0, false, Kind::Float)?;
        let centred = features.f_sub(&mean)?;
        let length = (centred.f_norm()?.f_double_value(&[])? / (images as f64).sqrt()).max(f64::EPSILON);
        let centred = centred.f_div_scalar(length)?;
        let indices = Tensor::f_arange(images, (Kind::Int64, device::device()))?;
        // The last column is the bias. It is scaled so that it moves about as fast as the weights.
        let bias_scale = 0.1;
        let parts = |layer: &Tensor| -> Result<_, EngineError> {
            Ok((
                layer.f_narrow(1, 0, width)?,
                layer.f_select(1, width)?.f_mul_scalar(bias_scale)?,
            ))
        };
        let penalty = PENALTY / targets.temperature.powi(2);
        let loss = |layer: &Tensor| {
            let (weight, bias) = parts(layer)?;
            let sum = targets.summed_loss(&centred.f_linear(&weight, Some(&bias))?, &indices)?;
            Ok(sum.f_add(&weight.f_square()?.f_sum(Kind::Float)?.f_mul_scalar(penalty)?)?)
        };
        let start = Tensor::f_zeros([self.bias.shape[0], width + 1], (Kind::Float, device::device()))?;
        let (weight, bias) = parts(&minimum(start, loss)?)?;
        let weight = weight.f_div_scalar(length)?;
        self.set(network, &weight, &bias.f_sub(&weight.f_mv(&mean)?)?)
    }
}

/// What the net's head would get for these images; `None` for `weights` takes a script's own. A net without a [`Head`] has no features,
/// and gives an empty file.
pub fn features(
    definition: &Definition,
    weights: Option<&[u8]>,
    normalisation: &Normalisation,
    planes: &Planes,
) -> Result<Vec<u8>, EngineError> {
    let shape = planes.shape();
    let net = |classes: u16| Network::new(definition, shape, classes, device::device());
    let any = if definition.script().is_some() {
        Network::of_script(definition, None, Device::Cpu)?
    } else {
        net(1)?
    };
    let Some(width) = Head::of(&any).and_then(|head| u16::try_from(head.weight.shape[1]).ok()) else {
        return Ok(Vec::new());
    };
    // With the identity as its head, the net gives its features.
    let mut network = net(width)?;
    if let Some(file) = weights {
        network.fill(&pretrained(file, definition.net(), &network)?)?;
    }
    let floats = (Kind::Float, Device::Cpu);
    let identity = Tensor::f_eye(width.into(), floats)?;
    if let Some(head) = Head::of(&network) {
        head.set(
            &mut network,
            &identity,
            &Tensor::f_zeros([i64::from(width)], floats)?,
        )?;
    }
    let input = Input::normalised(normalisation, planes.blocks(), shape, device::device())?;
    let mut all = Vec::new();
    for_each_batch(&network, &input, planes, ALL, |features, _| {
        all.extend(numbers(features)?);
        Ok(())
    })?;
    let values = Values::from([(ARRAY.into(), (vec![planes.len() as i64, width.into()], all))]);
    container::write(MAGIC, &(), &values).map_err(EngineError::BadData)
}

/// The values in a file of weights for colour. A net for grey pictures adds up those of the three colours, as if they were equal.
pub(crate) fn pretrained(file: &[u8], net: &Net, network: &Network) -> Result<Values, EngineError> {
    let first = &network.variables()[0];
    let (&[_, 1, rows, columns], Some(classes)) = (&first.shape[..], network.classes) else {
        return Ok(weights::read_file(file, net, network.variables(), 0)?.values);
    };
    let mut values = weights::read_file(file, net, &net::variables(net, 3, classes as u16)?, 0)?.values;
    let area = (rows * columns) as usize;
    let kernels = values[&first.name].1.chunks(3 * area);
    let sums = kernels.flat_map(|own| (0..area).map(move |at| own.iter().skip(at).step_by(area).sum()));
    values.insert(first.name.clone(), (first.shape.clone(), sums.collect()));
    Ok(values)
}

/// L-BFGS with a backtracking line search (Nocedal and Wright, "Numerical Optimization", algorithms 7.4 and 3.1).
fn minimum(
    start: Tensor,
    loss: impl Fn(&Tensor) -> Result<Tensor, EngineError>,
) -> Result<Tensor, EngineError> {
    let dot =
        |a: &Tensor, b: &Tensor| Ok::<_, EngineError>(a.f_mul(b)?.f_sum(Kind::Double)?.f_double_value(&[])?);
    let at = |point: &Tensor| {
        let leaf = point.f_detach()?.f_requires_grad_(true)?;
        let value = loss(&leaf)?;
        value.f_backward()?;
        Ok::<_, EngineError>((value.f_double_value(&[])?, leaf.f_grad()?))
    };
    let mut point = start;
    let (mut value, mut gradient) = at(&point)?;
    // Each step with the change of the gradient, and the product of the two.
    let mut history: Vec<(Tensor, Tensor, f64)> = Vec::new();
    for _ in 0..STEPS {
        let mut direction = gradient.f_neg()?;
        let mut shares = Vec::new();
        for (step, change, product) in history.iter().rev() {
            shares.push(dot(step, &direction)? / product);
            direction = direction.f_sub(&change.f_mul_scalar(shares[shares.len() - 1])?)?;
        }
        direction = direction.f_mul_scalar(match history.last() {
            Some((_, change, product)) => product / dot(change, change)?,
            None => 1.0 / dot(&gradient, &gradient)?.sqrt().max(1.0),
        })?;
        for ((step, change, product), share) in history.iter().zip(shares.into_iter().rev()) {
            direction = direction.f_add(&step.f_mul_scalar(share - dot(change, &direction)? / product)?)?;
        }
        let mut found = None;
        for _ in 0..HALVINGS {
            let (own, slope) = at(&point.f_add(&direction)?)?;
            if own < value + GAIN_MIN * dot(&gradient, &direction)?.min(0.0) {
                found = Some((own, slope));
                break;
            }
            direction = direction.f_div_scalar(2.0)?;
        }
        let Some((own, slope)) = found else { break };
        let change = slope.f_sub(&gradient)?;
        let product = dot(&direction, &change)?;
        point = point.f_add(&direction)?;
        value = own;
        gradient = slope;
        history.extend((product > 0.0).then_some((direction, change, product)));
        history.drain(..history.len().saturating_sub(MEMORY));
    }
    Ok(point)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_minimum_of_a_narrow_valley_is_found() {
        let target = Tensor::from_slice(&[3.0_f32, -2.0, 0.5]);
        let steepness = Tensor::from_slice(&[1.0_f32, 100.0, 10_000.0]);
        let loss = |point: &Tensor| Ok(((point - &target).square() * &steepness).sum(Kind::Float));
        let found = minimum(target.zeros_like(), loss).unwrap();
        assert!(found.allclose(&target, 0.0, 1e-3, false), "{found}");
    }
}
