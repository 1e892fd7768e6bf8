//! What the rounds of `--faster` add to a predictor: the student of a gate, lessons, and the guesses for a proof.

use super::predictors::{Pace, Predictors};
use crate::onnx_runtime;
use crate::stages::clocks::{cpu_time, wall_time};
use crate::stages::model::invariance_of;
use crate::stages::probabilities;
use anyhow::Context;
use bytes::Bytes;
use imgcalc_codec::batch::{self, Batch};
use imgcalc_codec::{Layout, Picture};
use imgcalc_data::Base;
use imgcalc_infer::loss::{self, Difference};
use imgcalc_infer::planes::{self, Prepared};
use imgcalc_infer::{Image, Input, Prediction, Predictor, Runtime};
use imgcalc_jobs::predict::RoundFacts;
use imgcalc_shared::format::Format;
use imgcalc_shared::model::Model;
use imgcalc_shared::package::{InputType, Package, Students};
use imgcalc_shared::predict::{Findings, Gate, Guess, Spent, Stage, StudentKind};
use imgcalc_shared::task::Lesson;
use rayon::prelude::*;
use std::borrow::Cow;
use std::num::NonZeroU16;
use std::sync::Arc;

/// The prefix of the keys of lessons.
const LESSONS: &str = "lessons";
/// The most values in the pictures on which flips are tried.
const FLIPPED_VALUES_MAX: usize = 80 << 20;

/// The small net of a round.
#[derive(Clone)]
pub(super) struct Student {
    pub(super) gate: Gate,
    file: Bytes,
}

/// Makes lessons of the images that the model has answered.
#[derive(Clone)]
pub(super) struct Lessons {
    base: Base,
    /// Says which values a lesson has of an image.
    pictures: Arc<Package>,
    white: Option<NonZeroU16>,
    pace: Pace,
    tries_flips: bool,
    /// Without a student, the time for the lessons shows what a student's decoding will take.
    is_timed: bool,
}

pub(super) fn model_of(package: &Package) -> anyhow::Result<&Model> {
    package.model.as_ref().context("only a model has students")
}

/// A student that reads this format, at a smaller scale from JPEG files, and answers every image.
fn reading(format: Format) -> Students {
    Students {
        keeps: vec![format.keep()],
        threshold: 0.0,
        changes_max: 0.0,
        takes_converted: false,
        deferred: Vec::new(),
        watched: Vec::new(),
        calibrations: Vec::new(),
        protected: Vec::new(),
        scaled_jpeg: true,
        recall: None,
    }
}

/// The rules under which a cascade lets the same guesses stand as the gate. The model has `width` outputs.
fn students_of(gate: &Gate, model: &Model, width: usize) -> Students {
    // A gate lists a "no" as class 1, and a package as no label.
    let no = model.classes_in(&[], width);
    let decision = |classes: &Vec<u16>| {
        if classes == no {
            Vec::new()
        } else {
            classes.clone()
        }
    };
    let mut deferred: Vec<Vec<u16>> = gate.deferred.iter().map(decision).collect();
    deferred.sort();
    Students {
        threshold: gate.threshold,
        deferred,
        calibrations: vec![gate.calibration.clone()],
        ..reading(gate.format)
    }
}

/// The package of a plain model with these students.
fn with_students(plain: &Package, format: Format, students: Students) -> anyhow::Result<Package> {
    Ok(Package {
        students: Some(students),
        ..Package::of_model(
            model_of(plain)?,
            format,
            InputType::Int16,
            plain.dataset,
            plain.task,
        )
    })
}

fn guess(prediction: &Prediction, model: &Model) -> Option<Guess> {
    Some(Guess::of(prediction.probabilities()?, model))
}

impl Student {
    pub(super) fn of(stage: &Stage, base: &Base) -> anyhow::Result<Option<Student>> {
        let Some(gate) = stage.gate().filter(|gate| gate.kind == StudentKind::Net) else {
            return Ok(None);
        };
        Ok(Some(Student {
            gate: gate.clone(),
            file: base.get_verified(&gate.student)?,
        }))
    }

    pub(super) fn add_to(&self, predictor: &mut Predictor, runtime: &Runtime) -> anyhow::Result<()> {
        let plain = predictor.package();
        let model = model_of(plain)?;
        let net = runtime.open_student(&self.file, model)?.for_tables();
        let students = students_of(&self.gate, model, net.package.classes.len());
        let package = with_students(plain, self.gate.format, students)?;
        Ok(predictor.add_student(net, package)?)
    }
}

