//! Fits a head to the model's answers so far, and ranks the images of the pool by its confidence.

use super::frozen::{load_head, store_head};
use crate::stages::clocks::wall_time;
use anyhow::{Context, ensure};
use imgcalc_data::Base;
use imgcalc_infer::head::{Head, Link, Target};
use imgcalc_infer::loss;
use imgcalc_jobs::predict::{Features, Finding, Pool, PoolImage};
use imgcalc_shared::model::{Answer, Model};
use imgcalc_shared::package::Package;
use imgcalc_shared::predict::{FittedHead, FrozenNet, draw};
use ndarray::Array2;
use rayon::prelude::*;

/// The number of [`FittedHead::confidences`].
const QUANTILES: usize = 256;
/// One of this many ranked images is random. Those show how often sure guesses are wrong, and bring classes that the head does not know.
const RANDOM_EVERY: usize = 10;
/// The most answers that a head learns from.
const EXAMPLES_MAX: usize = 40_000;

pub(super) fn head(
    base: &Base,
    package: &Package,
    pool: &Pool,
    features: &Features,
) -> anyhow::Result<FittedHead> {
    let start = wall_time();
    let model = package.model.as_ref().context("only a model has students")?;
    let mut values = Vec::new();
    let mut targets = Vec::new();
    for (&checksum, finding) in &pool.answers {
        if targets.len() < EXAMPLES_MAX
            && let Some((row, target)) = features.get(checksum).zip(target(finding, model))
        {
            values.extend(row);
            targets.push(target);
        }
    }
    ensure!(!targets.is_empty(), "no answer of the model has features");
    let width = values.len() / targets.len();
    let earlier = pool
        .earlier
        .as_ref()
        .and_then(|earlier| load_head(base, &earlier.head).ok());
    let head = Head::fit(
        Array2::from_shape_vec((targets.len(), width), values)?,
        &targets,
        model.student_outputs(package.classes.len()),
        if model.answer() == Answer::Class {
            Link::Softmax
        } else {
            Link::Sigmoid
        },
        earlier.as_ref(),
    );
    let file = store_head(base, &head)?;

    let confidence = |image: &PoolImage| {
        let features = features
            .get(image.checksum)
            .filter(|features| features.len() == width)?;
        Some(model.confidence(&head.probabilities(&features)))
    };
    let scored = pool
        .open
        .par_iter()
        .filter_map(|image| Some((confidence(image)?, image)));
    let mut scored: Vec<(f32, &PoolImage)> = scored.collect();
    // Names would order ties by folder.
    scored.sort_by(|one, other| {
        one.0
            .total_cmp(&other.0)
            .then(one.1.checksum.cmp(&other.1.checksum))
    });
    let quantile = |nth: usize| Some(scored.get((2 * nth + 1) * scored.len() / (2 * QUANTILES))?.0);
    let ranked = ranking(
        Vec::from_iter(scored.iter().map(|(_, image)| *image)),
        targets.len() as u64,
    );
    Ok(FittedHead {
        head: file,
        ranking: Pool::store_ranking(base, &ranked)?,
        examples: targets.len() as u64,
        pool: scored.len() as u64,
        confidences: (0..QUANTILES).filter_map(quantile).collect(),
        elapsed: (wall_time() - start).as_secs_f64(),
    })
}

fn target(finding: &Finding, model: &Model) -> Option<Target> {
    if let Finding::Classes(scores) = finding {
        return Some(scores.clone());
    }
    let Finding::Objects(objects, _) = finding else {
        return None;
    };
    let counts = |class: &u16| model.detected.is_empty() || model.detected.contains(class);
    let best = objects.iter().find(|object| counts(&object.class));
    Some(vec![(
        0,
        loss::lesson_of_detector(best.map(|best| best.score), model),
    )])
}

/// The first of these, and in between some that are drawn from the others.
fn ranking<T: Copy>(mut images: Vec<T>, seed: u64) -> Vec<T> {
    let count = images.len().min(FrozenNet::RANKED_MAX as usize);
    let (first, others) = images.split_at_mut(count - count / RANDOM_EVERY);
    let mut random = draw(others, count / RANDOM_EVERY, seed).iter();
    let with_random = |some: &[T]| Vec::from_iter(some.iter().chain(random.next()).copied());
    first.chunks(RANDOM_EVERY - 1).flat_map(with_random).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ranking_has_the_least_sure_images_in_order_and_every_tenth_from_the_others() {
        let ranked = ranking(Vec::from_iter(0..50_000), 1);
        let (unsure, random): (Vec<u32>, Vec<u32>) = ranked[..100].iter().partition(|&&image| image < 3_000);
        assert_eq!(unsure, Vec::from_iter(0..90));
        assert!(random.iter().any(|&image| image > 25_000));
        for count in [0, 7, 25] {
            let mut all = ranking(Vec::from_iter(0..count), 1);
            all.sort_unstable();
            assert_eq!(all, Vec::from_iter(0..count));
        }
    }
}
