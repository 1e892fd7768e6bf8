//! The truth that a detector is trained on.

use crate::EngineError;
use crate::augment::Augmenter;
use crate::data::Feeds;
use crate::net::Network;
use imgcalc_shared::detection::Instance;
use imgcalc_shared::random::Random;
use imgcalc_shared::training::{Detector, Hyper};
use std::sync::Arc;
use tch::{Device, Tensor};

/// The objects in each training image.
pub(super) struct Annotated(Arc<[Vec<Instance>]>);

impl Annotated {
    /// `None` for a classifier. Refuses a net that does not predict what the images are annotated with.
    pub(super) fn of(network: &Network, feeds: &Feeds, hyper: &Hyper) -> Result<Option<Self>, EngineError> {
        let detects = network.detector.is_some();
        let mut all = [&feeds.train, &feeds.validation].into_iter().chain(&feeds.test);
        if all.any(|feed| feed.instances().is_some() != detects) {
            let why = "a detector needs images with boxes, and a classifier needs images with one class each";
            return Err(EngineError::BadData(why.into()));
        }
        if let Some(detector) = &network.detector {
            Detector::check_augment(&hyper.augment).map_err(|error| error.of("augment"))?;
            let needs_masks = detector.finds_masks();
            let counts = |one: &Instance| !one.crowd && (one.mask.is_some() || !needs_masks);
            for (split, feed) in [("training", &feeds.train), ("validation", &feeds.validation)] {
                let images = feed.instances().unwrap_or_default();
                if !images.is_empty() && !images.iter().flatten().any(counts) {
                    let what = if needs_masks { "mask" } else { "box" };
                    return Err(EngineError::BadData(format!(
                        "no {split} image has a {what} that is not a crowd region, so the mAP would mean nothing; \
                         use more images, or annotate them"
                    )));
                }
            }
        }
        Ok(feeds.train.instances().map(Annotated))
    }

    /// The objects in the images with these indices, after augmentation. `before` images precede them in their batch, and
    /// `random` repeats the draws of the augmenter.
    pub(super) fn batch(
        &self,
        indices: &Tensor,
        before: i64,
        augmenter: Option<&Augmenter>,
        mut random: Random,
    ) -> Result<Vec<Vec<Instance>>, EngineError> {
        let indices = Vec::<i64>::try_from(indices.f_to_device(Device::Cpu)?)?;
        let flips = augmenter.map(|augmenter| augmenter.flips(before + indices.len() as i64, &mut random));
        let of_image = |(at, index): (usize, i64)| {
            let flips = flips
                .as_ref()
                .map_or([false; 2], |flips| flips[before as usize + at]);
            self.0[index as usize]
                .iter()
                .map(|one| one.flipped(flips))
                .collect()
        };
        Ok(indices.into_iter().enumerate().map(of_image).collect())
    }
}
