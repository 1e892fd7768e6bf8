//! What a search for a faster model asks of workers, besides profiles and trainings.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::speed::is_time;
use super::{
    Backbone, BatchTimes, Changes, Compared, Conditions, Guess, Lesson, Measured, ModelAnswer, Outcome,
    StepCost, TaskId,
};
use crate::dataset::ObjectRef;
use crate::format::Format;
use crate::model::{Calibration, Model, Rules};
use crate::training::Net;

/// See [`super::ModelStep::Faster`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum FasterStep {
    /// Stores the images in this format, together with the model's probabilities.
    Teach(Format),
    /// The same with the values that students get of JPEG files; see [`crate::package::Students::scaled_jpeg`].
    TeachScaled(Format),
    /// Stores the model's predictions, for [`super::ModelTask::recorded`].
    Record,
    /// Stores the features of the images. The task's model is [only a geometry](Model::only_geometry), so other models share it.
    See(Backbone),
    /// Writes the package of a trained student.
    Export {
        /// Its net.
        net: Net,
        /// Its number of outputs.
        classes: u16,
        /// Its last training.
        training: TaskId,
        /// The result of that.
        weights: ObjectRef,
        /// What it is to read. The factor need not be the one that it was trained on.
        format: Format,
    },
    /// Finds out which smaller pictures the model takes.
    Lighten {
        /// Whether it is also quantised, with the task's images for calibration.
        int8: bool,
        /// Whether it is also converted to float16.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        float16: bool,
        /// Whether the outcome has [`Lightened::scaled_jpeg`].
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        scaled_jpeg: bool,
    },
    /// Like [`super::ModelStep::Compare`], with a row for each of these.
    Compare {
        /// What answers in place of the model.
        steps: Vec<CascadeStep>,
        /// The dataset's groups, if the outcome is to list them.
        groups: Option<ObjectRef>,
        /// For mAP, the model's class for each of the dataset's.
        annotated: Vec<u16>,
        /// Whether the outcome has [`Compared::classes`] and [`Changes::class_losses`].
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        by_class: bool,
        /// Whether the outcome has [`Changes::scores`].
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        scores: bool,
    },
    /// Like [`FasterStep::Price`], for stored builds that know no batches.
    Time {
        /// What is timed.
        steps: Vec<CascadeStep>,
        /// That of converted files, if there are students.
        format: Option<Format>,
        /// Hardware class that the times are valid for.
        hardware: String,
    },
    /// Times steps in alternation, each alone.
    Price {
        /// What is timed.
        steps: Vec<CascadeStep>,
        /// That of converted files, if there are students.
        format: Option<Format>,
        /// Hardware class that the times are valid for.
        hardware: String,
    },
    /// Times a cascade in the predictor.
    Measure {
        /// What is timed.
        cascade: Box<Cascade>,
        /// The number of images that it is given together.
        at_once: u32,
        /// Whether it gets converted files.
        converted: bool,
        /// Hardware class that the times are valid for.
        hardware: String,
    },
}

/// One way to get an answer.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CascadeStep {
    /// The package of a student.
    Student(ObjectRef),
    /// The same if it reads JPEG files as [`crate::package::Students::scaled_jpeg`] says.
    ScaledStudent(ObjectRef),
    /// The model, on the original or on what is left of it in a format.
    Last(LastStep, Option<Format>),
}

/// A variant of the model. The default is the model as it is.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LastStep {
    /// Its file in 8-bit integers.
    pub int8: Option<ObjectRef>,
    /// See [`crate::model::Rules::shrink`].
    pub shrink: Option<u8>,
    /// Its file in float16, instead of `int8`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub float16: Option<ObjectRef>,
    /// See [`Rules::scaled_jpeg`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub scaled_jpeg: bool,
}

/// Students that answer if they are confident, and the step that answers otherwise.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cascade {
    /// Their packages, in the order in which they run.
    pub students: Vec<ObjectRef>,
    /// They read prefixes of this.
    pub format: Format,
    /// One for each, growing.
    pub keeps: Vec<u16>,
    /// The least [`crate::model::Model::confidence`] with which they answer.
    pub threshold: f32,
    /// See [`crate::package::Students::deferred`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deferred: Vec<ModelAnswer>,
    /// See [`crate::package::Students::watched`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub watched: Vec<(u16, f32)>,
    /// See [`crate::package::Students::scaled_jpeg`].
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub scaled_jpeg: bool,
    /// See [`crate::package::Students::calibrations`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub calibrations: Vec<Calibration>,
    /// What answers the rest.
    pub last: LastStep,
}

