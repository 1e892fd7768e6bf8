//! A network of inverted residual blocks with individually configured stages. A block expands the channels,
//! applies a depthwise convolution and projects the result without an activation (Sandler et al.,
//! "MobileNetV2: Inverted Residuals and Linear Bottlenecks", section 3); the other activations are ReLU here.
//! The last convolution expands the channels once more before the classifier, as in table 2 of the paper, but
//! by the factor of the last stage, not to 1280 channels, because these nets are small.
//!
//! The first block of a stage never has a shortcut, even if its input and output have the same shape. The
//! variables of a smaller net are therefore always slices of the variables with the same names in a larger net.

use super::layer::relu;
use super::stages::{EXPANSION_MAX, check, conv, field, head, stem};
use super::{Layer, NetError, Window};
use crate::field::within;
use crate::training::MobileStage;

pub(super) fn layers(
    first: u16,
    stages: &[MobileStage],
    channels: u32,
    classes: u32,
) -> Result<Vec<Layer>, NetError> {
    let sizes: Vec<_> = stages
        .iter()
        .map(|stage| (stage.width, stage.depth, stage.kernel))
        .collect();
    check(first, &sizes)?;
    for (number, stage) in (1..).zip(stages) {
        within(field(number, "expansion"), stage.expansion, 1..=EXPANSION_MAX)?;
    }
    let mut input = first.into();
    let mut layers = stem(channels, input);
    for (number, stage) in stages.iter().enumerate() {
        for block in 0..stage.depth {
            let stride = if number > 0 && block == 0 { 2 } else { 1 };
            let body = body(&format!("stages.{number}.{block}"), input, stage, stride);
            if block == 0 {
                layers.extend(body);
            } else {
                layers.push(Layer::Sum {
                    body,
                    shortcut: vec![],
                    drop: 0.0,
                });
            }
            input = stage.width.into();
        }
    }
    let wide = stages.last().map_or(input, |stage| wide(input, stage));
    layers.extend(conv("last", (input, wide), Window::centred(1, 1), 1));
    layers.push(relu());
    layers.extend(head(wide, classes));
    Ok(layers)
}

/// Expansion, depthwise convolution, projection.
fn body(name: &str, input: u32, stage: &MobileStage, stride: u32) -> Vec<Layer> {
    let (point, wide) = (Window::centred(1, 1), wide(input, stage));
    let mut layers = Vec::new();
    if stage.expansion > 1 {
        layers.extend(conv(&format!("{name}.widen"), (input, wide), point, 1));
        layers.push(relu());
    }
    let window = Window::centred(stage.kernel.into(), stride);
    layers.extend(conv(&format!("{name}.each"), (wide, wide), window, wide));
    layers.push(relu());
    let output = stage.width.into();
    layers.extend(conv(&format!("{name}.narrow"), (wide, output), point, 1));
    layers
}

fn wide(input: u32, stage: &MobileStage) -> u32 {
    input * u32::from(stage.expansion)
}

#[cfg(test)]
mod tests {
    use crate::net::{facts, parameters, side_min};
    use crate::training::{InputShape, MobileStage, Net};

    fn net(stages: &[(u16, u16, u16, u16)]) -> Net {
        let stage = |&(width, depth, kernel, expansion): &(u16, u16, u16, u16)| MobileStage {
            width,
            depth,
            kernel,
            expansion,
        };
        Net::MobileLike {
            stem: 2,
            stages: stages.iter().map(stage).collect(),
        }
    }

    #[test]
    fn parameter_counts_match_a_manual_calculation() {
        // Stem 9·1·2 + 4; a block without expansion 9·2 + 4 and 2·3 + 6; last convolution 3·3 + 6; head 3·5 + 5.
        let (stem, first) = (22, 22 + 12);
        let one = parameters(&net(&[(3, 1, 3, 1)]), 1, 5).unwrap();
        assert_eq!(one, stem + first + 15 + 20);
        // Next stage, with expansion 4: 3·12 + 24, 25·12 + 24 and 12·4 + 8; its second block 4·16 + 32, 25·16
        // + 32 and 16·4 + 8; last convolution 4·16 + 32; head 16·5 + 5.
        let next = 60 + 324 + 56 + 96 + 432 + 72;
        assert_eq!(
            parameters(&net(&[(3, 1, 3, 1), (4, 2, 5, 4)]), 1, 5).unwrap(),
            stem + first + next + 96 + 85
        );
    }

    #[test]
    fn operation_counts_match_a_manual_calculation() {
        let shape = InputShape {
            channels: 1,
            height: 5,
            width: 4,
        };
        // 20 positions. The next stage still expands at 20 positions; the convolutions after that run at 6.
        let first = 20 * (9 * 2 + 9 * 2 + 2 * 3);
        let next = 20 * 3 * 12 + 6 * (25 * 12 + 12 * 4);
        let last = 6 * 4 * 16 + 16 * 5;
        let found = facts(&net(&[(3, 1, 3, 1), (4, 1, 5, 4)]), shape, 5).unwrap();
        assert_eq!(found.flops, 2 * (first + next + last));
    }

    #[test]
    fn a_single_pixel_is_accepted() {
        assert_eq!(side_min(&net(&[(3, 2, 15, 2); 8])), Ok(1));
    }

    #[test]
    fn invalid_settings_are_rejected_with_advice() {
        for (stages, reason) in [
            (&[][..], "0 stages: give 1 to 8"),
            (
                &[(1, 1, 3, 1), (1, 1, 3, 0)],
                "stages.2.expansion = 0: must be from 1 to 16",
            ),
            (&[(1, 1, 3, 17)], "expansion = 17"),
            (&[(1, 1, 2, 1)], "use 1 or 3"),
            (&[(u16::MAX, 1, 15, 16)], "make it narrower"),
        ] {
            let error = parameters(&net(stages), 1, 5).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn the_json_form_has_known_fields_only() {
        let net = net(&[(3, 1, 3, 1)]);
        let text =
            r#"{"name":"mobile_like","stem":2,"stages":[{"width":3,"depth":1,"kernel":3,"expansion":1}]}"#;
        assert_eq!(serde_json::to_string(&net).unwrap(), text);
        assert_eq!(serde_json::from_str::<Net>(text).unwrap(), net);
        for (good, bad) in [("expansion", "expanse"), ("stem", "root")] {
            assert!(serde_json::from_str::<Net>(&text.replace(good, bad)).is_err());
        }
        assert!(serde_json::from_str::<Net>(&text.replace("mobile_like", "resnet_like")).is_err());
    }
}
