//! The teacher's head. It is fitted to the labels, and then again with the unlabelled images that it is surest of, which is
//! self-training (Scudder, "Probability of Error of Some Adaptive Pattern-Recognition Machines", 1965).

use super::likeliest;
use crate::stages::train::head::recipe;
use imgcalc_infer::head::{Head, Link, Target};
use imgcalc_shared::task::Failure;
use ndarray::{Array1, ArrayView2, Axis, concatenate, s};

/// For each further fit, the share of each class's unlabelled images that it learns from.
const SURE_SHARES: [f64; 3] = [0.4, 0.6, 0.8];
/// The share of a target that is spread over all classes.
const SMOOTHING: f32 = 0.1;

/// The features have a row for each image.
pub(super) struct Examples<'a> {
    pub(super) train: ArrayView2<'a, f32>,
    pub(super) labels: &'a [u16],
    pub(super) unlabelled: ArrayView2<'a, f32>,
    pub(super) classes: usize,
}

pub(super) struct TeacherHead {
    head: Head,
    /// What each feature is multiplied by.
    scales: Array1<f32>,
}

impl Examples<'_> {
    /// `lengths` has the number of features of each net, and the length that they are scaled to. `check` may end it between two fits.
    pub(super) fn fit(
        &self,
        lengths: &[(usize, f32)],
        check: impl Fn() -> Result<(), Failure>,
    ) -> Result<TeacherHead, Failure> {
        let mut teacher = self.fit_with(self.scales(lengths), &[], None);
        for share in SURE_SHARES.into_iter().filter(|_| !self.unlabelled.is_empty()) {
            check()?;
            let sure = surest(&teacher.probabilities(self.unlabelled), self.classes, share);
            teacher = self.fit_with(teacher.scales, &sure, Some(&teacher.head));
        }
        Ok(teacher)
    }

    /// A net that has learned the training images spreads them further than others, so unlabelled images give the scales if there are more.
    fn scales(&self, lengths: &[(usize, f32)]) -> Array1<f32> {
        let variances = if self.unlabelled.nrows() > self.train.nrows() {
            self.unlabelled.var_axis(Axis(0), 0.0)
        } else {
            self.train.var_axis(Axis(0), 0.0)
        };
        let mut scales = Vec::new();
        for &(width, length) in lengths {
            let variance = variances.slice(s![scales.len()..scales.len() + width]).sum();
            scales.extend(std::iter::repeat_n(length / variance.sqrt().max(1e-6), width));
        }
        scales.into()
    }

    /// `sure` has unlabelled images with their classes.
    fn fit_with(&self, scales: Array1<f32>, sure: &[(usize, u16)], earlier: Option<&Head>) -> TeacherHead {
        let (rows, guessed): (Vec<usize>, Vec<u16>) = sure.iter().copied().unzip();
        let features = concatenate![Axis(0), self.train, self.unlabelled.select(Axis(0), &rows)] * &scales;
        let classes = self.classes as u16;
        let share = |is_label: bool| SMOOTHING / f32::from(classes) + (1.0 - SMOOTHING) * f32::from(is_label);
        let target =
            |&label: &u16| Target::from_iter((0..classes).map(|class| (class, share(class == label))));
        let targets = Vec::from_iter(self.labels.iter().chain(&guessed).map(target));
        TeacherHead {
            head: Head::fit_with(
                recipe(1.0),
                features,
                &targets,
                self.classes,
                Link::Softmax,
                earlier,
            ),
            scales,
        }
    }
}

impl TeacherHead {
    /// Images × classes.
    pub(super) fn probabilities(&self, features: ArrayView2<f32>) -> Vec<f32> {
        let rows = features.rows().into_iter();
        rows.flat_map(|row| self.head.probabilities(&(&row * &self.scales).to_vec()))
            .collect()
    }
}

/// This share of the images that are given each class, with that class. Choosing within each class keeps the hard ones from vanishing.
fn surest(probabilities: &[f32], classes: usize, share: f64) -> Vec<(usize, u16)> {
    let mut by_class = vec![Vec::new(); classes];
    for (image, row) in probabilities.chunks(classes).enumerate() {
        let class = usize::from(likeliest(row));
        by_class[class].push((image, row[class]));
    }
    let mut sure = Vec::new();
    for (class, mut images) in (0..=u16::MAX).zip(by_class) {
        images.sort_by(|a, b| b.1.total_cmp(&a.1));
        images.truncate((share * images.len() as f64).ceil() as usize);
        sure.extend(images.into_iter().map(|(image, _)| (image, class)));
    }
    sure
}

#[cfg(test)]
mod tests {
    use super::*;
    use imgcalc_shared::random::Random;
    use ndarray::Array2;

    /// Two classes whose means differ in every feature, by far less than the noise.
    fn images(count: usize, purpose: &str) -> (Array2<f32>, Vec<u16>) {
        let mut random = Random::new(1, purpose);
        let mut noise = || (0..4).map(|_| random.below(1_000) as f32 / 1_000.0).sum::<f32>();
        let features = Array2::from_shape_fn((count, 60), |(image, _)| 0.3 * (image % 2) as f32 + noise());
        (features, (0..count).map(|image| (image % 2) as u16).collect())
    }

    #[test]
    fn unlabelled_images_make_a_head_with_few_labels_more_accurate() {
        let (train, labels) = images(8, "train");
        let (unlabelled, _) = images(600, "unlabelled");
        let (test, truth) = images(1_000, "test");
        let errors = |count: usize| {
            let examples = Examples {
                train: train.view(),
                labels: &labels,
                unlabelled: unlabelled.slice(s![..count, ..]),
                classes: 2,
            };
            let answers = examples
                .fit(&[(60, 1.0)], || Ok(()))
                .unwrap()
                .probabilities(test.view());
            let answers = answers.chunks(2).map(likeliest);
            answers
                .zip(&truth)
                .filter(|(answer, label)| answer != *label)
                .count()
        };
        let [without, with] = [0, 600].map(errors);
        assert!(3 * with < 2 * without, "{with} errors against {without}");
    }

    #[test]
    fn a_hard_class_keeps_its_share_of_the_surest_images() {
        let probabilities = [0.99, 0.01, 0.4, 0.6, 0.9, 0.1, 0.45, 0.55];
        assert_eq!(surest(&probabilities, 2, 0.5), [(0, 0), (1, 1)]);
    }
}
