//! Says what a table holds, and what `--faster` has proved and gained.

use super::nets::Answerer;
use super::usage::UsageSummary;
use crate::show::{lead, output};
use anyhow::bail;
use imgcalc_client::lead::classes;
use imgcalc_client::units::{self, grouped, limit, percent};
use imgcalc_data::predict::{Correction, Counts, Place, TableSummary};
use imgcalc_planning::students::predict::{Gain, Proof, alarm};
use imgcalc_program::printable;
use imgcalc_shared::predict::{Round, Stage};
use serde::Serialize;
use std::num::NonZeroU16;

/// The most classes and errors in the text. The JSON has all classes, and the table all errors.
const CLASSES_MAX: usize = 12;
const ERRORS_MAX: usize = 3;
const OUTDATED: &str = "Files have been deleted or changed since the proof, which was about the files of that time. The student's mistakes may be a \
                        larger share of those that remain, and may be all that is left of a class. For a new proof, change --lose; the model's answers are kept.";

/// The field names are part of the public interface.
#[derive(Serialize)]
pub(super) struct Summary {
    out: String,
    /// The name of the table beside COCO results.
    table: Option<String>,
    #[serde(flatten)]
    counts: Counts,
    /// The files that had no valid row before this run.
    new: u64,
    /// The new rows that come from kept answers, without any net.
    reused: u64,
    /// The new rows that an earlier run had answered.
    answered_again: Vec<AnsweredAgain>,
    /// The level of 16-bit images that becomes white.
    white: Option<NonZeroU16>,
    /// Files that are no images, and have no row.
    passed_over: usize,
    #[serde(skip)]
    passed_example: Option<String>,
    /// By the rounds that this run has ended.
    bytes_read: u64,
    from_columns: u64,
    #[serde(flatten)]
    usage: UsageSummary,
    /// `None` unless it is a package with students.
    audit: Option<Audit>,
    /// `None` without `--faster`.
    faster: Option<Faster>,
}

#[derive(Serialize)]
struct AnsweredAgain {
    correction: Correction,
    rows: u64,
    reason: &'static str,
}

#[derive(Serialize)]
struct Audit {
    images: u64,
    changed: u64,
    limit: f64,
    alarm: Option<String>,
}

#[derive(Default, Serialize)]
struct Faster {
    lose: Option<f64>,
    /// One for each time that a student has answered new files.
    proofs: Vec<Proof>,
    /// Whether files have been deleted or changed since. The proofs then say nothing about the shares among the others.
    is_outdated: bool,
    /// Why the model has answered the latest files alone.
    no_students: Option<String>,
    /// Of all runs with these limits.
    gain: Option<Gain>,
}

impl Summary {
    /// `uncounted_seconds` is the CPU time of the run that no round has counted.
    pub(super) fn of(
        place: &Place,
        table: TableSummary,
        answerer: &Answerer,
        uncounted_seconds: f64,
    ) -> Summary {
        let rounds = &table.rounds;
        let audited = || rounds.iter().map(|round| round.findings.audit.all);
        let faster = answerer.faster.as_ref().map(|faster| {
            let job = faster.after(rounds, table.listing, 0);
            let is_current =
                |round: &&Round| round.limits == Some(faster.limits.digest()) && round.listing == job.listing;
            let why = |round: &Round| match &round.stage {
                Stage::Model { why } if !why.is_empty() => Some(why.clone()),
                _ => None,
            };
            Faster {
                lose: Some(faster.limits.lose),
                proofs: job.proofs(),
                is_outdated: table.has_lost_rows,
                no_students: rounds.iter().filter(is_current).find_map(why),
                gain: job.gain(uncounted_seconds),
            }
        });
        let refused = answerer.refusal.map(|why| Faster {
            no_students: Some(why.into()),
            ..Faster::default()
        });
        let (passed_over, passed_example) = table.passed_over;
        Summary {
            out: place.to_string(),
            table: place.is_coco().then(|| printable(place.beside_coco())),
            counts: table.counts,
            new: table.new,
            reused: table.reused,
            answered_again: table
                .corrections
                .into_iter()
                .map(|(correction, rows)| AnsweredAgain {
                    correction,
                    rows,
                    reason: correction.reason(),
                })
                .collect(),
            white: table.white,
            passed_over,
            passed_example,
            bytes_read: table.bytes_read,
            from_columns: table.from_columns,
            usage: UsageSummary::of(&table.usage),
            audit: answerer.package.students.as_ref().map(|students| Audit {
                images: audited().map(|tally| tally.images).sum(),
                changed: audited().map(|tally| tally.changed).sum(),
                limit: students.changes_max,
                alarm: alarm(students, &answerer.package.classes, rounds),
            }),
            faster: faster.or(refused),
        }
    }

    /// Fails unless some row has an answer.
    pub(super) fn check_answers(&self) -> anyhow::Result<()> {
        if self.counts.errors < self.counts.rows {
            return Ok(());
        }
        match self.counts.first_errors.first() {
            Some(file) => bail!(
                "no image could be used; {}: {}",
                printable(&file.name),
                printable(&file.reason)
            ),
            None => bail!("the source holds no image files"),
        }
    }

