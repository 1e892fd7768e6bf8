//! Counts and bounds what a model's classes lose. [`super::guard`] decides with these.
//!
//! *Recall* is the share of the model's answers of a class that stay, so it needs no labels. It is always tested for all classes but
//! the commonest, pooled, and for each one that the user names. A candidate must pass all these tests and that of its overall loss, so
//! they need no correction for their number (an intersection-union test).

pub(crate) mod screening;

use crate::detours::PlanStep;
use std::collections::{BTreeMap, BTreeSet};

use imgcalc_shared::dataset::DIVIDED_GROUP;
use imgcalc_shared::model::{Answer, Kind, Model};
use serde::{Deserialize, Serialize};

use super::groups::{Clustering, firsts};
use super::{Confirm, binomial};

/// The default recall, and the least to which a large `lose` lowers it.
const RECALL: f64 = 0.8;
const RECALL_MIN: f64 = 0.5;
/// A class is rare if it has at most this share of the images of an average one.
const RARE: f64 = 0.2;
/// The chance that any claim of a proof is wrong.
pub(crate) const RISK: f64 = 0.05;

/// What the test images allow to be said about the classes. The field names here are part of the public interface.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Protection {
    /// The fewest images that can prove a recall.
    pub images_min: u32,
    /// The names of the classes that occur, and whose recall is not proved, the commonest first.
    pub unprotected: Vec<String>,
    /// The numbers of those whose recall is proved, each with its recall.
    pub protected: Vec<(u16, f64)>,
    /// The proofs that have too few images. If there are any, nothing holds.
    pub lacking: Vec<Recall>,
    /// `None` in a confirmation from before version 0.5.0, whose `protected` classes only have enough images.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspects: Option<Vec<Suspect>>,
}

/// A class that a candidate within the limits was seen to lose.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Suspect {
    pub name: String,
    /// All its images that were compared, and those that were lost before any repair.
    pub images: u32,
    pub missed: f64,
    /// The chosen students on the images that did not suggest their repair; `None` without students.
    pub repair: Option<Recall>,
    /// The number of those images and the least that a proof takes, if they are too few.
    pub shortage: Option<[u32; 2]>,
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
    /// What is proved for this very candidate. `None` before version 0.5.0.
    #[serde(skip)]
    pub protection: Option<Protection>,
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
#[derive(Clone)]
pub(crate) struct ClassRule {
    /// The limit on the overall loss.
    pub(super) lose: f64,
    /// That for which [`Recall::images_needed`] is given.
    pub(super) risk: f64,
    /// Whether it belongs to a confirmation from before version 0.5.0.
    pub(crate) is_released: bool,
    /// By number, also those without images.
    pub(crate) classes: Vec<Pool>,
    proofs: Vec<Pool>,
    pub(crate) rare: Pool,
    /// See [`imgcalc_shared::model::Model::detected`].
    pub(crate) detected: Vec<u16>,
    /// That of each image, or none.
    groups: Vec<u32>,
    groups_count_once: bool,
}

/// What the rule needs to know about a model.
pub trait Classes {
    fn model(&self) -> &Model;
    /// The highest of the classes of [`Model::classes_in`], as far as they are known.
    fn last_class(&self) -> u16;
    /// The name under which a class is reported.
    fn counted_class(&self, class: u16) -> String;
    /// See [`Model::is_yes_or_no`].
    fn is_yes_or_no(&self) -> bool;
}

/// The classes that a user has named, their recall, and that of the others.
pub(crate) struct Recalls<'a> {
    protect: &'a [u16],
    lose: f64,
    named: f64,
    usual: f64,
}

/// Classes whose recall is measured together.
#[derive(Clone)]
pub(crate) struct Pool {
    pub(crate) scope: Scope,
    pub(crate) recall: f64,
    classes: BTreeSet<u16>,
    /// The images that have any of them, in order, each with the number that it has.
    pub(crate) images: Vec<(usize, u32)>,
}

impl Confirm {
    /// Whether the rule applies.
    pub fn protects_classes(&self) -> bool {
        self.terms.is_some_and(|terms| terms.protects_classes)
    }

