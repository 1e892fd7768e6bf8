//! The rounds in which a source becomes a table of answers. The planner chooses each, and workers report what they have found.

mod audit;
mod students;
mod usage;

pub use audit::{AuditCounts, Tally};
pub use students::{FittedHead, FrozenNet, ModelVariant, StudentKind, VariantTrial};
pub use usage::{LeftOut, Usage};

use crate::dataset::ObjectRef;
use crate::digest::Digest;
use crate::format::Format;
use crate::model::{Calibration, Model, is_sure};
use crate::task::{Backbone, Input, Lesson, TrainTask};
use serde::{Deserialize, Serialize, Serializer};

/// What happens to the images of a round.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Stage {
    /// They pass through all steps of the package. A model is a package with one step.
    Package,
    /// Only the last step answers them.
    Model {
        /// Why no student does; empty if that needs no word.
        why: String,
    },
    /// The model answers them, and its answers become lessons.
    Teach {
        /// That of the lessons.
        format: Format,
        /// Whether the first unit finds [`Lesson::invariance`].
        tries_flips: bool,
    },
    /// The same for those that a student is unsure of. The others stay without an answer.
    TeachUnsure(Format, Gate),
    /// Each course trains one student. Meanwhile, other workers treat any images as in [`Stage::Teach`].
    Learn(Vec<Course>),
    /// This net gives their features, and they become the pool. None is answered. A head is then fitted.
    See(FrozenNet),
    /// The model answers them, and their features are kept.
    Ask {
        /// The net that gives those.
        frozen: FrozenNet,
        /// With a head, the images are the first of its ranking, and not random. Its guesses are noted, and the next head is fitted.
        head: Option<FittedHead>,
    },
    /// The model answers them, and these variants of it are timed beside it.
    Compare(Vec<ModelVariant>),
    /// The model answers them, and the guesses of this student are noted.
    Prove(Gate),
    /// The student answers if it may, and otherwise the model does.
    Cascade(Gate),
}

/// A student, and the images that it answers.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Gate {
    /// Its file.
    pub student: ObjectRef,
    /// What that holds.
    #[serde(default, skip_serializing_if = "StudentKind::is_net")]
    pub kind: StudentKind,
    /// What a net reads.
    pub format: Format,
    /// The least confidence at which it answers.
    pub threshold: f32,
    /// The [`Guess::classes`] that it may not give.
    pub deferred: Vec<Vec<u16>>,
    /// For the probabilities of its answers.
    #[serde(default, skip_serializing_if = "Calibration::is_identity")]
    pub calibration: Calibration,
    /// How its proof is drawn. `None` in a search for unsure images, and in rounds of version 0.4.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sampling: Option<Sampling>,
}

/// See [`Gate::sampling`].
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sampling {
    /// The number of files that the proof's first sample is drawn from.
    pub files: u64,
    /// Whether this round's images are drawn to prove a repair.
    pub is_for_repair: bool,
}

/// One training of a student.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Course {
    /// Its epochs are the most.
    pub task: TrainTask,
    /// Those of the training that it continues.
    pub weights: Option<ObjectRef>,
    /// Set only by version 0.4.0, for the head of a pretrained net.
    pub backbone: Option<Backbone>,
    /// The budget, which decides the epochs.
    pub seconds: f64,
}

/// What a student says about an image.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Guess {
    /// See [`Model::confidence`].
    pub confidence: f32,
    /// See [`Model::classes_in`].
    pub classes: Vec<u16>,
}

/// A student after a [`Course`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Learned {
    /// The place of that course in its round.
    pub course: usize,
    /// For a further course.
    pub weights: ObjectRef,
    /// Its package.
    pub student: ObjectRef,
    /// What its net takes for an image.
    pub net_seconds: f64,
    /// For each image of the course's validation.
    pub guesses: Vec<Guess>,
}

/// What a unit has found, or all units of a round. Times are CPU seconds, or seconds of a GPU.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Findings {
    /// All that it has taken.
    pub seconds: f64,
    /// The same by the wall clock, from the end of the round before. Only a whole round has it.
    pub elapsed: f64,
    /// The workers that have taken part.
    pub crew: Crew,
    /// The images that have got an answer.
    pub answered: u64,
    /// The model's images, with their decoding.
    pub model: Spent,
    /// The part of the model's time that was decoding.
    pub model_decoding: f64,
    /// The model's time by the wall clock, for each core or GPU. Other work on the machine makes it longer.
    pub model_elapsed: f64,
    /// A student's images, with their decoding. Without a student, only the decoding for the lessons.
    pub student: Spent,
    /// Of files and columns.
    pub bytes_read: u64,
    /// The images whose values came from columns.
    pub from_columns: u64,
    /// The model's classes for each image that was taught or proved.
    pub classes: Vec<Vec<u16>>,
    /// For the same images, unless they were taught.
    pub guesses: Vec<Guess>,
    /// In a proof, a student's guesses for the images on which the model has failed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub guesses_for_errors: Vec<Guess>,
    /// In a proof, each guess with the [`Model::top_scores`] of the student and of the model.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub scores: Vec<(Guess, [Vec<f32>; 2])>,
    /// Their images are those of `classes`, in order.
    pub lessons: Vec<Lesson>,
    /// See [`Stage::Learn`].
    pub students: Vec<Learned>,
    /// See [`Stage::fits_head`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub head: Option<FittedHead>,
    /// See [`Stage::Compare`]. A variant that cannot run is missing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub variants: Vec<VariantTrial>,
    /// What the students of a package would have changed.
    #[serde(skip_serializing_if = "AuditCounts::is_empty")]
    pub audit: AuditCounts,
    /// For the summary of the run. A [`Round`] does not keep it.
    #[serde(skip_serializing_if = "Usage::is_empty")]
    pub usage: Usage,
}

