//! Chooses the rounds of `imgcalc predict --faster`. Every answer of the model is kept, so only training and students' time can be wasted.
//!
//! ```text
//! timed sample ─▶ lessons ─▶ students ─┬▶ fresh random sample ─▶ guard, with further samples ─▶ the rest
//!                              ▲       │
//!                              └─ unsure images
//! ```
//!
//! Wherever students cannot pay, the model answers the rest. The rounds do not depend on the number of workers.

mod audit;
mod courses;
mod guesses;
mod proof;
#[cfg(test)]
mod tests;

pub use audit::alarm;
pub use proof::Proof;

use std::collections::BTreeSet;
use std::ops::Range;

use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::Format;
use imgcalc_shared::predict::{Gate, Round, Sampling, Spent, Stage};
use serde::{Deserialize, Serialize};

use crate::confirm::model::ModelSetup;
use crate::confirm::recall::{Recalls, Suspect};
use crate::students::Student;
use courses::Taught;

/// The shares of the images in the timed sample, in the first lessons and in each round of unsure ones, with the least and most images.
const TIMED: Sample = Sample(0.015, 128, 2_048);
const LESSONS: Sample = Sample(0.04, 384, 8_000);
const UNSURE: Sample = Sample(0.05, 128, 6_000);
/// Students must promise at least this gain before any is trained.
const HOPE_MIN: f64 = 1.5;
/// The least share of the images that the model is expected to answer beside them.
const MODEL_SHARE_MIN: f64 = 0.05;
/// A detector's students cannot gain enough if fewer images are empty.
const EMPTY_MIN: f64 = 1.0 / 3.0;
/// The first trainings may take this share of the model's time for all images, and all work that may be in vain this share.
const FIRST_BUDGET: f64 = 0.04;
const RISK_MAX: f64 = 0.15;
/// A further training may take this share of the time that the model would still need.
const NEXT_BUDGET: f64 = 0.25;
/// A training takes at least so many seconds. It takes at most the next number, or the model's time for so many images, because the
/// other workers wait for it.
const SECONDS_MIN: f64 = 2.0;
const SECONDS_MAX: f64 = 100.0;
const WAITED_IMAGES: f64 = 1_000.0;
const TRAININGS_MAX: usize = 3;
/// A student searches for unsure images for at most this share of the model's time for all.
const SEARCH_BUDGET: f64 = 0.02;
/// A proof's sample grows only while the student takes at most this share of that time on it.
const PROOF_BUDGET: f64 = 0.06;
/// Maximum number of images in one search for unsure ones. The student's validation cannot set the threshold for a smaller share.
const SEARCHED_MAX: f64 = 120_000.0;
/// A proof's first sample stops growing with the source once it may hold this number of changes, which uses nine tenths of the limit, or
/// once it has this number of images.
const FIRST_SAMPLE_CHANGES: f64 = 400.0;
const FIRST_SAMPLE_IMAGES: f64 = 100_000.0;
/// Maximum number of images in all samples of a proof. Their guesses pass through the ledger.
const PROOF_IMAGES_MAX: u64 = 250_000;
/// A cascade must take at most this share of the model's time.
const WORTHWHILE: f64 = 0.9;

struct Sample(f64, u64, u64);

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
    /// Those that compete, and a format that serves them all.
    pub students: &'a [Student],
    pub format: Format,
    /// See [`Round::listing`].
    pub listing: Digest,
    /// The number of files without a row.
    pub open: u64,
    /// All that have ended.
    pub rounds: &'a [Round],
}

/// A round, on so many of the files without a row. They must be drawn at random.
#[derive(Clone, Debug, PartialEq)]
pub struct Next {
    pub stage: Stage,
    pub images: u64,
    /// About what one takes; 0 if that is not known.
    pub seconds: f64,
}