/// The outcome of [`FasterStep::Lighten`].
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Lightened {
    /// The model in 8-bit integers.
    pub int8: Option<ObjectRef>,
    /// The model in float16.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub float16: Option<ObjectRef>,
    /// Whether [`Rules::scaled_jpeg`] applies to any of the images.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub scaled_jpeg: bool,
    /// Why it cannot be quantised or converted.
    pub refusal: Option<String>,
    /// The values of [`LastStep::shrink`] that work.
    pub shrinks: Vec<u8>,
}

/// What a step takes for one image, in µs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StepTime {
    /// To get its input from an original file. That of a student does not include decoding, which all steps share.
    pub source_us: f64,
    /// To get it from a converted file.
    pub converted_us: f64,
    /// To run its net.
    pub net_us: f64,
}

impl FasterStep {
    /// The class that it measures times on, if it does.
    pub(super) fn hardware(&self) -> Option<&str> {
        match self {
            FasterStep::Time { hardware, .. }
            | FasterStep::Price { hardware, .. }
            | FasterStep::Measure { hardware, .. } => Some(hardware),
            FasterStep::Teach(_)
            | FasterStep::TeachScaled(_)
            | FasterStep::Record
            | FasterStep::See(_)
            | FasterStep::Export { .. }
            | FasterStep::Lighten { .. }
            | FasterStep::Compare { .. } => None,
        }
    }

    /// How often the model runs on each image.
    pub(super) fn passes(&self) -> usize {
        let is_variant = |step: &&CascadeStep| matches!(step, CascadeStep::Last(last, format) if format.is_some() || *last != LastStep::default());
        match self {
            FasterStep::Teach(_)
            | FasterStep::TeachScaled(_)
            | FasterStep::Record
            | FasterStep::Lighten { .. } => 1,
            FasterStep::Compare { steps, .. } => 1 + steps.iter().filter(is_variant).count(),
            FasterStep::See(_)
            | FasterStep::Export { .. }
            | FasterStep::Time { .. }
            | FasterStep::Price { .. }
            | FasterStep::Measure { .. } => 0,
        }
    }

    /// What all comparisons have in common is checked elsewhere.
    pub(super) fn accepts(&self, images: usize, outcome: &Outcome) -> bool {
        match (self, outcome) {
            (FasterStep::Teach(_) | FasterStep::TeachScaled(_), Outcome::Lesson(lesson)) => {
                lesson.images as usize == images
            }
            (
                FasterStep::Record | FasterStep::See(_) | FasterStep::Export { .. },
                Outcome::Exported { .. },
            ) => true,
            (FasterStep::Lighten { .. }, Outcome::Lightened(found)) => {
                found.shrinks.is_sorted_by(|a, b| a > b)
                    && found.shrinks.iter().all(|percent| (1..100).contains(percent))
            }
            (FasterStep::Compare { steps, .. }, Outcome::Compared(found)) => {
                steps.iter().zip(&found.rows).all(|(step, row)| {
                    row.confidences.len() == step.confidences(images)
                        && [0, row.confidences.len()].contains(&row.second_guesses.len())
                        && [0, images].contains(&row.scores.len())
                        && row
                            .scores
                            .iter()
                            .flatten()
                            .all(|score| (0.0..=1.0).contains(score))
                        && row.confidences.iter().all(|own| (0.0..=1.0).contains(own))
                })
            }
            (FasterStep::Time { steps, .. }, Outcome::StepTimes { rows }) => {
                let mut all = rows
                    .iter()
                    .flat_map(|row| [row.source_us, row.converted_us, row.net_us]);
                rows.len() == steps.len() && all.all(is_time)
            }
            (FasterStep::Price { steps, .. }, Outcome::StepCosts { rows, conditions }) => {
                rows.len() == steps.len() && rows.iter().all(StepCost::is_sane) && conditions.is_sane()
            }
            (FasterStep::Measure { .. }, Outcome::Measured(measured)) => measured.is_sane(),
            _ => false,
        }
    }

