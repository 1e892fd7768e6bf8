//! What a fresh random sample of a folder proves about a student.
//!
//! A lower threshold only adds changes, so the thresholds are tested in a fixed order, and need no correction. The overall limit is
//! tested on the first sample alone. Further ones are drawn until each recall has enough images, whatever the student says about those.
//! The guard then only takes answers away from the student, so all bounds stay valid.

use std::collections::BTreeSet;

use imgcalc_shared::package::Students;
use imgcalc_shared::predict::{Gate, Guess, Round, Spent, Stage};
use serde::Serialize;

use super::Job;
use crate::confirm::binomial;
use crate::confirm::paired::Z;
use crate::confirm::recall::{ClassCheck, ClassRule, Loss, Protection, Recalls, Scope};

/// Above every confidence.
const NEVER: f32 = 2.0;
/// A recall gets so many times the images that prove it without a loss. It may then lose two.
const SPARE: f64 = 2.1;
/// A proof allows about these shares of the overall limit, and of a class's, to be measured.
const HOPED: f64 = 0.7;
const HOPED_OF_CLASS: f64 = 0.5;
/// The guard tries so many thresholds above the proved one.
const GUARD_STEPS: usize = 24;
/// An audit raises its alarm at this many standard deviations, which chance reaches once in 30,000 times.
const Z_ALARM: f64 = 4.0;

/// The serialised field names are part of the public interface.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Proof {
    /// The images of its samples, and those among them whose answers the student would have changed.
    pub images: u64,
    pub changed: u64,
    /// The share of them that it would have left to the model.
    pub model_share: f64,
    /// Both are `None` unless classes are protected.
    pub protection: Option<Protection>,
    pub classes: Option<ClassCheck>,
    #[serde(skip)]
    pub(super) gate: Gate,
    #[serde(skip)]
    pub(super) student_seconds: f64,
    #[serde(skip)]
    pub(super) lacking: Option<Rare>,
}

/// A recall that some images are too few for.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Rare {
    of: Scope,
    found: u32,
    among: usize,
    /// About the size of a sample that has enough.
    pub(super) sample: u64,
    /// Whether it holds already if no image is lost.
    pub(super) can_hold: bool,
}

/// Images with the model's classes and a student's guess.
pub(super) struct Trials<'a> {
    lose: f64,
    images: Vec<(&'a [u16], &'a Guess)>,
    rule: Option<ClassRule>,
}

impl Rare {
    pub(super) fn in_words(&self) -> String {
        let what = match &self.of {
            Scope::Class(name) => format!("“{name}”"),
            Scope::AllBut(name) => format!("another answer than “{name}”"),
            Scope::All => "any answer".into(),
        };
        format!(
            "only {} of {} random images have {what}, so a proof of that recall would need most of the images; a lower --recall needs fewer",
            self.found, self.among
        )
    }
}

fn rule(job: &Job, classes: &[&[u16]]) -> Option<ClassRule> {
    let limits = job.limits;
    let recalls = Recalls::new(limits.lose, limits.protect.as_deref()?, limits.recall);
    Some(ClassRule::with(job.setup, &recalls, classes, &[], false))
}

/// The recall that needs the largest sample, if the model's classes on these random images are too few for any.
pub(super) fn rarest(job: &Job, classes: &[&[u16]]) -> Option<Rare> {
    let rule = rule(job, classes)?;
    let lacking = rule.proofs(&[], Z).filter_map(|own| {
        let wanted = SPARE * f64::from(own.images_needed);
        (f64::from(own.images) < wanted).then(|| Rare {
            sample: (wanted * classes.len() as f64 / f64::from(own.images).max(0.5)) as u64,
            can_hold: own.holds,
            of: own.of,
            found: own.images,
            among: classes.len(),
        })
    });
    lacking.max_by_key(|rare| (!rare.can_hold, rare.sample))
}

