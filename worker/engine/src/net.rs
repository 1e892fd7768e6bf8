//! Nets: named variables in two flat tensors, and the forward pass.

mod definition;
mod graph;
pub(crate) mod noise;
mod operators;
#[cfg(test)]
pub(crate) mod oracle;
mod script;
#[cfg(test)]
mod script_tests;
mod shares;
#[cfg(test)]
mod shares_tests;
mod trial;

use crate::EngineError;
use crate::detector::Detector;
pub use definition::Definition;
pub(crate) use graph::{Graph, Pass};
use imgcalc_shared::net::{self, Layer, Role, Variable};
use imgcalc_shared::random::Random;
use imgcalc_shared::training::{InputShape, Net};
use script::Script;
use std::cell::Cell;
use std::collections::BTreeMap;
use tch::{Device, Kind, Tensor};
pub use trial::ScriptCheck;

/// Variables start at multiples of a cache line.
const ALIGNMENT_FLOATS: i64 = 16;

/// Shape and values of each variable, by name.
pub(crate) type Values = BTreeMap<String, (Vec<i64>, Vec<f32>)>;

/// Number of fitted parameters of a net for this input and number of classes.
pub fn parameters(net: impl Into<Definition>, shape: &InputShape, classes: u16) -> Result<u64, EngineError> {
    let definition = net.into();
    match definition.net() {
        Net::Torchscript { .. } => {
            Ok(Network::of_script(&definition, Some(classes), Device::Cpu)?.parameters())
        }
        net => Ok(net::parameters(net, shape.channels, classes)?),
    }
}

/// A net on a device. All fitted variables are views of one flat tensor, and all running statistics are views of another.
/// An operation on all of them is therefore a single call.
pub(crate) struct Network {
    variables: Vec<Variable>,
    views: BTreeMap<String, Tensor>,
    /// Where each variable starts in `fitted` or `statistics`.
    offsets: Vec<i64>,
    body: Body,
    /// Number of outputs; `None` accepts any number from a script.
    pub(crate) classes: Option<i64>,
    /// The heads that read the output of the body, if the net is a detector.
    pub(crate) detector: Option<Detector>,
    pub(crate) fitted: Tensor,
    pub(crate) statistics: Tensor,
    /// The most images to evaluate at a time. It is lowered when memory runs out.
    pub(crate) images_max: Cell<usize>,
    /// Whether the weights of convolutions are stored like the activations, with their channels last. cuDNN would otherwise
    /// copy them in every pass. A script chooses its own layout.
    channels_last: bool,
}

enum Body {
    Graph(Graph),
    Script(Script),
}

impl Network {
    /// A net for images of this shape. Its variables are all 0 or come from its script; fill them before use.
    pub(crate) fn new(
        definition: &Definition,
        shape: InputShape,
        classes: u16,
        device: Device,
    ) -> Result<Self, EngineError> {
        let net = definition.net();
        if let Net::Torchscript { .. } = net {
            return Network::of_script(definition, Some(classes), device)?.tried(shape, classes);
        }
        net::check_shape(net, shape)?;
        let variables = net::variables(net, shape.channels, classes)?;
        let mut network = Network::of(variables, &net::layers(net, shape.channels, classes)?, device)?;
        network.detector = Detector::of(net, classes, &network.views)?;
        network.classes = Some(classes.into());
        Ok(network)
    }

    fn of(variables: Vec<Variable>, layers: &[Layer], device: Device) -> Result<Self, EngineError> {
        let mut network = Network::flat(variables, Body::Graph(Graph::default()), device)?;
        network.body = Body::Graph(Graph::new(layers, &network.views));
        Ok(network)
    }

