//! The forward pass of a net: its layers, bound to views of a network's variables.

use super::noise::{Choice, Noise};
use crate::EngineError;
use imgcalc_shared::net::{Activation, Layer, Window};
use std::collections::BTreeMap;
use tch::{TchError, Tensor};

/// Minimum number of channels for the channels-last layout: the number of floats in an AVX-512 vector.
const CHANNELS_LAST_MIN: i64 = 16;

/// The purpose of a forward pass.
pub(crate) enum Pass<'a> {
    /// Training: normalisation layers use the batch statistics and update the running statistics; dropout gets its
    /// masks from here.
    Train(&'a mut dyn Noise),
    /// Inspection: normalisation layers use the batch statistics, nothing is dropped, and the callback sees each
    /// activation's output.
    Look(&'a mut Look<'a>),
    /// Normalisation layers use the batch statistics and blend them into the running statistics with this weight; nothing is
    /// dropped.
    Measure(f64),
    /// Normalisation layers use the running statistics; nothing is dropped.
    Evaluate,
}

/// Receives the output of each activation for a batch.
pub(crate) type Look<'a> = dyn FnMut(Activation, &Tensor) -> Result<(), TchError> + 'a;

impl Pass<'_> {
    fn show(&mut self, activation: Activation, output: &Tensor) -> Result<(), TchError> {
        match self {
            Pass::Look(look) => look(activation, output),
            Pass::Train(_) | Pass::Measure(_) | Pass::Evaluate => Ok(()),
        }
    }
}

/// Layers bound to their variables.
#[derive(Default)]
pub(crate) struct Graph(Vec<Node>);

enum Node {
    Convolution {
        weight: Tensor,
        bias: Option<Tensor>,
        window: Window,
        groups: i64,
    },
    Norm {
        weight: Tensor,
        bias: Tensor,
        mean: Tensor,
        variance: Tensor,
        epsilon: f64,
        momentum: f64,
    },
    Activation(Activation),
    MaxPool(Window),
    Mean,
    Linear {
        weight: Tensor,
        bias: Tensor,
    },
    Dropout(f64),
    Sum {
        body: Graph,
        shortcut: Option<Graph>,
        drop: f64,
    },
    Scale(Graph),
    Shuffle {
        left: Option<Graph>,
        right: Graph,
    },
}

impl Graph {
    /// `views` must contain all variables that the layers refer to.
    pub(crate) fn new(layers: &[Layer], views: &BTreeMap<String, Tensor>) -> Self {
        Graph(layers.iter().map(|layer| Node::new(layer, views)).collect())
    }

    pub(crate) fn forward(&self, input: &Tensor, mut pass: Pass) -> Result<Tensor, EngineError> {
        let Some((first, rest)) = self.0.split_first() else {
            return Ok(input.shallow_clone());
        };
        let mut x = first.run(input, &mut pass)?;
        // From here on, the channels of a pixel are adjacent in memory (channels last), which speeds up convolutions,
        // normalisation and sums in nearly all nets. Images may have a single channel, for which the two layouts are
        // the same, so the layout is changed after the first layer.
        if first.suits_channels_last() && rest.iter().all(Node::tolerates_channels_last) {
            x = x
                .f_permute([0, 2, 3, 1])?
                .f_contiguous()?
                .f_permute([0, 3, 1, 2])?;
        }
        Ok(run(rest, x, &mut pass)?)
    }

    fn run(&self, input: &Tensor, pass: &mut Pass) -> Result<Tensor, TchError> {
        let Some((first, rest)) = self.0.split_first() else {
            return Ok(input.shallow_clone());
        };
        run(rest, first.run(input, pass)?, pass)
    }
}

/// Applies layers to a value that nothing else uses.
fn run(nodes: &[Node], mut x: Tensor, pass: &mut Pass) -> Result<Tensor, TchError> {
    for node in nodes {
        x = match node {
            // In place, because no earlier layer needs its own output in the backward pass.
            Node::Activation(Activation::Relu) => {
                let output = x.f_relu_()?;
                pass.show(Activation::Relu, &output)?;
                output
            }
            _ => node.run(&x, pass)?,
        };
    }
    Ok(x)
}

