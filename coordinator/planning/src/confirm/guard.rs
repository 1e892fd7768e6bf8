//! The guard that keeps a mean from hiding a class, for `find` and for `predict`.
//!
//! 1. Candidates are tested on fresh images, the safest first, until the overall loss, the pooled recall or a named recall fails.
//! 2. A class is a *suspect* if one of them loses more of it than is allowed, and more than chance explains; students are then
//!    *repaired*, by a higher threshold or by deferring the answers that hide it.
//! 3. A repair counts only if images that did not suggest it prove each suspect's recall.
//!
//! Both walks have a fixed order, so neither needs a correction for its length. A loss only makes a class more likely to be a suspect
//! and less likely to pass, so all images may count for the suspicion.
//!
//! Formats and variants of the model cannot be repaired. They must show each suspect's recall, or lose none of its images.

mod repair;
mod report;

use std::collections::{BTreeMap, BTreeSet};

use imgcalc_shared::task::ModelAnswer;

use super::binomial::{self, z_of};
use super::recall::{ClassRule, Loss, RISK, by_class};

/// A suspect has lost at least this many images.
const LOST_MIN: f64 = 2.0;
/// How often chance alone may make any class a suspect. Among a thousand, some would otherwise always lose two images.
const FALSE_SUSPICION: f64 = 0.05;

/// How the 5 % of [`RISK`] are divided.
#[derive(Clone, Debug)]
pub(crate) struct Risks {
    /// For the first walk, and for its rest after each failure. The nth candidate that breaks a limit comes after at least n - 1
    /// failures, unless an earlier one has passed, so their sum bounds the risk.
    pub(crate) walk: Vec<f64>,
    repair: f64,
    /// For calling any further class protected, in one family of candidates.
    classes: f64,
}

/// What candidates do on some images.
pub(crate) trait Trial {
    type Candidate: Clone + PartialEq;

    /// Whether its overall loss is allowed, with a bound at `z` standard deviations.
    fn is_within_lose(&self, candidate: &Self::Candidate, z: f64) -> bool;

    /// What it loses on the tested images. There is a list for each way in which it may get them, the usual way first.
    fn losses(&self, candidate: &Self::Candidate) -> Vec<Vec<Loss>>;

    /// The same if it deferred no answer, and with the earlier images.
    fn misses(&self, candidate: &Self::Candidate) -> Vec<Vec<Miss<'_>>>;

    /// The same candidate, with these answers left to the model too. `None` if it has no students.
    fn deferring(&self, candidate: &Self::Candidate, answers: &[&ModelAnswer]) -> Option<Self::Candidate>;

    /// In any unit.
    fn cost(&self, candidate: &Self::Candidate) -> f64;
}

/// A loss before any repair.
#[derive(Clone, Copy)]
pub(crate) struct Miss<'a> {
    pub(crate) loss: Loss,
    /// Whether its image is among [`Images::earlier`].
    pub(crate) is_earlier: bool,
    /// Whether the new answer is the image's label. That counts against a recall, but raises no suspicion.
    pub(crate) is_correction: bool,
    /// The answer that hides the class, if a student gave it.
    pub(crate) answer: Option<&'a ModelAnswer>,
}

/// The model's classes on the images of a [`Trial`].
#[derive(Clone, Copy)]
pub(crate) struct Images<'a> {
    /// Those that have played no part in choosing the candidates.
    pub(crate) tested: &'a ClassRule,
    /// Those that have. They can raise a suspicion and suggest a repair, but prove nothing.
    pub(crate) earlier: Option<&'a ClassRule>,
    /// The tested images from this place on were drawn to prove a repair. `None` if no more can be drawn, so that some are set aside.
    pub(crate) further: Option<usize>,
}

/// The result of [`guard`].
pub(crate) struct Guarded<C> {
    /// With 95 % certainty, all these keep what is claimed, so any may be taken.
    pub(crate) holding: Vec<C>,
    /// The last candidate that has passed the first walk.
    pub(crate) unrepaired: Option<C>,
    /// The repaired candidate that is expected to hold, if one is needed.
    pub(crate) suggested: Option<C>,
    /// Each with the most images that any candidate has missed.
    suspects: BTreeMap<u16, f64>,
    /// The images of the first walk, and those that prove a repair. `None` unless classes are protected.
    rules: Option<[ClassRule; 2]>,
    risks: Risks,
}

impl Risks {
    /// For falling thresholds, where a failure shows that the rest fails too. Each of the `families` has other steps.
    pub(crate) fn of_thresholds(families: usize, protects_classes: bool) -> Risks {
        Risks {
            walk: vec![if protects_classes { 0.04 } else { RISK }],
            repair: 0.0095,
            classes: 0.0005 / families as f64,
        }
    }

    /// For formats and files, where a weak finalist says little about the next. They get no repair.
    pub(crate) fn of_finalists(finalists: usize) -> Risks {
        let rest = std::iter::repeat_n(0.0035 / finalists as f64, finalists);
        Risks {
            walk: [0.033, 0.013].into_iter().chain(rest).collect(),
            repair: 0.0,
            classes: 0.0005 / finalists as f64,
        }
    }

    /// For each of so many proofs that share them.
    pub(crate) fn shared(self, proofs: usize) -> Risks {
        let share = |risk: f64| risk / proofs as f64;
        Risks {
            walk: self.walk.into_iter().map(share).collect(),
            repair: share(self.repair),
            classes: share(self.classes),
        }
    }
}