    /// A script for images of any shape it accepts, with its initial weights. If it names its head, that is made to fit `classes`.
    pub(crate) fn of_script(
        definition: &Definition,
        classes: Option<u16>,
        device: Device,
    ) -> Result<Self, EngineError> {
        let missing = || script::bad(format!("the bytes of {:?} were not provided", definition.net()));
        let bytes = definition.script().ok_or_else(missing)?;
        let (script, variables) = Script::load(bytes, classes, &definition.classes, device)?;
        let (variables, tensors): (_, Vec<Tensor>) = variables.into_iter().unzip();
        let mut network = Network::flat(variables, Body::Script(script), device)?;
        // From here on, the module's own tensors share the flat tensor's storage.
        for (variable, mut tensor) in network.variables.iter().zip(tensors) {
            let view = network.views.get_mut(&variable.name).expect("the view exists");
            tch::no_grad(|| view.f_copy_(&tensor))?;
            tensor.f_set_data(view)?;
            *view = tensor;
        }
        Ok(network)
    }

    /// Checks that the script returns this many classes for images of this shape.
    fn tried(mut self, shape: InputShape, classes: u16) -> Result<Self, EngineError> {
        let (height, width) = (shape.height.into(), shape.width.into());
        let size = [2, shape.channels.into(), height, width];
        let images = Tensor::f_zeros(size, (Kind::Float, self.fitted.device()))?;
        self.classes = Some(classes.into());
        let _ = tch::no_grad(|| self.forward(&images, Pass::Evaluate))?;
        Ok(self)
    }

    fn flat(variables: Vec<Variable>, body: Body, device: Device) -> Result<Self, EngineError> {
        let (mut offsets, mut sizes) = (Vec::with_capacity(variables.len()), [0, 0]);
        for variable in &variables {
            let size = &mut sizes[usize::from(variable.is_buffer())];
            offsets.push(*size);
            *size += (len(variable) + ALIGNMENT_FLOATS - 1) / ALIGNMENT_FLOATS * ALIGNMENT_FLOATS;
        }
        let fitted = Tensor::f_zeros([sizes[0]], (Kind::Float, device))?;
        let statistics = Tensor::f_zeros([sizes[1]], (Kind::Float, device))?;
        let channels_last = device.is_cuda() && matches!(body, Body::Graph(_));
        let mut views = BTreeMap::new();
        for (variable, offset) in variables.iter().zip(&offsets) {
            let flat = if variable.is_buffer() {
                &statistics
            } else {
                &fitted
            };
            views.insert(
                variable.name.clone(),
                view(flat, variable, *offset, channels_last)?,
            );
        }
        Ok(Network {
            variables,
            views,
            offsets,
            body,
            classes: None,
            detector: None,
            fitted,
            statistics,
            images_max: Cell::new(usize::MAX),
            channels_last,
        })
    }

    pub(crate) fn variables(&self) -> &[Variable] {
        &self.variables
    }

    /// The variables that have a row for each class.
    pub(crate) fn head(&self) -> Vec<Variable> {
        match &self.body {
            Body::Graph(_) => self.variables[self.variables.len().saturating_sub(2)..].into(),
            Body::Script(script) => {
                let names = script.head();
                self.variables
                    .iter()
                    .filter(|own| names.contains(&own.name))
                    .cloned()
                    .collect()
            }
        }
    }

    pub(crate) fn parameters(&self) -> u64 {
        self.fitted_variables()
            .map(|(variable, _)| variable.count())
            .sum()
    }

    /// Logits of a batch: images × classes. For a detector, its feature map.
    pub(crate) fn forward(&self, input: &Tensor, pass: Pass) -> Result<Tensor, EngineError> {
        let logits = self.run(input, pass)?;
        if let (Body::Script(_), Some(expected)) = (&self.body, self.classes) {
            let found = script::classes(&logits, input.size()[0])?;
            if found != expected {
                return Err(script::bad(format!(
                    "it distinguishes {found} classes, but there are {expected}: export it with --classes {expected}"
                )));
            }
        }
        Ok(logits)
    }

