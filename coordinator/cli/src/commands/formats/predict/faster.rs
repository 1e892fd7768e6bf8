//! Says what `--faster` has proved and gained.

use super::nets::Answerer;
use imgcalc_client::lead::classes;
use imgcalc_client::units::{self, grouped, limit};
use imgcalc_jobs::predict::TableSummary;
use imgcalc_planning::methods::students::predict::{Gain, Proof};
use imgcalc_program::printable;
use imgcalc_shared::model::{Answer, Model};
use imgcalc_shared::predict::{ModelVariant, Round, Stage};
use serde::Serialize;

const OUTDATED: &str = "Files have been deleted or changed since the proof, which was about the files of that time. The student's mistakes may be a \
                        larger share of those that remain, and may be all that is left of a class. For a new proof, change --lose; the model's answers are kept.";

/// The field names are part of the public interface.
#[derive(Default, Serialize)]
pub(super) struct Faster {
    lose: Option<f64>,
    /// One for each time that a student has answered new files.
    proofs: Vec<Proof>,
    /// Whether files have been deleted or changed since. The proofs then say nothing about the shares among the others.
    is_outdated: bool,
    /// Why the model has answered the latest files alone.
    no_students: Option<String>,
    /// Of all runs with these limits.
    gain: Option<Gain>,
    #[serde(skip)]
    model: Option<Model>,
}

/// What a proof has measured, and what it does not cover.
fn about_sample(proof: &Proof) -> Vec<(&'static str, String)> {
    let protection = proof.protection.as_ref();
    let suspects = classes::suspects(protection);
    let (changed, repair) = if suspects.is_some() {
        (proof.changed_before_repair, " without a repair")
    } else {
        (proof.changed, "")
    };
    let answerer = proof
        .variant
        .map_or("the student".into(), |variant| variant.to_string());
    let mut facts = vec![(
        "sample",
        format!(
            "{answerer} would have changed {} of {} fresh images{repair}",
            grouped(changed),
            grouped(proof.images)
        ),
    )];
    let measured = proof.classes.iter().map(classes::measured);
    let about_classes = suspects
        .into_iter()
        .chain(classes::deferred(&proof.deferred))
        .chain(measured);
    facts.extend(
        about_classes
            .filter(|text| !text.is_empty())
            .map(|text| ("classes", text)),
    );
    facts.extend(classes::unprotected(protection).map(|text| ("warning", text)));
    facts.push(("not proved", "the share in a single subfolder".into()));
    if proof.variant.is_none() {
        let scale = if proof.is_calibrated {
            "mapped to the model's scale"
        } else {
            "on its own scale"
        };
        facts.push((
            "",
            format!("the student's confidences, which are {scale}; --threshold proves a cut-off"),
        ));
    }
    facts
}

/// What the limit means for this model.
fn claim(lose: f64, model: Option<&Model>) -> String {
    let lose = limit(lose);
    match model.map(|model| (model.answer(), model.partial_loss())) {
        Some((_, Some(part))) => format!("the answers lose on average at most {lose} of {part}"),
        Some((Answer::Neighbour, None)) => format!(
            "at most {lose} of the embeddings have a cosine similarity below {} to the model's",
            ModelVariant::SIMILARITY_MIN
        ),
        Some((_, None)) | None => format!("at most {lose} of the answers differ from the model's"),
    }
}

fn about_gain(gain: &Gain) -> Vec<(&'static str, String)> {
    let verdict = |speedup: f64| {
        if speedup > 1.0 {
            format!("{speedup:.1}× as fast as the model alone")
        } else {
            format!("{:.0} % more time than the model alone", 100.0 / speedup - 100.0)
        }
    };
    let [busy, model] = [gain.seconds, gain.model_seconds].map(units::duration);
    let cost = (
        "cost",
        format!("{busy} of CPU or GPU time, against about {model}"),
    );
    let Some(elapsed) = gain.elapsed else {
        return vec![
            ("speed", format!("{}, with all set-up", verdict(gain.speedup))),
            cost,
        ];
    };
    let counted = |count: u32, word: &str| match count {
        0 => None,
        1 => Some(format!("1 {word}")),
        _ => Some(format!("{} {word}s", grouped(count.into()))),
    };
    let devices = [
        counted(elapsed.gpus, "GPU"),
        counted(elapsed.devices.saturating_sub(elapsed.gpus), "core"),
    ];
    let took = format!(
        "{} on {}, against about {}",
        units::duration(elapsed.seconds),
        Vec::from_iter(devices.into_iter().flatten()).join(" and "),
        units::duration(elapsed.model_seconds)
    );
    vec![
        (
            "speed",
            format!("{}, with all set-up and waiting", verdict(elapsed.speedup)),
        ),
        ("took", took),
        cost,
    ]
}

impl Faster {
    /// `None` without `--faster`. `uncounted_seconds` is the CPU time of the run that no round has counted.
    pub(super) fn of(table: &TableSummary, answerer: &Answerer, uncounted_seconds: f64) -> Option<Faster> {
        let Some(faster) = &answerer.faster else {
            return answerer.refusal.map(|why| Faster {
                no_students: Some(why.into()),
                ..Faster::default()
            });
        };
        let job = faster.after(&table.rounds, table.listing, 0);
        let is_current =
            |round: &&Round| round.limits == Some(faster.limits.digest()) && round.listing == job.listing;
        let why = |round: &Round| match &round.stage {
            Stage::Model { why } if !why.is_empty() => Some(why.clone()),
            _ => None,
        };
        Some(Faster {
            lose: Some(faster.limits.lose),
            proofs: job.proofs(),
            is_outdated: table.has_lost_rows,
            no_students: table.rounds.iter().filter(is_current).find_map(why),
            gain: job.gain(uncounted_seconds),
            model: Some(faster.setup.model.clone()),
        })
    }

    /// One fact a line. A student that has not answered, or an outdated proof, comes first.
    pub(super) fn facts(&self) -> Vec<(&'static str, String)> {
        let mut facts = Vec::new();
        if let Some(why) = &self.no_students {
            let which = if self.proofs.is_empty() {
                ""
            } else {
                " the latest files"
            };
            facts.push((
                "warning",
                format!("No student has answered{which}, because {}.", printable(why)),
            ));
        }
        let is_outdated = self.is_outdated && !self.proofs.is_empty();
        facts.extend(is_outdated.then(|| ("warning", OUTDATED.into())));
        let gain = self
            .gain
            .iter()
            .filter(|gain| !self.proofs.is_empty() || gain.seconds >= 60.0);
        facts.extend(gain.flat_map(about_gain));
        if let Some((proof, lose)) = self.proofs.last().zip(self.lose).filter(|_| !is_outdated) {
            facts.push((
                "proved",
                format!("with 95 % certainty, {}", claim(lose, self.model.as_ref())),
            ));
            facts.extend(
                proof
                    .classes
                    .iter()
                    .map(|check| ("", format!("and the table {}", classes::proved(check)))),
            );
            if self.proofs.len() > 1 {
                facts.push((
                    "",
                    format!(
                        "by each of {} runs, for its own files; the latest follows",
                        self.proofs.len()
                    ),
                ));
            }
            facts.extend(about_sample(proof));
        }
        facts
    }
}