/// Notes an image of a proof's sample. A prediction is missing if that net has failed on the image.
pub(super) fn note_guess(
    of_student: Option<&Prediction>,
    of_model: Option<&Prediction>,
    package: &Package,
    findings: &mut Findings,
) -> anyhow::Result<()> {
    let model = model_of(package)?;
    let guess = of_student.and_then(|prediction| guess(prediction, model));
    let Some(of_model) = of_model else {
        findings.guesses_for_errors.extend(guess);
        return Ok(());
    };
    let classes = classes_of(of_model, model)?;
    let both = of_student
        .and_then(Prediction::probabilities)
        .zip(of_model.probabilities());
    let scores = both.map(|both| [model.top_scores(both.0), model.top_scores(both.1)]);
    findings.scores.extend(guess.clone().zip(scores));
    findings.guesses.push(guess.unwrap_or_else(|| Guess {
        confidence: 0.0,
        classes: classes.clone(),
    }));
    findings.classes.push(classes);
    Ok(())
}

impl Lessons {
    /// `None` unless the round teaches.
    pub(super) fn of(
        facts: &RoundFacts,
        base: &Base,
        predictors: &Predictors,
    ) -> anyhow::Result<Option<Lessons>> {
        let Some(format) = facts.stage.lesson_format() else {
            return Ok(None);
        };
        Ok(Some(Lessons {
            base: base.clone(),
            pictures: with_students(&predictors.package, format, reading(format))?.into(),
            white: facts.white,
            pace: predictors.pace,
            tries_flips: matches!(
                facts.stage,
                Stage::Teach {
                    tries_flips: true,
                    ..
                }
            ),
            is_timed: matches!(facts.stage, Stage::Teach { .. }),
        }))
    }

    /// Stores one lesson of these files and predictions. `is_first` says whether they begin their round.
    pub(super) fn store(
        &self,
        predictor: &Predictor,
        taught: &[(Bytes, Prediction)],
        is_first: bool,
        findings: &mut Findings,
    ) -> anyhow::Result<()> {
        let pictures = &self.pictures;
        let model = model_of(pictures)?;
        let clock = self.pace.clock();
        let start = clock();
        let decode = |(file, _): &(Bytes, Prediction)| {
            self.image(file)
                .prefix(pictures.format.keep())
                .ok()
                .map(Cow::into_owned)
        };
        let decoded: Vec<Option<Vec<i16>>> = if self.pace.has_several_cores() {
            taught.par_iter().map(decode).collect()
        } else {
            taught.iter().map(decode).collect()
        };
        if self.is_timed {
            findings.student.add(Spent {
                images: taught.len() as u64,
                seconds: self.pace.seconds(clock() - start),
            });
        }
        let mut values: Vec<&[i16]> = Vec::new();
        let mut answers = Vec::new();
        for (image, (_, prediction)) in decoded.iter().zip(taught) {
            let Some(image) = image else { continue };
            values.push(image);
            answers.extend(loss::lesson(prediction, model)?);
            findings.classes.push(classes_of(prediction, model)?);
        }
        if values.is_empty() {
            return Ok(());
        }
        let layout = Layout::new(pictures.format.family(), pictures.size, pictures.channels)?;
        findings.lessons.push(Lesson {
            images: values.len() as u32,
            pictures: self
                .base
                .put_content(LESSONS, batch::encode(&values, layout, pictures.format, 0)?)?,
            answers: self.base.put_content(LESSONS, probabilities::seal(&answers))?,
            invariance: (self.tries_flips && is_first)
                .then(|| self.invariance(predictor, taught))
                .transpose()?,
        });
        Ok(())
    }

    fn image(&self, file: &Bytes) -> Image {
        Image::new(Input::File(file.clone()), &self.pictures).with_white(self.white)
    }

    fn invariance(&self, predictor: &Predictor, taught: &[(Bytes, Prediction)]) -> anyhow::Result<[f64; 3]> {
        let package = predictor.package();
        let mut inputs: Vec<Picture> = Vec::new();
        let mut before = Vec::new();
        let mut values = 0;
        for (file, prediction) in taught {
            if values < FLIPPED_VALUES_MAX
                && let Prepared::Picture(picture) = self.image(file).prepare(package)?
            {
                values += picture.samples.len();
                inputs.push(picture);
                before.push(prediction.clone());
            }
        }
        let predict = |moved: Vec<Picture>| {
            let inputs: Vec<Prepared> = moved.into_iter().map(Prepared::Picture).collect();
            Ok(predictor.last_net().predict_all(&inputs)?)
        };
        invariance_of(
            predict,
            model_of(package)?,
            &inputs.iter().collect::<Vec<_>>(),
            &before,
        )
    }
}

