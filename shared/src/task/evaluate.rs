//! Running a trained net on images, and keeping enough of its answers to compare it with another net in pairs.

use super::kind::{Facts, Kind, is_share};
use super::{Guess, Input, Outcome, Start, TaskId};
use crate::dataset::{ObjectRef, Subset};
use crate::detection::RESAMPLES;
use crate::digest::Digest;
use crate::format::Size;
use crate::training::Net;
use serde::{Deserialize, Serialize};

/// Run the net of a finished training on some images.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EvaluateTask {
    /// Digest of the dataset's contents.
    pub dataset: Digest,
    /// The images, at most [`EvaluateTask::IMAGES_MAX`].
    pub images: Subset,
    /// What the net was trained on.
    pub input: Input,
    /// The net that was trained.
    pub net: Net,
    /// The training.
    pub weights: TaskId,
    /// CPU threads. They affect floating-point sums.
    pub threads: u16,
    /// Whether the outcome is to name the classes. Coordinators do not read the dataset.
    pub names: bool,
    /// The dataset's groups, if the outcome is to list them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups: Option<ObjectRef>,
    /// Whether the outcome is to say what a classifier has taken its wrong images for.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub confusions: bool,
}

/// The outcome of an [`EvaluateTask`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Evaluated {
    /// What the net got right.
    pub answers: Answers,
    /// The names of the classes, shortened. Empty if they were not asked for, or if there are too many.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
    /// The group of each image, in the order of the answers. Empty if they were not asked for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<u32>,
    /// The class that each wrong image was taken for, in the order of the answers. Empty if they were not asked for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub taken_for: Vec<u16>,
}

/// What a net got right, in a form that is small enough for the replicated log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Answers {
    /// Those of a classifier.
    Classes {
        /// Number of images in each class.
        sizes: Vec<u32>,
        /// For each image, whether its class was found. Images are sorted by class, and then by their number.
        right: Bits,
    },
    /// Those of a detector. All values are mAP@50, of masks if there are any.
    Objects {
        /// On all images.
        accuracy: f64,
        /// For each class; `None` if the images show none of its objects.
        classes: Vec<Option<f64>>,
        /// On each bootstrap sample of the images. Every net gets the same samples.
        resampled: Vec<f64>,
    },
    /// Scores that are not just right or wrong. Planning makes them from a model's outcomes; they are never stored.
    #[serde(skip)]
    Means {
        /// On all images.
        accuracy: f64,
        /// The weight and the score of each independent unit, such as an image or a group. The weights add up to 1.
        units: Vec<[f64; 2]>,
        /// The largest weight that one image or group has.
        largest: f64,
    },
}

/// Bits as hexadecimal digits, the first bit lowest. The last digit is filled with zeros.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Bits(String);

impl EvaluateTask {
    /// Maximum number of images. An outcome then takes about 25 kB, up to 700 kB more with groups, and 600 kB more with confusions.
    pub const IMAGES_MAX: u32 = 100_000;
    /// Maximum number of classes that an outcome names.
    pub const NAMES_MAX: usize = 4096;
    /// Maximum number of characters in each name.
    pub const NAME_CHARS_MAX: usize = 64;

    /// The length of [`Evaluated::taken_for`].
    fn confused(&self, right: &Bits) -> usize {
        let judged = right.iter().take(self.images.total() as usize);
        judged.filter(|is_right| self.confusions && !is_right).count()
    }
}

impl Bits {
    /// Packs bits.
    pub fn of(bits: &[bool]) -> Bits {
        let mut digits = vec![0; bits.len().div_ceil(4)];
        for (at, &bit) in bits.iter().enumerate() {
            digits[at / 4] |= u32::from(bit) << (at % 4);
        }
        let digits = digits.into_iter().filter_map(|digit| char::from_digit(digit, 16));
        Bits(digits.collect())
    }

    /// All bits, including those that fill the last digit.
    pub fn iter(&self) -> impl Iterator<Item = bool> {
        // Planning calls this very often, and its light optimisation makes nested iterators slow.
        let mut bits = Vec::with_capacity(4 * self.0.len());
        for digit in self.0.chars() {
            let digit = digit.to_digit(16).unwrap_or(0);
            bits.extend_from_slice(&[digit & 1 != 0, digit & 2 != 0, digit & 4 != 0, digit & 8 != 0]);
        }
        bits.into_iter()
    }

