//! The settings of a net that finds boxes and masks.

use super::{Augment, Net};
use crate::dataset::Truth;
use crate::detection::Anchors;
use crate::detection::rules::Proposing;
use crate::field::{FieldError, ensure};
use serde::{Deserialize, Serialize};
use std::ops::RangeInclusive;

/// A two-stage detector: it proposes boxes, then classifies and refines each of them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Detector {
    /// The net that computes the features of an image.
    pub backbone: Backbone,
    /// Number of boxes that are examined in every image. It is fixed, so the time does not depend on the image.
    #[serde(default = "default_proposals")]
    pub proposals: u16,
    /// The boxes that proposals start from; `None` for the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anchors: Option<Anchors>,
}

/// A classifier whose first layers a detector uses.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "name", rename_all = "snake_case", deny_unknown_fields)]
pub enum Backbone {
    /// All stages of a [`Net::SmallResnet`].
    SmallResnet {
        /// Channels of the first stage.
        width: u16,
        /// Number of residual blocks in each stage.
        blocks: Vec<u16>,
    },
    /// The first two stages of ResNet-18, which give one position per 8×8 pixels.
    Resnet18 {},
    /// The first two stages of ResNet-50.
    Resnet50 {},
}

fn default_proposals() -> u16 {
    32
}

impl Detector {
    /// Allowed numbers of proposals.
    pub const PROPOSALS: RangeInclusive<u16> = 8..=512;

    /// How it chooses its proposals.
    pub fn proposing(&self) -> Proposing {
        self.anchors.map_or(Proposing::PLAIN, |_| Proposing::SPREAD)
    }

    /// Refuses augmentations that move the objects in an image, except flips: their boxes would not follow.
    pub fn check_augment(augment: &Augment) -> Result<(), FieldError> {
        let moving = [
            ("rotation", augment.rotation),
            ("crop", augment.crop),
            ("translation", augment.translation),
        ];
        let allowed = "must be 0 for a detector, because boxes follow only flips";
        let mut moving = moving.into_iter();
        moving.try_for_each(|(field, strength)| ensure(strength == 0.0, field, strength, allowed))
    }
}

impl Backbone {
    /// The whole classifier.
    pub fn net(&self) -> Net {
        match self.clone() {
            Backbone::SmallResnet { width, blocks } => Net::SmallResnet { width, blocks },
            Backbone::Resnet18 {} => Net::Resnet18 {},
            Backbone::Resnet50 {} => Net::Resnet50 {},
        }
    }
}

impl Net {
    /// The settings of a detector; `None` for a classifier.
    pub fn detector(&self) -> Option<&Detector> {
        match self {
            Net::FasterRcnn(detector) | Net::MaskRcnn(detector) => Some(detector),
            _ => None,
        }
    }

    /// What the net predicts.
    pub fn truth(&self) -> Truth {
        match self {
            Net::FasterRcnn(_) => Truth::Boxes,
            Net::MaskRcnn(_) => Truth::Masks,
            _ => Truth::Classes,
        }
    }
}