    /// `compared` makes a comparison from its groups and its rows.
    pub(super) fn guess(
        &self,
        images: usize,
        guess: &Guess,
        compared: impl Fn(&Option<ObjectRef>, Vec<Changes>) -> Compared,
    ) -> Outcome {
        let object = || guess.object.clone();
        match self {
            FasterStep::Teach(_) | FasterStep::TeachScaled(_) => Outcome::Lesson(Lesson {
                images: images as u32,
                pictures: object(),
                answers: object(),
                invariance: None,
            }),
            FasterStep::Record | FasterStep::See(_) | FasterStep::Export { .. } => {
                Outcome::Exported { file: object() }
            }
            FasterStep::Lighten { int8, float16, .. } => Outcome::Lightened(Lightened {
                int8: int8.then(object),
                float16: float16.then(object),
                ..Lightened::default()
            }),
            FasterStep::Compare { steps, groups, .. } => {
                let row = |step: &CascadeStep| Changes {
                    confidences: vec![1.0; step.confidences(images)],
                    ..Changes::default()
                };
                Outcome::Compared(compared(groups, steps.iter().map(row).collect()))
            }
            FasterStep::Time { steps, .. } => {
                let time = |step: &CascadeStep| StepTime {
                    net_us: step.guessed_us(),
                    ..StepTime::default()
                };
                Outcome::StepTimes {
                    rows: steps.iter().map(time).collect(),
                }
            }
            FasterStep::Price { steps, .. } => {
                let cost = |step: &CascadeStep| StepCost {
                    net: BatchTimes::each(step.guessed_us()),
                    ..StepCost::default()
                };
                Outcome::StepCosts {
                    rows: steps.iter().map(cost).collect(),
                    conditions: Conditions::default(),
                }
            }
            FasterStep::Measure { .. } => Outcome::Measured(Measured {
                model_us: 100.0,
                time_us: 10.0,
                last_us: 10.0,
                ..Measured::default()
            }),
        }
    }
}

impl CascadeStep {
    /// Its package, if it is a student.
    pub fn student(&self) -> Option<&ObjectRef> {
        match self {
            CascadeStep::Student(file) | CascadeStep::ScaledStudent(file) => Some(file),
            CascadeStep::Last(..) => None,
        }
    }

    fn confidences(&self, images: usize) -> usize {
        self.student().map_or(0, |_| images)
    }

    fn guessed_us(&self) -> f64 {
        match self {
            CascadeStep::Student(_) | CascadeStep::ScaledStudent(_) => 1.0,
            CascadeStep::Last(last, _) => last.file().map_or(100.0, |_| 50.0),
        }
    }
}

impl LastStep {
    /// `None` if that is the model's own.
    pub fn file(&self) -> Option<&ObjectRef> {
        self.int8.as_ref().or(self.float16.as_ref())
    }

    /// The same variant as it runs on anything but a JPEG file.
    pub fn unscaled(&self) -> LastStep {
        LastStep {
            scaled_jpeg: false,
            ..self.clone()
        }
    }

    /// How a package runs this variant on original files.
    pub fn of(&self, model: &Model) -> Model {
        Model {
            whole_files: true,
            rules: Rules {
                shrink: self.shrink,
                scaled_jpeg: self.scaled_jpeg,
                ..model.rules
            },
            ..model.clone()
        }
    }
}

impl fmt::Display for FasterStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FasterStep::Teach(_) | FasterStep::TeachScaled(_) | FasterStep::Record => {
                f.write_str("record the model's answers")
            }
            FasterStep::See(backbone) => write!(f, "run the frozen {}", backbone.net.as_student()),
            FasterStep::Export { net, .. } => write!(f, "export the {}", net.as_student()),
            FasterStep::Lighten { .. } => f.write_str("make variants of the model"),
            FasterStep::Compare { steps, .. } if steps.len() == 1 => f.write_str("try a step"),
            FasterStep::Compare { steps, .. } => write!(f, "try {} steps", steps.len()),
            FasterStep::Time { steps, .. } | FasterStep::Price { steps, .. } => {
                write!(f, "time {} steps", steps.len())
            }
            FasterStep::Measure {
                at_once, converted, ..
            } => {
                let files = if *converted { "converted files" } else { "files" };
                write!(f, "time the chosen steps for {files}, {at_once} at once,")
            }
        }
    }
}

impl fmt::Display for LastStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("your model")?;
        if self.file().is_some() {
            f.write_str(if self.int8.is_some() {
                " in int8"
            } else {
                " in float16"
            })?;
        }
        if let Some(percent) = self.shrink {
            write!(f, " at {percent} % of its sides")?;
        }
        f.write_str(if self.scaled_jpeg {
            ", with scaled decoding"
        } else {
            ""
        })
    }
}
