//! How confirmations from before version 0.5.0 test cascades.
//!
//! Deferred answers and watched classes are added to a candidate that holds, which must then hold again on the same images.

use std::collections::{BTreeMap, BTreeSet};

use crate::confirm::paired::shared_z;
use crate::confirm::recall::Loss;
use crate::methods::students::proof::{OtherProof, Proof};
use crate::methods::students::sample::{Candidate, Path, Sample};

/// The unseen images defer an answer only if it hides this many. A class that is scattered over many answers would otherwise look
/// saved, although new images fall into yet other ones.
const HIDDEN_MIN: usize = 2;
/// A class is watched only if students keep this share of it anyway. Otherwise, new images would get past the threshold that a few have set.
const SEEN_MIN: f64 = 0.5;

pub(super) static PROOF: OtherProof = OtherProof {
    further: |sample, lowest| {
        // The sequence has no watched classes, so its proofs must do without.
        let is_possible = sample
            .rule
            .as_ref()?
            .only_guard_objects(&sample.lost(lowest, Path::Source));
        is_possible.then(|| sample.watching(lowest, Path::Source, &BTreeSet::new()))?
    },
    prove: |proof, candidates| proof.with_released_rule(candidates),
    classes: |proof, cascade| {
        let lost = proof.sample.lost(cascade, Path::Source);
        Some(proof.sample.rule.as_ref()?.released_check(&lost, proof.z()))
    },
    protection: |proof| Some(proof.sample.rule.as_ref()?.released_protection()),
};

impl<'a> Proof<'a> {
    fn with_released_rule(self, candidates: &[Candidate]) -> Proof<'a> {
        let sample = self.sample;
        let holding = |all: &[Candidate], paths: &[Path]| {
            all.iter()
                .take_while(|cascade| paths.iter().all(|&path| self.holds(cascade, path)))
                .count()
        };
        let on_source = &candidates[..holding(candidates, &sample.source_paths())];
        let on_both = &on_source[..holding(on_source, &[Path::Converted])];
        // Among so many thresholds, one just slips past the guard. So a class that any of them loses gets a stricter one.
        let fragile: BTreeSet<u16> = on_source
            .iter()
            .filter_map(|cascade| Some(sample.rule.as_ref()?.fragile(&sample.lost(cascade, Path::Source))))
            .flatten()
            .collect();
        let guarded = |all: &[Candidate], paths: &[Path]| {
            all.iter()
                .flat_map(|cascade| self.guarded(cascade, paths, &fragile))
                .collect()
        };
        Proof {
            on_source: guarded(on_source, &sample.source_paths()),
            on_both: guarded(on_both, &sample.paths()),
            ..self
        }
    }

    fn holds(&self, cascade: &Candidate, path: Path) -> bool {
        let sample = self.sample;
        sample.paths().contains(&path)
            && self.loss_max(cascade, path) < self.request.lose
            && sample.rule.as_ref().is_none_or(|rule| {
                rule.proofs(&sample.lost(cascade, path), self.z())
                    .all(|own| own.holds)
            })
    }

    /// A cascade that holds, with what the guard needs: deferred answers, or watched classes. Empty if neither suffices.
    fn guarded(&self, cascade: &Candidate, paths: &[Path], fragile: &BTreeSet<u16>) -> Vec<Candidate> {
        let sample = self.sample;
        let spares =
            |own: &Candidate, path: Path| sample.unspared(&sample.lost(own, path), fragile).is_empty();
        if paths.iter().all(|&path| spares(cascade, path)) {
            return vec![cascade.clone()];
        }
        let deferring = paths.iter().fold(cascade.clone(), |own, &path| {
            sample.deferring(&own, path, HIDDEN_MIN)
        });
        let watching = paths
            .iter()
            .try_fold(cascade.clone(), |own, &path| sample.watching(&own, path, fragile));
        let passes = |own: &Candidate| {
            paths
                .iter()
                .all(|&path| spares(own, path) && self.holds(own, path))
        };
        [deferring].into_iter().chain(watching).filter(passes).collect()
    }

    fn z(&self) -> f64 {
        shared_z(self.sample.sequences())
    }
}

impl Sample {
    /// The classes among these losses for which the guard objects. The `fragile` ones get its stricter rule.
    fn unspared(&self, lost: &[Loss], fragile: &BTreeSet<u16>) -> BTreeSet<u16> {
        let Some(rule) = &self.rule else {
            return BTreeSet::new();
        };
        let mut classes = rule.endangered(lost);
        classes.extend(fragile.iter().filter(|&&class| !rule.keeps(class, lost)));
        classes
    }

    /// The same cascade, which watches each [unspared](Sample::unspared) class up to the least confidence that spares it. `None` if
    /// too few of its lost images have it as their second guess, or if the students overlook it.
    fn watching(&self, cascade: &Candidate, path: Path, fragile: &BTreeSet<u16>) -> Option<Candidate> {
        let doubt = |loss: &Loss| {
            let at = cascade.students.get(self.answering(cascade, path, loss.image))?;
            let student = self.student(*at, path);
            (*student.second_guesses.get(loss.image)? == loss.class).then(|| student.confidences[loss.image])
        };
        let mut watched: BTreeMap<u16, f32> = cascade.watched.iter().copied().collect();
        let mut lost = self.lost(cascade, path);
        loop {
            let unspared = self.unspared(&lost, fragile);
            if unspared.is_empty() {
                return Some(Candidate {
                    watched: watched.into_iter().collect(),
                    ..cascade.clone()
                });
            }
            for class in unspared {
                if self.rule.as_ref()?.kept_share(class, &lost) < SEEN_MIN {
                    return None;
                }
                let own = |loss: &Loss| (loss.class == class).then(|| doubt(loss)).flatten();
                let least = lost.iter().filter_map(own).min_by(f32::total_cmp)?;
                lost.retain(|loss| own(loss).is_none_or(|confidence| confidence > least));
                watched.insert(class, least);
            }
        }
    }
}
