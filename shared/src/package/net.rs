//! The layers of a net as ONNX operations.

use super::graph::Builder;
use super::onnx::{Attribute, Contents, FLOAT, INT16, Model, ValueInfo};
use super::{DetectorHeads, InputMap, InputType, Package, Precision, Values, strip_inverse};
use crate::dataset::Truth;
use crate::net::{Activation, Convolution, Layer, Window};
use prost::Message;

fn sides(package: &Package) -> [i64; 3] {
    let shape = package.shape();
    [shape.channels, shape.height, shape.width].map(i64::from)
}

/// An ONNX file that goes from `pictures` to `logits`, or to a detector's `features`.
pub(super) fn body(package: &Package, layers: &[Layer], values: Values<'_>) -> Result<Vec<u8>, String> {
    let (mut writer, sides) = (Writer::new("body", values), sides(package));
    let is_float16 = package.variant.precision == Precision::Float16;
    writer.graph.is_float16 = is_float16;
    let pictures = if is_float16 {
        writer.graph.cast("pictures")
    } else {
        "pictures".into()
    };
    let result = writer.layers(layers, pictures, sides[0])?;
    let output = if package.variant.finds == Truth::Classes {
        "logits"
    } else {
        "features"
    };
    if is_float16 {
        writer.graph.add_as(
            output,
            "Cast",
            &[&result.name],
            &[Attribute::int("to", FLOAT.into())],
        );
    } else {
        writer.graph.add_as(output, "Identity", &[&result.name], &[]);
    }
    let input = ValueInfo::of_images("pictures", FLOAT, &sides);
    let graph = writer
        .graph
        .finish(vec![input], vec![ValueInfo::of_floats(output)]);
    Ok(Model::new(graph, []).encode_to_vec())
}

/// The encoded graph from stored integers to the answers.
pub(super) fn graph(
    package: &Package,
    input: &InputMap,
    body: &[u8],
    heads: Option<&DetectorHeads>,
) -> Result<Vec<u8>, String> {
    let (mut writer, sides) = (Writer::new("input", &|_| None), sides(package));
    // Standardised coefficients may leave the range of float16. A body in float16 takes either type.
    writer.graph.is_float16 =
        package.variant.precision == Precision::Float16 && matches!(input, InputMap::Picture { .. });
    let pictures = writer.input("planes", sides, input);
    writer.graph.add_as("pictures", "Identity", &[&pictures], &[]);

    let before = writer.graph.finish(vec![planes(package)], Vec::new());
    let body = Contents::decode(&Model::graph_of(body)?[..]).map_err(|error| error.to_string())?;
    let classes = package.classes.len() as i64;
    let after = match heads {
        Some(heads) => heads.graph(classes)?,
        None => classified(classes),
    };
    // Encoded messages that follow each other are read as one, with their lists joined.
    Ok([before, body.encode_to_vec(), after].concat())
}

/// An ONNX file for grey pictures of 4×4 pixels, with which a runtime can be tried.
pub fn one_convolution() -> Vec<u8> {
    let mut graph = Builder::new("trial");
    let weights = graph.numbers(&[1, 1, 3, 3], &[1.0; 9]);
    // This needs a kernel of the runtime's own. After the convolution, it could be fused and left to cuDNN too.
    let positive = graph.add("Relu", &["pictures"], &[]);
    let output = graph.add("Conv", &[&positive, &weights], &[]);
    Model::new(
        graph.finish(
            vec![ValueInfo::of_images("pictures", FLOAT, &[1, 4, 4])],
            vec![ValueInfo::of_floats(&output)],
        ),
        [],
    )
    .encode_to_vec()
}

pub(super) fn planes(package: &Package) -> ValueInfo {
    let kind = match package.variant.input {
        InputType::Int16 | InputType::Pixels => INT16,
        InputType::Float32 => FLOAT,
    };
    ValueInfo::of_images("planes", kind, &sides(package))
}

/// The encoded graph from `logits` to a classifier's outputs.
pub(super) fn classified(classes: i64) -> Vec<u8> {
    let mut graph = Builder::new("output");
    graph.add_as(
        "probabilities",
        "Softmax",
        &["logits"],
        &[Attribute::int("axis", 1)],
    );
    let outputs = ["logits", "probabilities"].map(|name| ValueInfo::of_images(name, FLOAT, &[classes]));
    graph.finish(Vec::new(), outputs.into())
}

/// The result of an operation.
#[derive(Clone)]
pub(super) struct Output {
    pub(super) name: String,
    pub(super) channels: i64,
}

pub(super) struct Writer<'a> {
    pub(super) graph: Builder,
    values: Values<'a>,
}

