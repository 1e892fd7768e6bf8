//! Mean average precision (mAP) as COCO's evaluation defines it (Lin et al., "Microsoft COCO: Common Objects in
//! Context", 2014): 101 levels of recall, objects of all sizes, and crowd regions.

use super::{Detection, Instance, Mask, mask};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum number of detections that count for each image and class, most confident first.
pub const DETECTIONS_MAX: usize = 100;
/// Number of samples in a [`Bootstrap`].
pub const RESAMPLES: usize = 1000;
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

/// The accuracy of a detector, and how it varies with the images. All values are mAP@50.
#[derive(Clone, Debug, PartialEq)]
pub struct Bootstrap {
    /// On all images.
    pub accuracy: f64,
    /// For each class that has instances.
    pub classes: BTreeMap<u16, f64>,
    /// On [`RESAMPLES`] samples of the images, drawn with replacement. The samples depend only on the number of
    /// images, so the values of two detectors can be compared in pairs.
    pub resampled: Vec<f64>,
}

/// Compares detections with the truth, on all images and on bootstrap samples of them.
pub fn bootstrap(truth: &[Vec<Instance>], found: &[Vec<Detection>], masks: bool) -> Bootstrap {
    let (tallies, once) = (tallies(truth, found, masks), vec![1; truth.len()]);
    let of_class = |(class, tally): (&u16, &Tally)| Some((*class, tally.average_precision(0, &once)?));
    let resampled = |sample: usize| mean(&tallies, 0, &draws(sample, truth.len()));
    Bootstrap {
        accuracy: mean(&tallies, 0, &once),
        classes: tallies.iter().filter_map(of_class).collect(),
        resampled: (0..RESAMPLES).map(resampled).collect(),
    }
}

/// A detection's class, its score in 65,535ths, and whether it is right at an overlap of 50 %.
pub type Hit = (u16, u16, bool);

/// Compares the boxes in one image with the truth.
pub fn hits(truth: Vec<Instance>, found: Vec<Detection>) -> Vec<Hit> {
    let mut all = Vec::new();
    for (class, tally) in tallies(&[truth], &[found], false) {
        let hit = |&(score, is_right, _): &(f32, bool, usize)| (class, (score * 65_535.0) as u16, is_right);
        all.extend(tally.judged[0].iter().map(hit));
    }
    all
}

/// The hits of many images, from which mAP@50 follows. In its methods, `times` says how often each image counts.
#[derive(Debug)]
pub struct Ranked(BTreeMap<u16, Tally>);

impl Ranked {
    /// From the classes of each image's instances, and its hits.
    pub fn of<'a>(images: impl Iterator<Item = (&'a Vec<u16>, &'a Vec<Hit>)>) -> Ranked {
        let mut tallies: BTreeMap<u16, Tally> = BTreeMap::new();
        for (image, (instances, hits)) in images.enumerate() {
            for &class in instances {
                tallies.entry(class).or_default().instances.push(image);
            }
            for &(class, score, is_right) in hits {
                tallies.entry(class).or_default().judged[0].push((score.into(), is_right, image));
            }
        }
        tallies.retain(|_, tally| !tally.instances.is_empty());
        for tally in tallies.values_mut() {
            tally.judged[0].sort_by(|a, b| b.0.total_cmp(&a.0));
        }
        Ranked(tallies)
    }

    /// As COCO defines it.
    pub fn mean(&self, times: &[u32]) -> f64 {
        mean(&self.0, 0, times)
    }

    /// The same from the whole area under each curve. It does not jump when the recall crosses one of the 101 levels.
    pub fn area(&self, times: &[u32]) -> f64 {
        let curves: Vec<_> = self
            .0
            .values()
            .filter_map(|tally| tally.curve(0, times))
            .collect();
        let mut sum = 0.0;
        for curve in &curves {
            let mut reached = 0.0;
            for &(recall, precision) in curve {
                sum += (recall - reached) * precision;
                reached = recall;
            }
        }
        sum / curves.len().max(1) as f64
    }

    /// For each instance, its image and its share of the mean.
    pub fn weights(&self) -> impl Iterator<Item = (usize, f64)> {
        self.0.values().flat_map(|tally| {
            let weight = 1.0 / (self.0.len() * tally.instances.len()) as f64;
            tally.instances.iter().map(move |&image| (image, weight))
        })
    }
}

impl Detection {
    /// The intersection over union of two masks.
    pub fn mask_overlap(&self, other: &Detection) -> f32 {
        let Detection {
            class, edges, mask, ..
        } = *other;
        overlap(
            self,
            &Instance {
                class,
                edges,
                crowd: false,
                mask,
            },
            true,
        )
    }
}

/// How often each image occurs in a bootstrap sample.
fn draws(sample: usize, images: usize) -> Vec<u32> {
    let mut hasher = blake3::Hasher::new();
    let mut bytes = vec![0; 4 * images];
    hasher.update(format!("imgcalc-bootstrap {sample}").as_bytes());
    hasher.finalize_xof().fill(&mut bytes);
    let mut times = vec![0; images];
    for random in bytes.as_chunks().0 {
        times[((u64::from(u32::from_le_bytes(*random)) * images as u64) >> 32) as usize] += 1;
    }
    times
}

