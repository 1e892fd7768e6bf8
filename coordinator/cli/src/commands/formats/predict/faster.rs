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
fn about_sample(proof: &Proof) -> Vec<String> {
    let protection = proof.protection.as_ref();
    let suspects = classes::suspects(protection);
    let allows_changes = suspects.is_none() && (proof.variant.is_none() || proof.model_share > 0.0);
    let mut sentences = vec![format!(
        "In a fresh random sample of {} images, {} would have changed {}{}; {}the table's share may differ.",
        grouped(proof.images),
        proof
            .variant
            .map_or("the student".into(), |variant| variant.to_string()),
        grouped(if suspects.is_some() {
            proof.changed_before_repair
        } else {
            proof.changed
        }),
        if suspects.is_some() {
            " without a repair"
        } else {
            ""
        },
        if allows_changes {
            "its threshold was set to allow that many, so "
        } else {
            ""
        },
    )];
    sentences.extend(suspects);
    sentences.extend(classes::deferred(&proof.deferred));
    sentences.extend(proof.classes.iter().map(classes::measured));
    sentences.extend(classes::unprotected(protection));
    sentences.push("The proof covers the answers of all files together, not a single subfolder.".into());
    if proof.variant.is_some() {
        return sentences;
    }
    let scale = if proof.is_calibrated {
        "The student's confidences are mapped to the model's scale, without a proof"
    } else {
        "Any confidences of the student are on its own scale"
    };
    sentences.push(format!(
        "{scale}; to prove a cut-off, give it as --threshold; the model's answers are kept."
    ));
    sentences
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

fn gain_in_words(gain: &Gain) -> String {
    let verdict = |speedup: f64| {
        if speedup > 1.0 {
            format!("{speedup:.1}× as fast")
        } else {
            format!("{:.0} % more", 100.0 / speedup - 100.0)
        }
    };
    let [busy, model] = [gain.seconds, gain.model_seconds].map(units::duration);
    let Some(elapsed) = gain.elapsed else {
        return format!(
            "With all set-up, this took {busy} of CPU or GPU time. The model alone would have taken about {model}, so that is {}.",
            verdict(gain.speedup)
        );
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
    format!(
        "With all set-up and waiting, this took {} on {}. The model alone would have taken about {}, so that is {}. They were busy for {busy} in all, \
         against about {model}.",
        units::duration(elapsed.seconds),
        Vec::from_iter(devices.into_iter().flatten()).join(" and "),
        units::duration(elapsed.model_seconds),
        verdict(elapsed.speedup)
    )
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

    pub(super) fn text(&self) -> String {
        let mut sentences = Vec::new();
        if self.is_outdated && !self.proofs.is_empty() {
            sentences.push(OUTDATED.into());
        } else if let Some((proof, lose)) = self.proofs.last().zip(self.lose) {
            let recalls = proof
                .classes
                .iter()
                .map(|check| format!(", and the table {}", classes::proved(check)));
            let scope = if self.proofs.len() > 1 {
                format!(
                    " Each of {} runs has proved that for its own files; the latest follows.",
                    self.proofs.len()
                )
            } else {
                String::new()
            };
            sentences.push(format!(
                "With 95 % certainty, {}{}.{scope}",
                claim(lose, self.model.as_ref()),
                recalls.collect::<String>()
            ));
            sentences.extend(about_sample(proof));
        }
        let whose = if self.proofs.is_empty() {
            "No student has answered"
        } else {
            "No student has answered the latest files"
        };
        sentences.extend(
            self.no_students
                .iter()
                .map(|why| format!("{whose}, because {}.", printable(why))),
        );
        let gain = self
            .gain
            .iter()
            .filter(|gain| !self.proofs.is_empty() || gain.seconds >= 60.0);
        sentences.extend(gain.map(gain_in_words));
        sentences.join(" ")
    }
}
