//! Common parts of the nets with configurable stages: limits, the stem, blocks and the classifier.

use super::layer::{normed, relu};
use super::{Convolution, Layer, Window};
use crate::field::{FieldError, ensure, within};

pub(super) const STAGES_MAX: usize = 8;
pub(super) const BLOCKS_MAX: u32 = 512;
/// Larger kernels would cover the whole plane of the smallest formats many times over.
const KERNEL_MAX: u16 = 15;
pub(super) const EXPANSION_MAX: u16 = 16;

/// Width, depth and kernel of a stage.
pub(super) type Size = (u16, u16, u16);

/// Returns an error for values that are out of range, before any layer is built.
pub(super) fn check(stem: u16, sizes: &[Size]) -> Result<(), FieldError> {
    ensure(stem > 0, "stem", stem, "must be at least 1")?;
    let count = sizes.len();
    let allowed = format!("give 1 to {STAGES_MAX}");
    ensure(
        (1..=STAGES_MAX).contains(&count),
        "stages",
        format!("{count} stages"),
        allowed,
    )?;
    for (number, &(width, depth, kernel)) in (1..).zip(sizes) {
        within(field(number, "width"), width, 1..=u16::MAX)?;
        within(field(number, "depth"), depth, 1..=u16::MAX)?;
        within(field(number, "kernel"), kernel, 1..=KERNEL_MAX)?;
        let allowed = format!("must be odd; use {} or {}", kernel - 1, kernel + 1);
        ensure(kernel % 2 == 1, field(number, "kernel"), kernel, allowed)?;
    }
    let blocks: u32 = sizes.iter().map(|&(_, depth, _)| u32::from(depth)).sum();
    let allowed = format!("must be at most {BLOCKS_MAX}; make the stages shallower");
    ensure(
        blocks <= BLOCKS_MAX,
        "stages",
        format!("{blocks} blocks"),
        allowed,
    )
}

/// Path of a field of a stage. Stages are counted from 1.
pub(super) fn field(stage: usize, name: &str) -> String {
    format!("stages.{stage}.{name}")
}

/// The initial convolution. It keeps the resolution, because the planes are already small.
pub(super) fn stem(channels: u32, stem: u32) -> Vec<Layer> {
    let mut layers = conv("stem", (channels, stem), Window::centred(3, 1), 1);
    layers.push(relu());
    layers
}

/// The classifier: global average pooling and a linear layer.
pub(super) fn head(features: u32, classes: u32) -> [Layer; 2] {
    [Layer::Mean, Layer::linear("head", features, classes)]
}

/// A convolution followed by batch normalisation.
pub(super) fn conv(name: &str, channels: (u32, u32), window: Window, groups: u32) -> Vec<Layer> {
    let conv = Convolution::he(format!("{name}.conv"), channels, window, groups);
    normed(conv, format!("{name}.norm"))
}

/// A basic block: two convolutions and a shortcut, which is either the input or a convolution of it. `conv`
/// creates a convolution followed by its normalisation layer.
pub(super) fn basic(
    name: &str,
    (input, output): (u32, u32),
    (kernel, stride): (u32, u32),
    shortcut: bool,
    conv: impl Fn(&str, (u32, u32), Window) -> Vec<Layer>,
) -> [Layer; 2] {
    let part = |part: &str, input, side, stride| {
        let window = Window::centred(side, stride);
        conv(&format!("{name}.{part}"), (input, output), window)
    };
    let mut body = part("first", input, kernel, stride);
    body.push(relu());
    body.extend(part("second", output, kernel, 1));
    let shortcut = shortcut.then(|| part("shortcut", input, 1, stride));
    let sum = Layer::Sum {
        body,
        shortcut: shortcut.unwrap_or_default(),
        drop: 0.0,
    };
    [sum, relu()]
}
