//! Mean average precision (mAP) as COCO's evaluation defines it (Lin et al., "Microsoft COCO: Common Objects in
//! Context", 2014): 101 levels of recall, objects of all sizes, and crowd regions.

use super::{Detection, Instance, Mask, mask};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum number of detections that count for each image and class, most confident first.
pub const DETECTIONS_MAX: usize = 100;
/// The intersections over union from which a detection is right.
const THRESHOLDS: [f32; 2] = [0.5, 0.75];
/// Precision is read at a recall of 0, 0.01, …, 1.
const RECALL_STEPS: u32 = 100;

/// Mean average precisions, each from 0 to 1. A detection is right if its intersection over union with an object of
/// its class is at least 50 % or 75 %.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MeanPrecision {
    /// mAP@50 of boxes.
    pub boxes_50: f64,
    /// mAP@75 of boxes.
    pub boxes_75: f64,
    /// mAP@50 of masks, if the detector finds masks.
    pub masks_50: Option<f64>,
    /// mAP@75 of masks, if the detector finds masks.
    pub masks_75: Option<f64>,
}

impl MeanPrecision {
    /// Headings for the values of [`MeanPrecision::all`].
    pub const NAMES: [&str; 4] = ["box mAP@50", "box mAP@75", "mask mAP@50", "mask mAP@75"];

    /// The accuracy of a training: mAP@50, of masks if there are any, otherwise of boxes.
    pub fn accuracy(&self) -> f64 {
        self.masks_50.unwrap_or(self.boxes_50)
    }

    /// All values, in the order of the fields.
    pub fn all(&self) -> [Option<f64>; 4] {
        [
            Some(self.boxes_50),
            Some(self.boxes_75),
            self.masks_50,
            self.masks_75,
        ]
    }
}

/// Compares detections with the truth, image by image. Classes without instances do not count; if there are no
/// instances at all, the result is 0.
pub fn mean_precision(truth: &[Vec<Instance>], found: &[Vec<Detection>], masks: bool) -> MeanPrecision {
    let [boxes_50, boxes_75] = at_thresholds(truth, found, false);
    let masks = masks.then(|| at_thresholds(truth, found, true));
    MeanPrecision {
        boxes_50,
        boxes_75,
        masks_50: masks.map(|masks| masks[0]),
        masks_75: masks.map(|masks| masks[1]),
    }
}

/// The results for one class in all images.
#[derive(Default)]
struct Tally {
    /// Instances that are not crowds.
    instances: usize,
    /// For each threshold, the score of each detection that counts, and whether it is right.
    judged: [Vec<(f32, bool)>; 2],
}

fn at_thresholds(truth: &[Vec<Instance>], found: &[Vec<Detection>], masks: bool) -> [f64; 2] {
    let mut tallies: BTreeMap<u16, Tally> = BTreeMap::new();
    for (truth, found) in truth.iter().zip(found) {
        let mut classes: BTreeMap<u16, (Vec<&Instance>, Vec<&Detection>)> = BTreeMap::new();
        for instance in truth {
            classes.entry(instance.class).or_default().0.push(instance);
        }
        for detection in found {
            classes.entry(detection.class).or_default().1.push(detection);
        }
        for (class, (truth, found)) in classes {
            tallies.entry(class).or_default().add(&truth, found, masks);
        }
    }
    tallies.retain(|_, tally| tally.instances > 0);
    [0, 1].map(|threshold| {
        let each = tallies.values().map(|tally| tally.average_precision(threshold));
        each.fold(0.0, |sum, one| sum + one) / tallies.len().max(1) as f64
    })
}

