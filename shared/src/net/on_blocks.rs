//! Nets whose input has a channel for each frequency (Gueguen et al., "Faster Neural Networks Straight from JPEG", 2018).
//!
//! Such an input is already as small as the first layers would make an image: with 8×8 blocks, an eighth of its height
//! and width. Those layers therefore no longer downsample; the other layers are unchanged.

use super::{Convolution, Layer, NetError, Window};
use crate::training::Net;

/// Side of the blocks if each frequency has its own channel; `None` for pixels and planes.
pub(super) fn side(channels: u16) -> Option<u32> {
    // The blocks are JPEG's, whether the net reads all their frequencies or a selection.
    (channels > 3).then_some(8)
}

/// The net whose layers are passed to [`changed`]. A `SmallResnet` rarely downsamples by a factor of eight, and its
/// first layers are narrow. For block input, all its layers are made as wide as the last ones, which still costs less
/// than running on pixels.
pub(super) fn widened(net: &Net) -> Net {
    let Net::SmallResnet { width, blocks } = net else {
        return net.clone();
    };
    let last = u32::from(*width) << blocks.len().saturating_sub(1).min(15);
    let count: u32 = blocks.iter().map(|&count| u32::from(count)).sum();
    let [width, count] = [last, count].map(|number| u16::try_from(number).unwrap_or(u16::MAX));
    Net::SmallResnet {
        width,
        blocks: vec![count],
    }
}

/// Adapts the layers of a net built for grey pixels so that they read blocks of this size.
pub(super) fn changed(layers: Vec<Layer>, channels: u32, side: u32) -> Result<Vec<Layer>, NetError> {
    let mut layers = layers.into_iter();
    let Some(Layer::Convolution(stem)) = layers.next() else {
        let why = "the net does not start with a convolution, so it cannot take one channel per frequency";
        return Err(NetError(why.into()));
    };
    let mut shrunk = stem.window.stride;
    let stem = Convolution::he(stem.name, (channels, stem.output), Window::centred(1, 1), 1);
    let rest = layers.filter_map(|layer| unshrunk(layer, side, &mut shrunk));
    Ok(std::iter::once(Layer::Convolution(stem)).chain(rest).collect())
}

/// Removes the stride of a layer if the preceding layers downsample by a factor smaller than the block size. In that
/// case a pooling layer is dropped entirely. `shrunk` is the downsampling factor of the preceding layers.
fn unshrunk(mut layer: Layer, side: u32, shrunk: &mut u32) -> Option<Layer> {
    let is_early = *shrunk < side;
    let branch = |layers: &mut Vec<Layer>, shrunk: &mut u32| {
        let old = std::mem::take(layers).into_iter();
        *layers = old.filter_map(|layer| unshrunk(layer, side, shrunk)).collect();
    };
    match &mut layer {
        Layer::Convolution(Convolution { window, .. }) if is_early => {
            *shrunk *= window.stride;
            window.stride = 1;
        }
        Layer::MaxPool(window) if is_early => {
            *shrunk *= window.stride;
            return None;
        }
        Layer::Sum { body, shortcut, .. } => {
            branch(shortcut, &mut { *shrunk });
            branch(body, shrunk);
        }
        Layer::Shuffle { left, right } => {
            if let Some(left) = left {
                branch(left, &mut { *shrunk });
            }
            branch(right, shrunk);
        }
        _ => {}
    }
    Some(layer)
}

#[cfg(test)]
mod tests {
    use crate::net::tests::shape;
    use crate::net::{facts, parameters};
    use crate::training::Net;

    #[test]
    fn every_published_net_reads_blocks_and_needs_fewer_operations_for_them() {
        for net in Net::PUBLISHED {
            let [pixels, blocks] =
                [shape(3, 224), shape(192, 28)].map(|shape| facts(&net, shape, 10).unwrap());
            assert!(blocks.flops < pixels.flops, "{net:?}: {blocks:?} {pixels:?}");
        }
        // Only the first convolution differs: 192 frequencies instead of 7·7·3 pixels.
        let of = |channels| parameters(&Net::Resnet50 {}, channels, 10).unwrap();
        assert_eq!(of(192) - of(3), (192 - 147) * 64);
        assert_eq!(of(192) - of(24), (192 - 24) * 64);
    }

    #[test]
    fn nets_for_small_images_are_as_wide_as_their_last_layers_and_cost_less() {
        let small = Net::SmallResnet {
            width: 16,
            blocks: vec![1, 1, 1],
        };
        let [pixels, blocks] = [shape(3, 32), shape(192, 4)].map(|shape| facts(&small, shape, 10).unwrap());
        // Stem 192·64 + 2·64, three blocks of two convolutions 3·3·64·64 + 2·64, head 64·10 + 10.
        assert_eq!(blocks.parameters, 12_416 + 6 * 36_992 + 650);
        assert!(2 * blocks.flops < pixels.flops, "{blocks:?} {pixels:?}");
    }
}
