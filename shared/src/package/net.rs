//! The layers of a net as ONNX operations.

use super::graph::Builder;
use super::onnx::{Attribute, FLOAT, Graph, INT16, ValueInfo};
use super::{InputMap, Values, strip_inverse};
use crate::net::{Activation, Layer, Window};
use crate::training::InputShape;

/// The graph from stored integers to logits and probabilities.
pub(super) fn graph(
    shape: InputShape,
    input: &InputMap,
    layers: &[Layer],
    values: Values<'_>,
) -> Result<Graph, String> {
    let mut writer = Writer {
        graph: Builder::default(),
        values,
    };
    let sides = [shape.channels, shape.height, shape.width].map(i64::from);
    let planes = writer.input("planes", sides, input);
    let result = writer.layers(layers, planes, sides[0])?;
    let graph = &mut writer.graph;
    graph.add_as("logits", "Identity", &[&result.name], &[]);
    graph.add_as(
        "probabilities",
        "Softmax",
        &["logits"],
        &[Attribute::int("axis", 1)],
    );
    let output = |name| ValueInfo::of_images(name, FLOAT, &[result.channels]);
    Ok(writer.graph.finish(
        ValueInfo::of_images("planes", INT16, &sides),
        vec![output("logits"), output("probabilities")],
    ))
}

/// The result of an operation.
#[derive(Clone)]
struct Output {
    name: String,
    channels: i64,
}

struct Writer<'a> {
    graph: Builder,
    values: Values<'a>,
}

