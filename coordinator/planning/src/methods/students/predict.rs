//! Chooses the rounds of `imgcalc predict --faster`. Every answer of the model is kept, so only learning and students' time can be wasted.
//!
//! ```text
//!               ┌▶ variants of the model ────────────────────┐
//! timed sample ─┼▶ features ─▶ head ⇄ least sure images ─────┼▶ the fastest ─▶ fresh random sample ─▶ guard ─▶ the rest
//!               └▶ lessons ─▶ small net ⇄ unsure images ─────┘
//! ```
//!
//! Wherever none can pay, the model answers the rest. Times are seconds of one core or GPU. A step for which all workers wait costs its
//! time on each of them.

mod audit;
mod courses;
mod curve;
mod guesses;
mod head;
mod proof;
mod small_net;
#[cfg(test)]
mod tests;
mod times;
mod variants;

pub use audit::alarm;
pub use proof::Proof;
pub use times::Gain;

use std::collections::BTreeSet;
use std::ops::Range;

use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::predict::{FrozenNet, Gate, Round, Sampling, Stage, StudentKind};
use serde::{Deserialize, Serialize};

use crate::confirm::recall::{Recalls, Suspect};
use crate::methods::model::ModelSetup;
use crate::methods::students::Student;

/// The shares of the images in the timed sample, with the least and most images. It is also the validation of a small net, which
/// competes with a head only in a large folder.
const TIMED: Sample = Sample(0.015, 128, 2_048);
const TIMED_FOR_HEAD: Sample = Sample(0.005, 128, 2_048);
/// The fewest images that a student learns from.
const LESSONS_MIN: u64 = 384;
/// Nothing is tried if the model needs less for all images, by the wall clock.
const ELAPSED_MIN: f64 = 20.0;
/// Students must promise at least this gain before any learns.
const HOPE_MIN: f64 = 1.5;
/// The least share of the images that the model is expected to answer beside them.
const MODEL_SHARE_MIN: f64 = 0.05;
/// A detector's students cannot gain enough if fewer images are empty.
const EMPTY_MIN: f64 = 1.0 / 3.0;
/// All work that may be in vain may take this share of the model's time for all images.
const RISK_MAX: f64 = 0.15;
/// A proof's sample grows only while the student takes at most this share of that time on it.
const PROOF_BUDGET: f64 = 0.06;
/// A proof's first sample stops growing with the source once it may hold this number of changes, which uses nine tenths of the limit, or
/// once it has this number of images.
const FIRST_SAMPLE_CHANGES: f64 = 400.0;
const FIRST_SAMPLE_IMAGES: f64 = 100_000.0;
/// Maximum number of images in all samples of a proof. Their guesses pass through the ledger.
const PROOF_IMAGES_MAX: u64 = 250_000;
/// A cascade must take at most this share of the model's time.
const WORTHWHILE: f64 = 0.9;
/// Why a model gets no students.
pub const NO_STUDENTS: &str = "they serve only classifiers, and detectors with --loss images";

struct Sample(f64, u64, u64);

/// A student that is ready for its proof.
struct Candidate {
    gate: Gate,
    /// The share of the open images that it is expected to leave to the model.
    model_share: f64,
    /// For an open image, with that share.
    seconds: f64,
    /// The size of its proof's first sample.
    proof_images: u64,
}

/// How far one kind of student has come.
enum Progress {
    Needs(Next),
    Ready(Candidate),
    /// With the reason, unless that needs no word.
    Out(String),
}

/// What the user allows.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Limits {
    /// The share of the answers that may change.
    pub lose: f64,
    /// The classes whose recall is proved one by one; `None` if no class is protected at all.
    pub protect: Option<Vec<u16>>,
    pub recall: Option<f64>,
}

/// A table between two rounds.
#[derive(Clone, Copy)]
pub struct Job<'a> {
    pub setup: &'a ModelSetup,
    pub limits: &'a Limits,
    /// The small nets that compete, and a format that serves them all.
    pub students: &'a [Student],
    pub format: Format,
    /// The net for a head, if the model is slow enough and there are weights.
    pub frozen: Option<FrozenNet>,
    /// See [`Round::listing`].
    pub listing: Digest,
    /// The number of files without a row.
    pub open: u64,
    /// All that have ended.
    pub rounds: &'a [Round],
}

