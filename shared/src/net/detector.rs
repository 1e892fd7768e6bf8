//! Faster R-CNN (Ren et al., 2015) and Mask R-CNN (He et al., 2017) on a single feature map. Boxes and masks are
//! predicted once for all classes.
//!
//! ```text
//! image ─▶ backbone ─▶ neck ─▶ proposer ─▶ proposals ─▶ RoIAlign ─▶ box head ─▶ classes, boxes
//!                        │                                 ▲                               │
//!                        └─────────────────────────────────┴─▶ RoIAlign ◀──────────────────┘
//!                                                                 └─▶ mask head ─▶ masks
//! ```

use super::layer::{normed, relu};
use super::{Convolution, Layer, NetError, Role, Window, resnet};
use crate::dataset::Truth;
use crate::field::within;
use crate::training::{Backbone, Detector, Net};

/// Maximum number of channels in the feature map that the heads read.
const WIDTH_MAX: u32 = 256;
/// Minimum number of channels in any layer of the heads.
const WIDTH_MIN: u32 = 16;
/// Stages of a published ResNet that are used.
const RESNET_STAGES: usize = 2;

/// The layers of a detector that follow its feature map.
#[derive(Clone, Debug, PartialEq)]
pub struct Heads {
    /// For each position and anchor: the logit that it holds an object, then four offsets of the box.
    pub proposer: Vec<Layer>,
    /// For each proposal: four offsets of the box, then the logits of the background and of each class.
    pub boxes: Vec<Layer>,
    /// For each cell of a box: the logits of its four quarters. Empty if the net finds no masks.
    pub masks: Vec<Layer>,
}

impl Heads {
    /// Prefix of the names of all variables that the backbone does not have.
    pub const PREFIX: &str = "detector.";
    /// Number of anchors at each position of the feature map.
    pub const ANCHORS: usize = 12;
    /// Rows and columns of the features that the box head reads for each box.
    pub const BOX_SIDE: usize = 5;
    /// Rows and columns of the features that the mask head reads for each box.
    pub const MASK_SIDE: usize = 8;

    /// The heads of a net; `None` for a classifier.
    pub fn of(net: &Net, classes: u16) -> Result<Option<Heads>, NetError> {
        let Some(detector) = net.detector() else {
            return Ok(None);
        };
        let (_, width) = features(detector, 1)?;
        let (hidden, narrow) = (2 * width, (width / 4).max(WIDTH_MIN));
        let pooled = width * (Heads::BOX_SIDE * Heads::BOX_SIDE) as u32;
        let boxes = vec![
            linear("boxes.0", (pooled, hidden), he(pooled)),
            relu(),
            linear("boxes.1", (hidden, hidden), he(hidden)),
            relu(),
            linear("boxes.2", (hidden, 5 + u32::from(classes)), OUTPUT),
        ];
        let masks = match net.truth() {
            Truth::Masks => vec![
                conv("masks.0", (width, narrow), 1, he(width)),
                relu(),
                conv("masks.1", (narrow, narrow), 3, he(9 * narrow)),
                relu(),
                conv("masks.2", (narrow, narrow), 3, he(9 * narrow)),
                relu(),
                conv("masks.3", (narrow, 4), 1, OUTPUT),
            ],
            Truth::Boxes | Truth::Classes => Vec::new(),
        };
        let proposer = vec![conv("proposer", (width, 5 * Heads::ANCHORS as u32), 1, OUTPUT)];
        Ok(Some(Heads {
            proposer,
            boxes,
            masks,
        }))
    }
}

/// The layers from the image to the feature map, and the number of its channels.
pub(super) fn features(detector: &Detector, channels: u16) -> Result<(Vec<Layer>, u32), NetError> {
    within("proposals", detector.proposals, Detector::PROPOSALS)?;
    detector.anchors.unwrap_or_default().check()?;
    let mut layers = match detector.backbone {
        Backbone::SmallResnet { .. } => super::layers(&detector.backbone.net(), channels, 1)?,
        Backbone::Resnet18 {} => resnet::first_stages(false, RESNET_STAGES, channels.into()),
        Backbone::Resnet50 {} => resnet::first_stages(true, RESNET_STAGES, channels.into()),
    };
    let (Some(Layer::Linear { input, .. }), Some(Layer::Mean)) = (layers.pop(), layers.pop()) else {
        unreachable!("every backbone ends with a mean and a linear layer");
    };
    let width = input.clamp(WIDTH_MIN, WIDTH_MAX);
    let neck = Convolution::he(name("neck.conv"), (input, width), Window::centred(3, 1), 1);
    layers.extend(normed(neck, name("neck.norm")));
    layers.push(relu());
    Ok((layers, width))
}

/// Outputs start near 0, so that the first boxes are the anchors themselves.
const OUTPUT: Role = Role::Normal(0.01);

/// Keeps the magnitude of values through ReLU (He et al., 2015).
fn he(fan_in: u32) -> Role {
    Role::Normal((2.0 / f64::from(fan_in)).sqrt())
}

fn name(part: &str) -> String {
    format!("{}{part}", Heads::PREFIX)
}

fn conv(part: &str, channels: (u32, u32), side: u32, weight: Role) -> Layer {
    Layer::Convolution(Convolution {
        weight,
        bias: Some(Role::Constant(0.0)),
        ..Convolution::he(name(part), channels, Window::centred(side, 1), 1)
    })
}

fn linear(part: &str, (input, output): (u32, u32), weight: Role) -> Layer {
    Layer::Linear {
        name: name(part),
        input,
        output,
        weight,
        bias: Role::Constant(0.0),
    }
}
