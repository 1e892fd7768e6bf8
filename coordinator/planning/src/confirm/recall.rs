//! The one rule that keeps a mean from hiding a class. It serves students, variants of the model, formats and ordinary files.
//!
//! *Recall* is the share of the model's answers of a class that stay, so it needs no labels.
//!
//! | part | classes | a candidate passes if |
//! |---|---|---|
//! | proof | all but the commonest, pooled; and each one that the user names | the exact bound shows the recall |
//! | guard | the rare ones, pooled | the same, or it loses none of their images |
//! | guard | each one | the same, or it loses under three images, or at most half of what is allowed |
//!
//! A candidate must pass all proofs and the test of its overall loss, so they need no correction for their number (an
//! intersection-union test). The guard only rejects, and claims nothing.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use imgcalc_shared::model::{Answer, Kind};
use serde::{Deserialize, Serialize};

use super::groups::{Clustering, firsts};
use super::model::ModelSetup;
use super::paired::Z;
use super::{Confirm, binomial};

/// The default recall, and the least to which a large `lose` lowers it.
const RECALL: f64 = 0.8;
const RECALL_MIN: f64 = 0.5;
/// A class is rare if it has at most this share of the images of an average one.
const RARE: f64 = 0.2;
/// Among many classes, some lose fewer images than this by chance.
const LOST_MIN: f64 = 3.0;

/// What the test images allow to be said about the classes. The field names here are part of the public interface.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Protection {
    /// The images that a class needs to count as protected.
    pub images_min: u32,
    /// The names of those that have fewer, the commonest first.
    pub unprotected: Vec<String>,
    /// The numbers of the others, each with its recall.
    pub protected: Vec<(u16, f64)>,
    /// The proofs that have too few images. If there are any, nothing holds.
    pub lacking: Vec<Recall>,
}

/// What one candidate does to the classes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClassCheck {
    /// That of the pooled classes, and then those of the named ones.
    pub proofs: Vec<Recall>,
    /// The class that loses the largest share.
    pub worst: Option<Recall>,
    /// The class for which the guard rejects the candidate.
    pub endangered: Option<Recall>,
}

/// What one class, or several together, lose on the test images.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Recall {
    pub of: Scope,
    /// The images to which the model gives such a class, and their groups if they have any.
    pub images: u32,
    pub groups: Option<u32>,
    /// An image that loses only some of those labels, objects or pixels counts by their share.
    pub lost: f64,
    /// The recall that is asked for, and whether the bound shows it.
    pub recall: f64,
    pub holds: bool,
    /// The independent images that this takes, if none is lost.
    pub images_needed: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scope {
    Class(String),
    AllBut(String),
    All,
}

/// The share of a class that one image loses, from 0 to 1.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Loss {
    pub(crate) image: usize,
    pub(crate) class: u16,
    pub(crate) share: f64,
}

/// The rule for the model's answers to some images.
pub(crate) struct ClassRule {
    /// By number, also those without images.
    classes: Vec<Pool>,
    proofs: Vec<Pool>,
    rare: Pool,
    /// See [`imgcalc_shared::model::Model::detected`].
    detected: Vec<u16>,
    /// That of each image, or none.
    groups: Vec<u32>,
    groups_count_once: bool,
}

/// The classes that a user has named, their recall, and that of the others.
pub(crate) struct Recalls<'a> {
    protect: &'a [u16],
    named: f64,
    usual: f64,
}

/// Classes whose recall is measured together.
#[derive(Clone)]
struct Pool {
    scope: Scope,
    recall: f64,
    classes: BTreeSet<u16>,
    /// The images that have any of them, in order, each with the number that it has.
    images: Vec<(usize, u32)>,
}

impl Confirm {
    /// Whether the rule applies.
    pub fn protects_classes(&self) -> bool {
        self.terms.is_some_and(|terms| terms.protects_classes)
    }