/// A round, on so many of the files without a row. They must be drawn at random, unless the stage has a ranking.
#[derive(Clone, Debug, PartialEq)]
pub struct Next {
    pub stage: Stage,
    pub images: u64,
    /// About what one takes on a core or GPU; 0 if that is not known.
    pub seconds: f64,
}

impl Sample {
    fn of(&self, images: u64) -> u64 {
        ((self.0 * images as f64) as u64).clamp(self.1, self.2)
    }
}

impl Limits {
    /// See [`Round::limits`]. Limits that mean the same have the digest of their shortest spelling. Tables store it.
    pub fn digest(&self) -> Digest {
        // `0.7%` and `0.007` differ in their last bit.
        let as_percent = |share: f64| (share * 1e12).round() / 1e10 / 100.0;
        let protect = self
            .protect
            .clone()
            .map(|classes| Vec::from_iter(BTreeSet::from_iter(classes)));
        let recall = protect.as_ref().and_then(|classes| {
            let default = as_percent(Recalls::new(self.lose, classes, None).adjustable());
            self.recall.map(as_percent).filter(|recall| *recall != default)
        });
        Digest::of_value(&Limits {
            lose: as_percent(self.lose),
            protect,
            recall,
        })
    }
}

impl<'a> Job<'a> {
    pub fn next(&self) -> Next {
        let has_ended = |round: &Round| matches!(round.stage, Stage::Model { .. } | Stage::Cascade(_));
        if self.current().any(has_ended) {
            return self.by_model("");
        }
        if let Some(proof) = Proof::of(
            self,
            self.rounds.len() - self.current().count()..self.rounds.len(),
        ) {
            return self.after(proof);
        }
        let has_student = self
            .rounds
            .iter()
            .any(|round| !round.findings.students.is_empty());
        let least = self.proof_images() + if has_student { 0 } else { TIMED.1 + LESSONS_MIN };
        if self.current().next().is_none() && self.open < 2 * least {
            return self.by_model(&format!(
                "students and their proof need at least {} images without an answer, and there are {}",
                2 * least,
                self.open
            ));
        }
        if self.proof_images() > PROOF_IMAGES_MAX {
            return self.by_model(&format!(
                "a proof of that --lose needs {} images, and at most {PROOF_IMAGES_MAX} are drawn",
                self.proof_images()
            ));
        }
        let is_sample = |stage: &Stage| {
            matches!(
                stage,
                Stage::Teach { .. } | Stage::Compare(_) | Stage::Ask { head: None, .. }
            )
        };
        if self
            .current()
            .any(|round| is_sample(&round.stage) && round.findings.answered == 0)
        {
            return self.by_model("no image of a random sample could be used");
        }
        if self.model_seconds() == 0.0 {
            return self.timed_sample();
        }
        if self.plain_seconds() < ELAPSED_MIN * self.width() && !has_student {
            return self.by_model(&self.too_short_in_words());
        }
        let mut best: Option<Candidate> = None;
        let mut reason = String::new();
        let kinds = [Job::with_variant, Job::with_head, Job::with_small_net];
        for progress in kinds {
            match progress(self, best.as_ref()) {
                Progress::Needs(next) => return next,
                Progress::Ready(ready) => {
                    if ready.seconds > WORTHWHILE * self.model_seconds() {
                        reason = unsure_in_words(ready.model_share);
                    } else if best.as_ref().is_none_or(|best| ready.seconds < best.seconds) {
                        best = Some(ready);
                    }
                }
                Progress::Out(why) if why.is_empty() => {}
                Progress::Out(why) => reason = why,
            }
        }
        let Some(best) = best else {
            return self.by_model(&reason);
        };
        let sampling = Some(Sampling {
            files: self.open,
            is_for_repair: false,
        });
        self.sample(
            Stage::Prove(Gate {
                sampling,
                ..best.gate
            }),
            best.proof_images,
        )
    }

    /// That of each round in which a student has answered under these limits.
    pub fn proofs(&self) -> Vec<Proof> {
        self.proved_runs()
            .filter_map(|run| Proof::of(self, run))
            .filter(|proof| !proof.is_refuted)
            .collect()
    }