    /// Whether [`super::guard`] tests a model's candidates, and students are calibrated.
    pub fn proves_repairs(&self) -> bool {
        self.detours.keeps(PlanStep::Guard)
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
            lose,
            named: recall.unwrap_or(RECALL),
            usual: asked.unwrap_or((1.0 - 2.0 * lose).clamp(RECALL_MIN, RECALL)),
        }
    }

    /// The recall that the user's value replaces: that of the named classes, or without any, that of all.
    pub(crate) fn adjustable(&self) -> f64 {
        if self.protect.is_empty() {
            self.usual
        } else {
            self.named
        }
    }
}

/// The independent images that prove a recall with 95 % certainty, if none is lost.
pub fn images_needed(recall: f64) -> u32 {
    images_at_risk(recall, RISK)
}

pub(super) fn images_at_risk(recall: f64, risk: f64) -> u32 {
    (libm::log(risk) / libm::log(recall)).ceil() as u32
}

impl Protection {
    /// The one that has lost the largest share comes first.
    pub fn suspects(&self) -> &[Suspect] {
        self.suspects.as_deref().unwrap_or_default()
    }
}

impl ClassCheck {
    pub fn is_proved(&self) -> bool {
        self.proofs.iter().all(|proof| proof.holds)
    }

    /// Whether a class was measured below its recall, and does not just lack the images to show it.
    pub fn loses_a_class(&self) -> bool {
        self.endangered.iter().any(Recall::is_missed)
    }

    /// The classes that keep the candidate from holding.
    pub fn obstacle(&self) -> Option<&Recall> {
        self.endangered
            .as_ref()
            .or(self.proofs.iter().find(|proof| !proof.holds))
    }
}

impl Recall {
    /// Whether the count itself is below the recall.
    pub(crate) fn is_missed(&self) -> bool {
        self.lost > (1.0 - self.recall) * f64::from(self.images)
    }

    pub(crate) fn is_kept(&self) -> bool {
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
        setup: &impl Classes,
        request: &Confirm,
        had: &[&[u16]],
        groups: &[u32],
    ) -> Option<ClassRule> {
        let recalls = Recalls::new(request.lose, &request.protect, request.recall);
        let rule = || ClassRule::with(setup, &recalls, had, groups, Some(request));
        request.protects_classes().then(rule)
    }

