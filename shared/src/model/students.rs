//! What a student needs to answer for a model. Builds, hosts and drop-in files follow the same rules.

use super::{Answer, DetectorLoss, Kind, Model, Rules};
use crate::digest::Digest;
use crate::format::Size;

/// The share of the students' answers about which a host usually asks the model.
pub const AUDIT_SHARE: f64 = 0.01;
/// Most nets need sides that are multiples of this.
const STRIDE: u32 = 32;

/// What becomes of an early step's answer. The proof and the predictor both follow this rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Verdict {
    /// The next step gets the image.
    #[default]
    Unsure,
    /// The answer stands.
    Final,
    /// The step is sure of an answer that it may not give, so the image goes straight to the last step.
    Deferred,
}

impl Verdict {
    /// `is_deferred` says whether the answer is among [`crate::package::Students::deferred`], or [`is_watched`].
    pub fn of(confidence: f32, threshold: f32, is_deferred: impl FnOnce() -> bool) -> Verdict {
        if !is_sure(confidence, threshold) {
            Verdict::Unsure
        } else if is_deferred() {
            Verdict::Deferred
        } else {
            Verdict::Final
        }
    }
}

/// Whether an early step is confident enough. A confidence that is not a number never is.
pub fn is_sure(confidence: f32, threshold: f32) -> bool {
    confidence >= threshold
}

/// Whether a student is too little sure for its second guess; see [`crate::package::Students::watched`].
pub fn is_watched(watched: &[(u16, f32)], second_guess: Option<u16>, confidence: f32) -> bool {
    watched
        .iter()
        .any(|&(class, most)| second_guess == Some(class) && confidence <= most)
}

/// While a cascade is timed, the audit takes its share of the images at even distances, so that chance does not move the time.
pub fn is_audited_in_timing(nth: usize) -> bool {
    let distance = (1.0 / AUDIT_SHARE).round() as usize;
    nth % distance == distance / 2
}

impl Model {
    /// Whether a student can answer for it. A detector's has one label, for any object, and answers only that there is none. Its
    /// loss must then be known image by image.
    pub fn takes_students(&self) -> bool {
        self.has_probabilities() || self.kind.detects() && self.rules.loss == DetectorLoss::Images
    }

    /// The number of a student's outputs, if the model has `width`.
    pub fn student_outputs(&self, width: usize) -> usize {
        if self.kind.detects() { 1 } else { width }
    }

    /// All that decides which pictures students get, and nothing else.
    pub fn only_geometry(&self) -> Model {
        Model {
            digest: Digest::of(b""),
            kind: Kind::Classifier,
            outputs: Vec::new(),
            bgr: false,
            mean: [0.0; 3],
            std: [1.0; 3],
            threshold: 0.5,
            detected: Vec::new(),
            rules: Rules::default(),
            ..self.like_formats()
        }
    }

    /// Whether its answer follows from a probability for each class.
    pub fn has_probabilities(&self) -> bool {
        match self.answer() {
            Answer::Class | Answer::Labels => true,
            Answer::Neighbour | Answer::Objects | Answer::Numbers | Answer::Regions | Answer::Text => false,
        }
    }

    /// The class or the labels that these probabilities stand for. A detector's student finds nothing.
    pub fn decision(&self, probabilities: &[f32]) -> Vec<u16> {
        if self.kind.detects() {
            return Vec::new();
        }
        let has_labels = self.answer() == Answer::Labels;
        let least = if has_labels || self.rules.abstains {
            self.threshold
        } else {
            0.0
        };
        let counted = (0..=u16::MAX)
            .zip(probabilities)
            .filter(|(_, share)| f64::from(**share) >= least);
        if has_labels {
            return counted.map(|(label, _)| label).collect();
        }
        Vec::from_iter(counted.max_by(|a, b| a.1.total_cmp(b.1)).map(|(class, _)| class))
    }

    /// The second most probable class, if the classes exclude each other.
    pub fn second_guess(&self, probabilities: &[f32]) -> Option<u16> {
        let best = |without: Option<u16>| {
            let others = (0..=u16::MAX)
                .zip(probabilities)
                .filter(|(class, _)| Some(*class) != without);
            others.max_by(|a, b| a.1.total_cmp(b.1)).map(|(class, _)| class)
        };
        best(best(None)).filter(|_| self.answer() == Answer::Class)
    }

    /// The classes for which an answer counts, among `width` outputs. Either side of a single label may be the rare one, so its
    /// absence is class 1.
    pub fn classes_in<'a>(&self, answer: &'a [u16], width: usize) -> &'a [u16] {
        if answer.is_empty() && self.is_yes_or_no(width) {
            &[1]
        } else {
            answer
        }
    }

    /// Whether it has a single label, given its number of outputs.
    pub fn is_yes_or_no(&self, width: usize) -> bool {
        self.answer() == Answer::Labels && width == 1
    }

    /// How far these probabilities are from another decision, from 0 to 1. That is the gap between the two most probable classes,
    /// or the distance from the threshold. For a detector's student, it is the probability that there is nothing.
    pub fn confidence(&self, probabilities: &[f32]) -> f32 {
        let threshold = self.threshold as f32;
        let distance = |share: f32| ((share - threshold) / (1.0 - threshold)).max(1.0 - share / threshold);
        if probabilities.iter().any(|share| share.is_nan()) {
            return 0.0;
        }
        if self.kind.detects() {
            return 1.0 - probabilities.iter().copied().fold(0.0, f32::max);
        }
        if self.answer() == Answer::Labels {
            return probabilities.iter().copied().map(distance).fold(1.0, f32::min);
        }
        let [first, second] = probabilities
            .iter()
            .fold([0.0_f32; 2], |[first, second], &share| {
                [first.max(share), second.max(first.min(share))]
            });
        if !self.rules.abstains {
            first - second
        } else if first < threshold {
            distance(first)
        } else {
            distance(first).min(first - second)
        }
    }

    /// The same model with this [`super::Rules::shrink`].
    pub fn shrinking(&self, shrink: Option<u8>) -> Model {
        Model {
            rules: super::Rules { shrink, ..self.rules },
            ..self.clone()
        }
    }

    /// The size to which [`super::Rules::shrink`] stretches an input.
    pub fn shrunk(&self, size: Size) -> Size {
        let side = |side: u32| {
            self.rules.shrink.map_or(side, |percent| {
                let strides = (side * u32::from(percent) + 50 * STRIDE) / (100 * STRIDE);
                side.min(strides.max(1) * STRIDE)
            })
        };
        Size {
            height: side(size.height),
            width: side(size.width),
        }
    }
}
