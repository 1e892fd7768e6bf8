//! What may be said about the classes once the guard has decided.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::{Guarded, Images, Trial};
use crate::confirm::binomial::z_of;
use crate::confirm::recall::{ClassCheck, Loss, Protection, Scope, Suspect, images_at_risk};

impl<C: Clone + PartialEq> Guarded<C> {
    /// What a candidate does to the classes, whether or not it holds. `trial` and `images` are those that the guard got.
    pub(crate) fn check(
        &self,
        trial: &impl Trial<Candidate = C>,
        images: Images,
        candidate: &C,
    ) -> Option<ClassCheck> {
        let [first, _] = self.rules.as_ref()?;
        let rule = images.tested.only(first.risk, |_| true);
        let losses = &trial.losses(candidate)[0];
        let mut endangered = BTreeSet::new();
        if !self.holding.contains(candidate) {
            endangered.extend(self.suspects.keys());
            endangered.extend(images.suspects(&trial.misses(candidate)[0]).keys());
            endangered.retain(|&class| !rule.of_class(class, losses, rule.z()).is_kept());
        }
        Some(ClassCheck {
            proofs: first.proofs(losses, first.z()).collect(),
            protection: self.protection(trial, images, Some(candidate)),
            ..rule.check(losses, rule.z(), &endangered)
        })
    }

    /// What is proved for the chosen candidate. Without one that holds, no class is.
    pub(crate) fn protection(
        &self,
        trial: &impl Trial<Candidate = C>,
        images: Images,
        chosen: Option<&C>,
    ) -> Option<Protection> {
        let [first, fresh] = self.rules.as_ref()?;
        let chosen = chosen.filter(|chosen| self.holding.contains(chosen));
        let has_students = chosen.is_some_and(|chosen| trial.deferring(chosen, &[]).is_some());
        let mut losses: Vec<Vec<Loss>> = chosen.map_or(Vec::new(), |chosen| trial.losses(chosen));
        // These images may have suggested a repair, so other classes must hold without it too.
        for misses in chosen.iter().flat_map(|chosen| trial.misses(chosen)) {
            losses.push(
                misses
                    .iter()
                    .filter(|miss| !miss.is_earlier)
                    .map(|miss| miss.loss)
                    .collect(),
            );
        }
        let classes = images.occurring();
        let z = z_of(self.risks.classes / classes.len().max(1) as f64);
        let is_proved = |&class: &u16| {
            chosen.is_some()
                && (first.has_own_proof(class)
                    || has_students && self.suspects.contains_key(&class)
                    || losses
                        .iter()
                        .all(|losses| images.tested.of_class(class, losses, z).holds))
        };
        let (protected, mut unprotected): (Vec<u16>, Vec<u16>) = classes.into_iter().partition(is_proved);
        unprotected.sort_by_key(|&class| Reverse(images.count(class)));
        let name = |class: u16| match first.of_class(class, &[], z).of {
            Scope::Class(name) => name,
            Scope::AllBut(_) | Scope::All => class.to_string(),
        };
        let suspect = |(&class, &missed): (&u16, &f64)| {
            let rule = if first.has_own_proof(class) { first } else { fresh };
            let at_best = rule.of_class(class, &[], rule.z());
            Suspect {
                name: name(class),
                images: images.count(class) as u32,
                missed,
                repair: has_students.then(|| rule.of_class(class, &losses[0], rule.z())),
                shortage: (self.suggested.is_some() && !at_best.holds)
                    .then_some([at_best.groups.unwrap_or(at_best.images), at_best.images_needed]),
            }
        };
        let mut suspects: Vec<Suspect> = self.suspects.iter().map(suspect).collect();
        suspects
            .sort_by(|a, b| (b.missed / f64::from(b.images)).total_cmp(&(a.missed / f64::from(a.images))));
        Some(Protection {
            images_min: images_at_risk(first.usual_recall(), first.risk),
            unprotected: unprotected.into_iter().map(name).collect(),
            protected: protected
                .into_iter()
                .map(|class| (class, first.recall_of(class)))
                .collect(),
            lacking: first
                .proofs(&[], first.z())
                .filter(|proof| !proof.holds)
                .collect(),
            suspects: Some(suspects),
        })
    }
}