    pub(super) fn text(&self) -> String {
        let counts = &self.counts;
        let steps: Vec<String> = counts
            .steps
            .iter()
            .map(|(step, &images)| format!("{} by {step}", grouped(images)))
            .collect();
        let mut facts = vec![("table", self.out.clone())];
        facts.extend(
            self.table
                .iter()
                .map(|name| ("with a row for each image", format!("{name}, beside it"))),
        );
        facts.push((
            "rows",
            format!(
                "{}, with {} from this run",
                grouped(counts.rows),
                grouped(self.new)
            ),
        ));
        if self.reused > 0 {
            facts.push((
                "reused",
                format!("{} kept answers, for which no net has run", grouped(self.reused)),
            ));
        }
        for again in &self.answered_again {
            facts.push((
                "answered again",
                format!("{}, because {}", grouped(again.rows), again.reason),
            ));
        }
        if let Some(name) = counts.first_dropped.first() {
            facts.push((
                "rows dropped",
                format!(
                    "{}, whose files have left the source, such as {}",
                    grouped(counts.dropped),
                    printable(name)
                ),
            ));
        }
        if let Some(white) = self.white {
            facts.push(("white", format!("level {white} of 16-bit images")));
        }
        facts.extend((!steps.is_empty()).then(|| ("answers", steps.join(", "))));
        facts.extend((counts.nothing_found > 0).then(|| ("nothing found", grouped(counts.nothing_found))));
        facts.push(("errors", grouped(counts.errors)));
        let errors = counts.first_errors.iter().take(ERRORS_MAX);
        facts.extend(errors.map(|one| {
            (
                "",
                format!("{}: {}", printable(&one.name), printable(&one.reason)),
            )
        }));
        let others = |name: &String| {
            (
                "other files",
                format!(
                    "{}, such as {}",
                    grouped(self.passed_over as u64),
                    printable(name)
                ),
            )
        };
        facts.extend(self.passed_example.iter().map(others));
        let columns = if self.from_columns > 0 {
            format!(", with {} images from columns", grouped(self.from_columns))
        } else {
            String::new()
        };
        facts.extend((self.bytes_read > 0).then(|| {
            (
                "read",
                format!("{}{columns}", units::bytes(self.bytes_read as f64)),
            )
        }));
        facts.extend(self.usage.facts());
        let sentences = self
            .audit
            .iter()
            .map(Audit::text)
            .chain(self.faster.iter().map(Faster::text));
        let sentences = sentences
            .filter(|text| !text.is_empty())
            .map(|text| lead::wrapped(&text));
        output::sections(
            [output::facts(facts)]
                .into_iter()
                .chain(self.classes())
                .chain(sentences),
        )
    }

    fn classes(&self) -> Option<String> {
        let mut all: Vec<(&String, &u64)> = self.counts.classes.iter().collect();
        all.sort_by(|one, other| other.1.cmp(one.1));
        let row = |(name, images): &(&String, &u64)| {
            vec![
                name.to_string(),
                grouped(**images),
                percent(Some(**images as f64 / self.counts.rows as f64)),
            ]
        };
        let more = all.len().saturating_sub(CLASSES_MAX);
        let rest = (more > 0).then(|| vec![format!("{more} more, which --json lists")]);
        (!all.is_empty()).then(|| {
            output::table(
                "class | >images | >share",
                all.iter().take(CLASSES_MAX).map(row).chain(rest),
            )
            .to_string()
        })
    }
}

impl Audit {
    fn text(&self) -> String {
        match &self.alarm {
            Some(why) => format!("The model has answered every image, because {}.", printable(why)),
            None => format!(
                "The package's limit was proved on the images of its search, not on these. Its students would have changed {} of {} audited answers here; the audit allows {}.",
                grouped(self.changed),
                grouped(self.images),
                percent(Some(self.limit))
            ),
        }
    }
}

/// What a proof has measured, and what it does not cover.
fn about_sample(proof: &Proof) -> Vec<String> {
    let protection = proof.protection.as_ref();
    let suspects = classes::suspects(protection);
    let mut sentences = vec![format!(
        "In a fresh random sample of {} images, the student would have changed {}{}; its threshold was set to allow that many, so the table's share may differ.",
        grouped(proof.images),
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
    )];
    sentences.extend(suspects);
    sentences.extend(classes::deferred(&proof.deferred));
    sentences.extend(proof.classes.iter().map(classes::measured));
    sentences.extend(classes::unprotected(protection));
    sentences.push("The proof covers the answers of all files together, not a single subfolder.".into());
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

impl Faster {
    fn text(&self) -> String {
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
                "With 95 % certainty, at most {} of the answers differ from the model's{}.{scope}",
                limit(lose),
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
        sentences.extend(self.gain.iter().filter(|gain| !self.proofs.is_empty() || gain.seconds >= 60.0).map(|gain| {
            let [own, model] = [gain.seconds, gain.model_seconds].map(units::duration);
            let verdict = if gain.speedup > 1.0 { format!("{:.1}× as fast", gain.speedup) } else { format!("{:.0} % more", 100.0 / gain.speedup - 100.0) };
            format!("With all set-up, this took {own} of CPU or GPU time. The model alone would have taken about {model}, so that is {verdict}.")
        }));
        sentences.join(" ")
    }
}
