//! How the answers of a classifier become one number.

use serde::{Deserialize, Serialize};

/// What the accuracy of a classifier means.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Measure {
    /// The share of images that are classified correctly.
    #[default]
    Accuracy,
    /// The mean of that share over the classes, so that a rare class counts as much as a common one.
    #[serde(alias = "balanced")]
    BalancedAccuracy,
}

impl Measure {
    /// Whether it is the default.
    pub fn is_plain(&self) -> bool {
        *self == Measure::Accuracy
    }

    /// Its name in headings and sentences.
    pub fn words(self) -> &'static str {
        match self {
            Measure::Accuracy => "accuracy",
            Measure::BalancedAccuracy => "balanced accuracy",
        }
    }

    /// The accuracy, 0 to 1, from the number of right answers and of images in each class. Classes without images do
    /// not count.
    pub fn of(self, right: &[u32], sizes: &[u32]) -> f64 {
        let total = |counts: &[u32]| counts.iter().map(|&count| f64::from(count)).sum::<f64>();
        match self {
            Measure::Accuracy => total(right) / total(sizes).max(1.0),
            Measure::BalancedAccuracy => {
                let classes = right.iter().zip(sizes).filter(|(_, size)| **size > 0);
                let shares = classes.map(|(&right, &size)| f64::from(right) / f64::from(size));
                shares.sum::<f64>() / present(sizes).max(1.0)
            }
        }
    }

    /// How much an image of each class counts, for classes of these sizes. The mean over all images is 1.
    pub fn weights(self, sizes: &[u32]) -> Vec<f64> {
        let (images, classes) = (
            sizes.iter().sum::<u32>(),
            sizes.iter().filter(|size| **size > 0).count(),
        );
        let weight = |&size: &u32| match self {
            Measure::Accuracy => 1.0,
            Measure::BalancedAccuracy => f64::from(images) / (classes as f64 * f64::from(size.max(1))),
        };
        sizes.iter().map(weight).collect()
    }

    /// The accuracy of always answering with the largest class.
    pub fn guessing(self, sizes: &[u32]) -> f64 {
        let mut right = vec![0; sizes.len()];
        if let Some(largest) = (0..sizes.len()).max_by_key(|&class| sizes[class]) {
            right[largest] = sizes[largest];
        }
        self.of(&right, sizes)
    }

    /// The number of equally weighted images that would be as precise as classes of these sizes.
    pub fn effective_images(self, sizes: &[u32]) -> u32 {
        match self {
            Measure::Accuracy => sizes.iter().sum(),
            Measure::BalancedAccuracy => {
                let inverses = sizes
                    .iter()
                    .filter(|&&size| size > 0)
                    .map(|&size| 1.0 / f64::from(size));
                (present(sizes).powi(2) / inverses.sum::<f64>()).round() as u32
            }
        }
    }
}

fn present(sizes: &[u32]) -> f64 {
    sizes.iter().filter(|&&size| size > 0).count() as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn balanced_accuracy_gives_each_class_the_same_weight() {
        let (right, sizes) = ([114, 0, 3], [114, 0, 6]);
        let both = |of: &dyn Fn(Measure) -> f64| [Measure::Accuracy, Measure::BalancedAccuracy].map(of);
        assert_eq!(both(&|measure| measure.of(&right, &sizes)), [0.975, 0.75]);
        assert_eq!(both(&|measure| measure.guessing(&sizes)), [0.95, 0.5]);
        assert_eq!(
            both(&|measure| measure.effective_images(&sizes).into()),
            [120.0, 23.0]
        );
        assert_eq!(both(&|measure| measure.of(&[], &[])), [0.0, 0.0]);
    }
}