/// The time of all rounds under some limits. The field names are part of the public interface.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Gain {
    pub seconds: f64,
    /// What the model alone would have taken for the same images, from its time on the random samples.
    pub model_seconds: f64,
    pub speedup: f64,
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
        let least = self.proof_images()
            + if self.best().is_some() {
                0
            } else {
                TIMED.1 + LESSONS.1
            };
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
        let has_trained = self.current().any(|round| matches!(round.stage, Stage::Learn(_)));
        match self.best() {
            Some(best) => self.with(&best),
            None if has_trained => self.by_model("no student could be trained"),
            None => self.before_students(),
        }
    }

    /// With so many seconds that no round has counted. `None` unless the model has answered any image under these limits.
    pub fn gain(&self, more: f64) -> Option<Gain> {
        let has_limits = |round: &Round| round.limits == Some(self.limits.digest());
        let has_student = self
            .rounds
            .iter()
            .any(|round| has_limits(round) && matches!(round.stage, Stage::Prove(_)));
        // A student that was trained under other limits is part of the set-up.
        let is_training = |round: &Round| {
            matches!(
                round.stage,
                Stage::Teach { .. } | Stage::TeachUnsure(..) | Stage::Learn(_)
            )
        };
        let own = || {
            self.rounds
                .iter()
                .filter(|round| has_limits(round) || has_student && is_training(round))
        };
        let seconds = more + own().map(|round| round.findings.seconds).sum::<f64>();
        let answered: u64 = own().map(|round| round.findings.answered).sum();
        let model_seconds = answered as f64 * self.model_seconds();
        (model_seconds > 0.0).then(|| Gain {
            seconds,
            model_seconds,
            speedup: model_seconds / seconds,
        })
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

    /// For an image. Those that a student was unsure of are no random sample.
    fn model_seconds(&self) -> f64 {
        let mut spent = Spent::default();
        for round in self.rounds {
            if matches!(
                round.stage,
                Stage::Teach { .. } | Stage::Prove(_) | Stage::Model { .. }
            ) {
                spent.add(round.findings.model);
            }
        }
        spent.each()
    }

    /// What the model would take for [`Job::images`].
    fn plain_seconds(&self) -> f64 {
        self.images() as f64 * self.model_seconds()
    }

    /// What students take for an image before their net runs.
    fn decoding_seconds(&self) -> f64 {
        let mut spent = Spent::default();
        self.random_lessons()
            .for_each(|round| spent.add(round.findings.student));
        spent.each()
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

    fn budget(&self, seconds: f64) -> f64 {
        seconds.min(SECONDS_MAX.max(WAITED_IMAGES * self.model_seconds()))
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

    fn before_students(&self) -> Next {
        let teach = |sample: Sample, tries_flips: bool| {
            let format = self.format;
            self.sample(Stage::Teach { format, tries_flips }, sample.of(self.open))
        };
        let rounds: Vec<&Round> = self.random_lessons().collect();
        if self.current().any(|round| round.findings.answered == 0) {
            return self.by_model("no image of a random sample could be used");
        }
        if rounds.is_empty() {
            return teach(TIMED, false);
        }
        let classes: Vec<&[u16]> = rounds
            .iter()
            .flat_map(|round| &round.findings.classes)
            .map(Vec::as_slice)
            .collect();
        match self.obstacle(&classes, rounds.len() > 1) {
            Some(why) => self.by_model(&why),
            None if rounds.len() == 1 => teach(LESSONS, true),
            None => self
                .first_courses(self.budget(FIRST_BUDGET * self.plain_seconds() / self.students.len() as f64)),
        }
    }

    /// Why students cannot pay, if the model's times and its classes on random images show that.
    fn obstacle(&self, classes: &[&[u16]], has_lessons: bool) -> Option<String> {
        let model = self.model_seconds();
        let plain = self.plain_seconds();
        let decoding = self.decoding_seconds();
        if FIRST_BUDGET * plain < SECONDS_MIN {
            return Some(format!(
                "the model takes only about {plain:.0} s for all images, which is too little to train a student"
            ));
        }
        if model < HOPE_MIN * (decoding + MODEL_SHARE_MIN * model) {
            return Some(format!(
                "a student would take {:.0} % of the model's time just to decode an image",
                100.0 * decoding / model
            ));
        }
        let empty = classes.iter().filter(|own| own.is_empty()).count() as f64 / classes.len() as f64;
        if self.setup.model.kind.detects() && empty < EMPTY_MIN {
            return Some(format!(
                "a detector's student skips empty images, and only {:.0} % are empty; --detect names the classes that count",
                100.0 * empty
            ));
        }
        let lessons = if has_lessons { 0 } else { LESSONS.of(self.open) };
        let rare = proof::rarest(self, classes).filter(|_| has_lessons);
        let proved = rare
            .as_ref()
            .map_or(0, |rare| rare.sample)
            .max(self.proof_images());
        let rest = self.open.saturating_sub(lessons + proved) as f64;
        let hoped = (1.0 + FIRST_BUDGET) * plain - rest * ((1.0 - MODEL_SHARE_MIN) * model - decoding);
        (plain < HOPE_MIN * hoped).then(|| match rare.filter(|rare| rare.sample == proved) {
            Some(rare) => rare.in_words(),
            None => "the model would have to answer most of the images for lessons and for the proof".into(),
        })
    }

    /// After a training, or on further files.
    fn with(&self, best: &Taught) -> Next {
        let model = self.model_seconds();
        let plain = self.plain_seconds();
        let open = self.open as f64;
        // The unsure images that the model has answered are among the student's share.
        let is_unsure = |round: &&Round| matches!(round.stage, Stage::TeachUnsure(..));
        let asked: u64 = self
            .current()
            .filter(is_unsure)
            .map(|round| round.findings.answered)
            .sum();
        let left = (best.model_share * open - asked as f64).max(0.0);
        let budget = self.budget(NEXT_BUDGET * left * model);
        if matches!(
            self.current().last().map(|round| &round.stage),
            Some(Stage::TeachUnsure(..))
        ) {
            return self.further_course(best, budget.max(SECONDS_MIN));
        }
        let spent: f64 = self
            .current()
            .map(|round| round.findings.seconds - round.findings.model.seconds)
            .sum();
        let saving = open * (model - best.seconds);
        // What is all but sure to be saved may be spent on learning too.
        let room = RISK_MAX * plain + 0.5 * saving.max(0.0) - spent;
        let trainings = self
            .current()
            .filter(|round| matches!(round.stage, Stage::Learn(_)))
            .count();
        let wanted = UNSURE.of(self.images()).min((left / 2.0) as u64);
        if trainings < TRAININGS_MAX
            && best.has_improved
            && wanted >= UNSURE.1
            && budget >= SECONDS_MIN
            && budget + SEARCH_BUDGET * plain <= room
        {
            let searched = (SEARCH_BUDGET * plain / best.student_seconds)
                .min(open)
                .min(SEARCHED_MAX);
            let share = (wanted as f64 / searched).min(best.model_share);
            return Next {
                stage: Stage::TeachUnsure(self.format, best.gate_for(share)),
                images: searched as u64,
                seconds: best.student_seconds + share * model,
            };
        }
        if best.seconds > WORTHWHILE * model {
            return self.by_model(&unsure_in_words(best.model_share));
        }
        let sampling = Some(Sampling {
            files: self.open,
            is_for_repair: false,
        });
        self.sample(
            Stage::Prove(Gate {
                sampling,
                ..best.gate_for(0.0)
            }),
            self.proof_images(),
        )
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
