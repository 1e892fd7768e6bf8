//! The rounds of a head. The model must answer the images that the head is least sure of anyway, so it answers them first, and the head
//! learns from each step. That ends when the rest would pass a proof.

use imgcalc_shared::predict::{FittedHead, FrozenNet, Gate, Round, Stage, StudentKind};

use super::curve::{Checked, Curve};
use super::guesses::rule;
use super::{
    Candidate, FIRST_SAMPLE_CHANGES, FIRST_SAMPLE_IMAGES, Job, LESSONS_MIN, MODEL_SHARE_MIN, Next, Progress,
    Sample,
};
use crate::confirm::binomial::{self, z_of};
use crate::confirm::guard::Risks;
use crate::confirm::paired::Z;
use crate::confirm::recall::Scope;

/// The random images that the first head learns from.
const FIRST: Sample = Sample(0.015, LESSONS_MIN, 1_024);
/// The frozen net may take this share of the model's time for an image, and the pool the next share of its time for all.
const FROZEN_MAX: f64 = 0.4;
const POOL_BUDGET: f64 = 0.1;
/// A step has at least this many images, and at most this share of those that the head has learned from.
const STEP_MIN: f64 = 128.0;
const GROWTH: f64 = 0.4;
/// A step has at most this share of the images that still need the model, because learning lowers their number.
const NEEDED_SHARE: f64 = 0.5;
/// They are counted as if the proof allowed this multiple of the expected changes. An image that is asked for needlessly is lost time,
/// but one that is left over is only a lost lesson.
const LUCK: f64 = 1.25;
/// What a step takes besides the model's answers, with the wait of all workers for the fit, may be this share of the time for those.
const OVERHEAD_MAX: f64 = 0.25;
const STEPS_MAX: usize = 20;
const EXAMPLES_MAX: u64 = 20_000;
/// The guesses of each earlier head count this much less.
const FORGETTING: f64 = 0.5;
/// Proofs of sizes with this ratio are compared.
const SIZE_RATIO: f64 = 1.15;

impl<'a> Job<'a> {
    pub(super) fn with_head(&self, rival: Option<&Candidate>) -> Progress {
        let Some(frozen) = self.frozen else {
            return Progress::Out(String::new());
        };
        let model = self.model_seconds();
        let Some(frozen_seconds) = self.frozen_seconds() else {
            let lessons = FIRST.of(self.open);
            // The frozen net has failed on every image.
            if self
                .current()
                .any(|round| matches!(round.stage, Stage::Ask { .. }))
            {
                return Progress::Out(String::new());
            }
            return self.obstacle(self.decoding_seconds(), lessons).map_or_else(
                || Progress::Needs(self.sample(Stage::Ask { frozen, head: None }, lessons)),
                Progress::Out,
            );
        };
        if !self.current().any(|round| matches!(round.stage, Stage::See(_))) {
            let bar = rival.map_or(model, |rival| rival.seconds);
            if frozen_seconds > FROZEN_MAX * model || frozen_seconds + MODEL_SHARE_MIN * model > bar {
                return Progress::Out(String::new());
            }
            let affordable = POOL_BUDGET * self.plain_seconds() / frozen_seconds;
            let see = Next {
                stage: Stage::See(frozen),
                images: (affordable as u64).min(self.open).min(FrozenNet::POOL_MAX),
                seconds: frozen_seconds,
            };
            return self
                .obstacle(frozen_seconds, 0)
                .map_or(Progress::Needs(see), Progress::Out);
        }
        let Some((head, candidate)) = self.fitted().zip(self.fitted_candidate()) else {
            return Progress::Out("no student could be fitted".into());
        };
        self.step(head, &candidate)
            .map_or(Progress::Ready(candidate), |images| {
                let head = Some(FittedHead {
                    confidences: Vec::new(),
                    ..head.clone()
                });
                Progress::Needs(self.sample(Stage::Ask { frozen, head }, images))
            })
    }

    /// For an image, with its decoding. `None` until it has been timed beside the model.
    fn frozen_seconds(&self) -> Option<f64> {
        let is_first = |round: &&Round| matches!(round.stage, Stage::Ask { frozen, head: None } if Some(frozen) == self.frozen);
        let spent = self.rounds.iter().rfind(is_first)?.findings.student;
        // Kept features take no time, but images beyond the pool have none.
        (spent.images > 0).then(|| spent.each().max(self.decoding_seconds()))
    }

