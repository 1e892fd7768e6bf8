//! The rounds of `--faster`: lessons, the search for unsure images, the proof's sample, and the cascade.

use super::lane::{Lane, Open, Output};
use crate::onnx_runtime;
use crate::stages::clocks::{cpu_time, wall_time};
use crate::stages::model::invariance_of;
use crate::stages::probabilities;
use anyhow::Context;
use imgcalc_codec::batch::{self, Batch};
use imgcalc_codec::{Layout, Picture};
use imgcalc_data::Base;
use imgcalc_data::predict::{Row, Work};
use imgcalc_infer::loss::{self, Difference};
use imgcalc_infer::net::Net;
use imgcalc_infer::planes::{self, Prepared};
use imgcalc_infer::steps::Step;
use imgcalc_infer::{Image, Prediction};
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::format::Format;
use imgcalc_shared::model::Model;
use imgcalc_shared::package::{InputType, Package, Students};
use imgcalc_shared::predict::{Findings, Guess, Spent, Stage};
use imgcalc_shared::task::Lesson;
use std::sync::Arc;

/// The prefix of the keys of lessons.
const LESSONS: &str = "lessons";

/// What a round needs for students.
#[derive(Debug)]
pub(super) struct Student {
    /// Says which values they get of an image.
    pub(super) pictures: Arc<Package>,
    /// With its file. Lessons need none.
    net: Option<(ObjectRef, Net)>,
}

/// The images of a unit that students will learn from.
#[derive(Default)]
pub(super) struct Lessons {
    values: Vec<Vec<i16>>,
    probabilities: Vec<f32>,
    invariance: Option<[f64; 3]>,
}

fn model_of(package: &Package) -> anyhow::Result<&Model> {
    package.model.as_ref().context("only a model has students")
}

