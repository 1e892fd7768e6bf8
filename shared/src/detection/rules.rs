//! The numbers by which a detector turns its outputs into boxes. The engine and packages must agree on them.

/// How proposals are chosen.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Proposing {
    /// For each proposal that is wanted, this many of the most promising anchors are decoded.
    pub anchors: usize,
    /// Maximum intersection over union of two proposals.
    pub overlap_max: f32,
    /// Whether all objects get equally many examples in training.
    pub is_even: bool,
}

impl Proposing {
    /// For the default anchors. Stored results depend on it.
    pub const PLAIN: Proposing = Proposing {
        anchors: 8,
        overlap_max: 0.7,
        is_even: false,
    };
    /// For anchors that suit the boxes. Hundreds of those fit one large object, and would leave no proposal for the small ones.
    pub const SPREAD: Proposing = Proposing {
        anchors: 32,
        overlap_max: 0.5,
        is_even: true,
    };
}

// The following values are torchvision's defaults.

/// Maximum intersection over union of two detections of one class.
pub const DETECTION_OVERLAP_MAX: f32 = 0.5;
/// Less confident detections are dropped.
pub const SCORE_MIN: f32 = 0.05;
/// Factors for the offsets of centres and of sides in the proposer.
pub const PROPOSER_FACTORS: [f32; 2] = [1.0, 1.0];
/// The same in the box head.
pub const BOX_FACTORS: [f32; 2] = [10.0, 5.0];
/// Natural logarithm of the largest factor by which offsets can enlarge a side, 1000 ÷ 16.
pub const GROWTH_MAX: f32 = 4.135_166_6;
/// Samples along each side of a cell in RoIAlign.
pub const SAMPLES: usize = 2;
