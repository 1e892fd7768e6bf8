//! The images that a build uses.

use super::DatasetFacts;
use crate::spec::{Spec, confirm};
use imgcalc_shared::dataset::{Subset, sample_start};
use imgcalc_shared::field::{FieldError, ensure};
use std::ops::Range;

impl DatasetFacts {
    /// Where a representative run of `count` images starts within these images.
    pub(in crate::spec) fn sample_start(&self, images: Range<u32>, count: u32) -> u32 {
        let labels = self.labels.get(images.start as usize..images.end as usize);
        labels.map_or(0, |labels| sample_start(labels, count))
    }
}

impl Spec {
    pub(super) fn images(&self, dataset: &DatasetFacts) -> Result<Subset, FieldError> {
        let (training, splits) = (&self.training, dataset.splits);
        let count = |field: &str, requested: Option<u32>, available: u32| {
            let allowed = format!(
                "the dataset {:?} has {available} images in this split",
                self.dataset
            );
            let images = requested.unwrap_or(available);
            ensure(images <= available, format!("training.{field}"), images, allowed)?;
            Ok(images)
        };
        let train = count("train_images", training.train_images, splits.train)?;
        let mut validation = count("validation_images", training.validation_images, splits.validation)?;
        let test = count("test_images", training.test_images.or(Some(0)), splits.test)?;
        let both = format!("{train} training and {validation} validation images");
        let allowed = "a build needs both; import the dataset with --split";
        ensure(train > 0 && validation > 0, "dataset", both, allowed)?;
        let holds_back = self.confirm.is_some() && splits.test == 0;
        if holds_back {
            validation = confirm::held_back(training.validation_images, splits.validation)?;
        }
        let tests_start = splits.train + splits.validation;
        let mut validation_from = dataset.sample_start(splits.train..tests_start, validation);
        if holds_back && validation_from > 0 {
            // The unseen images must be in one run. The end of a validation split is always a fair sample.
            validation_from = splits.validation - validation;
        }
        Ok(Subset {
            validation_from,
            test_from: dataset.sample_start(tests_start..tests_start + splits.test, test),
            ..Subset::first(train, validation, test)
        })
    }
}