    fn holds(&self, bits: u32) -> bool {
        self.0.len() == bits.div_ceil(4) as usize && self.0.bytes().all(|digit| digit.is_ascii_hexdigit())
    }
}

impl Kind for EvaluateTask {
    fn facts(&self) -> Facts<'_> {
        Facts {
            dataset: Some(self.dataset),
            family: self.input.family(),
            start: Start::Weights(self.weights),
            ..Facts::default()
        }
    }

    fn cost(&self, size: Size) -> f64 {
        // An epoch has a backward pass too, and usually more images.
        self.input.area_share(size) / 3.0
    }

    fn accepts(&self, outcome: &Outcome) -> bool {
        let Outcome::Evaluate(Evaluated {
            answers,
            names,
            groups,
            taken_for,
        }) = outcome
        else {
            return false;
        };
        let images = self.images.total();
        let is_possible = match (answers, self.net.detector()) {
            (Answers::Classes { sizes, right }, None) => {
                sizes.iter().map(|&size| u64::from(size)).sum::<u64>() == u64::from(images)
                    && right.holds(images)
                    && taken_for.len() == self.confused(right)
            }
            (
                Answers::Objects {
                    accuracy,
                    classes,
                    resampled,
                },
                Some(_),
            ) => {
                let mut all = classes.iter().flatten().chain(resampled).chain([accuracy]);
                taken_for.is_empty() && resampled.len() == RESAMPLES && all.all(|share| is_share(*share))
            }
            _ => false,
        };
        let grouped = self.groups.as_ref().map_or(0, |_| images as usize);
        is_possible && groups.len() == grouped && names.len() <= EvaluateTask::NAMES_MAX
    }

    fn guess(&self, guess: &Guess) -> Outcome {
        let images = self.images.total();
        let is_right = |image: u32| f64::from(image) < guess.accuracy * f64::from(images);
        let answers = match self.net.detector() {
            None => Answers::Classes {
                sizes: vec![images / 2, images - images / 2],
                right: Bits::of(&Vec::from_iter((0..images).map(is_right))),
            },
            Some(_) => Answers::Objects {
                accuracy: guess.accuracy,
                classes: vec![Some(guess.accuracy)],
                resampled: vec![guess.accuracy; RESAMPLES],
            },
        };
        let names = Vec::new();
        let groups = self.groups.iter().flat_map(|_| 0..images).collect();
        let is_confused = |&image: &u32| self.confusions && !is_right(image);
        let taken_for = (0..images)
            .filter(is_confused)
            .map(|image| u16::from(image < images / 2));
        Outcome::Evaluate(Evaluated {
            answers,
            names,
            groups,
            taken_for: taken_for.collect(),
        })
    }
}

impl std::fmt::Display for EvaluateTask {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "evaluate {} on {} images", self.input, self.images.total())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outcome_needs_one_bit_for_each_image() {
        let task = EvaluateTask {
            groups: None,
            dataset: Digest::of(b"d"),
            images: Subset::first(0, 0, 5),
            input: Input::Pixels,
            net: Net::Resnet18 {},
            weights: TaskId(Digest::of(b"t")),
            threads: 1,
            names: false,
            confusions: false,
        };
        let bits = [true, true, false, true, true];
        assert_eq!(Bits::of(&bits).0, "b1");
        assert!(Bits::of(&bits).iter().take(5).eq(bits));
        let accepts = |sizes: &[u32], digits: &str| {
            let (sizes, right, names) = (sizes.to_vec(), Bits(digits.into()), Vec::new());
            let answers = Answers::Classes { sizes, right };
            task.accepts(&Outcome::Evaluate(Evaluated {
                answers,
                names,
                groups: Vec::new(),
                taken_for: Vec::new(),
            }))
        };
        assert!(accepts(&[2, 0, 3], "b1"));
        assert!(!accepts(&[2, 2], "b1") && !accepts(&[u32::MAX, 6], "b1"));
        assert!(!accepts(&[5], "b") && !accepts(&[5], "bx"));
    }
}
