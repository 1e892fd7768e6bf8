//! What each class of a detector or a segmenter loses in one image.

use std::collections::BTreeMap;

use crate::prediction::{ClassMap, Prediction};

use super::{counted, pairs};

/// For each class of the first prediction, the percentage of its objects or pixels that the second lacks, rounded up.
pub fn lost([before, after]: [&Prediction; 2], threshold: f64) -> BTreeMap<u16, u8> {
    // For each class, all that it had, and what stays of that.
    let mut counts: BTreeMap<u16, [u64; 2]> = BTreeMap::new();
    let objects = counted(before, threshold);
    for one in objects {
        counts.entry(one.class).or_default()[0] += 1;
    }
    for ([at, _], _) in pairs([before, after], threshold) {
        counts.entry(objects[at].class).or_default()[1] += 1;
    }
    if let Some(ClassMap { size, classes, .. }) = before.map() {
        let class_after = |at: u32| {
            after
                .map()
                .map(|map| map.at(at / size.width, at % size.width, *size))
        };
        let mut places = 0..;
        for run in classes.chunk_by(PartialEq::eq) {
            let [all, kept] = counts.entry(run[0]).or_default();
            *all += run.len() as u64;
            *kept += places
                .by_ref()
                .take(run.len())
                .filter(|&at| class_after(at) == Some(run[0]))
                .count() as u64;
        }
    }
    counts
        .into_iter()
        .map(|(class, [all, kept])| (class, (100 * (all - kept)).div_ceil(all) as u8))
        .collect()
}
