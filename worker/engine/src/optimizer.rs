//! Optimisers whose state can be saved: tch's optimisers hide their state, so a restart would lose it. Each step is
//! one of libtorch's fused operations, which make a single pass over all weights.

mod fused;
mod loss_scale;
#[cfg(test)]
mod tests;

use crate::net::{self, Network, Values};
use crate::{EngineError, container};
use fused::Factors;
pub(crate) use fused::copy_each;
use imgcalc_shared::training::{self, Hyper};
use loss_scale::LossScale;
use tch::{Kind, Tensor};

/// AdamW's decay rate for the second moment, β₂.
const SECOND_DECAY: f64 = 0.999;
/// Added to the square root of AdamW's second moment, ε.
const EPSILON: f64 = 1e-8;
/// In a tuning, AdamW's gradients have at most this norm. While batch normalisation keeps its statistics, one bad batch could otherwise
/// undo the pretraining.
const TUNING_NORM_MAX: f64 = 1.0;

pub(crate) struct Optimizer {
    rule: training::Optimizer,
    factors: Factors<'static>,
    clips: bool,
    /// `None` unless the gradients are computed in float16.
    scale: Option<LossScale>,
    leaves: Vec<Tensor>,
    states: Vec<State>,
}

/// State that is kept between steps: one number per weight.
struct State {
    name: &'static str,
    /// Has the layout of the network's fitted variables.
    flat: Tensor,
    /// One view of `flat` per leaf.
    views: Vec<Tensor>,
}

/// Names of an optimiser's states, in order. Checkpoints contain these names.
fn state_names(rule: training::Optimizer) -> &'static [&'static str] {
    match rule {
        training::Optimizer::Sgd => &["momentum"],
        training::Optimizer::AdamW => &["momentum.first", "momentum.second"],
    }
}

