//! The nets that can be truncated.

use super::Net;
use serde::{Deserialize, Serialize};

/// One of [`Net::PUBLISHED`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WholeNet {
    /// ResNet-18.
    Resnet18,
    /// ResNet-50.
    Resnet50,
    /// MobileNetV3-Small.
    MobilenetV3Small,
    /// EfficientNet-B3.
    EfficientnetB3,
    /// ShuffleNet V2.
    ShufflenetV2X1_0,
}

impl WholeNet {
    /// The net with all its layers.
    pub fn net(self) -> Net {
        match self {
            WholeNet::Resnet18 => Net::Resnet18 {},
            WholeNet::Resnet50 => Net::Resnet50 {},
            WholeNet::MobilenetV3Small => Net::MobilenetV3Small {},
            WholeNet::EfficientnetB3 => Net::EfficientnetB3 {},
            WholeNet::ShufflenetV2X1_0 => Net::ShufflenetV2X1_0 {},
        }
    }
}

impl Net {
    /// Its first layers, up to this stride. `None` if it cannot be truncated.
    pub fn truncated(&self, stride: u16) -> Option<Net> {
        let whole = match self {
            Net::Resnet18 {} => WholeNet::Resnet18,
            Net::Resnet50 {} => WholeNet::Resnet50,
            Net::MobilenetV3Small {} => WholeNet::MobilenetV3Small,
            Net::EfficientnetB3 {} => WholeNet::EfficientnetB3,
            Net::ShufflenetV2X1_0 {} => WholeNet::ShufflenetV2X1_0,
            _ => return None,
        };
        Some(Net::Truncated { whole, stride })
    }
}