    /// The latest head for these files.
    fn fitted(&self) -> Option<&'a FittedHead> {
        self.current()
            .filter_map(|round| round.findings.head.as_ref())
            .last()
    }

    fn steps(&self) -> impl Iterator<Item = &'a Round> + use<'a> {
        self.current()
            .filter(|round| matches!(round.stage, Stage::Ask { head: Some(_), .. }))
    }

    /// That head with the proof that promises the least time.
    pub(super) fn fitted_candidate(&self) -> Option<Candidate> {
        let head = self.fitted()?;
        let open = self.open as f64;
        let curve = self.curve();
        let lose = self.open_loss();
        let share = |images: f64| curve.model_share(&head.confidences, provable(lose, images, open));
        // A smaller sample could miss a class that the head cannot see.
        let least = self.proof_images() as f64;
        let most = (FIRST_SAMPLE_CHANGES / lose)
            .min(FIRST_SAMPLE_IMAGES)
            .min(open / 2.0);
        let sizes = std::iter::successors(Some(least), |images| {
            Some(images * SIZE_RATIO).filter(|images| *images <= most)
        });
        let answers = |images: f64| images + (open - images).max(0.0) * share(images);
        let images = sizes.min_by(|one, other| answers(*one).total_cmp(&answers(*other)))?;
        let unseen = (1.0 - head.pool as f64 / open).max(0.0);
        let model_share = share(images);
        Some(Candidate {
            gate: Gate::open(head.head.clone(), StudentKind::Head(self.frozen?), self.format),
            model_share,
            seconds: unseen * self.frozen_seconds()? + model_share * self.model_seconds(),
            proof_images: images as u64,
        })
    }

    /// The share of the open images that may change. Those that the model has answered cannot, so it is more than the limit.
    fn open_loss(&self) -> f64 {
        (self.limits.lose * self.images() as f64 / self.open as f64).min(self.pooled_loss())
    }

    fn curve(&self) -> Curve {
        let mut guesses: Vec<Checked> = Vec::new();
        for Round { findings, .. } in self.steps() {
            guesses.iter_mut().for_each(|guess| guess.weight *= FORGETTING);
            let both = findings.classes.iter().zip(&findings.guesses);
            guesses.extend(both.map(|(classes, guess)| Checked {
                confidence: guess.confidence,
                is_changed: *classes != guess.classes,
                weight: 1.0,
            }));
        }
        Curve::fit(&guesses)
    }

    /// The share of all images that may change under the recall of all uncommon classes together. About half of the changes lose one.
    fn pooled_loss(&self) -> f64 {
        let classes = self.random_classes();
        let Some(rule) = rule(self, &classes) else {
            return 1.0;
        };
        let pools = rule
            .proofs(&[], Z)
            .filter(|pool| !matches!(pool.of, Scope::Class(_)));
        let lost =
            pools.map(|pool| (1.0 - pool.recall) * f64::from(pool.images.max(1)) / classes.len() as f64);
        let changes_for_loss = if self.setup.model.kind.detects() { 1.0 } else { 2.0 };
        (changes_for_loss * lost.fold(1.0, f64::min)).min(1.0)
    }

    /// The number of images that the model should answer before the next fit; `None` if the head has learned enough.
    fn step(&self, head: &FittedHead, candidate: &Candidate) -> Option<u64> {
        let Some(last) = self.steps().last() else {
            // Only a step shows how far the head's confidence can be believed.
            return Some((LESSONS_MIN * 2 / 3).min(head.pool)).filter(|images| *images > 0);
        };
        let findings = &last.findings;
        if findings.head.is_none() || self.steps().count() >= STEPS_MAX || head.examples >= EXAMPLES_MAX {
            return None;
        }
        let overhead = findings.seconds - findings.model.seconds + (self.width() - 1.0) * head.elapsed;
        let least = STEP_MIN.max(overhead / (OVERHEAD_MAX * self.model_seconds()));

        let open = self.open as f64;
        let allowed = LUCK * provable(self.open_loss(), candidate.proof_images as f64, open);
        let share = self.curve().model_share(&head.confidences, allowed);
        let images = (GROWTH * head.examples as f64)
            .max(least)
            .min(NEEDED_SHARE * share * open)
            .min(share * head.pool as f64)
            .min(FrozenNet::RANKED_MAX as f64);
        (images >= least && findings.answered > 0).then_some(images as u64)
    }
}

/// The share of changes that a sample of so many of the files is expected to let through.
fn provable(lose: f64, images: f64, files: f64) -> f64 {
    let z = z_of(Risks::of_thresholds(1, true).walk[0]);
    let passes = |changes: f64| binomial::upper(changes, images, z) <= lose + changes / files;
    let mut range = [0.0, (2.0 * lose * images).ceil() + 1.0];
    while range[1] - range[0] > 1.0 {
        let middle = f64::midpoint(range[0], range[1]).floor();
        range[usize::from(!passes(middle))] = middle;
    }
    // The threshold falls to just before the next change.
    (range[0] + 1.0) / images
}