    /// The recall of the classes that the user has named.
    pub fn named_recall(&self) -> f64 {
        self.recall.unwrap_or(RECALL)
    }
}

impl<'a> Recalls<'a> {
    /// A class that is not named may lose twice as much as all images, or else the rule would overrule a large `lose`.
    pub(crate) fn new(lose: f64, protect: &'a [u16], recall: Option<f64>) -> Recalls<'a> {
        let asked = recall.filter(|_| protect.is_empty());
        Recalls {
            protect,
            named: recall.unwrap_or(RECALL),
            usual: asked.unwrap_or((1.0 - 2.0 * lose).clamp(RECALL_MIN, RECALL)),
        }
    }
}

/// The independent images that prove a recall with 95 % certainty, if none is lost.
pub fn images_needed(recall: f64) -> u32 {
    (libm::log(0.05) / libm::log(recall)).ceil() as u32
}

impl ClassCheck {
    pub fn is_proved(&self) -> bool {
        self.proofs.iter().all(|proof| proof.holds)
    }

    /// Whether a class was measured below its recall, and does not just lack the images to show it.
    pub fn loses_a_class(&self) -> bool {
        self.endangered
            .iter()
            .any(|own| own.lost > (1.0 - own.recall) * f64::from(own.images))
    }

    /// The classes that keep the candidate from holding.
    pub fn obstacle(&self) -> Option<&Recall> {
        self.endangered
            .as_ref()
            .or(self.proofs.iter().find(|proof| !proof.holds))
    }
}

impl Recall {
    fn is_kept(&self) -> bool {
        self.holds || self.lost.round() == 0.0
    }
}

impl Loss {
    /// From the classes of an image before and after, which may repeat.
    pub(crate) fn between(image: usize, before: &[u16], after: &[u16]) -> Vec<Loss> {
        let loss = |&class: &u16| {
            let [had, has] =
                [before, after].map(|all| all.iter().filter(|own| **own == class).count() as f64);
            (has < had).then_some(Loss {
                image,
                class,
                share: 1.0 - has / had,
            })
        };
        let classes: BTreeSet<&u16> = before.iter().collect();
        classes.into_iter().filter_map(loss).collect()
    }
}

impl Pool {
    fn joined<'a>(scope: Scope, recall: f64, parts: impl Iterator<Item = &'a Pool>) -> Pool {
        let mut classes = BTreeSet::new();
        let mut images = BTreeMap::new();
        for part in parts {
            classes.extend(&part.classes);
            for &(image, count) in &part.images {
                *images.entry(image).or_default() += count;
            }
        }
        Pool {
            scope,
            recall,
            classes,
            images: images.into_iter().collect(),
        }
    }
}

impl ClassRule {
    /// `had` lists the classes that the model gives to each image. `None` if the rule does not apply.
    pub(crate) fn new(
        setup: &ModelSetup,
        request: &Confirm,
        had: &[&[u16]],
        groups: &[u32],
    ) -> Option<ClassRule> {
        let recalls = Recalls::new(request.lose, &request.protect, request.recall);
        let rule = || ClassRule::with(setup, &recalls, had, groups, request.groups_count_once());
        request.protects_classes().then(rule)
    }

