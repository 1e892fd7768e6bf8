//! Takes the images of a request through a model's students, in order, and those that are left to the model.
//!
//! Files and full batches go to the end. A batch with a student's keep stops after that student, and a later request continues it.

use super::answer::{Answer, VALUES_AT_ONCE_MAX, check_ids, forgotten, left_by_step, prepared, unusable};
use super::tensor::{self, Request};
use crate::admission::Deadline;
use crate::doubts::{Progress, Remainder};
use crate::engine::{Cascade, Served};
use crate::error::{HttpError, bad};
use axum::body::Bytes;
use imgcalc_codec::batch::{Batch, is_batch};
use imgcalc_codec::encoded::is_encoded;
use imgcalc_codec::{Picture, prepare};
use imgcalc_infer::planes;
use imgcalc_infer::prediction::Prediction;
use imgcalc_native::jpeg::decode_for_model;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

/// A model and its students. Steps are numbered from 0, and the model's is the last.
#[derive(Clone)]
pub(super) struct Steps {
    pub(super) last: Arc<Served>,
    pub(super) cascade: Arc<Cascade>,
}

enum Source {
    /// From batches, in storage order.
    Values(Vec<i16>),
    Converted(Bytes),
    /// With what the format stores of it, once a student has needed that.
    Original(Bytes, Option<Picture>),
}

struct Image {
    source: Source,
    progress: Progress,
    /// The step whose answer is final.
    answered_by: Option<usize>,
}

impl Steps {
    pub(super) async fn answer(
        self,
        request: &Request,
        deadline: Option<Deadline>,
    ) -> Result<Answer, HttpError> {
        let Cascade {
            students,
            model,
            threshold,
            deferred,
            audit,
            ..
        } = &*self.cascade;
        let (mut images, end) = self.receive(request, deadline).await?;
        let is_whole = end == students.len();
        let is_alarmed = audit.tally().is_alarmed;
        let is_final = |progress: &Progress| {
            progress.is_sure
                && (deferred.is_empty()
                    || deferred
                        .binary_search(&model.decision(&progress.probabilities))
                        .is_err())
        };
        for step in 0..students.len().min(end + 1) {
            // After the alarm, a client that sends in steps still needs a provisional answer.
            if is_alarmed && (is_whole || step > 0) {
                break;
            }
            let is_due = |image: &Image| !image.progress.is_sure && image.progress.steps == step;
            for (at, prediction) in self.run(step, &mut images, is_due, deadline).await? {
                let Image {
                    progress,
                    answered_by,
                    ..
                } = &mut images[at];
                progress.steps += 1;
                progress.probabilities = prediction.probabilities().into();
                progress.is_sure = !is_alarmed && model.confidence(&progress.probabilities) >= *threshold;
                *answered_by = (is_final(progress) && progress.sample.is_none()).then_some(step);
            }
        }
        if is_whole {
            let is_due = |image: &Image| image.answered_by.is_none();
            for (at, prediction) in self.run(end, &mut images, is_due, deadline).await? {
                let Image {
                    progress,
                    answered_by,
                    ..
                } = &mut images[at];
                let probabilities = prediction.probabilities();
                if let Some(sample) = progress.sample.take() {
                    let unaudited = if is_final(progress) {
                        &progress.probabilities
                    } else {
                        probabilities
                    };
                    let answers = [probabilities, unaudited].map(|own| model.decision(own));
                    sample
                        .settle(answers.map(|answer| model.classes_in(&answer, probabilities.len()).into()));
                }
                progress.probabilities = probabilities.into();
                *answered_by = Some(end);
            }
        }
        Ok(self.finish(images, request, is_whole))
    }

    fn net(&self, step: usize) -> &Served {
        self.cascade.students.get(step).unwrap_or(&self.last)
    }

    /// The images of a request, and the last step that they suffice for.
    async fn receive(
        &self,
        request: &Request,
        deadline: Option<Deadline>,
    ) -> Result<(Vec<Image>, usize), HttpError> {
        check_ids(request)?;
        let batch = match &request.files[..] {
            [bytes] if is_batch(bytes) => {
                Some(Batch::open(bytes).map_err(|error| unusable(error.to_string()))?)
            }
            _ => None,
        };
        let end = self.reach(batch.as_ref(), &request.files)?;
        let count = batch.map_or(request.files.len(), |batch| batch.images.into());
        tensor::check_count(count).map_err(bad)?;
        let (places, mut known) = left_by_step(&self.last, request, count, deadline).await?;
        let continues = request.doubts.is_some() || request.after.is_some();
        // A refused request must leave its doubts for the next try.
        let first = self.net(if continues { end } else { 0 });
        let ticket = first.admission.admit(places.len(), deadline).await?;
        if let Some(id) = &request.doubts {
            known = self.last.doubts.take(id, Instant::now()).ok_or_else(forgotten)?;
        }
        let Remainder {
            values, mut progress, ..
        } = known;
        if !continues {
            let begin = |sample| Progress {
                sample,
                ..Progress::default()
            };
            progress.extend(self.cascade.audit.draw(count).into_iter().map(begin));
        }
        if progress.len() != places.len() {
            return Err(bad(format!(
                "the request has {} images, but the step before left {}",
                places.len(),
                progress.len()
            )));
        }
        let sources: Vec<Source> = if batch.is_some() {
            let bytes = request.files[0].clone();
            let is_small = count * self.net(end).package.shape().values() <= VALUES_AT_ONCE_MAX;
            let decode = move || {
                let all = Batch::open(&bytes).and_then(|batch| batch.complete_some(&values, &places));
                drop(ticket);
                all.map_err(|error| error.to_string())
            };
            prepared(is_small, decode)
                .await?
                .into_iter()
                .map(Source::Values)
                .collect()
        } else {
            let source = |file: Bytes| {
                if is_encoded(&file) {
                    Source::Converted(file)
                } else {
                    Source::Original(file, None)
                }
            };
            places
                .iter()
                .map(|&at| source(request.files[at].clone()))
                .collect()
        };
        let image = |(source, progress)| Image {
            source,
            progress,
            answered_by: None,
        };
        Ok((sources.into_iter().zip(progress).map(image).collect(), end))
    }