/// See the module documentation. `candidates` have the safest first, and `images` is `None` if no class is protected.
pub(crate) fn guard<T: Trial>(
    trial: &T,
    candidates: &[T::Candidate],
    images: Option<Images>,
    risks: Risks,
) -> Guarded<T::Candidate> {
    let first = images.map(|images| {
        images.tested.only(risks.walk[0], |image| {
            images.further.is_none_or(|start| image < start)
        })
    });
    let passes = |candidate: &T::Candidate, z: f64| {
        let keeps_recalls = |rule: &ClassRule| {
            let losses = trial.losses(candidate);
            losses
                .iter()
                .flat_map(|losses| rule.proofs(losses, z))
                .all(|proof| proof.holds)
        };
        trial.is_within_lose(candidate, z) && first.as_ref().is_none_or(keeps_recalls)
    };
    let mut passing = Vec::new();
    let mut rest = candidates.iter();
    for z in risks.walk.iter().copied().map(z_of) {
        passing.extend(
            rest.by_ref()
                .take_while(|candidate| passes(candidate, z))
                .cloned(),
        );
    }
    let mut guarded = Guarded {
        unrepaired: passing.last().cloned(),
        holding: passing,
        suggested: None,
        suspects: BTreeMap::new(),
        rules: None,
        risks,
    };
    let Some((images, first)) = images.zip(first.as_ref()) else {
        return guarded;
    };

    for misses in guarded
        .holding
        .iter()
        .flat_map(|candidate| trial.misses(candidate))
    {
        for (class, missed) in images.suspects(&misses) {
            let most = guarded.suspects.entry(class).or_default();
            *most = most.max(missed);
        }
    }
    let suspects = guarded.suspects.keys().copied();
    let unproved: BTreeSet<u16> = suspects.filter(|&class| !first.has_own_proof(class)).collect();
    let suggesting = images.suggesting(&unproved, guarded.risks.repair);
    let fresh = images
        .tested
        .only(guarded.risks.repair, |image| !suggesting(image));

    if !unproved.is_empty() {
        let recalls = |rule: &ClassRule, candidate: &T::Candidate| {
            let mut recalls = Vec::new();
            for losses in trial.losses(candidate) {
                recalls.extend(
                    unproved
                        .iter()
                        .map(|&class| rule.of_class(class, &losses, rule.z())),
                );
            }
            recalls.into_iter()
        };
        let has_students = |candidate: &mut T::Candidate| trial.deferring(candidate, &[]).is_some();
        let students: Vec<_> = guarded.holding.extract_if(.., has_students).collect();
        guarded
            .holding
            .retain(|candidate| recalls(first, candidate).all(|recall| recall.is_kept()));
        let (answers, suggested) = repair::suggest(trial, &students, images, &unproved, &suggesting);
        let repaired = students
            .iter()
            .filter_map(|candidate| trial.deferring(candidate, &answers));
        guarded.holding.extend(repaired.take_while(|candidate| {
            recalls(&fresh, candidate).all(|recall| recall.holds) && passes(candidate, first.z())
        }));
        guarded.suggested = suggested;
    }
    guarded.rules = Some([first.clone(), fresh]);
    guarded
}

impl<'a> Images<'a> {
    fn rules(self) -> impl Iterator<Item = &'a ClassRule> {
        [self.tested].into_iter().chain(self.earlier)
    }

    pub(crate) fn count(self, class: u16) -> usize {
        self.rules().map(|rule| rule.images_of(class).len()).sum()
    }

    fn occurring(self) -> BTreeSet<u16> {
        self.rules().flat_map(ClassRule::occurring).collect()
    }

    /// The suspects among one candidate's misses, each with the number of those.
    pub(crate) fn suspects(self, misses: &[Miss]) -> BTreeMap<u16, f64> {
        let losses = [false, true].map(|is_earlier| {
            let counted = misses
                .iter()
                .filter(|miss| miss.is_earlier == is_earlier && !miss.is_correction);
            Vec::from_iter(counted.map(|miss| miss.loss))
        });
        let mut missed = by_class(&losses.concat());
        let all_missed: f64 = missed.values().sum();
        missed.retain(|&class, missed| {
            let counts = self
                .rules()
                .zip(&losses)
                .map(|(rule, losses)| rule.counts(class, losses));
            let [lost, images] = counts.fold([0.0; 2], |sum, count| [sum[0] + count[0], sum[1] + count[1]]);
            // The margins allow for rounding.
            if lost + 1e-9 < LOST_MIN || lost - 1e-9 <= (1.0 - self.tested.recall_of(class)) * images {
                return false;
            }
            let classes = self.occurring();
            let others: usize = classes
                .iter()
                .filter(|&&other| other != class)
                .map(|&other| self.count(other))
                .sum();
            let usual_share = ((all_missed - *missed) / others.max(1) as f64).max(self.tested.lose / 2.0);
            let z = z_of(FALSE_SUSPICION / classes.len() as f64);
            1.0 - binomial::upper((images - lost).round(), images, z) > usual_share
        });
        missed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_risks_add_up_to_one_in_twenty() {
        for families in [1, 4, 20] {
            for risks in [
                Risks::of_thresholds(families, true),
                Risks::of_finalists(families),
            ] {
                assert!(risks.walk.is_sorted_by(|earlier, later| earlier >= later));
                let sum = risks.walk.iter().sum::<f64>() + risks.repair + families as f64 * risks.classes;
                assert!((sum - RISK).abs() < 1e-12, "{risks:?}");
            }
        }
    }
}