impl Tally {
    /// Adds one image. Each detection, most confident first, takes the free instance that it overlaps most.
    fn add(&mut self, truth: &[&Instance], mut found: Vec<&Detection>, masks: bool) {
        self.instances += truth.iter().filter(|instance| !instance.crowd).count();
        found.sort_by(|a, b| b.score.total_cmp(&a.score));
        let mut taken = [vec![false; truth.len()], vec![false; truth.len()]];
        for detection in found.into_iter().take(DETECTIONS_MAX) {
            let overlaps: Vec<f32> = truth.iter().map(|one| overlap(detection, one, masks)).collect();
            for ((threshold, taken), judged) in THRESHOLDS.into_iter().zip(&mut taken).zip(&mut self.judged) {
                let near = (0..truth.len()).filter(|&at| overlaps[at] >= threshold);
                let is_in_crowd = near.clone().any(|at| truth[at].crowd);
                let free = near.filter(|&at| !truth[at].crowd && !taken[at]);
                match free.max_by(|&a, &b| overlaps[a].total_cmp(&overlaps[b])) {
                    Some(at) => {
                        taken[at] = true;
                        judged.push((detection.score, true));
                    }
                    None if is_in_crowd => {}
                    None => judged.push((detection.score, false)),
                }
            }
        }
    }

    /// The mean, over all levels of recall, of the best precision at that recall or a higher one.
    fn average_precision(&self, threshold: usize) -> f64 {
        let mut judged = self.judged[threshold].clone();
        judged.sort_by(|a, b| b.0.total_cmp(&a.0));
        let ranks = (1_u32..).zip(judged).filter(|(_, (_, is_right))| *is_right);
        let point = |(right, (rank, _)): (u32, (u32, _))| {
            let right = f64::from(right);
            (right / self.instances as f64, right / f64::from(rank))
        };
        let mut curve: Vec<(f64, f64)> = (1..).zip(ranks).map(point).collect();
        let mut best: f64 = 0.0;
        for (_, precision) in curve.iter_mut().rev() {
            best = best.max(*precision);
            *precision = best;
        }
        let at_level = |step: u32| {
            // A product, because pycocotools rounds its levels that way.
            let level = f64::from(step) * (1.0 / f64::from(RECALL_STEPS));
            let first = curve.partition_point(|(recall, _)| *recall < level);
            curve.get(first).map_or(0.0, |(_, precision)| *precision)
        };
        (0..=RECALL_STEPS).map(at_level).sum::<f64>() / f64::from(RECALL_STEPS + 1)
    }
}

/// Intersection over union or, for a crowd, the share of the detection that is inside it.
fn overlap(detection: &Detection, instance: &Instance, masks: bool) -> f32 {
    let (edges, true_edges) = (detection.edges, instance.edges);
    let (mut found, mut wanted) = (edges.area(), true_edges.area());
    let both = match masks {
        false => edges.intersection(true_edges),
        true => {
            let [one, other] = [detection.mask, instance.mask].map(|mask| mask.unwrap_or(Mask::FULL));
            (found, wanted) = (found * one.share(), wanted * other.share());
            mask::intersection((&one, edges), (&other, true_edges))
        }
    };
    let all = if instance.crowd {
        found
    } else {
        found + wanted - both
    };
    both / all.max(f32::MIN_POSITIVE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Deserialize)]
    struct Golden {
        truth: Vec<Vec<Instance>>,
        found: Vec<Vec<Detection>>,
        map: MeanPrecision,
    }

    /// `tests/oracle/precision.py` writes the golden file.
    #[test]
    fn precisions_are_those_of_pycocotools() {
        let golden: Golden = serde_json::from_str(include_str!("../../tests/oracle/precision.json")).unwrap();
        let ours = mean_precision(&golden.truth, &golden.found, true);
        for (found, expected) in ours.all().into_iter().zip(golden.map.all()) {
            assert!(
                (found.unwrap() - expected.unwrap()).abs() < 1e-9,
                "{ours:?}, not {:?}",
                golden.map
            );
        }
        assert_eq!(
            mean_precision(&[vec![]], &golden.found[..1], false).accuracy(),
            0.0
        );
    }
}