    pub(crate) fn with(
        setup: &ModelSetup,
        request: &Recalls,
        had: &[&[u16]],
        groups: &[u32],
        groups_count_once: bool,
    ) -> ClassRule {
        let usual = request.usual;
        let last = had
            .iter()
            .copied()
            .flatten()
            .chain(request.protect)
            .fold(setup.last_class(), |last, &class| last.max(class));
        let empty = |class: u16| Pool {
            scope: Scope::Class(setup.counted_class(class)),
            recall: if request.protect.contains(&class) {
                request.named
            } else {
                usual
            },
            classes: [class].into(),
            images: Vec::new(),
        };
        let mut classes: Vec<Pool> = (0..=last).map(empty).collect();
        for (image, own) in had.iter().enumerate() {
            for &class in *own {
                classes[usize::from(class)].images.push((image, 1));
            }
        }
        classes.iter_mut().for_each(|own| own.images.dedup());

        // Detectors and taggers say nothing about an ordinary image, so all that they find is of interest.
        let has_background = match setup.model.answer() {
            Answer::Class | Answer::Regions => true,
            Answer::Labels => setup.is_yes_or_no(),
            Answer::Objects | Answer::Text | Answer::Neighbour | Answer::Numbers => false,
        };
        let count = |class: &u16| classes[usize::from(*class)].images.len();
        let unanswered = had.iter().filter(|own| own.is_empty()).count();
        let commonest = (0..=last)
            .rev()
            .max_by_key(count)
            .filter(|class| has_background && count(class) > unanswered);
        let others = Pool::joined(
            commonest.map_or(Scope::All, |class| Scope::AllBut(setup.counted_class(class))),
            usual,
            classes
                .iter()
                .filter(|own| own.classes.first() != commonest.as_ref()),
        );
        let named = request
            .protect
            .iter()
            .map(|&class| classes[usize::from(class)].clone());
        let mean = classes.iter().map(|own| own.images.len()).sum::<usize>() as f64 / classes.len() as f64;
        let is_rare = |own: &&Pool| own.images.len() as f64 <= RARE * mean && own.recall >= usual;
        let mut detected = setup.model.detected.clone();
        if setup.model.kind == Kind::Torchvision && detected.is_empty() && count(&0) == 0 {
            // Its class 0 is the background.
            detected.extend(1..=last);
        }
        ClassRule {
            proofs: [others].into_iter().chain(named).collect(),
            rare: Pool::joined(Scope::All, usual, classes.iter().filter(is_rare)),
            classes,
            detected,
            groups: groups.into(),
            groups_count_once,
        }
    }

    pub(crate) fn protection(&self) -> Protection {
        let mut protected = Vec::new();
        let mut unprotected = Vec::new();
        for (class, pool) in (0..=u16::MAX).zip(&self.classes) {
            if self.measured(pool, &[], Z).holds {
                protected.push((class, pool.recall));
            } else if let Scope::Class(name) = &pool.scope
                && (self.detected.is_empty() || self.detected.contains(&class))
            {
                unprotected.push((pool.images.len(), name.clone()));
            }
        }
        unprotected.sort_by_key(|(images, _)| Reverse(*images));
        Protection {
            images_min: images_needed(self.rare.recall),
            unprotected: unprotected.into_iter().map(|(_, name)| name).collect(),
            protected,
            lacking: self.proofs(&[], Z).filter(|own| !own.holds).collect(),
        }
    }

    /// With bounds at `z` standard deviations.
    pub(crate) fn proofs(&self, losses: &[Loss], z: f64) -> impl Iterator<Item = Recall> {
        self.proofs.iter().map(move |pool| self.measured(pool, losses, z))
    }

    /// The classes for which the guard rejects these losses.
    pub(crate) fn endangered(&self, losses: &[Loss]) -> BTreeSet<u16> {
        let rare = self.measured(&self.rare, losses, Z);
        let is_endangered = |&(class, lost): &(u16, f64)| {
            let own = &self.classes[usize::from(class)];
            let is_much = 2.0 * lost > (1.0 - own.recall) * own.images.len() as f64 + 1e-9;
            // A named class has to pass its proof, so its first loss on the images for choosing is a warning.
            !rare.is_kept() && self.rare.classes.contains(&class)
                || is_much
                    && (self.is_named(class) || lost >= LOST_MIN)
                    && !self.measured(own, losses, Z).holds
        };
        by_class(losses)
            .into_iter()
            .filter(is_endangered)
            .map(|(class, _)| class)
            .collect()
    }

    /// Whether each endangered class was counted within its recall, and is not named.
    pub(crate) fn only_guard_objects(&self, losses: &[Loss]) -> bool {
        self.endangered(losses).into_iter().all(|class| {
            !self.is_named(class) && self.kept_share(class, losses) >= self.classes[usize::from(class)].recall
        })
    }

