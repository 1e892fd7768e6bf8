//! A classifier without its last stages. On small pictures those see only a few positions, but hold most of the parameters.

use super::walk::{self, Extent};
use super::{Layer, NetError, SIDE_MAX};
use crate::field::ensure;
use crate::training::{InputShape, Net};

/// The kept layers have the names that they have in the whole net, and the output layer has a name that no net uses.
pub(super) fn layers(whole: &Net, stride: u16, channels: u16, classes: u32) -> Result<Vec<Layer>, NetError> {
    ensure(
        [4, 8, 16].contains(&stride),
        "stride",
        stride,
        "must be 4, 8 or 16",
    )?;
    let mut layers = super::layers(whole, channels, 1)?;
    let input = Extent::of(InputShape {
        channels,
        height: SIDE_MAX,
        width: SIDE_MAX,
    });
    let (kept, features) = walk::until_stride(&layers, input, stride.into())?;
    layers.truncate(kept);
    layers.extend([Layer::Mean, Layer::linear("output", features, classes)]);
    Ok(layers)
}

#[cfg(test)]
mod tests {
    use crate::net::{parameters, variables};
    use crate::training::Net;

    fn truncated(net: Net, stride: u16) -> Net {
        net.truncated(stride).unwrap()
    }

    #[test]
    fn a_resnet_is_cut_between_its_stages() {
        // As counted by PyTorch for the stem and the first one, two and three stages.
        for (stride, body, features) in [(4, 157_504, 64), (8, 683_072, 128), (16, 2_782_784, 256)] {
            let counted = parameters(&truncated(Net::Resnet18 {}, stride), 3, 10);
            assert_eq!(counted, Ok(body + 10 * (features + 1)));
        }
    }

    #[test]
    fn all_but_the_output_layer_is_the_start_of_the_whole_net() {
        for net in Net::PUBLISHED {
            let whole = variables(&net, 3, 10).unwrap();
            let mut before = 0;
            for stride in [4, 8, 16] {
                let mut kept = variables(&truncated(net.clone(), stride), 3, 10).unwrap();
                kept.retain(|variable| !variable.name.starts_with("output."));
                assert!(
                    whole.starts_with(&kept) && kept.len() > before,
                    "{net:?}, {stride}"
                );
                before = kept.len();
            }
        }
    }

    #[test]
    fn other_strides_are_refused() {
        for stride in [0, 6, 32] {
            let error = parameters(&truncated(Net::Resnet18 {}, stride), 3, 10).unwrap_err();
            assert!(error.to_string().contains("must be 4, 8 or 16"));
        }
    }
}
