//! Training settings: the net, the shape of its input and the hyper-parameters.

mod augment;
mod detector;
mod embedding;
mod hyper;
mod measure;
mod representation;
mod stages;
mod truncated;
mod tuning;

pub use augment::{Augment, CROP_SIZES_MAX, Grid};
pub use detector::{Backbone, Detector};
pub use embedding::Embedding;
pub use hyper::{Hyper, Optimizer, Precision, Schedule};
pub use measure::Measure;
pub use representation::{Normalisation, Representation};
pub use stages::{MobileStage, ResnetStage};
pub use truncated::WholeNet;
pub use tuning::{Tuning, TuningSteps};

use serde::{Deserialize, Serialize};

/// A neural network to train.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "name", rename_all = "snake_case", deny_unknown_fields)]
pub enum Net {
    /// A residual network with a 3×3 stem and no initial pooling, for images up to about 64×64 (He et al.,
    /// "Deep Residual Learning for Image Recognition", section 4.2, the CIFAR variant).
    SmallResnet {
        /// Channels of the first stage. Each later stage has twice as many as the one before.
        width: u16,
        /// Number of residual blocks in each stage. Every stage after the first halves the resolution.
        blocks: Vec<u16>,
    },
    /// ResNet basic blocks with individually configured stages. Accepts images from 1×1 up.
    ResnetLike {
        /// Channels of the initial 3×3 convolution, which keeps the resolution.
        stem: u16,
        /// Stages in order. Every stage after the first halves the resolution.
        stages: Vec<ResnetStage>,
    },
    /// MobileNetV2 blocks (expansion, depthwise convolution, projection) with individually configured stages.
    /// Accepts images from 1×1 up.
    MobileLike {
        /// Channels of the initial 3×3 convolution, which keeps the resolution.
        stem: u16,
        /// Stages in order. Every stage after the first halves the resolution.
        stages: Vec<MobileStage>,
    },
    /// Six convolutions without shortcuts. Every second one, from the first, halves the resolution.
    Plain {
        /// Channels of the first two. Each later pair has twice as many.
        width: u16,
    },
    // The empty braces make serde reject unknown keys; it ignores them for unit variants.
    /// ResNet-18 (He et al., "Deep Residual Learning for Image Recognition").
    Resnet18 {},
    /// ResNet-50 with the stride in the middle convolution of a block, as in torchvision.
    Resnet50 {},
    /// MobileNetV3-Small (Howard et al., "Searching for MobileNetV3").
    MobilenetV3Small {},
    /// MobileNetV4-Conv-Small (Qin et al., "MobileNetV4: Universal Models for the Mobile Ecosystem"), as in timm.
    MobilenetV4ConvSmall {},
    /// MobileNetV3-Small as in timm, whose weights do not suit torchvision's.
    #[serde(rename = "mobilenetv3_small_100")]
    Mobilenetv3Small100 {},
    /// MobileNetV3-Large, as in timm.
    #[serde(rename = "mobilenetv3_large_100")]
    Mobilenetv3Large100 {},
    /// EfficientNet-B0, as in timm.
    EfficientnetB0 {},
    /// EfficientNet-B3 (Tan and Le, "EfficientNet: Rethinking Model Scaling for Convolutional Neural Networks").
    EfficientnetB3 {},
    /// ShuffleNet V2 with width 1.0 (Ma et al., "ShuffleNet V2: Practical Guidelines for Efficient CNN
    /// Architecture Design").
    ShufflenetV2X1_0 {},
    /// The first layers of a published classifier, with an output layer of their own. It can start from the weights of the whole net.
    Truncated {
        /// The net that is cut.
        whole: WholeNet,
        /// It is cut before the layer that would shrink the pictures by more than this factor.
        stride: u16,
    },
    /// A published classifier, whole or truncated, whose first layers do not shrink the pictures. It suits small ones.
    Zoomed {
        /// The net whose weights it can start from.
        whole: WholeNet,
        /// Where that net is cut: see [`Net::Truncated`].
        #[serde(default, skip_serializing_if = "Option::is_none")]
        stride: Option<u16>,
        /// Its later layers see the pictures as if they were enlarged by this factor: 2 or 4.
        factor: u16,
    },
    /// Finds boxes (Ren et al., "Faster R-CNN: Towards Real-Time Object Detection with Region Proposal Networks").
    FasterRcnn(Detector),
    /// Finds boxes and masks (He et al., "Mask R-CNN").
    MaskRcnn(Detector),
    /// Any net, as a TorchScript file that was uploaded to the base.
    Torchscript {
        /// In a spec, the name under which the file was uploaded; in a build, the digest of its bytes.
        script: String,
    },
}