    pub(crate) fn kept_share(&self, class: u16, losses: &[Loss]) -> f64 {
        let lost: f64 = losses
            .iter()
            .filter(|loss| loss.class == class)
            .map(|loss| loss.share)
            .sum();
        1.0 - lost / self.classes[usize::from(class)].images.len() as f64
    }

    fn is_named(&self, class: u16) -> bool {
        self.proofs[1..]
            .iter()
            .any(|named| named.classes.contains(&class))
    }

    /// The classes that lose more than is allowed, and not just by an image or two.
    pub(crate) fn fragile(&self, losses: &[Loss]) -> Vec<u16> {
        let is_fragile = |&(class, lost): &(u16, f64)| {
            let own = &self.classes[usize::from(class)];
            lost >= LOST_MIN && lost > (1.0 - own.recall) * own.images.len() as f64
        };
        by_class(losses)
            .into_iter()
            .filter(is_fragile)
            .map(|(class, _)| class)
            .collect()
    }

    /// Whether a class passes the stricter guard of the rare ones.
    pub(crate) fn keeps(&self, class: u16, losses: &[Loss]) -> bool {
        self.measured(&self.classes[usize::from(class)], losses, Z)
            .is_kept()
    }

    pub(crate) fn check(&self, losses: &[Loss], z: f64) -> ClassCheck {
        let lost = by_class(losses);
        let pool = |class: &u16| &self.classes[usize::from(*class)];
        let share = |class: &u16| lost[class] / pool(class).images.len() as f64;
        let worst = |among: BTreeSet<u16>| {
            let class = among.iter().max_by(|a, b| share(a).total_cmp(&share(b)))?;
            Some(self.measured(pool(class), losses, z))
        };
        ClassCheck {
            proofs: self.proofs(losses, z).collect(),
            worst: worst(lost.keys().copied().collect()),
            endangered: worst(self.endangered(losses)),
        }
    }

    fn measured(&self, pool: &Pool, losses: &[Loss], z: f64) -> Recall {
        let mut each = vec![0.0; pool.images.len()];
        for loss in losses.iter().filter(|loss| pool.classes.contains(&loss.class)) {
            if let Ok(at) = pool.images.binary_search_by_key(&loss.image, |(image, _)| *image) {
                each[at] += loss.share / f64::from(pool.images[at].1);
            }
        }
        let images = each.len() as f64;
        let lost = each.iter().fold(0.0, |sum, share| sum + share);
        let groups: Vec<u32> = pool
            .images
            .iter()
            .filter_map(|(image, _)| self.groups.get(*image).copied())
            .collect();
        let firsts = firsts(&groups);
        let bound = if firsts.len() == groups.len() {
            binomial::upper(lost, images, z)
        } else {
            let clustering = Clustering::of(&each, &groups, &[each.len() as u32]);
            let of_images = |z: f64| binomial::upper(lost / clustering.effect, images / clustering.effect, z);
            if self.groups_count_once {
                let of_groups =
                    binomial::upper(firsts.iter().map(|&at| each[at]).sum(), firsts.len() as f64, z);
                of_groups.max(of_images(z))
            } else {
                clustering.quantile(z).map_or(1.0, of_images)
            }
        };
        Recall {
            of: pool.scope.clone(),
            images: each.len() as u32,
            groups: (!self.groups.is_empty()).then_some(firsts.len() as u32),
            lost,
            recall: pool.recall,
            holds: bound < 1.0 - pool.recall,
            images_needed: images_needed(pool.recall),
        }
    }
}

fn by_class(losses: &[Loss]) -> BTreeMap<u16, f64> {
    let mut sums = BTreeMap::new();
    for loss in losses {
        *sums.entry(loss.class).or_default() += loss.share;
    }
    sums
}