/// Some worker processes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Crew {
    /// Their number.
    pub workers: u32,
    /// The number of their GPUs, and of the cores of those that have none.
    pub width: u32,
    /// The GPUs among those.
    pub gpus: u32,
}

/// The time for some images.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Spent {
    /// Their number.
    pub images: u64,
    /// For all of them.
    pub seconds: f64,
}

/// A round of a table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Round {
    /// What it does.
    pub stage: Stage,
    /// Stands for the limits of `--faster`. A student's answers count only under the same ones.
    pub limits: Option<Digest>,
    /// Stands for all files of the source. A proof holds only for the same ones.
    pub listing: Digest,
    /// Until it has ended, only the time of its set-up.
    pub findings: Findings,
}

impl Stage {
    /// The frozen net for which a head is fitted at the end of the round.
    pub fn fits_head(&self) -> Option<FrozenNet> {
        if let Stage::See(frozen)
        | Stage::Ask {
            frozen,
            head: Some(_),
        } = self
        {
            Some(*frozen)
        } else {
            None
        }
    }

    /// The format of the lessons that the model's answers become.
    pub fn lesson_format(&self) -> Option<Format> {
        match self {
            Stage::Teach { format, .. } | Stage::TeachUnsure(format, _) => Some(*format),
            Stage::Learn(courses) => {
                let Input::Format(format) = courses.first()?.task.input else {
                    return None;
                };
                Some(format)
            }
            Stage::Package
            | Stage::Model { .. }
            | Stage::See(_)
            | Stage::Ask { .. }
            | Stage::Compare(_)
            | Stage::Prove(_)
            | Stage::Cascade(_) => None,
        }
    }

    /// The student that takes part.
    pub fn gate(&self) -> Option<&Gate> {
        if let Stage::TeachUnsure(_, gate) | Stage::Prove(gate) | Stage::Cascade(gate) = self {
            Some(gate)
        } else {
            None
        }
    }
}

impl Round {
    /// Whether one proof covers this round and the next, because they have the same limits and files.
    pub fn shares_proof_with(&self, next: &Round) -> bool {
        (self.limits, self.listing) == (next.limits, next.listing)
    }

    /// Turns the audited images that version 0.4.0 has listed into [`Findings::audit`].
    pub fn with_counted_audits(mut self) -> Round {
        if self.stage == Stage::Package {
            let classes = std::mem::take(&mut self.findings.classes);
            let guesses = std::mem::take(&mut self.findings.guesses);
            for (of_model, guess) in classes.iter().zip(&guesses) {
                self.findings.audit.record(of_model, &guess.classes);
            }
        }
        self
    }
}

impl Gate {
    /// One that lets every guess stand.
    pub fn open(student: ObjectRef, kind: StudentKind, format: Format) -> Gate {
        Gate {
            student,
            kind,
            format,
            threshold: 0.0,
            deferred: Vec::new(),
            calibration: Calibration::default(),
            sampling: None,
        }
    }

    /// Whether such a guess stands.
    pub fn passes(&self, guess: &Guess) -> bool {
        is_sure(guess.confidence, self.threshold) && !self.deferred.contains(&guess.classes)
    }
}

impl Guess {
    /// From the probabilities of a student of this model.
    pub fn of(probabilities: &[f32], model: &Model) -> Guess {
        Guess {
            confidence: model.confidence(probabilities),
            classes: model
                .classes_in(&model.decision(probabilities), probabilities.len())
                .into(),
        }
    }
}

/// A proof has many guesses, so they are written without field names. Both forms are read.
impl Serialize for Guess {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.confidence, &self.classes).serialize(serializer)
    }
}

impl Findings {
    /// Whether the planner can calculate with them.
    pub(crate) fn is_plausible(&self) -> bool {
        let times = [
            self.seconds,
            self.elapsed,
            self.model.seconds,
            self.model_decoding,
            self.model_elapsed,
            self.student.seconds,
        ];
        times.into_iter().all(f64::is_finite)
            && self.guesses.len() <= self.classes.len()
            && self.audit.is_plausible()
    }

    /// Adds those of the next unit.
    pub fn add(&mut self, more: Findings) {
        self.seconds += more.seconds;
        self.elapsed += more.elapsed;
        self.crew.workers = self.crew.workers.saturating_add(more.crew.workers);
        self.crew.width = self.crew.width.saturating_add(more.crew.width);
        self.crew.gpus = self.crew.gpus.saturating_add(more.crew.gpus);
        self.answered += more.answered;
        self.model.add(more.model);
        self.model_decoding += more.model_decoding;
        self.model_elapsed += more.model_elapsed;
        self.student.add(more.student);
        self.bytes_read += more.bytes_read;
        self.from_columns += more.from_columns;
        self.classes.extend(more.classes);
        self.guesses.extend(more.guesses);
        self.guesses_for_errors.extend(more.guesses_for_errors);
        self.scores.extend(more.scores);
        self.lessons.extend(more.lessons);
        self.students.extend(more.students);
        self.head = more.head.or(self.head.take());
        for trial in more.variants {
            trial.add_to(&mut self.variants);
        }
        self.audit.add(more.audit);
        self.usage.add(more.usage);
    }
}

impl Spent {
    /// Adds further images.
    pub fn add(&mut self, more: Spent) {
        self.images += more.images;
        self.seconds += more.seconds;
    }

    /// The mean for an image; 0 without any.
    pub fn each(self) -> f64 {
        self.seconds / self.images.max(1) as f64
    }
}