impl Net {
    /// The nets that torchvision has. Their names define them completely.
    pub const PUBLISHED: [Net; 5] = [
        Net::Resnet18 {},
        Net::Resnet50 {},
        Net::MobilenetV3Small {},
        Net::EfficientnetB3 {},
        Net::ShufflenetV2X1_0 {},
    ];

    /// The classifier whose first layers it uses, and whose weights it can start from, if it is a detector, truncated or zoomed.
    pub fn backbone(&self) -> Option<Net> {
        match self {
            Net::Truncated { whole, .. } | Net::Zoomed { whole, .. } => Some(whole.net()),
            _ => self.detector().map(|detector| detector.backbone.net()),
        }
    }

    /// What users call it if it is a student.
    pub fn as_student(&self) -> String {
        match self {
            Net::Plain { width } => format!("small net of width {width}"),
            Net::MobilenetV4ConvSmall {} => "MobileNetV4".into(),
            Net::Resnet50 {} => "ResNet-50".into(),
            _ => "pretrained net".into(),
        }
    }

    /// Its name in sentences, with what tells it from others of its kind.
    pub fn title(&self) -> String {
        match self {
            Net::Truncated { whole, stride } => format!("{} up to stride {stride}", whole.title()),
            Net::Zoomed {
                whole,
                stride,
                factor,
            } => format!("{} with {factor}× zoom", whole.cut_at(*stride).title()),
            Net::SmallResnet { width, blocks } => {
                format!("small_resnet of width {width} with blocks {blocks:?}")
            }
            Net::Plain { width } => format!("plain net of width {width}"),
            Net::FasterRcnn(detector) => format!("Faster R-CNN with {}", detector.backbone.net().title()),
            Net::MaskRcnn(detector) => format!("Mask R-CNN with {}", detector.backbone.net().title()),
            Net::Torchscript { .. } => "your net".into(),
            _ => WholeNet::of(self).map_or(self.name(), WholeNet::title).into(),
        }
    }

    /// Name of the net in a spec.
    pub fn name(&self) -> &'static str {
        match self {
            Net::SmallResnet { .. } => "small_resnet",
            Net::ResnetLike { .. } => "resnet_like",
            Net::MobileLike { .. } => "mobile_like",
            Net::Plain { .. } => "plain",
            Net::Resnet18 {} => "resnet18",
            Net::Resnet50 {} => "resnet50",
            Net::MobilenetV3Small {} => "mobilenet_v3_small",
            Net::MobilenetV4ConvSmall {} => "mobilenet_v4_conv_small",
            Net::Mobilenetv3Small100 {} => "mobilenetv3_small_100",
            Net::Mobilenetv3Large100 {} => "mobilenetv3_large_100",
            Net::EfficientnetB0 {} => "efficientnet_b0",
            Net::EfficientnetB3 {} => "efficientnet_b3",
            Net::ShufflenetV2X1_0 {} => "shufflenet_v2_x1_0",
            Net::Truncated { .. } => "truncated",
            Net::Zoomed { .. } => "zoomed",
            Net::FasterRcnn(_) => "faster_rcnn",
            Net::MaskRcnn(_) => "mask_rcnn",
            Net::Torchscript { .. } => "torchscript",
        }
    }
}

/// Shape of one net input: channels × height × width.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct InputShape {
    /// 1 for grey, 3 for colour; multiplied by the number of frequencies if each has its own channel.
    pub channels: u16,
    /// Number of rows.
    pub height: u16,
    /// Number of columns.
    pub width: u16,
}

impl InputShape {
    /// Number of values in one input.
    pub fn values(self) -> usize {
        self.channels as usize * self.height as usize * self.width as usize
    }
}

impl std::fmt::Display for InputShape {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}x{}x{}", self.channels, self.height, self.width)
    }
}