/// The results for one class in all images.
#[derive(Debug, Default)]
struct Tally {
    /// The image of each instance that is not a crowd.
    instances: Vec<usize>,
    /// For each threshold, the detections that count: their score, whether they are right, and their image.
    judged: [Vec<(f32, bool, usize)>; 2],
}

fn at_thresholds(truth: &[Vec<Instance>], found: &[Vec<Detection>], masks: bool) -> [f64; 2] {
    let (tallies, once) = (tallies(truth, found, masks), vec![1; truth.len()]);
    [0, 1].map(|threshold| mean(&tallies, threshold, &once))
}

/// The mean over the classes that have instances, if each image counts as often as `times` says.
fn mean(tallies: &BTreeMap<u16, Tally>, threshold: usize, times: &[u32]) -> f64 {
    let each = tallies
        .values()
        .filter_map(|tally| tally.average_precision(threshold, times));
    let (sum, classes) = each.fold((0.0, 0_u32), |(sum, classes), one| (sum + one, classes + 1));
    sum / f64::from(classes.max(1))
}

/// The results by class, with the most confident detections first.
fn tallies(truth: &[Vec<Instance>], found: &[Vec<Detection>], masks: bool) -> BTreeMap<u16, Tally> {
    let mut tallies: BTreeMap<u16, Tally> = BTreeMap::new();
    for (image, (truth, found)) in truth.iter().zip(found).enumerate() {
        let mut classes: BTreeMap<u16, (Vec<&Instance>, Vec<&Detection>)> = BTreeMap::new();
        for instance in truth {
            classes.entry(instance.class).or_default().0.push(instance);
        }
        for detection in found {
            classes.entry(detection.class).or_default().1.push(detection);
        }
        for (class, (truth, found)) in classes {
            tallies.entry(class).or_default().add(image, &truth, found, masks);
        }
    }
    for judged in tallies.values_mut().flat_map(|tally| &mut tally.judged) {
        judged.sort_by(|a, b| b.0.total_cmp(&a.0));
    }
    tallies
}

impl Tally {
    /// Adds one image. Each detection, most confident first, takes the free instance that it overlaps most.
    fn add(&mut self, image: usize, truth: &[&Instance], mut found: Vec<&Detection>, masks: bool) {
        let counted = truth.iter().filter(|instance| !instance.crowd);
        self.instances.extend(counted.map(|_| image));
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
                        judged.push((detection.score, true, image));
                    }
                    None if is_in_crowd => {}
                    None => judged.push((detection.score, false, image)),
                }
            }
        }
    }

    /// Each recall that is reached, with the best precision at that recall or a higher one. Each image
    /// counts as often as `times` says. `None` if there are then no instances.
    fn curve(&self, threshold: usize, times: &[u32]) -> Option<Vec<(f64, f64)>> {
        let instances: f64 = self.instances.iter().map(|&image| f64::from(times[image])).sum();
        if instances == 0.0 {
            return None;
        }
        let (mut rank, mut right, mut curve) = (0.0, 0.0, Vec::new());
        for &(_, is_right, image) in &self.judged[threshold] {
            let times = f64::from(times[image]);
            rank += times;
            if is_right && times > 0.0 {
                right += times;
                curve.push((right / instances, right / rank));
            }
        }
        let mut best: f64 = 0.0;
        for (_, precision) in curve.iter_mut().rev() {
            best = best.max(*precision);
            *precision = best;
        }
        Some(curve)
    }

    /// The mean of that precision over the levels of recall.
    fn average_precision(&self, threshold: usize, times: &[u32]) -> Option<f64> {
        let curve = self.curve(threshold, times)?;
        let at_level = |step: u32| {
            // A product, because pycocotools rounds its levels that way.
            let level = f64::from(step) * (1.0 / f64::from(RECALL_STEPS));
            let first = curve.partition_point(|(recall, _)| *recall < level);
            curve.get(first).map_or(0.0, |(_, precision)| *precision)
        };
        Some((0..=RECALL_STEPS).map(at_level).sum::<f64>() / f64::from(RECALL_STEPS + 1))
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

    #[test]
    fn a_bootstrap_sample_scores_like_a_dataset_with_its_images_repeated() {
        let mut golden: Golden =
            serde_json::from_str(include_str!("../../tests/oracle/precision.json")).unwrap();
        assert!((bootstrap(&golden.truth, &golden.found, false).accuracy - golden.map.boxes_50).abs() < 1e-9);
        // Equal scores have no order, and copies of an image would put them in another one.
        for (nth, detection) in golden.found.iter_mut().flatten().enumerate() {
            detection.score += 1e-6 * nth as f32;
        }
        let ours = bootstrap(&golden.truth, &golden.found, false);
        for sample in [0, 1, RESAMPLES - 1] {
            let times = draws(sample, golden.truth.len());
            let images = || (0..times.len()).flat_map(|image| vec![image; times[image] as usize]);
            let truth = Vec::from_iter(images().map(|image| golden.truth[image].clone()));
            let found = Vec::from_iter(images().map(|image| golden.found[image].clone()));
            assert!(truth.len() == golden.truth.len() && times.contains(&0));
            let expected = mean_precision(&truth, &found, false).boxes_50;
            assert!((ours.resampled[sample] - expected).abs() < 1e-9, "{sample}");
        }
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
