//! Inverted residual blocks as in torchvision: expansion, depthwise convolution, squeeze-and-excitation, projection.

use super::layer::squeeze;
use super::{Activation, Convolution, Layer, Window};

/// Batch normalisation settings shared by all blocks of a net.
#[derive(Clone, Copy)]
pub(super) struct Norms {
    pub epsilon: f64,
    pub momentum: f64,
}

pub(super) struct Inverted {
    /// Number of channels at the input, after the expansion, and at the output.
    pub channels: [u32; 3],
    pub window: Window,
    pub activation: Activation,
    /// Channels between the two convolutions of the squeeze-and-excitation, and the activation after each convolution.
    pub squeeze: Option<(u32, Activation, Activation)>,
    /// Probability of dropping the block during training.
    pub drop: f64,
}

impl Norms {
    /// A convolution followed by batch normalisation.
    pub fn conv(self, name: &str, channels: (u32, u32), window: Window, groups: u32) -> Vec<Layer> {
        let norm = Layer::Norm {
            name: format!("{name}.1"),
            channels: channels.1,
            epsilon: self.epsilon,
            momentum: self.momentum,
        };
        let conv = Convolution::he(format!("{name}.0"), channels, window, groups);
        vec![Layer::Convolution(conv), norm]
    }

    pub fn inverted(self, name: &str, block: Inverted) -> Vec<Layer> {
        let [input, wide, output] = block.channels;
        let (point, activation) = (Window::centred(1, 1), Layer::Activation(block.activation));
        let mut parts = Vec::new();
        if wide != input {
            parts.push(self.conv(&format!("{name}.0"), (input, wide), point, 1));
            parts[0].push(activation.clone());
        }
        let mut each = self.conv(
            &format!("{name}.{}", parts.len()),
            (wide, wide),
            block.window,
            wide,
        );
        each.push(activation);
        parts.push(each);
        if let Some((narrow, inner, outer)) = block.squeeze {
            parts.push(vec![squeeze(
                &format!("{name}.{}", parts.len()),
                wide,
                narrow,
                inner,
                outer,
            )]);
        }
        parts.push(self.conv(&format!("{name}.{}", parts.len()), (wide, output), point, 1));
        let body = parts.concat();
        if block.window.stride > 1 || input != output {
            return body;
        }
        vec![Layer::Sum {
            body,
            shortcut: vec![],
            drop: block.drop,
        }]
    }
}
