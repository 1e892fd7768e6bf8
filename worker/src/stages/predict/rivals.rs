//! The head or the variants of the model that take part in a round. They see each batch before the model does.

use super::opinions::{self, Opinion, Opinions};
use super::predictors::Predictors;
use super::variants::{self, Variant, Variants};
use super::{Resources, frozen, students};
use imgcalc_data::Base;
use imgcalc_infer::head::Head;
use imgcalc_infer::{Prediction, loss};
use imgcalc_jobs::predict::{Features, Loaded, Pool, RoundFacts};
use imgcalc_shared::model::Model;
use imgcalc_shared::package::Package;
use imgcalc_shared::predict::{Findings, FrozenNet, Gate, Guess, Spent, Stage, StudentKind, VariantTrial};
use std::num::NonZeroU16;
use std::sync::Arc;

/// What the column `step` says of a head's rows.
const HEAD_STEP: &str = "student";

/// What a process keeps of them between rounds.
#[derive(Default)]
pub(super) struct OpenRivals {
    frozen: Option<(FrozenNet, Arc<Predictors>)>,
    features: Option<Arc<Features>>,
    variants: Variants,
}

#[derive(Clone)]
pub(super) enum Rivals {
    Head {
        net: Arc<Predictors>,
        features: Arc<Features>,
        /// `None` until there is one.
        head: Option<Arc<Head>>,
    },
    /// Without those that this machine does not run.
    Variants(Vec<Variant>),
}

/// What they have said about a batch: a list for each variant, or one for the head.
#[derive(Default)]
pub(super) struct Heard(Vec<Opinions>);

impl OpenRivals {
    /// With all blocks that are stored by now.
    pub(super) fn features(
        &mut self,
        base: &Base,
        frozen: FrozenNet,
        white: Option<NonZeroU16>,
    ) -> anyhow::Result<Arc<Features>> {
        self.features
            .take_if(|features| !features.is(base, frozen, white));
        let features = self
            .features
            .get_or_insert_with(|| Features::new(base, frozen, white).into());
        features.refresh()?;
        Ok(features.clone())
    }

    /// `None` if the round has neither a head nor variants.
    pub(super) fn of(
        &mut self,
        facts: &RoundFacts,
        base: &Base,
        plain: &Predictors,
        resources: Resources,
    ) -> anyhow::Result<Option<Rivals>> {
        let (frozen, head) = match &facts.stage {
            Stage::See(frozen) => (*frozen, None),
            Stage::Ask { frozen, head } => (*frozen, head.as_ref().map(|fitted| &fitted.head)),
            Stage::Compare(wanted) => {
                let open = |&variant| {
                    let opened = self.variants.open(base, plain, variant, None, resources);
                    opened
                        .inspect_err(|why| tracing::warn!("{variant} is not tried: {why:#}"))
                        .ok()?
                };
                return Ok(Some(Rivals::Variants(wanted.iter().filter_map(open).collect())));
            }
            Stage::Prove(gate) | Stage::Cascade(gate) => match gate.kind {
                StudentKind::Head(frozen) => (frozen, Some(&gate.student)),
                StudentKind::Variant(variant) => {
                    self.variants.keep_only(Some(variant));
                    let opened = self
                        .variants
                        .open(base, plain, variant, Some(&gate.student), resources)?;
                    return Ok(Some(Rivals::Variants(Vec::from_iter(opened))));
                }
                StudentKind::Net => return Ok(None),
            },
            Stage::Package
            | Stage::Model { .. }
            | Stage::Teach { .. }
            | Stage::TeachUnsure(..)
            | Stage::Learn(_) => {
                return Ok(None);
            }
        };
        let net = match self.frozen.take().filter(|(known, _)| *known == frozen) {
            Some((_, net)) => net,
            None => frozen::open(base, frozen, &plain.package, resources)?.into(),
        };
        self.frozen = Some((frozen, net.clone()));
        Ok(Some(Rivals::Head {
            net,
            features: self.features(base, frozen, facts.white)?,
            head: head
                .map(|file| frozen::load_head(base, file))
                .transpose()?
                .map(Arc::new),
        }))
    }
}

