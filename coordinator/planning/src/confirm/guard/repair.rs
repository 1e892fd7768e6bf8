//! Chooses a repair. It never sees what a candidate does on the images that will prove it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use imgcalc_shared::random::Random;
use imgcalc_shared::task::ModelAnswer;

use super::{Images, Miss, Trial};
use crate::confirm::recall::images_at_risk;

/// Of a suspect's images beyond those that its proof needs, one in so many suggests the repair.
const SPARE_PER_SUGGESTING: usize = 3;
/// A proof on few images allows about this share of the allowed loss to be measured.
const HOPED: f64 = 0.25;
/// Deferring is tried for up to so many of the answers that hide most, and for all.
const ANSWERS_MAX: usize = 8;

impl<'a> Images<'a> {
    /// Whether a tested image may suggest the repair for these classes. Images are set aside by lot, with their whole groups.
    pub(super) fn suggesting(self, suspects: &BTreeSet<u16>, risk: f64) -> impl Fn(usize) -> bool + use<'a> {
        let rule = self.tested;
        let mut drawn = BTreeSet::new();
        for &class in suspects {
            let units: BTreeSet<_> = rule.images_of(class).map(|image| rule.unit_of(image)).collect();
            let units = Vec::from_iter(units);
            let spare = units
                .len()
                .saturating_sub(images_at_risk(rule.recall_of(class), risk) as usize);
            let lots = Random::new(class.into(), "repair").permutation(units.len());
            drawn.extend(
                lots.iter()
                    .take(spare.div_ceil(SPARE_PER_SUGGESTING))
                    .map(|&at| units[at as usize]),
            );
        }
        move |image| {
            self.further
                .map_or_else(|| drawn.contains(&rule.unit_of(image)), |start| image < start)
        }
    }
}

/// The answers to defer, and the cheapest candidate that then spares the suspects on the earlier and the `suggesting` images.
pub(super) fn suggest<'t, T: Trial>(
    trial: &'t T,
    candidates: &[T::Candidate],
    images: Images,
    suspects: &BTreeSet<u16>,
    suggesting: &impl Fn(usize) -> bool,
) -> (Vec<&'t ModelAnswer>, Option<T::Candidate>) {
    let visible = |candidate: &T::Candidate| {
        let mut misses = trial.misses(candidate).swap_remove(0);
        misses.retain(|miss| {
            suspects.contains(&miss.loss.class) && (miss.is_earlier || suggesting(miss.loss.image))
        });
        misses
    };
    let misses: Vec<Vec<Miss>> = candidates.iter().map(visible).collect();
    let allowed = |&class: &u16| {
        let proving = images.tested.images_of(class).filter(|&image| !suggesting(image));
        let seen = images.count(class) - proving.count();
        (
            class,
            HOPED * (1.0 - images.tested.recall_of(class)) * seen as f64,
        )
    };
    let allowed: Vec<(u16, f64)> = suspects.iter().map(allowed).collect();

    // A miss counts for each candidate that has it, so those that no threshold prevents count most.
    let mut hidden: BTreeMap<&ModelAnswer, usize> = BTreeMap::new();
    for answer in misses.iter().flatten().filter_map(|miss| miss.answer) {
        *hidden.entry(answer).or_default() += 1;
    }
    let mut answers: Vec<&ModelAnswer> = hidden.keys().copied().collect();
    answers.sort_by_key(|answer| Reverse(hidden[answer]));

    let repair = |count: usize| {
        let deferred = &answers[..count];
        let spares = |misses: &&Vec<Miss>| {
            let left = misses
                .iter()
                .filter(|miss| miss.answer.is_none_or(|answer| !deferred.contains(&answer)));
            allowed.iter().all(|&(class, most)| {
                let of_class = left.clone().filter(|miss| miss.loss.class == class);
                of_class.map(|miss| miss.loss.share).sum::<f64>() <= most
            })
        };
        let sparing = &candidates[..misses.iter().take_while(spares).count()];
        let repaired = trial.deferring(sparing.last()?, deferred)?;
        Some((trial.cost(&repaired), deferred, repaired))
    };
    let counts = (0..answers.len().min(ANSWERS_MAX)).chain([answers.len()]);
    let cheapest = counts.filter_map(repair).min_by(|a, b| a.0.total_cmp(&b.0));
    cheapest.map_or((Vec::new(), None), |(_, deferred, repaired)| {
        (deferred.into(), Some(repaired))
    })
}
