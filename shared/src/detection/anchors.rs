//! The shapes of a detector's anchors, and how they follow from a dataset's boxes.

use super::Instance;
use crate::field::{FieldError, ensure};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const SIZES: [f64; 2] = [0.001, 1.0];
const RATIOS: [f64; 2] = [0.02, 50.0];

/// Every position of the feature map has each size in each ratio.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Anchors {
    /// Square roots of their shares of the image's area.
    pub sizes: [f64; 4],
    /// Width ÷ height, both as shares of the image.
    pub ratios: [f64; 3],
}

/// What a detector has to suit in a dataset.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct BoxStatistics {
    /// They span nearly all boxes. Every class counts equally, as it does in the mAP.
    pub anchors: Anchors,
    /// Nineteen of twenty images have at most this many objects.
    pub objects: usize,
}

impl Default for Anchors {
    fn default() -> Anchors {
        Anchors {
            sizes: [0.08, 0.16, 0.32, 0.64],
            ratios: [0.5, 1.0, 2.0],
        }
    }
}

impl Anchors {
    /// The width and the height of each.
    pub fn sides(&self) -> impl Iterator<Item = [f32; 2]> {
        let stretches = self.ratios.map(|ratio| ratio.sqrt() as f32);
        self.sizes
            .into_iter()
            .flat_map(move |size| stretches.map(|stretch| [size as f32 * stretch, size as f32 / stretch]))
    }

    pub(crate) fn check(&self) -> Result<(), FieldError> {
        for (field, values, [least, most]) in [
            ("anchors.sizes", &self.sizes[..], SIZES),
            ("anchors.ratios", &self.ratios, RATIOS),
        ] {
            ensure(
                values.iter().all(|value| (least..=most).contains(value)),
                field,
                format!("{values:?}"),
                format!("each must be from {least} to {most}"),
            )?;
        }
        Ok(())
    }
}

impl BoxStatistics {
    /// `None` if the images have no objects.
    pub fn of(images: &[Vec<Instance>]) -> Option<BoxStatistics> {
        let objects = || images.iter().flatten().filter(|one| !one.crowd);
        let mut counts = BTreeMap::new();
        objects().for_each(|one| *counts.entry(one.class).or_insert(0.0) += 1.0);
        let range = |measure: fn([f32; 2]) -> f32| {
            let mut all: Vec<(f32, f64)> = objects()
                .map(|one| (measure(one.edges.sides()), 1.0 / counts[&one.class]))
                .collect();
            all.sort_by(|a, b| a.0.total_cmp(&b.0));
            let quantile = |share: f64| {
                let mut left = share * counts.len() as f64;
                all.iter().find_map(|&(value, weight)| {
                    left -= weight;
                    (left <= 0.0).then_some(f64::from(value))
                })
            };
            Some([quantile(0.05)?, quantile(0.95)?])
        };
        let anchors = Anchors {
            sizes: spread(range(|[width, height]| (width * height).sqrt())?, SIZES),
            ratios: spread(range(|[width, height]| width / height)?, RATIOS),
        };
        let mut lengths: Vec<usize> = images.iter().map(Vec::len).collect();
        lengths.sort_unstable();
        Some(BoxStatistics {
            anchors,
            objects: lengths[lengths.len() * 19 / 20],
        })
    }
}

/// A geometric sequence, with three decimals.
fn spread<const N: usize>([first, last]: [f64; 2], [least, most]: [f64; 2]) -> [f64; N] {
    let [first, last] = [first, last].map(|end| end.clamp(least, most));
    std::array::from_fn(|at| (1e3 * first * (last / first).powf(at as f64 / (N - 1) as f64)).round() / 1e3)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::detection::Edges;
    use std::f32::consts::{FRAC_1_SQRT_2, SQRT_2};

    #[test]
    fn a_rare_class_of_small_objects_gets_anchors() {
        let object = |class, width, height| Instance {
            class,
            edges: Edges([0.0, 0.0, width, height]),
            crowd: false,
            mask: None,
        };
        let mut images = vec![vec![object(0, 0.54, 0.135); 9]; 100];
        images.push(vec![object(1, 0.01, 0.01)]);
        let anchors = Anchors {
            sizes: [0.01, 0.03, 0.09, 0.27],
            ratios: [1.0, 2.0, 4.0],
        };
        assert_eq!(
            BoxStatistics::of(&images),
            Some(BoxStatistics { anchors, objects: 9 })
        );
        assert_eq!(BoxStatistics::of(&[Vec::new()]), None);
    }

    #[test]
    fn the_default_has_the_bits_that_stored_weights_were_trained_with() {
        let stored = [0.08, 0.16, 0.32, 0.64]
            .map(|size| [FRAC_1_SQRT_2, 1.0, SQRT_2].map(|stretch| [size * stretch, size / stretch]));
        assert!(Anchors::default().sides().eq(stored.concat()));
    }
}