/// What gives the values of an image up to this format, at a smaller scale if it is a JPEG file.
fn pictures(plain: &Package, format: Format) -> anyhow::Result<Package> {
    let students = Students {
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
    };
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

impl Lane {
    /// Opens the round's student, if it has one.
    pub(super) fn prepare_for(&mut self, work: &Work) -> anyhow::Result<()> {
        let known = self.student.take().and_then(|student| student.net);
        let (format, gate) = match work.stage() {
            Stage::Package | Stage::Model { .. } | Stage::Learn(_) => return Ok(()),
            Stage::Teach { format, .. } => (*format, None),
            Stage::TeachUnsure(format, gate) => (*format, Some(gate)),
            Stage::Prove(gate) | Stage::Cascade(gate) => (gate.format, Some(gate)),
        };
        let net = match gate {
            Some(gate) if known.as_ref().is_none_or(|(file, _)| *file != gate.student) => {
                let net = self.runtime.open_student(
                    &work.base().get_verified(&gate.student)?,
                    model_of(&self.package)?,
                )?;
                Some((gate.student.clone(), net))
            }
            Some(_) => known,
            None => None,
        };
        let pictures = pictures(&self.package, format)?.into();
        self.student = Some(Student { pictures, net });
        Ok(())
    }

    pub(super) fn with_student(
        &mut self,
        work: &Work,
        unit: usize,
        mut images: Vec<Open>,
        output: &mut Output,
    ) -> anyhow::Result<()> {
        let stage = work.stage();
        let package = self.package.clone();
        let model = model_of(&package)?;
        let pace = self.pace;
        let student = self.student.as_mut().context("the round has no images")?;
        let pictures = student.pictures.clone();
        // An image on which the student fails goes to the model, which says what is wrong with it.
        let mut said: Vec<Option<Prediction>> = match &mut student.net {
            Some((_, net)) => pace
                .ask(
                    net,
                    &images.iter().collect::<Vec<_>>(),
                    &mut output.findings.student,
                )?
                .into_iter()
                .map(Result::ok)
                .collect(),
            None => vec![None; images.len()],
        };
        let guesses: Vec<Option<Guess>> = said.iter().map(|own| guess(own.as_ref()?, model)).collect();
        let passes = |at: usize| match (stage, &guesses[at]) {
            (Stage::TeachUnsure(_, gate) | Stage::Cascade(gate), Some(guess)) => gate.passes(guess),
            _ => false,
        };
        let unsure = images
            .iter_mut()
            .enumerate()
            .filter_map(|(at, open)| (!passes(at)).then_some(open));
        Open::fetch(work, unsure.collect(), &pictures, &mut output.findings)?;
        let (sure, unsure): (Vec<usize>, Vec<usize>) = (0..images.len()).partition(|&at| passes(at));
        if let Stage::Cascade(gate) = stage {
            for at in sure {
                let prediction = loss::as_model(
                    said[at].take().context("a guess has a prediction")?,
                    model,
                    Some(&gate.calibration),
                );
                self.add_row(
                    &images[at],
                    Ok((Step::Early(gate.format.keep()), prediction)),
                    output,
                );
            }
        }
        let asked: Vec<&Open> = unsure.iter().map(|&at| &images[at]).collect();
        let answers = pace.ask(self.last_net(), &asked, &mut output.findings.model)?;
        let answered = || {
            unsure
                .iter()
                .zip(&answers)
                .filter_map(|(&at, answer)| Some((at, answer.as_ref().ok()?)))
        };
        if let Stage::Prove(_) = stage {
            for (at, prediction) in answered() {
                let classes = classes_of(prediction, model)?;
                let unchanged = || Guess {
                    confidence: 0.0,
                    classes: classes.clone(),
                };
                output
                    .findings
                    .guesses
                    .push(guesses[at].clone().unwrap_or_else(unchanged));
                output.findings.classes.push(classes);
                let of_student = said[at].as_ref().and_then(Prediction::probabilities);
                let scores = of_student.zip(prediction.probabilities());
                let scores = scores.map(|both| [model.top_scores(both.0), model.top_scores(both.1)]);
                output.findings.scores.extend(guesses[at].clone().zip(scores));
            }
            let failed = unsure.iter().zip(&answers).filter(|(_, answer)| answer.is_err());
            let for_errors = failed.filter_map(|(&at, _)| guesses[at].clone());
            output.findings.guesses_for_errors.extend(for_errors);
        } else if let Stage::Teach { format, .. } | Stage::TeachUnsure(format, _) = stage {
            let (taught, predictions): (Vec<&Open>, Vec<&Prediction>) =
                answered().map(|(at, own)| (&images[at], own)).unzip();
            let start = pace.now();
            let values = pace.each(&taught, |image| Ok(image.prefix(format.keep())?.into_owned()));
            if matches!(stage, Stage::Teach { .. }) {
                let seconds = pace.now() - start;
                output.findings.student.add(Spent {
                    images: taught.len() as u64,
                    seconds,
                });
            }
            for (values, prediction) in values
                .into_iter()
                .zip(&predictions)
                .filter_map(|(own, prediction)| Some((own.ok()?, prediction)))
            {
                output.lessons.values.push(values);
                output
                    .lessons
                    .probabilities
                    .extend(loss::lesson(prediction, model)?);
                output.findings.classes.push(classes_of(prediction, model)?);
            }
            if matches!(
                stage,
                Stage::Teach {
                    tries_flips: true,
                    ..
                }
            ) && unit == 0
                && output.lessons.invariance.is_none()
                && !taught.is_empty()
            {
                output.lessons.invariance = Some(self.invariance(&taught, &predictions)?);
            }
        }
        for (open, answer) in asked.into_iter().zip(answers) {
            self.add_row(open, answer.map(|prediction| (Step::Last, prediction)), output);
        }
        Ok(())
    }

    fn invariance(&mut self, images: &[&Open], before: &[&Prediction]) -> anyhow::Result<[f64; 3]> {
        let package = self.package.clone();
        let input = |image: &Image| image.prepare(&package);
        let mut inputs: Vec<Picture> = Vec::new();
        for prepared in self.pace.each(images, input) {
            if let Prepared::Picture(picture) = prepared? {
                inputs.push(picture);
            }
        }
        let before: Vec<Prediction> = before.iter().copied().cloned().collect();
        let predict = |moved: Vec<Picture>| {
            Ok(self
                .last_net()
                .predict_all(&moved.into_iter().map(Prepared::Picture).collect::<Vec<_>>())?)
        };
        invariance_of(
            predict,
            model_of(&package)?,
            &inputs.iter().collect::<Vec<_>>(),
            &before,
        )
    }

    /// Stores a unit's lesson, if it has one, and returns its note.
    pub(super) fn end(&self, work: &Work, output: Output) -> anyhow::Result<(Vec<Row>, Findings)> {
        let Output {
            rows,
            mut findings,
            lessons,
        } = output;
        if let Some(Student { pictures, .. }) = self.student.as_ref().filter(|_| !lessons.values.is_empty()) {
            let values: Vec<&[i16]> = lessons.values.iter().map(Vec::as_slice).collect();
            let layout = Layout::new(pictures.format.family(), pictures.size, pictures.channels)?;
            findings.lessons.push(Lesson {
                images: values.len() as u32,
                pictures: work
                    .base()
                    .put_content(LESSONS, batch::encode(&values, layout, pictures.format, 0)?)?,
                answers: work
                    .base()
                    .put_content(LESSONS, probabilities::seal(&lessons.probabilities))?,
                invariance: lessons.invariance,
            });
        }
        Ok((rows, findings))
    }
}

fn classes_of(prediction: &Prediction, model: &Model) -> anyhow::Result<Vec<u16>> {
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