    fn run(&self, input: &Tensor, pass: Pass) -> Result<Tensor, EngineError> {
        match &self.body {
            Body::Graph(graph) => graph.forward(input, pass),
            Body::Script(script) => script.forward(input, pass),
        }
    }

    fn check_places(&self) -> Result<(), EngineError> {
        match &self.body {
            Body::Graph(_) => Ok(()),
            Body::Script(script) => script.check_places(&self.views),
        }
    }

    /// Sets the initial weights. A script keeps its own; otherwise they depend only on the seed and each
    /// variable's name.
    pub(crate) fn fill_from_seed(&mut self, seed: u64) -> Result<(), EngineError> {
        if let Body::Script(_) = self.body {
            return Ok(());
        }
        let named = |variable: &Variable| {
            let start = seeded(variable, seed);
            (variable.name.clone(), (variable.shape.clone(), start))
        };
        let values = self.variables.iter().map(named).collect();
        self.fill(&values)
    }

    /// Sets all variables. The caller must have checked that names and shapes match this net.
    pub(crate) fn fill(&mut self, values: &Values) -> Result<(), EngineError> {
        tch::no_grad(|| {
            for (name, view) in &mut self.views {
                let (shape, numbers) = &values[name];
                view.f_copy_(&Tensor::f_from_slice(numbers)?.f_view(shape.as_slice())?)?;
            }
            Ok(())
        })
    }

    /// Copies all variables to main memory.
    pub(crate) fn values(&self) -> Result<Values, EngineError> {
        let named = |variable: &Variable| {
            Ok((
                variable.name.clone(),
                numbers(variable, &self.views[&variable.name])?,
            ))
        };
        self.variables.iter().map(named).collect()
    }

    /// All fitted variables, with gradients enabled from now on.
    pub(crate) fn leaves(&mut self) -> Result<Vec<Tensor>, EngineError> {
        let leaves = self.fitted_variables();
        let leaves = leaves.map(|(variable, _)| self.views[&variable.name].shallow_clone());
        leaves.map(|mut leaf| Ok(leaf.f_requires_grad_(true)?)).collect()
    }

    /// Disables the gradients of the first variables, which together have at most this share of the weights. A backward pass ends before them.
    pub(crate) fn freeze(&mut self, share: f64) -> Result<(), EngineError> {
        let mut left = share * self.parameters() as f64;
        for (variable, _) in self.fitted_variables() {
            left -= variable.count() as f64;
            if left < 0.0 {
                break;
            }
            let _ = self.views[&variable.name]
                .shallow_clone()
                .f_requires_grad_(false)?;
        }
        Ok(())
    }

    /// Splits a flat tensor with the layout of `fitted` into one view per variable.
    pub(crate) fn views_like(&self, flat: &Tensor) -> Result<Vec<Tensor>, EngineError> {
        let fitted = self.fitted_variables();
        fitted
            .map(|(variable, offset)| view(flat, variable, offset, self.channels_last))
            .collect()
    }

    pub(crate) fn fitted_variables(&self) -> impl Iterator<Item = (&Variable, i64)> {
        let all = self.variables.iter().zip(self.offsets.iter().copied());
        all.filter(|(variable, _)| !variable.is_buffer())
    }
}

/// Initial values of a variable of a built-in net.
pub(crate) fn seeded(variable: &Variable, seed: u64) -> Vec<f32> {
    let len = variable.count() as usize;
    let mut random = Random::new(seed, &format!("weights of {}", variable.name));
    match variable.role {
        Role::Constant(value) | Role::Buffer(value) => vec![value; len],
        Role::Uniform(bound) => (0..len).map(|_| random.symmetric(bound) as f32).collect(),
        Role::Normal(deviation) => random.normals(len, deviation),
    }
}

