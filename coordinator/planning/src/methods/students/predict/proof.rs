//! What fresh random samples of a folder prove about a student. [`guard`] decides; this gathers its images from a table's rounds.

use crate::confirm::recall::Classes;
use std::collections::BTreeSet;
use std::ops::Range;

use imgcalc_shared::model::Calibration;
use imgcalc_shared::predict::{
    Findings, Gate, Guess, ModelVariant, Round, Sampling, Spent, Stage, StudentKind, first_recent_sample,
};
use serde::Serialize;

use super::Job;
use super::guesses::{Guesses, NEVER, Samples, rule};
use crate::confirm::binomial::z_of;
use crate::confirm::guard::{Images, Risks, Trial, guard};
use crate::confirm::paired::Z;
use crate::confirm::recall::{ClassCheck, Protection, RISK, Scope, Suspect};

/// A recall gets so many times the images that prove it without a loss. It may then lose two.
const SPARE: f64 = 2.1;
/// With fewer images of a class, a student that cannot see it may raise no suspicion.
const CHECKED_MIN: usize = 3;

/// The serialised field names are part of the public interface.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Proof {
    /// The images of its samples, and those among them whose answers the student would have changed, with and without a repair.
    pub images: u64,
    pub changed: u64,
    pub changed_before_repair: u64,
    /// The share of them that it would have left to the model.
    pub model_share: f64,
    /// Both are `None` unless classes are protected.
    pub protection: Option<Protection>,
    pub classes: Option<ClassCheck>,
    /// The names of the classes in each answer that the student leaves to the model.
    pub deferred: Vec<Vec<String>>,
    /// Whether the student's confidences are on the model's scale.
    pub is_calibrated: bool,
    /// What has answered in the model's place, if that was a variant of it and no student.
    pub variant: Option<ModelVariant>,
    #[serde(skip)]
    pub(super) gate: Gate,
    #[serde(skip)]
    pub(super) student_seconds: f64,
    #[serde(skip)]
    pub(super) needs: Needs,
    /// Whether version 0.4.0 has let the student answer, although these samples show a lost class or too many changes.
    #[serde(skip)]
    pub(super) is_refuted: bool,
}

/// The reasons to draw further images.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Needs {
    pub(super) lacking: Option<Rare>,
    /// Whether there is only the first sample, and it hardly has some class that the model has given.
    pub(super) has_unchecked_class: bool,
    /// If a repair still lacks images: about how many, and the share that it is expected to leave to the model.
    pub(super) repair: Option<(u64, f64)>,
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

impl Rare {
    pub(super) fn in_words(&self) -> String {
        let what = match &self.of {
            Scope::Class(name) => format!("“{name}”"),
            Scope::AllBut(name) => format!("another answer than “{name}”"),
            Scope::All => "any answer".into(),
        };
        format!(
            "only {} of {} random images have {what}, so a proof of that recall would need too many images; a lower --recall needs fewer",
            self.found, self.among
        )
    }
}