pub(super) fn classes_of(prediction: &Prediction, model: &Model) -> anyhow::Result<Vec<u16>> {
    let [classes, _] = Difference::of([prediction; 2], model)?.classes;
    Ok(classes)
}

/// What the student in this package says about the images of some lessons, and the seconds that its net takes for one.
pub fn try_student(
    base: &Base,
    file: &[u8],
    model: &Model,
    lessons: &[Lesson],
) -> anyhow::Result<(Vec<Guess>, f64)> {
    let runtime = onnx_runtime::load(crate::hardware::uses_gpu(), 1)?;
    let clock = if runtime.has_gpu_batches() {
        wall_time
    } else {
        cpu_time
    };
    let mut net = runtime.open_student(file, model)?;
    let mut guesses = Vec::new();
    let mut times = Vec::new();
    for lesson in lessons {
        let bytes = base.get_verified(&lesson.pictures)?;
        let batch = Batch::open(&bytes)?;
        let needed = batch.layout.values(net.package.format.keep());
        let values = batch.values()?;
        let images = values.chunks(batch.layout.values(batch.format.keep()));
        let inputs: Vec<Prepared> = images
            .map(|own| planes::of_values(&own[..needed], &net.package))
            .collect::<Result<_, _>>()?;
        let start = clock();
        let predictions = net.predict_all(&inputs)?;
        times.push((clock() - start).as_secs_f64() / inputs.len() as f64);
        guesses.extend(predictions.iter().filter_map(|own| guess(own, model)));
    }
    // The first batch of each size takes far longer.
    Ok((guesses, times.into_iter().reduce(f64::min).unwrap_or(0.0)))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use imgcalc_infer::cascade::Cascade;
    use imgcalc_shared::digest::Digest;
    use imgcalc_shared::model::{Calibration, Kind, Verdict};
    use imgcalc_shared::task::TaskId;

    /// Each letter of `names` is a class.
    pub(in crate::stages::predict) fn package(kind: Kind, names: &str) -> Package {
        let digest = Digest::of(b"m");
        let model = serde_json::json!({
            "digest": digest, "kind": kind, "outputs": [], "size": {"height": 8, "width": 8}, "channels": 1,
            "resize": "stretch:bilinear", "bgr": false, "mean": [0, 0, 0], "std": [1, 1, 1], "threshold": 0.5,
        });
        let model = serde_json::from_value(model).unwrap();
        Package {
            classes: names.chars().map(String::from).collect(),
            ..Package::of_model(
                &model,
                "1x1-b8-k2-q20".parse().unwrap(),
                InputType::Pixels,
                digest,
                TaskId(digest),
            )
        }
    }

    #[test]
    fn a_cascade_lets_the_guesses_stand_that_its_gate_passes() {
        let student = Base::open("memory://")
            .unwrap()
            .put_content("students", vec![0_u8])
            .unwrap();
        for (kind, width) in [
            (Kind::Classifier, 2),
            (Kind::Labels, 2),
            (Kind::Labels, 1),
            (Kind::Yolo, 1),
        ] {
            let package = package(kind, "");
            let model = model_of(&package).unwrap();
            for deferred in [vec![], vec![vec![0]], vec![vec![1]], vec![vec![1], vec![0]]] {
                let gate = Gate {
                    student: student.clone(),
                    kind: StudentKind::Net,
                    format: package.format,
                    threshold: 0.5,
                    deferred,
                    calibration: Calibration::default(),
                    sampling: None,
                };
                let cascade = Cascade::of_students(model, &students_of(&gate, model, width));
                for score in [0.1, 0.4, 0.6, 0.9] {
                    let scores = [score, 1.0 - score][..width].to_vec();
                    let passes = gate.passes(&Guess::of(&scores, model));
                    let verdict = cascade.verdict(0, &Prediction::Probabilities(scores)).unwrap();
                    assert_eq!(
                        verdict == Verdict::Final,
                        passes,
                        "{kind:?}, {:?}, {score}",
                        gate.deferred
                    );
                }
            }
        }
    }
}