fn view(flat: &Tensor, variable: &Variable, offset: i64, channels_last: bool) -> Result<Tensor, EngineError> {
    let values = flat.f_narrow(0, offset, len(variable))?;
    let shaped = match variable.shape[..] {
        // For all other shapes, the two layouts are the same.
        [outputs, inputs, rows, columns] if channels_last && inputs > 1 && rows * columns > 1 => values
            .f_view([outputs, rows, columns, inputs])?
            .f_permute([0, 3, 1, 2])?,
        _ => values.f_view(variable.shape.as_slice())?,
    };
    // Detached, so that it is a separate leaf that shares the flat tensor's storage.
    Ok(shaped.f_detach()?)
}

fn len(variable: &Variable) -> i64 {
    variable.count() as i64
}

pub(crate) fn numbers(variable: &Variable, tensor: &Tensor) -> Result<(Vec<i64>, Vec<f32>), EngineError> {
    let flat = tensor.f_detach()?.f_to_device(Device::Cpu)?.f_reshape([-1])?;
    let mut numbers = vec![0.0; variable.count() as usize];
    flat.f_copy_data(&mut numbers, variable.count() as usize)?;
    Ok((variable.shape.clone(), numbers))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// For each fitted variable, its name and the sum of its gradient's magnitudes, if it has one.
    fn gradients(net: Net, frozen: f64) -> Vec<(String, Option<f64>)> {
        crate::set_threads(1);
        let shape = InputShape {
            channels: 3,
            height: 24,
            width: 16,
        };
        let mut network = Network::new(&(&net).into(), shape, 4, Device::Cpu).unwrap();
        network.fill_from_seed(1).unwrap();
        let leaves = network.leaves().unwrap();
        network.freeze(frozen).unwrap();
        let count = 4 * shape.values() as i64;
        let input = Tensor::arange(count, (Kind::Float, Device::Cpu)).sin();
        let mut random = Random::new(1, "test");
        let logits = network
            .forward(&input.view([4, 3, 24, 16]), Pass::Train(&mut random))
            .unwrap();
        let loss = logits.cross_entropy_for_logits(&Tensor::from_slice(&[0_i64, 1, 2, 3]));
        assert!(loss.double_value(&[]).is_finite());
        loss.backward();
        let sum = |leaf: &Tensor| leaf.grad().abs().sum(Kind::Double).double_value(&[]);
        let each = network.fitted_variables().zip(leaves);
        each.map(|((variable, _), leaf)| (variable.name.clone(), leaf.grad().defined().then(|| sum(&leaf))))
            .collect()
    }

    fn gradients_reach_every_variable(net: Net) {
        for (name, sum) in gradients(net, 0.0) {
            assert!(
                sum.is_some_and(|sum| sum > 0.0 && sum.is_finite()),
                "{name}: {sum:?}"
            );
        }
    }

    #[test]
    fn gradients_end_before_the_frozen_share() {
        let all = gradients(Net::MobilenetV4ConvSmall {}, 0.02);
        let (frozen, learning) = all.split_at(all.iter().take_while(|(_, sum)| sum.is_none()).count());
        assert_eq!(frozen.last().unwrap().0, "blocks.2.0.dw_start.bn.bias");
        assert!(learning.iter().all(|(_, sum)| sum.is_some()));
    }

    #[test]
    fn gradients_reach_every_variable_of_resnet18() {
        gradients_reach_every_variable(Net::Resnet18 {});
    }

    #[test]
    fn gradients_reach_every_variable_of_mobilenet_v3_small() {
        gradients_reach_every_variable(Net::MobilenetV3Small {});
    }

    #[test]
    fn gradients_reach_every_variable_of_shufflenet_v2_x1_0() {
        gradients_reach_every_variable(Net::ShufflenetV2X1_0 {});
    }

    #[test]
    fn gradients_reach_every_variable_of_resnet50() {
        gradients_reach_every_variable(Net::Resnet50 {});
    }

    #[test]
    fn gradients_reach_every_variable_of_efficientnet_b3() {
        gradients_reach_every_variable(Net::EfficientnetB3 {});
    }
}