impl Rivals {
    /// Runs them on a batch, and notes their time.
    pub(super) fn hear(
        &self,
        facts: &RoundFacts,
        base: &Base,
        images: &[Loaded],
        findings: &mut Findings,
    ) -> anyhow::Result<Heard> {
        match self {
            Rivals::Head { net, features, head } => {
                let gate = facts.stage.gate();
                let (mut opinions, spent) = frozen::features(net, features, images, facts.white, gate)?;
                findings.student.add(spent);
                if let Stage::See(_) = facts.stage {
                    let seen = images
                        .iter()
                        .zip(&opinions)
                        .filter(|(_, opinion)| opinion.is_some());
                    Pool::add(base, facts.id, seen.map(|(image, _)| image))?;
                }
                let Some(head) = head else {
                    return Ok(Heard::default());
                };
                frozen::guess(head, &mut opinions)?;
                Ok(Heard(vec![opinions]))
            }
            Rivals::Variants(variants) => {
                let files = Vec::from_iter(images.iter().map(|image| image.file.clone()?.ok()));
                let mut heard = Heard::default();
                for Variant {
                    variant,
                    file,
                    predictors,
                } in variants
                {
                    let (opinions, spent) = opinions::of_net(predictors, &files, facts.white)?;
                    heard.0.push(opinions);
                    if let Stage::Compare(_) = facts.stage {
                        findings.variants.push(VariantTrial {
                            variant: *variant,
                            file: file.clone(),
                            spent,
                            model_seconds: 0.0,
                            changed: 0,
                        });
                    } else {
                        findings.student.add(spent);
                    }
                }
                Ok(heard)
            }
        }
    }

    /// Notes how their opinions of an image differ from the model's prediction, which is missing if the model has failed.
    pub(super) fn note(
        &self,
        stage: &Stage,
        opinions: &[Option<&Opinion>],
        (image, of_model): (&Loaded, Option<&Prediction>),
        package: &Package,
        findings: &mut Findings,
    ) -> anyhow::Result<()> {
        let model = students::model_of(package)?;
        let predictions = opinions
            .iter()
            .map(|opinion| opinion.map(|opinion| &opinion.prediction));
        if let Rivals::Head { .. } = self {
            let guessed = predictions.into_iter().next();
            return match (guessed, stage) {
                (_, Stage::Cascade(_)) => Ok(()),
                (Some(guessed), _) => {
                    students::note_guess(guessed, of_model, package, findings)?;
                    // Only a proof's scores calibrate a student.
                    if stage.gate().is_none() {
                        findings.scores.clear();
                    }
                    Ok(())
                }
                (None, _) => {
                    findings.classes.extend(
                        of_model
                            .map(|answer| students::classes_of(answer, model))
                            .transpose()?,
                    );
                    Ok(())
                }
            };
        }
        for (position, of_variant) in predictions.enumerate() {
            let Some(first) = of_model.or(of_variant) else {
                continue;
            };
            let both = [first, of_variant.unwrap_or(first)];
            let (classes, mut guess) = variants::compare(both, model, image.checksum().unwrap_or(0))?;
            if let Stage::Compare(_) = stage {
                let is_changed = of_model.is_some() != of_variant.is_some() || guess.classes != classes;
                findings.variants[position].changed += u64::from(is_changed);
            } else if let Stage::Prove(_) = stage {
                if of_variant.is_none() {
                    guess.confidence = 0.0;
                }
                if of_model.is_some() {
                    findings.classes.push(classes);
                    findings.guesses.push(guess);
                } else {
                    findings.guesses_for_errors.push(guess);
                }
            }
        }
        Ok(())
    }
}

impl Heard {
    pub(super) fn about(&self, place: usize) -> Vec<Option<&Opinion>> {
        self.0.iter().map(|opinions| opinions[place].as_ref()).collect()
    }

    /// The answer that stands for an image under this gate, in the model's form, and the name of its step.
    pub(super) fn take_if_sure(
        &mut self,
        place: usize,
        gate: &Gate,
        model: &Model,
    ) -> Option<(Opinion, &'static str)> {
        let mut opinion = self.0.first_mut()?[place].take()?;
        let is_variant = matches!(gate.kind, StudentKind::Variant(_));
        let guess = match opinion
            .prediction
            .probabilities()
            .filter(|_| !is_variant || model.has_probabilities())
        {
            Some(probabilities) => Guess::of(probabilities, model),
            None => Guess {
                confidence: 1.0,
                classes: Vec::new(),
            },
        };
        if !gate.passes(&guess) {
            return None;
        }
        if let StudentKind::Variant(variant) = gate.kind {
            return Some((opinion, variant.step()));
        }
        opinion.prediction = loss::as_model(opinion.prediction, model, Some(&gate.calibration));
        // A detector's row has a size only if the model has answered.
        opinion.details.size = None;
        Some((opinion, HEAD_STEP))
    }
}

/// Gives the trials of a batch the model's time for it.
pub(super) fn note_model_time(findings: &mut Findings) {
    let Spent { seconds, .. } = findings.model;
    for trial in &mut findings.variants {
        trial.model_seconds = seconds;
    }
}