impl Node {
    fn new(layer: &Layer, views: &BTreeMap<String, Tensor>) -> Self {
        let view = |name: &str, part: &str| views[&format!("{name}.{part}")].shallow_clone();
        let graph = |layers: &[Layer]| Graph::new(layers, views);
        match layer {
            Layer::Convolution(conv) => Node::Convolution {
                weight: view(&conv.name, "weight"),
                bias: conv.bias.map(|_| view(&conv.name, "bias")),
                window: conv.window,
                groups: conv.groups.into(),
            },
            Layer::Norm {
                name,
                epsilon,
                momentum,
                ..
            } => Node::Norm {
                weight: view(name, "weight"),
                bias: view(name, "bias"),
                mean: view(name, "running_mean"),
                variance: view(name, "running_var"),
                epsilon: *epsilon,
                momentum: *momentum,
            },
            Layer::Activation(activation) => Node::Activation(*activation),
            Layer::MaxPool(window) => Node::MaxPool(*window),
            Layer::Mean => Node::Mean,
            Layer::Linear { name, .. } => Node::Linear {
                weight: view(name, "weight"),
                bias: view(name, "bias"),
            },
            Layer::Dropout(probability) => Node::Dropout(*probability),
            Layer::Sum { body, shortcut, drop } => Node::Sum {
                body: graph(body),
                shortcut: (!shortcut.is_empty()).then(|| graph(shortcut)),
                drop: *drop,
            },
            Layer::Scale(inner) => Node::Scale(graph(inner)),
            Layer::Shuffle { left, right } => Node::Shuffle {
                left: left.as_deref().map(graph),
                right: graph(right),
            },
        }
    }

    /// Whether a net that starts with this layer may use the channels-last layout. Observed with libtorch
    /// 2.11.0 on a CPU with AVX-512 and two threads: for small batches (3 images), the backward pass of
    /// oneDNN's 1×1 convolutions with stride 2 and 4 to 14 input channels writes out of bounds. Nothing was
    /// observed with 16 or more channels, with stride 1 (including squeezes to 6 or 8 channels), or in the
    /// default layout. `tolerates_channels_last` checks the remaining layers.
    fn suits_channels_last(&self) -> bool {
        match self {
            Node::Convolution { weight, .. } => {
                let channels = weight.size()[0];
                channels >= CHANNELS_LAST_MIN && channels % 8 == 0
            }
            _ => false,
        }
    }

    /// Whether none of its convolutions has fewer than `CHANNELS_LAST_MIN` channels. Layers that scale
    /// channels do not count, because they work on a single pixel.
    fn tolerates_channels_last(&self) -> bool {
        let all = |graph: &Graph| graph.0.iter().all(Node::tolerates_channels_last);
        match self {
            Node::Convolution { weight, groups, .. } => {
                let size = weight.size();
                size[0].min(size[1] * groups) >= CHANNELS_LAST_MIN
            }
            Node::Sum { body, shortcut, .. } => all(body) && shortcut.as_ref().is_none_or(all),
            Node::Shuffle { left, right } => left.as_ref().is_none_or(all) && all(right),
            _ => true,
        }
    }

