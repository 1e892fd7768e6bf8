//! ResNet-18 and ResNet-50, with torchvision's variable names.

use super::layer::{normed, relu};
use super::{Convolution, Layer, Window};

/// Blocks in each stage.
const BLOCKS_18: [u32; 4] = [2, 2, 2, 2];
const BLOCKS_50: [u32; 4] = [3, 4, 6, 3];

/// Built from basic blocks: two 3×3 convolutions each.
pub(super) fn resnet18(channels: u32, classes: u32) -> Vec<Layer> {
    resnet(&BLOCKS_18, 1, channels, classes, basic)
}

/// Built from bottleneck blocks: a 1×1 convolution that reduces the channels, then a 3×3, then a 1×1 that expands them.
pub(super) fn resnet50(channels: u32, classes: u32) -> Vec<Layer> {
    resnet(&BLOCKS_50, 4, channels, classes, bottleneck)
}

/// ResNet-18, or ResNet-50 if it has `bottlenecks`, with only this many stages and a single class.
pub(super) fn first_stages(bottlenecks: bool, stages: usize, channels: u32) -> Vec<Layer> {
    match bottlenecks {
        false => resnet(&BLOCKS_18[..stages], 1, channels, 1, basic),
        true => resnet(&BLOCKS_50[..stages], 4, channels, 1, bottleneck),
    }
}

fn resnet(
    blocks: &[u32],
    expansion: u32,
    channels: u32,
    classes: u32,
    body: fn(&str, u32, u32, u32) -> Vec<Layer>,
) -> Vec<Layer> {
    let mut layers = conv("", 1, (channels, 64), 7, 2);
    layers.extend([relu(), Layer::MaxPool(Window::centred(3, 2))]);
    let mut input = 64;
    for (stage, &count) in (0..).zip(blocks) {
        let width = 64 << stage;
        let output = width * expansion;
        for block in 0..count {
            let stride = if stage > 0 && block == 0 { 2 } else { 1 };
            let name = format!("layer{}.{block}.", stage + 1);
            let shortcut = if stride > 1 || input != output {
                let part = |number| format!("{name}downsample.{number}");
                let conv = Convolution::he(part(0), (input, output), Window::centred(1, stride), 1);
                normed(conv, part(1))
            } else {
                vec![]
            };
            layers.push(Layer::Sum {
                body: body(&name, input, width, stride),
                shortcut,
                drop: 0.0,
            });
            layers.push(relu());
            input = output;
        }
    }
    layers.extend([Layer::Mean, Layer::linear("fc", input, classes)]);
    layers
}

fn basic(name: &str, input: u32, width: u32, stride: u32) -> Vec<Layer> {
    let mut layers = conv(name, 1, (input, width), 3, stride);
    layers.push(relu());
    layers.extend(conv(name, 2, (width, width), 3, 1));
    layers
}

fn bottleneck(name: &str, input: u32, width: u32, stride: u32) -> Vec<Layer> {
    let mut layers = conv(name, 1, (input, width), 1, 1);
    layers.push(relu());
    layers.extend(conv(name, 2, (width, width), 3, stride));
    layers.push(relu());
    layers.extend(conv(name, 3, (width, 4 * width), 1, 1));
    layers
}

/// Convolution number `number` of a block, followed by its batch normalisation.
fn conv(name: &str, number: u32, channels: (u32, u32), side: u32, stride: u32) -> Vec<Layer> {
    let window = Window::centred(side, stride);
    let conv = Convolution::he(format!("{name}conv{number}"), channels, window, 1);
    normed(conv, format!("{name}bn{number}"))
}