    pub(crate) fn with(
        setup: &impl Classes,
        request: &Recalls,
        had: &[&[u16]],
        groups: &[u32],
        confirmation: Option<&Confirm>,
    ) -> ClassRule {
        let is_released = confirmation.is_some_and(|confirmation| !confirmation.proves_repairs());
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
        let has_background = match setup.model().answer() {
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
        let counted = classes
            .iter()
            .filter(|pool| is_released || !pool.images.is_empty());
        let mean = classes.iter().map(|own| own.images.len()).sum::<usize>() as f64 / counted.count() as f64;
        let is_rare = |own: &&Pool| own.images.len() as f64 <= RARE * mean && own.recall >= usual;
        let mut detected = setup.model().detected.clone();
        if setup.model().kind == Kind::Torchvision && detected.is_empty() && count(&0) == 0 {
            // Its class 0 is the background.
            detected.extend(1..=last);
        }
        ClassRule {
            proofs: [others].into_iter().chain(named).collect(),
            rare: Pool::joined(Scope::All, usual, classes.iter().filter(is_rare)),
            classes,
            detected,
            groups: groups.into(),
            groups_count_once: confirmation.is_some_and(Confirm::groups_count_once),
            lose: request.lose,
            risk: RISK,
            is_released,
        }
    }

    /// With bounds at `z` standard deviations.
    pub(crate) fn proofs(&self, losses: &[Loss], z: f64) -> impl Iterator<Item = Recall> {
        self.proofs.iter().map(move |pool| self.measured(pool, losses, z))
    }

    pub(crate) fn is_named(&self, class: u16) -> bool {
        self.proofs[1..]
            .iter()
            .any(|named| named.classes.contains(&class))
    }

    /// The same rule for some of its images, with tests at this risk.
    pub(crate) fn only(&self, risk: f64, is_counted: impl Fn(usize) -> bool) -> ClassRule {
        let mut rule = ClassRule { risk, ..self.clone() };
        for pool in rule.classes.iter_mut().chain(&mut rule.proofs) {
            pool.images.retain(|(image, _)| is_counted(*image));
        }
        rule
    }

    pub(super) fn z(&self) -> f64 {
        binomial::z_of(self.risk)
    }

    /// The classes that the model gives to any image.
    pub(crate) fn occurring(&self) -> impl Iterator<Item = u16> {
        let numbered = (0..=u16::MAX).zip(&self.classes);
        numbered
            .filter(|(_, pool)| !pool.images.is_empty())
            .map(|(class, _)| class)
    }

    pub(crate) fn images_of(&self, class: u16) -> impl ExactSizeIterator<Item = usize> {
        let images = self
            .classes
            .get(usize::from(class))
            .map_or(&[][..], |pool| &pool.images);
        images.iter().map(|(image, _)| *image)
    }

    /// A key that images share if they are not independent.
    pub(super) fn unit_of(&self, image: usize) -> (u32, usize) {
        let group = self.groups.get(image).copied().unwrap_or(DIVIDED_GROUP);
        (group, if group == DIVIDED_GROUP { image } else { 0 })
    }

    /// The lost images of a class, and all its images. Near-duplicates count as one.
    pub(super) fn counts(&self, class: u16, losses: &[Loss]) -> [f64; 2] {
        let losses = losses.iter().filter(|loss| loss.class == class);
        if !self.groups_count_once {
            return [
                losses.map(|loss| loss.share).sum(),
                self.images_of(class).len() as f64,
            ];
        }
        let mut copies: BTreeMap<_, f64> = BTreeMap::new();
        for image in self.images_of(class) {
            *copies.entry(self.unit_of(image)).or_default() += 1.0;
        }
        let shares = losses.filter_map(|loss| Some(loss.share / copies.get(&self.unit_of(loss.image))?));
        [shares.sum(), copies.len() as f64]
    }

    /// Whether one of [`ClassRule::proofs`] is about this class alone.
    pub(super) fn has_own_proof(&self, class: u16) -> bool {
        let pooled = self
            .occurring()
            .filter(|class| self.proofs[0].classes.contains(class));
        self.is_named(class) || pooled.eq([class])
    }

    pub(super) fn recall_of(&self, class: u16) -> f64 {
        self.classes
            .get(usize::from(class))
            .map_or(self.usual_recall(), |pool| pool.recall)
    }

    pub(super) fn usual_recall(&self) -> f64 {
        self.proofs[0].recall
    }

    pub(super) fn of_class(&self, class: u16, losses: &[Loss], z: f64) -> Recall {
        // A detector without names has no known number of classes, so other images may show further ones.
        let absent = Pool::joined(
            Scope::Class(class.to_string()),
            self.usual_recall(),
            std::iter::empty(),
        );
        self.measured(self.classes.get(usize::from(class)).unwrap_or(&absent), losses, z)
    }

    /// `endangered` are the classes for which these losses are rejected.
    pub(crate) fn check(&self, losses: &[Loss], z: f64, endangered: &BTreeSet<u16>) -> ClassCheck {
        let lost = by_class(losses);
        let share = |class: &u16| {
            lost.get(class)
                .map_or(0.0, |lost| lost / self.images_of(*class).len() as f64)
        };
        let worst = |among: &BTreeSet<u16>| {
            let class = among.iter().max_by(|a, b| share(a).total_cmp(&share(b)))?;
            Some(self.of_class(*class, losses, z))
        };
        ClassCheck {
            proofs: self.proofs(losses, z).collect(),
            worst: worst(&lost.keys().copied().collect()),
            endangered: worst(endangered),
            protection: None,
        }
    }

    pub(crate) fn measured(&self, pool: &Pool, losses: &[Loss], z: f64) -> Recall {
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
            images_needed: images_at_risk(pool.recall, self.risk),
        }
    }
}

pub(crate) fn by_class(losses: &[Loss]) -> BTreeMap<u16, f64> {
    let mut sums = BTreeMap::new();
    for loss in losses {
        *sums.entry(loss.class).or_default() += loss.share;
    }
    sums
}