    /// The rounds whose students' rows must not stay, because the proof that version 0.4.0 made for them was wrong.
    pub fn refuted_rounds(&self) -> Vec<usize> {
        let is_released =
            |round: &Round| matches!(&round.stage, Stage::Cascade(gate) if gate.sampling.is_none());
        self.proved_runs()
            .filter(|run| self.rounds[run.clone()].iter().any(is_released))
            .filter(|run| Proof::of(self, run.clone()).is_some_and(|proof| proof.is_refuted))
            .flatten()
            .collect()
    }

    /// Each run of rounds with the same files in which a student has answered under these limits.
    fn proved_runs(&self) -> impl Iterator<Item = Range<usize>> {
        let runs = self.rounds.chunk_by(Round::shares_proof_with);
        let mut end = 0;
        runs.filter_map(move |run| {
            end += run.len();
            let has_student = run.iter().any(|round| matches!(round.stage, Stage::Cascade(_)));
            (has_student && run[0].limits == Some(self.limits.digest())).then_some(end - run.len()..end)
        })
    }

    /// The latest rounds, as far as they had the same files and limits.
    fn current(&self) -> impl Iterator<Item = &'a Round> + Clone + use<'a> {
        let key = (Some(self.limits.digest()), self.listing);
        let count = self
            .rounds
            .iter()
            .rev()
            .take_while(|round| (round.limits, round.listing) == key)
            .count();
        self.rounds[self.rounds.len() - count..].iter()
    }

    /// The images that had no row when the current rounds began.
    fn images(&self) -> u64 {
        self.open + self.current().map(|round| round.findings.answered).sum::<u64>()
    }

    /// The first of these rounds is the students' validation.
    fn random_lessons(&self) -> impl Iterator<Item = &'a Round> + use<'a> {
        let wanted = self.format;
        self.rounds.iter().filter(move |round| {
            matches!(round.stage, Stage::Teach { format, .. } if format == wanted)
                && !round.findings.lessons.is_empty()
        })
    }

    /// The size of a proof's first sample. A larger one allows a lower threshold, which pays in a larger folder.
    fn proof_images(&self) -> u64 {
        let lose = self.limits.lose;
        let best = 1.3 * libm::cbrt((0.1 * self.open as f64).powi(2) / lose);
        let best = best.min(FIRST_SAMPLE_CHANGES / lose).min(FIRST_SAMPLE_IMAGES);
        best.max(8.0 / lose).max(100.0) as u64
    }

    fn by_model(&self, why: &str) -> Next {
        self.sample(Stage::Model { why: why.into() }, self.open)
    }

    /// A round in which the model answers every image.
    fn sample(&self, stage: Stage, images: u64) -> Next {
        Next {
            stage,
            images: images.min(self.open),
            seconds: self.model_seconds(),
        }
    }

    fn timed_sample(&self) -> Next {
        if !self.setup.model.takes_students() {
            return self.sample(Stage::Compare(Vec::new()), TIMED.1);
        }
        self.teach(
            if self.frozen.is_some() {
                TIMED_FOR_HEAD
            } else {
                TIMED
            },
            false,
        )
    }

    fn teach(&self, sample: Sample, tries_flips: bool) -> Next {
        let format = self.format;
        self.sample(Stage::Teach { format, tries_flips }, sample.of(self.open))
    }

    fn too_short_in_words(&self) -> String {
        if self.students.is_empty() {
            return NO_STUDENTS.into();
        }
        format!(
            "the model takes only about {:.0} s for all images, which is too little to train a student",
            self.plain_seconds() / self.width()
        )
    }

