//! MobileNetV4-Conv-Small, with timm's variable names.

use super::{Activation, Convolution, Layer, Window};

/// The output channels of each stage's convolutions: a 3×3 one that halves the resolution, and a 1×1 one.
const FIRST_STAGES: [[u32; 2]; 2] = [[32, 32], [96, 64]];
/// The later stages have universal inverted bottlenecks, of which the first halves the resolution. Each is given by the kernel sides
/// before and after its expansion, 0 for none, and by the factor of that. This is table 11 of the paper.
const LATER_STAGES: [(u32, [[u32; 3]; 6]); 2] = [
    (
        96,
        [[5, 5, 3], [0, 3, 2], [0, 3, 2], [0, 3, 2], [0, 3, 2], [3, 0, 4]],
    ),
    (
        128,
        [[3, 3, 6], [5, 5, 4], [0, 5, 4], [0, 5, 3], [0, 3, 4], [0, 3, 4]],
    ),
];
const STEM: u32 = 32;
const POOLED: u32 = 960;
const FEATURES: u32 = 1280;
const RELU: Layer = Layer::Activation(Activation::Relu);

pub(super) fn conv_small(channels: u32, classes: u32) -> Vec<Layer> {
    let halving = Window::centred(3, 2);
    let point = Window::centred(1, 1);
    let plain = |names: [&str; 2], channels: (u32, u32), window: Window| {
        let [convolution, norm] = normalised(names.map(String::from), channels, window, 1);
        [convolution, norm, RELU]
    };
    let block = |name: &str, channels: (u32, u32), window: Window| {
        plain(
            [&format!("blocks.{name}.conv"), &format!("blocks.{name}.bn1")],
            channels,
            window,
        )
    };
    let mut layers = Vec::from(plain(["conv_stem", "bn1"], (channels, STEM), halving));
    let mut input = STEM;
    for (stage, [wide, output]) in FIRST_STAGES.into_iter().enumerate() {
        layers.extend(block(&format!("{stage}.0"), (input, wide), halving));
        layers.extend(block(&format!("{stage}.1"), (wide, output), point));
        input = output;
    }
    for (stage, (output, blocks)) in (FIRST_STAGES.len()..).zip(LATER_STAGES) {
        for (nth, sizes) in blocks.into_iter().enumerate() {
            let name = format!("blocks.{stage}.{nth}");
            layers.extend(bottleneck(&name, (input, output), sizes, nth == 0));
            input = output;
        }
    }
    layers.extend(block("4.0", (input, POOLED), point));
    layers.push(Layer::Mean);
    layers.extend(plain(["conv_head", "norm_head"], (POOLED, FEATURES), point));
    layers.push(Layer::linear("classifier", FEATURES, classes));
    layers
}

fn bottleneck(
    name: &str,
    (input, output): (u32, u32),
    [before, after, factor]: [u32; 3],
    halves: bool,
) -> Vec<Layer> {
    let part = |part: &str, channels: (u32, u32), window: Window, groups: u32| {
        normalised(
            ["conv", "bn"].map(|end| format!("{name}.{part}.{end}")),
            channels,
            window,
            groups,
        )
    };
    let wide = factor * input;
    let point = Window::centred(1, 1);
    let mut body = Vec::new();
    if before > 0 {
        body.extend(part(
            "dw_start",
            (input, input),
            Window::centred(before, 1),
            input,
        ));
    }
    body.extend(part("pw_exp", (input, wide), point, 1));
    body.push(RELU);
    if after > 0 {
        let window = Window::centred(after, 1 + u32::from(halves));
        body.extend(part("dw_mid", (wide, wide), window, wide));
        body.push(RELU);
    }
    body.extend(part("pw_proj", (wide, output), point, 1));
    if halves {
        return body;
    }
    vec![Layer::Sum {
        body,
        shortcut: Vec::new(),
        drop: 0.0,
    }]
}

fn normalised(
    [convolution, norm]: [String; 2],
    channels: (u32, u32),
    window: Window,
    groups: u32,
) -> [Layer; 2] {
    [
        Layer::Convolution(Convolution::he(convolution, channels, window, groups)),
        Layer::norm(norm, channels.1),
    ]
}