/// The recall that needs the largest sample, if the model's classes on these random images are too few for any.
pub(super) fn rarest(job: &Job, classes: &[&[u16]]) -> Option<Rare> {
    let risk = Risks::of_thresholds(1, true).walk[0];
    let rule = rule(job, classes)?.only(risk, |_| true);
    let lacking = rule.proofs(&[], z_of(risk)).filter_map(|own| {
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

fn proved_gate(round: &Round) -> Option<&Gate> {
    if let Stage::Prove(gate) = &round.stage {
        Some(gate)
    } else {
        None
    }
}

fn used_gate(round: &Round) -> Option<&Gate> {
    if let Stage::Cascade(gate) = &round.stage {
        Some(gate)
    } else {
        None
    }
}

fn guessed(findings: &Findings) -> impl Iterator<Item = (&Vec<u16>, &Guess)> {
    findings.classes.iter().zip(&findings.guesses)
}

/// Version 0.4.0 recorded none, so its students count as sure of those images.
fn guesses_for_errors(findings: &Findings) -> Vec<Guess> {
    let mut guesses = findings.guesses_for_errors.clone();
    let errors = findings.model.images.saturating_sub(findings.answered) as usize;
    let unknown = Guess {
        confidence: 1.0,
        classes: Vec::new(),
    };
    guesses.resize(guesses.len().max(errors), unknown);
    guesses
}

/// A student's guesses on its validation, and in its recent proofs among these rounds.
fn earlier_guesses<'a>(job: &Job, rounds: &'a [Round], student: &Gate) -> Guesses<'a> {
    let validation = rounds.iter().find_map(|round| {
        let Stage::Learn(courses) = &round.stage else {
            return None;
        };
        let learned = round
            .findings
            .students
            .iter()
            .find(|learned| learned.student == student.student)?;
        let lessons = &courses.get(learned.course)?.task.lessons.as_ref()?.validation;
        let taught = rounds.iter().find(|round| round.findings.lessons == *lessons)?;
        Some(taught.findings.classes.iter().zip(&learned.guesses))
    });
    let first_recent = first_recent_sample(rounds);
    let proofs = rounds.iter().enumerate().filter_map(|(position, round)| {
        let gate = proved_gate(round)?;
        let counts = position >= first_recent || gate.sampling.is_none();
        (counts && (&gate.student, gate.kind) == (&student.student, student.kind)).then_some(round)
    });
    Guesses::new(
        job,
        validation
            .into_iter()
            .flatten()
            .chain(proofs.flat_map(|round| guessed(&round.findings))),
    )
}

impl<'a> Samples<'a> {
    /// Those among a run of the job's rounds, if there are any, with their student.
    fn of(job: &Job<'a>, run: Range<usize>) -> Option<(Samples<'a>, Gate)> {
        let start = run.clone().find(|&at| proved_gate(&job.rounds[at]).is_some())?;
        let later = &job.rounds[start..run.end];
        let drawn = || {
            later
                .iter()
                .filter_map(|round| Some((proved_gate(round)?, &round.findings)))
        };
        let (student, first) = drawn().next()?;
        let answered = |rounds: &[Round]| rounds.iter().map(|round| round.findings.answered).sum::<u64>();
        let stated = later
            .iter()
            .find_map(|round| proved_gate(round).or(used_gate(round))?.sampling);
        // Version 0.4.0 did not state the number of files.
        let counted = match later.iter().position(|round| used_gate(round).is_some()) {
            Some(last) => answered(&later[..=last]),
            None => answered(later) + job.open,
        };
        let files = stated.map_or(counted, |sampling| sampling.files);
        let before_repair =
            drawn().take_while(|(gate, _)| gate.sampling.is_none_or(|sampling| !sampling.is_for_repair));
        let samples = Samples {
            tested: Guesses::new(job, drawn().flat_map(|(_, findings)| guessed(findings))),
            earlier: earlier_guesses(job, &job.rounds[..start], student),
            errors: drawn()
                .map(|(_, findings)| guesses_for_errors(findings))
                .collect(),
            first: first.guesses.len(),
            suggesting: before_repair.map(|(_, findings)| findings.guesses.len()).sum(),
            // The images that the model has answered before cannot change, so the others may change a little more.
            lose: job.limits.lose * (answered(&job.rounds[run.start..start]) + files) as f64
                / files.max(1) as f64,
            files: stated.map(|sampling| sampling.files),
        };
        let sampling = Some(Sampling {
            files,
            is_for_repair: false,
        });
        Some((
            samples,
            Gate {
                sampling,
                ..student.clone()
            },
        ))
    }

    fn images(&self) -> Option<Images<'_>> {
        Some(Images {
            tested: self.tested.rule.as_ref()?,
            earlier: self.earlier.rule.as_ref(),
            further: Some(self.suggesting),
        })
    }

    /// About how many more images a repair needs for its proof; `None` if it has enough.
    fn wanted_for_repair(&self, suspects: &[Suspect]) -> Option<u64> {
        let tested = self.tested.images.len();
        let wanted = suspects.iter().filter_map(|suspect| {
            let [found, needed] = suspect.shortage?;
            Some(
                needed.saturating_sub(found) as usize * (tested + self.earlier.images.len())
                    / suspect.images as usize,
            )
        });
        // A common class gets more than it needs, so that it may lose some. A rare one's share is known only roughly.
        let least = if tested == self.suggesting {
            self.first
        } else {
            tested / 8
        };
        Some(wanted.max()?.clamp(least, tested) as u64)
    }
}