    /// The model's classes on all random images that students have learned from.
    fn random_classes(&self) -> Vec<&'a [u16]> {
        let is_random =
            |round: &&Round| matches!(round.stage, Stage::Teach { .. } | Stage::Ask { head: None, .. });
        let rounds = self.rounds.iter().filter(is_random);
        Vec::from_iter(
            rounds
                .flat_map(|round| &round.findings.classes)
                .map(Vec::as_slice),
        )
    }

    /// Why a student cannot pay, if the model's time and its classes on random images show that. The student takes at least
    /// `student_seconds` for an image, and still needs so many lessons.
    fn obstacle(&self, student_seconds: f64, lessons: u64) -> Option<String> {
        let model = self.model_seconds();
        let plain = self.plain_seconds();
        if model < HOPE_MIN * (student_seconds + MODEL_SHARE_MIN * model) {
            return Some(format!(
                "a student would take {:.0} % of the model's time just to decode an image",
                100.0 * student_seconds / model
            ));
        }
        let classes = self.random_classes();
        let empty = classes.iter().filter(|own| own.is_empty()).count() as f64 / classes.len() as f64;
        if self.setup.model.kind.detects() && empty < EMPTY_MIN {
            return Some(format!(
                "a detector's student skips empty images, and only {:.0} % are empty; --detect names the classes that count",
                100.0 * empty
            ));
        }
        let rare = proof::rarest(self, &classes).filter(|_| lessons == 0);
        let proved = rare
            .as_ref()
            .map_or(0, |rare| rare.sample)
            .max(self.proof_images());
        let rest = self.open.saturating_sub(lessons + proved) as f64;
        let hoped = (1.0 + small_net::FIRST_BUDGET) * plain
            - rest * ((1.0 - MODEL_SHARE_MIN) * model - student_seconds);
        (plain < HOPE_MIN * hoped).then(|| match rare.filter(|rare| rare.sample == proved) {
            Some(rare) => rare.in_words(),
            None => "the model would have to answer most of the images for lessons and for the proof".into(),
        })
    }

    fn after(&self, proof: Proof) -> Next {
        let seconds = |model_share: f64| proof.student_seconds + model_share * self.model_seconds();
        let pays = |model_share: f64| seconds(model_share) <= WORTHWHILE * self.model_seconds();
        let room = PROOF_IMAGES_MAX.saturating_sub(proof.images);
        let can_draw = |more: u64| {
            let spent = (proof.images + more) as f64 * proof.student_seconds;
            more <= room && 2 * more <= self.open && spent <= PROOF_BUDGET * self.plain_seconds()
        };
        let needs = &proof.needs;
        if let Some(rare) = needs.lacking.as_ref().filter(|_| proof.images > 0) {
            // A count of 0 says little, so the sample grows in steps.
            let more = rare
                .sample
                .saturating_sub(proof.images)
                .clamp(proof.images / 4 + 1, 3 * proof.images + 1);
            if can_draw(more) {
                return self.sample(proof.further(false), more);
            } else if !rare.can_hold {
                return self.by_model(&rare.in_words());
            }
        }
        if pays(needs.repair.map_or(proof.model_share, |(_, hoped)| hoped)) {
            if needs.has_unchecked_class && room > 0 {
                return self.sample(
                    proof.further(false),
                    proof.images.min(self.open.div_ceil(4)).min(room),
                );
            }
            if let Some((more, _)) = needs.repair.filter(|(more, _)| can_draw(*more)) {
                return self.sample(proof.further(true), more);
            }
        }
        if let StudentKind::Variant(variant) = proof.gate.kind
            && (!pays(proof.model_share)
                || !self.setup.model.has_probabilities() && !proof.gate.deferred.is_empty())
        {
            return self.by_model(&format!(
                "a random sample does not show that {variant} keeps the limits"
            ));
        }
        if !pays(proof.model_share) {
            let suspect = proof
                .protection
                .as_ref()
                .and_then(|protection| protection.suspects().first());
            return self
                .by_model(&suspect.map_or_else(|| unsure_in_words(proof.model_share), missed_in_words));
        }
        Next {
            images: self.open,
            seconds: seconds(proof.model_share),
            stage: Stage::Cascade(proof.gate),
        }
    }
}

fn missed_in_words(suspect: &Suspect) -> String {
    format!(
        "the student missed {:.0} of the {} sampled images of “{}”, and proving a repair does not pay; --protect none would allow that loss",
        suspect.missed, suspect.images, suspect.name
    )
}

fn unsure_in_words(model_share: f64) -> String {
    format!(
        "within these limits, the best student leaves {:.0} % of the images to the model, which does not pay for its own time",
        100.0 * model_share
    )
}
