//! A residual network with individually configured stages. It consists of basic blocks of two convolutions
//! (He et al., "Deep Residual Learning for Image Recognition", section 3.3) with kernels of any odd size.
//!
//! The first block of every stage has a convolution in its shortcut, even if its input and output have the
//! same shape. The variables of a smaller net are therefore always slices of the variables with the same names in a
//! larger net.

use super::stages::{basic, check, conv, head, stem};
use super::{Layer, NetError};
use crate::training::ResnetStage;

pub(super) fn layers(
    first: u16,
    stages: &[ResnetStage],
    channels: u32,
    classes: u32,
) -> Result<Vec<Layer>, NetError> {
    let sizes: Vec<_> = stages
        .iter()
        .map(|stage| (stage.width, stage.depth, stage.kernel))
        .collect();
    check(first, &sizes)?;
    let mut input = first.into();
    let mut layers = stem(channels, input);
    for (number, stage) in stages.iter().enumerate() {
        let output = stage.width.into();
        for block in 0..stage.depth {
            let stride = if number > 0 && block == 0 { 2 } else { 1 };
            let name = format!("stages.{number}.{block}");
            let sizes = (stage.kernel.into(), stride);
            let conv = |name: &str, channels, window| conv(name, channels, window, 1);
            layers.extend(basic(&name, (input, output), sizes, block == 0, conv));
            input = output;
        }
    }
    layers.extend(head(input, classes));
    Ok(layers)
}

#[cfg(test)]
mod tests {
    use crate::net::{facts, parameters, side_min};
    use crate::training::{InputShape, Net, ResnetStage};

    fn net(stages: &[(u16, u16, u16)]) -> Net {
        let stage = |&(width, depth, kernel): &(u16, u16, u16)| ResnetStage { width, depth, kernel };
        Net::ResnetLike {
            stem: 2,
            stages: stages.iter().map(stage).collect(),
        }
    }

    #[test]
    fn parameter_counts_match_a_manual_calculation() {
        // Stem 9·1·2 + 4; first block 9·2·3 + 6, 9·3·3 + 6 and 2·3 + 6; head 3·5 + 5.
        let (stem, first) = (22, 60 + 87 + 12);
        assert_eq!(parameters(&net(&[(3, 1, 3)]), 1, 5).unwrap(), stem + first + 20);
        // The shortcut of the second block has no parameters. Next stage: 25·3·4 + 8, 25·4·4 + 8 and 3·4 + 8; head 4·5 + 5.
        let second = 2 * (81 + 6);
        let next = 308 + 408 + 20;
        assert_eq!(
            parameters(&net(&[(3, 2, 3), (4, 1, 5)]), 1, 5).unwrap(),
            stem + first + second + next + 25
        );
    }

    #[test]
    fn operation_counts_match_a_manual_calculation() {
        let shape = InputShape {
            channels: 1,
            height: 5,
            width: 4,
        };
        // 20 positions, then 3 · 2.
        let first = 20 * (9 * 2 + 9 * 2 * 3 + 9 * 3 * 3 + 2 * 3);
        let next = 6 * (25 * 3 * 4 + 25 * 4 * 4 + 3 * 4);
        let found = facts(&net(&[(3, 1, 3), (4, 1, 5)]), shape, 5).unwrap();
        assert_eq!(found.flops, 2 * (first + next + 4 * 5));
    }

    #[test]
    fn a_single_pixel_is_accepted() {
        assert_eq!(side_min(&net(&[(3, 1, 15); 8])), Ok(1));
    }

    #[test]
    fn invalid_settings_are_rejected_with_advice() {
        for (stages, reason) in [
            (&[][..], "0 stages: give 1 to 8"),
            (&[(1, 1, 3); 9], "9 stages"),
            (&[(1, 1, 3), (0, 1, 3)], "stages.2.width = 0"),
            (&[(1, 0, 3)], "stages.1.depth = 0"),
            (&[(1, 1, 17)], "kernel = 17: must be from 1 to 15"),
            (&[(1, 1, 4)], "use 3 or 5"),
            (&[(1, 400, 3); 2], "800 blocks: must be at most 512"),
            (&[(u16::MAX, 1, 15)], "make it narrower"),
        ] {
            let error = parameters(&net(stages), 1, 5).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
        let stages = vec![ResnetStage {
            width: 1,
            depth: 1,
            kernel: 3,
        }];
        let net = Net::ResnetLike { stem: 0, stages };
        assert!(side_min(&net).unwrap_err().to_string().contains("stem = 0"));
    }
}