impl Optimizer {
    /// An optimiser for all fitted variables of a network. Enables their gradients.
    pub(crate) fn new(network: &mut Network, hyper: &Hyper) -> Result<Self, EngineError> {
        let leaves = network.leaves()?;
        let state = |&name: &&'static str| {
            let flat = network.fitted.f_zeros_like()?;
            let views = network.views_like(&flat)?;
            Ok::<_, EngineError>(State { name, flat, views })
        };
        Ok(Optimizer {
            rule: hyper.optimizer,
            scale: None,
            clips: hyper.tuning.is_some() && hyper.optimizer == training::Optimizer::AdamW,
            factors: Factors {
                learning_rate: hyper.learning_rate,
                schedule: None,
                weight_decay: hyper.weight_decay,
                momentum: hyper.momentum,
            },
            states: state_names(hyper.optimizer)
                .iter()
                .map(state)
                .collect::<Result<_, _>>()?,
            leaves,
        })
    }

    /// Drops the gradients, so that the next backward pass stores new ones instead of adding to them.
    pub(crate) fn clear(&mut self) -> Result<(), EngineError> {
        fused::forget_gradients(&self.leaves)
    }

    /// Scales the loss from now on.
    pub(crate) fn scale_loss(&mut self) -> Result<(), EngineError> {
        self.scale = Some(LossScale::new(self.states[0].flat.device())?);
        Ok(())
    }

    pub(crate) fn scales_loss(&self) -> bool {
        self.scale.is_some()
    }

    /// Computes the gradients of a loss for the next step.
    pub(crate) fn backward(&mut self, loss: &Tensor) -> Result<(), EngineError> {
        self.clear()?;
        match &self.scale {
            Some(scale) => loss.f_mul(&scale.factor)?.f_backward()?,
            None => loss.f_backward()?,
        }
        Ok(())
    }

    /// Takes one step. `number` counts the steps since the state was initialised, starting at 1.
    pub(crate) fn step(&mut self, learning_rate: f64, number: u64) -> Result<(), EngineError> {
        let factors = Factors {
            learning_rate,
            ..self.factors
        };
        self.update(factors, number)
    }

    /// The same with the learning rate and the number in a tensor on the device, so that the step can be captured.
    pub(crate) fn step_by(&mut self, schedule: &Tensor) -> Result<(), EngineError> {
        let factors = Factors {
            schedule: Some(schedule),
            ..self.factors
        };
        self.update(factors, 0)
    }

    fn update(&mut self, factors: Factors, number: u64) -> Result<(), EngineError> {
        if let Some(scale) = &mut self.scale {
            tch::no_grad(|| fused::unscale_gradients(&self.leaves, scale))?;
        }
        let overflow = self.scale.as_ref().map(|scale| &scale.overflow);
        if self.clips {
            tch::no_grad(|| fused::clip_gradients(&self.leaves, TUNING_NORM_MAX))?;
        }
        tch::no_grad(|| match (self.rule, self.states.as_slice()) {
            (training::Optimizer::AdamW, [first, second]) => {
                let moments = [first.views.as_slice(), second.views.as_slice()];
                fused::adamw(
                    &self.leaves,
                    moments,
                    factors,
                    (SECOND_DECAY, EPSILON),
                    number,
                    overflow,
                )
            }
            (_, [momentum, ..]) => fused::sgd(&self.leaves, &momentum.views, factors, overflow),
            (_, []) => Err(EngineError::Torch("the optimiser has no state".into())),
        })
    }

    /// The gradients of all variables that a backward pass has reached since the last [`Optimizer::clear`].
    pub(crate) fn gradients(&self) -> Result<Vec<Tensor>, EngineError> {
        let gradients = self.leaves.iter().map(Tensor::f_grad);
        let mut gradients = gradients.collect::<Result<Vec<_>, _>>()?;
        gradients.retain(Tensor::defined);
        Ok(gradients)
    }

    /// Euclidean norm of all gradients, as a single number on the device.
    pub(crate) fn gradient_norm(&self) -> Result<Tensor, EngineError> {
        let mut norm = Tensor::f_zeros([], (Kind::Float, self.states[0].flat.device()))?;
        tch::no_grad(|| fused::gradient_norm(&self.leaves, &mut norm))?;
        Ok(norm)
    }

    /// All tensors that a step changes, apart from the gradients.
    pub(crate) fn changed(&self, network: &Network) -> Vec<Tensor> {
        let states = self.states.iter().map(|state| &state.flat);
        let of_scale = self
            .scale
            .iter()
            .flat_map(|scale| [&scale.factor, &scale.good_steps]);
        let all = states
            .chain([&network.fitted, &network.statistics])
            .chain(of_scale);
        all.map(Tensor::shallow_clone).collect()
    }

    /// Whether all numbers that a training changes are finite.
    pub(crate) fn is_finite(&self, network: &Network) -> Result<bool, EngineError> {
        let states = self.states.iter().map(|state| &state.flat);
        for tensor in states.chain([&network.fitted, &network.statistics]) {
            if tensor.f_isfinite()?.f_all()?.f_int64_value(&[])? == 0 {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// All numbers that a training changes: the network's variables, and the optimiser's states, prefixed
    /// with their names.
    pub(crate) fn values(&self, network: &Network) -> Result<Values, EngineError> {
        let mut values = network.values()?;
        for state in &self.states {
            for ((variable, _), view) in network.fitted_variables().zip(&state.views) {
                let name = format!("{}.{}", state.name, variable.name);
                values.insert(name, net::numbers(variable, view)?);
            }
        }
        Ok(values)
    }

    /// Restores the states from [`Optimizer::values`]. [`check_values`] must have accepted the values.
    pub(crate) fn fill(&mut self, network: &Network, values: &Values) -> Result<(), EngineError> {
        for state in &mut self.states {
            for ((variable, _), view) in network.fitted_variables().zip(&mut state.views) {
                let (shape, numbers) = &values[&format!("{}.{}", state.name, variable.name)];
                view.f_copy_(&Tensor::f_from_slice(numbers)?.f_view(shape.as_slice())?)?;
            }
        }
        Ok(())
    }
}

/// Checks that these are exactly the values for training this network with this optimiser.
pub(crate) fn check_values(
    rule: training::Optimizer,
    network: &Network,
    values: &Values,
) -> Result<(), String> {
    let own = network.variables().iter();
    let own = own.map(|variable| (variable.name.clone(), variable.shape.as_slice()));
    let states = state_names(rule).iter().flat_map(|state| {
        let fitted = network.fitted_variables();
        fitted.map(move |(variable, _)| (format!("{state}.{}", variable.name), variable.shape.as_slice()))
    });
    container::check(values, own.chain(states))
}