impl<'a> Writer<'a> {
    pub(super) fn new(prefix: &'static str, values: Values<'a>) -> Writer<'a> {
        Writer {
            graph: Builder::new(prefix),
            values,
        }
    }

    fn input(&mut self, planes: &str, [channels, height, width]: [i64; 3], input: &InputMap) -> String {
        let graph = &mut self.graph;
        let mut x = graph.cast(planes);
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
                if graph.is_float16 && side > 1 {
                    // A GPU computes two large products faster than thousands of tiny ones, although most of their factors are 0.
                    let rows = graph.floats(
                        "input.rows",
                        &[width, width],
                        &block_diagonal(inverse, side, width),
                    );
                    let columns = graph.floats(
                        "input.columns",
                        &[height, height],
                        &block_diagonal(inverse, side, height),
                    );
                    let columns = graph.add("Transpose", &[&columns], &[]);
                    x = graph.add("MatMul", &[&x, &rows], &[]);
                    x = graph.add("MatMul", &[&columns, &x], &[]);
                } else if let Some(strip) = strip {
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

    pub(super) fn layers(
        &mut self,
        layers: &[Layer],
        input: String,
        channels: i64,
    ) -> Result<Output, String> {
        let mut result = Output {
            name: input,
            channels,
        };
        let mut rest = layers;
        loop {
            (result, rest) = match rest {
                [
                    Layer::Convolution(conv),
                    Layer::Norm { name, epsilon, .. },
                    rest @ ..,
                ] if self.graph.is_float16 => (
                    self.normalised_convolution(conv, name, *epsilon, &result.name)?,
                    rest,
                ),
                [layer, rest @ ..] => (self.layer(layer, &result)?, rest),
                [] => return Ok(result),
            };
        }
    }

    /// A convolution whose weights include the normalisation after it. Variances would leave the range of float16.
    fn normalised_convolution(
        &mut self,
        conv: &Convolution,
        norm: &str,
        epsilon: f64,
        x: &str,
    ) -> Result<Output, String> {
        let (shape, mut weights) = self.numbers(&conv.name, "weight")?;
        let mut biases = match conv.bias {
            Some(_) => self.numbers(&conv.name, "bias")?.1,
            None => vec![0.0; shape[0] as usize],
        };
        let [gains, shifts, means, variances] =
            ["weight", "bias", "running_mean", "running_var"].map(|part| self.numbers(norm, part));
        let [gains, shifts, means, variances] = [gains?.1, shifts?.1, means?.1, variances?.1];
        let each = weights.len() / biases.len();
        for (channel, (weights, bias)) in weights.chunks_mut(each).zip(&mut biases).enumerate() {
            let factor = gains[channel] / (variances[channel] + epsilon as f32).sqrt();
            weights.iter_mut().for_each(|weight| *weight *= factor);
            *bias = (*bias - means[channel]) * factor + shifts[channel];
        }
        let inputs = [
            x.into(),
            self.graph
                .floats(&format!("{}.weight", conv.name), &shape, &weights),
            self.graph
                .floats(&format!("{}.bias", conv.name), &shape[..1], &biases),
        ];
        Ok(Output {
            name: self.convolution(conv, &inputs),
            channels: conv.output.into(),
        })
    }

    fn convolution(&mut self, conv: &Convolution, inputs: &[String]) -> String {
        let mut attributes = window(conv.window);
        attributes.push(Attribute::int("group", conv.groups.into()));
        self.add("Conv", inputs, &attributes)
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
                self.convolution(conv, &inputs)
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

    fn numbers(&self, layer: &str, part: &str) -> Result<(Vec<i64>, Vec<f32>), String> {
        let name = format!("{layer}.{part}");
        (self.values)(&name).ok_or_else(|| format!("there is no variable {name}"))
    }

    fn variable(&mut self, layer: &str, part: &str) -> Result<String, String> {
        let (shape, numbers) = self.numbers(layer, part)?;
        Ok(self.graph.floats(&format!("{layer}.{part}"), &shape, &numbers))
    }

    fn add(&mut self, operation: &str, inputs: &[String], attributes: &[Attribute]) -> String {
        let inputs: Vec<&str> = inputs.iter().map(String::as_str).collect();
        self.graph.add(operation, &inputs, attributes)
    }
}

/// A matrix of `len` × `len` numbers with copies of a block of `side` × `side` along its diagonal.
fn block_diagonal(block: &[f32], side: i64, len: i64) -> Vec<f32> {
    let number = |at: i64| {
        let (row, column) = (at / len, at % len);
        if row / side == column / side {
            block[(row % side * side + column % side) as usize]
        } else {
            0.0
        }
    };
    (0..len * len).map(number).collect()
}

fn window(window: Window) -> Vec<Attribute> {
    let [side, stride, padding] = [window.side, window.stride, window.padding].map(i64::from);
    vec![
        Attribute::ints("kernel_shape", [side; 2]),
        Attribute::ints("strides", [stride; 2]),
        Attribute::ints("pads", [padding; 4]),
    ]
}