    /// The last step that a batch, or else the files, suffice for. Refuses what the proof does not cover.
    fn reach(&self, batch: Option<&Batch<'_>>, files: &[Bytes]) -> Result<usize, HttpError> {
        let package = &self.last.package;
        let students = &self.cascade.students;
        if let Some(batch) = batch
            && let Err(why) = planes::check(batch, package)
        {
            let step = students
                .iter()
                .position(|student| planes::check(batch, &student.package).is_ok());
            return step.ok_or_else(|| unusable(why));
        }
        if batch.is_some() || files.iter().any(|file| is_encoded(file)) {
            package.check_converted().map_err(bad)?;
        }
        Ok(students.len())
    }

    /// A step's predictions for the images that are due, with their places.
    async fn run(
        &self,
        step: usize,
        images: &mut Vec<Image>,
        is_due: impl Fn(&Image) -> bool,
        deadline: Option<Deadline>,
    ) -> Result<Vec<(usize, Prediction)>, HttpError> {
        let places: Vec<usize> = (0..images.len()).filter(|&at| is_due(&images[at])).collect();
        if places.is_empty() {
            return Ok(Vec::new());
        }
        let net = self.net(step);
        let ticket = net.admission.admit(places.len(), deadline).await?;
        let is_small = step < self.cascade.students.len()
            && places.len() * net.package.shape().values() <= VALUES_AT_ONCE_MAX
            && !places
                .iter()
                .any(|&at| matches!(images[at].source, Source::Original(..)));
        let steps = self.clone();
        let mut lent = std::mem::take(images);
        let prepare = move || {
            let each = places.iter().map(|&at| {
                let source = &mut lent[at].source;
                let input = match steps.cascade.students.get(step) {
                    Some(student) => steps.student_input(student, source),
                    None => steps.model_input(source),
                };
                input.map_err(|why| format!("image {at} cannot be used: {why}"))
            });
            let inputs = each.collect::<Result<Vec<_>, String>>()?;
            Ok((inputs, lent, places, ticket))
        };
        let (inputs, lent, places, ticket) = prepared(is_small, prepare).await?;
        *images = lent;
        let predictions = net.predict(inputs, ticket).await?;
        Ok(places.into_iter().zip(predictions).collect())
    }

    fn student_input(&self, student: &Served, source: &mut Source) -> Result<Vec<i16>, String> {
        let package = &self.last.package;
        let keep = student.package.format.keep();
        let values: &[i16] = match source {
            Source::Values(values) => &values[..self.cascade.layout.values(keep)],
            Source::Converted(file) => &prepare::prefix_and_size(file, package, keep)?.0,
            Source::Original(_, Some(picture)) => &prepare::prefix_of_picture(picture, package, keep)?,
            Source::Original(file, stored) => {
                let picture = stored.insert(prepare::stored_picture(decode_for_model, file, package)?);
                &prepare::prefix_of_picture(picture, package, keep)?
            }
        };
        planes::of_values(values, &student.package)
    }

    fn model_input(&self, source: &Source) -> Result<Vec<i16>, String> {
        let Cascade { model, pixels, .. } = &*self.cascade;
        let values = match source {
            Source::Original(_, Some(input)) if model.whole.is_none() => return Ok(planes::of_input(input)),
            Source::Original(file, _) => return Ok(planes::for_model(file, model)?.0),
            Source::Converted(file) => &prepare::values(file, &self.last.package)?,
            Source::Values(values) => values,
        };
        let picture = pixels.picture(values).map_err(|error| error.to_string())?;
        Ok(planes::of_input(&picture.resized(model.reading(), model.size)))
    }

    /// Counts the final answers, and keeps the other images for the next request.
    fn finish(self, images: Vec<Image>, request: &Request, is_whole: bool) -> Answer {
        let mut predictions = Vec::with_capacity(images.len());
        let mut left = Remainder::default();
        for image in images {
            predictions.push(Prediction::Probabilities(image.progress.probabilities.clone()));
            left.sure.push(image.answered_by.is_some());
            if let Some(step) = image.answered_by {
                self.net(step).counts.answers.fetch_add(1, Relaxed);
            } else if let Source::Values(values) = image.source {
                left.values.extend(values);
                left.progress.push(image.progress);
            }
        }
        let is_awaited = !left.progress.is_empty() || request.step.is_some();
        Answer {
            predictions,
            sure: (!is_whole).then(|| left.sure.clone()),
            doubts: is_awaited.then(|| self.last.doubts.keep(request.step.clone(), left, Instant::now())),
            net: self.last,
        }
    }
}