impl<'a> Trials<'a> {
    pub(super) fn new(job: &Job, images: impl Iterator<Item = (&'a Vec<u16>, &'a Guess)>) -> Trials<'a> {
        let images: Vec<_> = images.map(|(classes, guess)| (&classes[..], guess)).collect();
        let classes: Vec<&[u16]> = images.iter().map(|(classes, _)| *classes).collect();
        Trials {
            lose: job.limits.lose,
            rule: rule(job, &classes),
            images,
        }
    }

    /// About the share of the images that a proof would leave to the model.
    pub(super) fn hoped_share(&self) -> f64 {
        let threshold = self.lowest(|changed| {
            let losses = self.losses(changed);
            let mut recalls = self.rule.iter().flat_map(|rule| rule.proofs(&losses, Z));
            changed.len() as f64 <= HOPED * self.lose * self.images.len() as f64
                && recalls.all(|own| own.lost <= HOPED_OF_CLASS * (1.0 - own.recall) * f64::from(own.images))
        });
        self.model_share(|guess| guess.confidence >= threshold)
    }

    /// The places of the images whose answers change if the student answers these.
    fn changed(&self, passes: impl Fn(&Guess) -> bool) -> Vec<usize> {
        let is_changed =
            |(_, (classes, guess)): &(usize, &(&[u16], &Guess))| guess.classes != *classes && passes(guess);
        self.images
            .iter()
            .enumerate()
            .filter(is_changed)
            .map(|(at, _)| at)
            .collect()
    }

    fn losses(&self, changed: &[usize]) -> Vec<Loss> {
        let of_image = |&at: &usize| Loss::between(at, self.images[at].0, &self.images[at].1.classes);
        changed.iter().flat_map(of_image).collect()
    }

    fn model_share(&self, passes: impl Fn(&Guess) -> bool) -> f64 {
        let left = self.images.iter().filter(|(_, guess)| !passes(guess)).count();
        if self.images.is_empty() {
            1.0
        } else {
            left as f64 / self.images.len() as f64
        }
    }

    /// Their confidences, the highest first.
    fn thresholds(&self) -> Vec<f32> {
        let mut all: Vec<f32> = self.images.iter().map(|(_, guess)| guess.confidence).collect();
        all.sort_by(|one, other| other.total_cmp(one));
        all
    }

    /// The last threshold before the first whose changes do not hold.
    fn lowest(&self, holds: impl Fn(&[usize]) -> bool) -> f32 {
        let all = self.thresholds();
        let count =
            all.partition_point(|&threshold| holds(&self.changed(|guess| guess.confidence >= threshold)));
        all[..count].last().copied().unwrap_or(NEVER)
    }

    /// Of this gate and some with higher thresholds, the one that leaves the fewest images to the model once it is guarded.
    fn fastest_guarded(&self, proved: Gate) -> Option<Gate> {
        let mut higher = self.thresholds();
        higher.retain(|&threshold| threshold > proved.threshold);
        // The steps grow, because a slightly higher threshold often satisfies the guard.
        let step = |nth: usize| {
            higher
                .iter()
                .rev()
                .nth(higher.len() * nth * nth / GUARD_STEPS.pow(2))
                .copied()
        };
        let gates = [proved.threshold]
            .into_iter()
            .chain((1..GUARD_STEPS).filter_map(step))
            .map(|threshold| {
                let gate = self.guarded(Gate {
                    threshold,
                    ..proved.clone()
                });
                (self.model_share(|guess| gate.passes(guess)), gate)
            });
        gates
            .min_by(|one, other| one.0.total_cmp(&other.0))
            .map(|(_, gate)| gate)
    }

    /// Defers the answers into which endangered classes fall, until there are none.
    fn guarded(&self, mut gate: Gate) -> Gate {
        while let Some(rule) = &self.rule {
            let losses = self.losses(&self.changed(|guess| gate.passes(guess)));
            let endangered = rule.endangered(&losses);
            let lost = losses.iter().filter(|loss| endangered.contains(&loss.class));
            let answers: BTreeSet<&Vec<u16>> = lost.map(|loss| &self.images[loss.image].1.classes).collect();
            if answers.is_empty() {
                break;
            }
            gate.deferred.extend(answers.into_iter().cloned());
        }
        gate
    }
}