    fn run(&self, x: &Tensor, pass: &mut Pass) -> Result<Tensor, TchError> {
        match self {
            Node::Convolution {
                weight,
                bias,
                window,
                groups,
            } => {
                let (stride, padding) = ([window.stride.into(); 2], [window.padding.into(); 2]);
                x.f_conv2d(weight, bias.as_ref(), stride, padding, [1; 2], *groups)
            }
            Node::Norm {
                weight,
                bias,
                mean,
                variance,
                epsilon,
                momentum,
            } => {
                let (weight, bias, mean, variance) = (Some(weight), Some(bias), Some(mean), Some(variance));
                let train = !matches!(pass, Pass::Evaluate);
                let momentum = match pass {
                    Pass::Measure(share) => *share,
                    _ => *momentum,
                };
                x.f_batch_norm(weight, bias, mean, variance, train, momentum, *epsilon, true)
            }
            Node::Activation(activation) => {
                let output = match activation {
                    Activation::Relu => x.f_relu(),
                    Activation::HardSwish => x.f_hardswish(),
                    Activation::Silu => x.f_silu(),
                    Activation::Sigmoid => x.f_sigmoid(),
                    Activation::HardSigmoid => x.f_hardsigmoid(),
                }?;
                pass.show(*activation, &output)?;
                Ok(output)
            }
            Node::MaxPool(window) => {
                let (side, stride) = ([window.side.into(); 2], [window.stride.into(); 2]);
                x.f_max_pool2d(side, stride, [window.padding.into(); 2], [1; 2], false)
            }
            Node::Mean => x.f_mean_dim([2, 3].as_slice(), true, None),
            Node::Linear { weight, bias } => x.f_flatten(1, -1)?.f_linear(weight, Some(bias)),
            Node::Dropout(probability) => dropped(x, &x.size(), *probability, pass),
            Node::Sum { body, shortcut, drop } => {
                let residual = body.run(x, pass)?;
                // Added in place: the body always ends with a new value, never with `x` itself.
                let mut sum = dropped(&residual, &[x.size()[0], 1, 1, 1], *drop, pass)?;
                match shortcut {
                    Some(shortcut) => sum.f_add_(&shortcut.run(x, pass)?),
                    None => sum.f_add_(x),
                }
            }
            Node::Scale(inner) => inner.run(x, pass)?.f_mul(x),
            Node::Shuffle { left, right } => {
                let (left, right) = match left {
                    Some(left) => (left.run(x, pass)?, right.run(x, pass)?),
                    None => {
                        let half = x.size()[1] / 2;
                        let first = x.f_narrow(1, 0, half)?;
                        (first, right.run(&x.f_narrow(1, half, half)?, pass)?)
                    }
                };
                // Images × channels × 2 × rows × columns: the channels of the two branches alternate.
                Tensor::f_stack(&[left, right], 2)?.f_flatten(1, 2)
            }
        }
    }
}

/// During training, multiplies the values by a dropout mask with this shape and drop probability.
fn dropped(x: &Tensor, mask: &[i64], probability: f64, pass: &mut Pass) -> Result<Tensor, TchError> {
    let kept = match pass {
        Pass::Train(noise) if probability > 0.0 => {
            noise.choose(Choice::Mask(mask.into(), probability), x.device())?
        }
        _ => None,
    };
    kept.map_or_else(|| Ok(x.shallow_clone()), |kept| x.f_mul(&kept))
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::random::Random;
    use tch::{Device, Kind};

    fn run(layer: Layer, x: &Tensor, pass: Pass) -> Tensor {
        Graph::new(&[layer], &BTreeMap::new()).forward(x, pass).unwrap()
    }

    #[test]
    fn stochastic_depth_drops_the_body_for_whole_images_in_training_only() {
        let sum = || Layer::Sum {
            body: vec![Layer::Activation(Activation::Silu)],
            shortcut: vec![],
            drop: 0.5,
        };
        let x = Tensor::arange(64 * 6, (Kind::Float, Device::Cpu)).view([64, 2, 3, 1]) + 1.0;
        assert_eq!(run(sum(), &x, Pass::Evaluate), &x + x.silu());
        let train = |seed| run(sum(), &x, Pass::Train(&mut Random::new(seed, "test")));
        let (dropped, kept) = (&x, &x + x.silu() * 2.0);
        let mut count = 0;
        for image in 0..64 {
            let found = train(1).get(image);
            count += usize::from(found == dropped.get(image));
            assert!(
                found == dropped.get(image) || found == kept.get(image),
                "image {image}"
            );
        }
        assert!((16..48).contains(&count), "{count} of 64");
        assert_eq!(train(1), train(1));
        assert_ne!(train(1), train(2));
    }

    #[test]
    fn dropout_drops_values_in_training_only() {
        let x = Tensor::ones([4, 5, 10, 10], (Kind::Float, Device::Cpu));
        assert_eq!(run(Layer::Dropout(0.2), &x, Pass::Evaluate), x);
        let mut random = Random::new(1, "test");
        let found = run(Layer::Dropout(0.2), &x, Pass::Train(&mut random));
        let zeros = found.eq(0.0).sum(Kind::Int64).int64_value(&[]);
        assert!((300..500).contains(&zeros), "{zeros} of 2000");
        assert_eq!(found.eq(1.25).sum(Kind::Int64).int64_value(&[]), 2000 - zeros);
    }
}
