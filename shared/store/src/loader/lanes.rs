//! Mixes appended parts whose classes differ from the dataset's, as when each append has one class.
//!
//! A window of whole row groups would then hold only a few classes. So each such part becomes a lane, all other row groups share lane
//! 0, and every window takes the same share of each lane. That keeps one or two more row groups in memory for each lane.

use imgcalc_shared::dataset::class_sizes;

/// Further parts share their lanes.
pub const LANES_MAX: usize = 32;
/// A part is skewed if a class exceeds its share of the dataset by this share of the part, apart from chance.
const SURPLUS_SHARE_MIN: f64 = 0.05;
/// Fewer surplus images in all are lost in a window.
const SURPLUS_IMAGES_MIN: f64 = 128.0;

/// The lane of each part, given the labels of its images.
pub(super) fn of_parts(parts: &[&[u16]]) -> Vec<usize> {
    let mut lanes = vec![0; parts.len()];
    if parts.len() == 1 {
        return lanes;
    }
    let all = parts.concat();
    let totals = class_sizes(&all);
    let mut skewed = Vec::new();
    let mut all_surplus = 0.0;
    for (part, labels) in parts.iter().enumerate().skip(1) {
        let images = labels.len() as f64;
        let surplus =
            |(own, total): (u32, &u32)| f64::from(own) - f64::from(*total) * images / all.len() as f64;
        let surpluses = class_sizes(labels)
            .into_iter()
            .zip(&totals)
            .map(surplus)
            .enumerate();
        if let Some((class, surplus)) = surpluses.max_by(|one, other| one.1.total_cmp(&other.1))
            && surplus > SURPLUS_SHARE_MIN * images + images.sqrt()
        {
            skewed.push((class, part));
            all_surplus += surplus;
        }
    }
    if all_surplus < SURPLUS_IMAGES_MIN {
        return lanes;
    }
    // If lanes must be shared, then first by the parts with the same surplus class.
    skewed.sort_unstable();
    let are_many = skewed.len() > LANES_MAX;
    for (number, alike) in skewed
        .chunk_by(|one, other| are_many && one.0 == other.0)
        .enumerate()
    {
        for &(_, part) in alike {
            lanes[part] = 1 + number % LANES_MAX;
        }
    }
    lanes
}