impl Proof {
    /// From the samples among a run of the job's rounds, if there are any.
    pub(super) fn of(job: &Job, run: Range<usize>) -> Option<Proof> {
        let rounds = &job.rounds[run.clone()];
        let drawn = || {
            rounds
                .iter()
                .filter(|round| proved_gate(round).is_some())
                .map(|round| &round.findings)
        };
        let (samples, student) = Samples::of(job, run)?;
        let images = samples.images();
        let used = rounds.iter().find_map(used_gate);
        let is_released = used.is_some_and(|gate| gate.sampling.is_none());
        let mut risks = Risks::of_thresholds(1, images.is_some());
        if is_released {
            risks.walk = vec![RISK];
        }
        let gate_at = |threshold: f32| Gate {
            threshold,
            ..student.clone()
        };
        let gates: Vec<Gate> = samples.thresholds().into_iter().map(gate_at).collect();
        let mut guarded = guard(&samples, &gates, images, risks);
        let mut gate = used
            .or(guarded.holding.last())
            .cloned()
            .unwrap_or_else(|| gate_at(NEVER));
        guarded.holding.extend(used.cloned());
        let unrepaired = guarded.unrepaired.as_ref().unwrap_or(&gate);
        let changed_before_repair = samples.changes(unrepaired);
        let check = |gate: &Gate| guarded.check(&samples, images?, gate);
        let loses_a_class = || {
            check(unrepaired)
                .and_then(|check| check.worst)
                .is_some_and(|worst| worst.is_missed())
        };
        let is_refuted = is_released
            && (guarded.suggested.is_some() || loses_a_class() || !samples.is_within_lose(&gate, Z));
        let mut classes = check(&gate);
        let mut protection = classes.as_mut().and_then(|check| check.protection.take());

        // Lessons may hold classes that no sample has.
        let given: BTreeSet<u16> = rounds
            .iter()
            .flat_map(|round| round.findings.classes.iter().flatten().copied())
            .collect();
        let rarer_than = |least: usize| {
            given
                .iter()
                .filter(move |&&class| images.is_some_and(|images| images.count(class) < least))
        };
        if let Some(protection) = &mut protection {
            protection
                .unprotected
                .extend(rarer_than(1).map(|&class| job.setup.counted_class(class)));
        }
        let tested: Vec<&[u16]> = samples
            .tested
            .images
            .iter()
            .map(|(classes, _)| *classes)
            .collect();
        let suspects = protection.as_ref().map_or(&[][..], Protection::suspects);
        let needs = Needs {
            lacking: rarest(job, &tested).filter(|_| tested.len() == samples.suggesting),
            has_unchecked_class: drawn().count() == 1 && rarer_than(CHECKED_MIN).next().is_some(),
            repair: samples
                .wanted_for_repair(suspects)
                .zip(guarded.suggested.as_ref().map(|gate| samples.cost(gate))),
        };
        if used.is_none() {
            let answered = drawn()
                .flat_map(|findings| &findings.scores)
                .filter(|(guess, _)| gate.passes(guess));
            gate.calibration = Calibration::fit(
                &job.setup.model,
                answered.map(|(_, scores)| scores.each_ref().map(Vec::as_slice)),
            );
        }
        let mut spent = Spent::default();
        drawn().for_each(|findings| spent.add(findings.student));
        let names = |answer: &Vec<u16>| {
            answer
                .iter()
                .map(|&class| job.setup.counted_class(class))
                .collect()
        };
        Some(Proof {
            images: (tested.len() + samples.errors.iter().flatten().count()) as u64,
            changed: samples.changes(&gate),
            changed_before_repair,
            model_share: samples.model_share(&gate, tested.len()),
            protection,
            classes,
            deferred: gate.deferred.iter().map(names).collect(),
            is_calibrated: !gate.calibration.is_identity(),
            variant: if let StudentKind::Variant(variant) = gate.kind {
                Some(variant)
            } else {
                None
            },
            student_seconds: spent.each(),
            needs,
            is_refuted,
            gate,
        })
    }

    /// The stage of a further sample.
    pub(super) fn further(&self, is_for_repair: bool) -> Stage {
        Stage::Prove(Gate {
            sampling: self.gate.sampling.map(|sampling| Sampling {
                is_for_repair,
                ..sampling
            }),
            ..Gate::open(self.gate.student.clone(), self.gate.kind, self.gate.format)
        })
    }
}