impl Proof {
    /// From the samples among these rounds, if there are any.
    pub(super) fn of<'r>(job: &Job, rounds: impl Iterator<Item = &'r Round> + Clone) -> Option<Proof> {
        let samples: Vec<&Round> = rounds
            .clone()
            .filter(|round| matches!(round.stage, Stage::Prove(_)))
            .collect();
        let Stage::Prove(student) = &samples.first()?.stage else {
            return None;
        };
        let found = || samples.iter().map(|round| &round.findings);
        let trials = Trials::new(job, found().flat_map(|own| own.classes.iter().zip(&own.guesses)));
        let first = samples[0].findings.guesses.len();
        // The images that the model has answered before cannot change, so the others may change a little more.
        let earlier = rounds
            .clone()
            .take_while(|round| !matches!(round.stage, Stage::Prove(_)));
        let answered: u64 = earlier.map(|round| round.findings.answered).sum();
        let drawn_from = job.open + found().map(|own| own.answered).sum::<u64>();
        let lose = trials.lose * (answered + drawn_from) as f64 / drawn_from.max(1) as f64;
        let proved = trials.lowest(|changed| {
            let of_first = changed.partition_point(|&at| at < first);
            let losses = trials.losses(changed);
            binomial::upper(of_first as f64, first as f64, Z) <= lose
                && trials
                    .rule
                    .iter()
                    .flat_map(|rule| rule.proofs(&losses, Z))
                    .all(|own| own.holds)
        });
        let used = rounds.into_iter().find_map(|round| {
            if let Stage::Cascade(gate) = &round.stage {
                Some(gate.clone())
            } else {
                None
            }
        });
        let gate = used.or_else(|| {
            trials.fastest_guarded(Gate {
                threshold: proved,
                ..student.clone()
            })
        })?;
        let model_share = trials.model_share(|guess| gate.passes(guess));
        let changed = trials.changed(|guess| gate.passes(guess));
        let classes: Vec<&[u16]> = trials.images.iter().map(|(classes, _)| *classes).collect();
        let mut spent = Spent::default();
        found().for_each(|own| spent.add(own.student));
        Some(Proof {
            images: classes.len() as u64,
            changed: changed.len() as u64,
            model_share,
            protection: trials.rule.as_ref().map(ClassRule::protection),
            classes: trials
                .rule
                .as_ref()
                .map(|rule| rule.check(&trials.losses(&changed), Z)),
            student_seconds: spent.each(),
            lacking: rarest(job, &classes),
            gate,
        })
    }
}

/// What the audit holds against a package's students, if they clearly pass one of their limits in one round, or in all up to one.
pub fn alarm(students: &Students, names: &[String], rounds: &[Round]) -> Option<String> {
    // For each limit, the class that it is about, and what it is called. `None` stands for any object.
    let mut recalls: Vec<(Option<u16>, f64)> = students
        .protected
        .iter()
        .map(|&(class, recall)| (Some(class), recall))
        .collect();
    recalls.extend(students.recall.map(|recall| (None, recall)));
    let mut totals = vec![[0, 0]; recalls.len() + 1];
    for Round { findings, .. } in rounds {
        let images = || {
            findings
                .classes
                .iter()
                .zip(findings.guesses.iter().map(|guess| &guess.classes))
        };
        for (at, total) in totals.iter_mut().enumerate() {
            let (own, limit, what) = match recalls.get(at) {
                Some(&(class, recall)) => {
                    let has = |classes: &Vec<u16>| {
                        class.map_or(!classes.is_empty(), |class| classes.contains(&class))
                    };
                    let had = || images().filter(|(before, _)| has(before));
                    let name = |class: u16| {
                        names
                            .get(usize::from(class))
                            .cloned()
                            .unwrap_or(class.to_string())
                    };
                    let what = class.map_or("images with objects".into(), |class| {
                        format!("images of “{}”", name(class))
                    });
                    (
                        [had().filter(|(_, after)| !has(after)).count(), had().count()],
                        1.0 - recall,
                        what,
                    )
                }
                None => {
                    let changed = images().filter(|(before, after)| before != after).count();
                    ([changed, images().count()], students.changes_max, "images".into())
                }
            };
            *total = [total[0] + own[0], total[1] + own[1]];
            for [changed, all] in [own, *total] {
                if 1.0 - binomial::upper((all - changed) as f64, all as f64, Z_ALARM) > limit {
                    return Some(format!(
                        "the package's students changed the answers to {changed} of {all} audited {what}, and their limit is {:.1} %. \
                         These images differ from those of its search; --faster with the model itself learns from them",
                        100.0 * limit
                    ));
                }
            }
        }
    }
    None
}