impl Writer<'_> {
    fn input(&mut self, planes: &str, [channels, height, width]: [i64; 3], input: &InputMap) -> String {
        let graph = &mut self.graph;
        let mut x = graph.add("Cast", &[planes], &[Attribute::int("to", FLOAT.into())]);
        match input {
            InputMap::Scaled { mean, scale } => {
                let sides = [1, channels, height, width];
                let mean = graph.floats("input.mean", &sides, mean);
                let scale = graph.floats("input.scale", &sides, scale);
                x = graph.add("Sub", &[&x, &mean], &[]);
                graph.add("Mul", &[&x, &scale], &[])
            }
            InputMap::Picture {
                side,
                factors,
                inverse,
                colours,
                offsets,
            } => {
                if let Some(factors) = factors {
                    let factors = graph.floats("input.factors", &[1, channels, height, width], factors);
                    x = graph.add("Mul", &[&x, &factors], &[]);
                }
                let strip = strip_inverse(inverse, *side as usize, width as usize);
                let side = i64::from(*side);
                if let Some(strip) = strip {
                    let strip = graph.floats("input.inverse", &[side * width, side * width], &strip);
                    x = graph.reshape(&x, &[-1, side * width]);
                    x = graph.add("MatMul", &[&x, &strip], &[]);
                } else if side > 1 {
                    let rows = graph.floats("input.inverse", &[side, side], inverse);
                    let columns = graph.add("Transpose", &[&rows], &[]);
                    x = graph.reshape(&x, &[-1, side]);
                    x = graph.add("MatMul", &[&x, &rows], &[]);
                    x = graph.reshape(&x, &[-1, side, width]);
                    x = graph.add("MatMul", &[&columns, &x], &[]);
                }
                let colours = graph.floats("input.colours", &[channels, channels], colours);
                let offsets = graph.floats("input.offsets", &[channels, 1], offsets);
                x = graph.reshape(&x, &[-1, channels, height * width]);
                x = graph.add("MatMul", &[&colours, &x], &[]);
                x = graph.add("Add", &[&x, &offsets], &[]);
                graph.reshape(&x, &[-1, channels, height, width])
            }
        }
    }

    fn layers(&mut self, layers: &[Layer], input: String, channels: i64) -> Result<Output, String> {
        let mut result = Output {
            name: input,
            channels,
        };
        for layer in layers {
            result = self.layer(layer, &result)?;
        }
        Ok(result)
    }

    fn layer(&mut self, layer: &Layer, x: &Output) -> Result<Output, String> {
        let (mut channels, input) = (x.channels, std::slice::from_ref(&x.name));
        let name = match layer {
            Layer::Convolution(conv) => {
                let mut inputs = vec![x.name.clone(), self.variable(&conv.name, "weight")?];
                if conv.bias.is_some() {
                    inputs.push(self.variable(&conv.name, "bias")?);
                }
                channels = conv.output.into();
                let mut attributes = window(conv.window);
                attributes.push(Attribute::int("group", conv.groups.into()));
                self.add("Conv", &inputs, &attributes)
            }
            Layer::Norm { name, epsilon, .. } => {
                let mut inputs = vec![x.name.clone()];
                for part in ["weight", "bias", "running_mean", "running_var"] {
                    inputs.push(self.variable(name, part)?);
                }
                let epsilon = Attribute::float("epsilon", *epsilon as f32);
                self.add("BatchNormalization", &inputs, &[epsilon])
            }
            Layer::Activation(activation) => self.activation(*activation, &x.name),
            Layer::MaxPool(pool) => self.add("MaxPool", input, &window(*pool)),
            Layer::Mean => self.add("GlobalAveragePool", input, &[]),
            Layer::Linear { name, output, .. } => {
                channels = (*output).into();
                let flat = self.add("Flatten", input, &[Attribute::int("axis", 1)]);
                let inputs = [flat, self.variable(name, "weight")?, self.variable(name, "bias")?];
                self.add("Gemm", &inputs, &[Attribute::int("transB", 1)])
            }
            Layer::Dropout(_) => x.name.clone(),
            Layer::Sum { body, shortcut, .. } => {
                let long = self.layers(body, x.name.clone(), x.channels)?;
                let short = self.layers(shortcut, x.name.clone(), x.channels)?;
                channels = long.channels;
                self.add("Add", &[long.name, short.name], &[])
            }
            Layer::Scale(inner) => {
                let factors = self.layers(inner, x.name.clone(), x.channels)?;
                self.add("Mul", &[factors.name, x.name.clone()], &[])
            }
            Layer::Shuffle { left, right } => {
                let (left, right) = match left {
                    Some(left) => (
                        self.layers(left, x.name.clone(), x.channels)?,
                        self.layers(right, x.name.clone(), x.channels)?,
                    ),
                    None => {
                        let half = x.channels / 2;
                        let first = self.channels(&x.name, (0..half).collect());
                        let second = self.channels(&x.name, (half..x.channels).collect());
                        let left = Output {
                            name: first,
                            channels: half,
                        };
                        (left, self.layers(right, second, half)?)
                    }
                };
                channels = left.channels + right.channels;
                let both = self.add("Concat", &[left.name, right.name], &[Attribute::int("axis", 1)]);
                let order = (0..left.channels).flat_map(|channel| [channel, left.channels + channel]);
                self.channels(&both, order.collect())
            }
        };
        Ok(Output { name, channels })
    }

    fn activation(&mut self, activation: Activation, x: &str) -> String {
        let x = x.to_string();
        match activation {
            Activation::Relu => self.add("Relu", &[x], &[]),
            Activation::HardSwish => self.add("HardSwish", &[x], &[]),
            Activation::Sigmoid => self.add("Sigmoid", &[x], &[]),
            Activation::Silu => {
                let factor = self.add("Sigmoid", std::slice::from_ref(&x), &[]);
                self.add("Mul", &[x, factor], &[])
            }
            Activation::HardSigmoid => {
                let slope = [
                    Attribute::float("alpha", 1.0 / 6.0),
                    Attribute::float("beta", 0.5),
                ];
                self.add("HardSigmoid", &[x], &slope)
            }
        }
    }

    /// Selects channels in this order.
    fn channels(&mut self, x: &str, order: Vec<i64>) -> String {
        let order = self.graph.list(&order);
        self.graph
            .add("Gather", &[x, &order], &[Attribute::int("axis", 1)])
    }

    fn variable(&mut self, layer: &str, part: &str) -> Result<String, String> {
        let name = format!("{layer}.{part}");
        let (shape, numbers) = (self.values)(&name).ok_or_else(|| format!("there is no variable {name}"))?;
        Ok(self.graph.floats(&name, &shape, &numbers))
    }

    fn add(&mut self, operation: &str, inputs: &[String], attributes: &[Attribute]) -> String {
        let inputs: Vec<&str> = inputs.iter().map(String::as_str).collect();
        self.graph.add(operation, &inputs, attributes)
    }
}

fn window(window: Window) -> Vec<Attribute> {
    let [side, stride, padding] = [window.side, window.stride, window.padding].map(i64::from);
    vec![
        Attribute::ints("kernel_shape", [side; 2]),
        Attribute::ints("strides", [stride; 2]),
        Attribute::ints("pads", [padding; 4]),
    ]
}
