//! The images of a dataset that a task uses: one run from each split.
//!
//! Any run of a split should be a representative sample of it. That is not true at the start of the validation and test
//! splits that release af1066c7 divided off: they begin with only a few classes. [`sample_start`] finds a better run there.

use super::Splits;
use serde::{Deserialize, Serialize};

/// The 99 % quantile of the normal distribution.
const Z_99: f64 = 2.326;

/// How many images are used from each split, and where they start in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Subset {
    /// Number of training images. They are always the first ones.
    pub train: u32,
    /// Number of validation images.
    pub validation: u32,
    /// Number of test images.
    pub test: u32,
    /// Number of validation images before the first one that is used.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub validation_from: u32,
    /// Number of test images before the first one that is used.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub test_from: u32,
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

impl Subset {
    /// The first images of each split.
    pub const fn first(train: u32, validation: u32, test: u32) -> Subset {
        Subset {
            train,
            validation,
            test,
            validation_from: 0,
            test_from: 0,
        }
    }

    /// As many images from the start of each split.
    pub fn at_start(self) -> Subset {
        Subset::first(self.train, self.validation, self.test)
    }

    /// Number of images in all splits.
    pub fn total(self) -> u32 {
        self.train
            .saturating_add(self.validation)
            .saturating_add(self.test)
    }
}

impl From<Splits> for Subset {
    fn from(splits: Splits) -> Subset {
        Subset::first(splits.train, splits.validation, splits.test)
    }
}

/// Where a representative run of `count` images starts in a split with these labels.
///
/// That is 0, unless the classes of the first images differ from those of the split by more than chance explains
/// (Pearson's chi-squared test at 1 %). Then it is the run whose classes differ least.
pub fn sample_start(labels: &[u16], count: u32) -> u32 {
    let count = count as usize;
    if count == 0 || count >= labels.len() {
        return 0;
    }
    let all = class_sizes(labels);
    let share = count as f64 / labels.len() as f64;
    let expected = |class: usize| f64::from(all[class]) * share;
    let mut run = class_sizes(&labels[..count]);
    run.resize(all.len(), 0);
    let present = || (0..all.len()).filter(|&class| all[class] > 0);
    let term = |class: usize, found: u32| (f64::from(found) - expected(class)).powi(2) / expected(class);
    let mut distance: f64 = present().map(|class| term(class, run[class])).sum();
    // Wilson and Hilferty's approximation of the quantile.
    let freedom = (present().count() - 1).max(1) as f64;
    let variance = 2.0 / (9.0 * freedom);
    if distance <= freedom * (1.0 - variance + Z_99 * variance.sqrt()).powi(3) {
        return 0;
    }
    let (mut best, mut least) = (0, distance);
    for (start, (&gone, &new)) in (1..).zip(labels.iter().zip(&labels[count..])) {
        for (class, change) in [(usize::from(gone), -1), (usize::from(new), 1)] {
            distance -= term(class, run[class]);
            run[class] = run[class].wrapping_add_signed(change);
            distance += term(class, run[class]);
        }
        // The sum carries rounding errors, which must not count as progress.
        if distance < least - 1e-6 {
            (best, least) = (start, distance);
        }
    }
    best
}

/// The number of images in each class, up to the last class that has any.
pub fn class_sizes(labels: &[u16]) -> Vec<u32> {
    let classes = labels.iter().max().map_or(0, |&last| usize::from(last) + 1);
    let mut sizes = vec![0; classes];
    for &label in labels {
        sizes[usize::from(label)] += 1;
    }
    sizes
}

/// Whether the largest class has at least ten times the images of the smallest. Plain accuracy then says little about
/// the small ones. Classes without images do not count.
pub fn are_unequal(class_sizes: &[u32]) -> bool {
    let sizes = || {
        class_sizes
            .iter()
            .map(|&size| u64::from(size))
            .filter(|&size| size > 0)
    };
    sizes()
        .min()
        .zip(sizes().max())
        .is_some_and(|(least, most)| most >= 10 * least)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_images_are_written_as_plain_counts() {
        let text = r#"{"train":5,"validation":3,"test":0}"#;
        assert_eq!(serde_json::to_string(&Subset::first(5, 3, 0)).unwrap(), text);
        assert_eq!(
            serde_json::from_str::<Subset>(text).unwrap(),
            Subset::first(5, 3, 0)
        );
    }

    #[test]
    fn a_split_that_begins_with_few_classes_is_sampled_further_on() {
        let mixed: Vec<u16> = (0..2000).map(|at| at % 10).collect();
        assert_eq!(sample_start(&mixed, 64), 0);
        let labels = [[1, 5, 5].repeat(30), mixed].concat();
        let start = sample_start(&labels, 64) as usize;
        let sizes = class_sizes(&labels[start..start + 64]);
        assert!(
            sizes.len() == 10 && sizes.iter().all(|size| (5..=9).contains(size)),
            "{sizes:?}"
        );
        for count in [0, 2090, 5000] {
            assert_eq!(sample_start(&labels, count), 0);
        }
        assert_eq!(sample_start(&[3; 10], 2), 0);
    }

    #[test]
    fn classes_are_unequal_from_a_factor_of_ten() {
        assert!(are_unequal(&[570, 0, 30]) && are_unequal(&[10, 1]));
        assert!(!are_unequal(&[90, 0, 10]) && !are_unequal(&[]));
    }
}
