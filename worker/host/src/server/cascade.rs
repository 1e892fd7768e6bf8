//! Drives the cascade of a model and its students through their queues.
//!
//! Files and full batches go to the end. A batch with a student's keep stops after that student, and a later request continues it.

use super::answer::{
    Answer, VALUES_AT_ONCE_MAX, bad_image, check_ids, forgotten, left_by_step, prepared, unusable,
};
use super::tensor::{self, Request};
use crate::admission::{Deadline, ServingError};
use crate::doubts::Remainder;
use crate::engine::{Served, Students};
use crate::error::{HttpError, bad};
use axum::body::Bytes;
use imgcalc_codec::batch::{Batch, is_batch};
use imgcalc_codec::encoded::is_encoded;
use imgcalc_infer::audit::Sample;
use imgcalc_infer::cascade::Progress;
use imgcalc_infer::{Contents, Image, Input, planes};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

/// A model and its students. Steps are numbered from 0, and the model's is the last.
pub(super) struct Steps<'a> {
    pub(super) last: &'a Arc<Served>,
    pub(super) students: &'a Students,
}

struct Pending {
    image: Image,
    progress: Progress<Sample>,
}

impl Steps<'_> {
    pub(super) async fn answer(
        self,
        request: &Request,
        deadline: Option<Deadline>,
    ) -> Result<Answer, HttpError> {
        let Students { cascade, audit, .. } = self.students;
        let (mut images, end) = self.receive(request, deadline).await?;
        let is_whole = end == cascade.last();
        if audit.tally().is_alarmed {
            images.iter_mut().for_each(|own| own.progress.distrust_students());
        }
        for step in 0..=end {
            // After the alarm, a client that sends in steps still needs a provisional answer.
            let is_due = |progress: &Progress<Sample>| {
                cascade.next(progress) == Some(step) || !is_whole && progress.latest().is_none()
            };
            let places = (0..images.len())
                .filter(|&at| is_due(&images[at].progress))
                .collect();
            images = self.run(step, images, places, deadline).await?;
        }
        Ok(self.finish(images, request, is_whole))
    }

    fn net(&self, step: usize) -> &Served {
        self.students.nets.get(step).unwrap_or(self.last)
    }

    /// The images of a request, and the last step that they suffice for.
    async fn receive(
        &self,
        request: &Request,
        deadline: Option<Deadline>,
    ) -> Result<(Vec<Pending>, usize), HttpError> {
        check_ids(request)?;
        let batch = match &request.files[..] {
            [bytes] if is_batch(bytes) => Some(Batch::open(bytes).map_err(unusable)?),
            _ => None,
        };
        let end = self.reach(batch.as_ref(), &request.files)?;
        let count = batch.map_or(request.files.len(), |batch| batch.images.into());
        tensor::check_count(count).map_err(bad)?;
        let (places, mut known) = left_by_step(self.last, request, count, deadline).await?;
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
            progress.extend(self.students.audit.draw(count).into_iter().map(Progress::new));
        }
        if progress.len() != places.len() {
            return Err(bad(format!(
                "the request has {} images, but the step before left {}",
                places.len(),
                progress.len()
            )));
        }
        let inputs: Vec<Input> = if batch.is_some() {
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
                .map(Input::Values)
                .collect()
        } else {
            places
                .iter()
                .map(|&at| Input::File(request.files[at].clone()))
                .collect()
        };
        let pending = |(input, progress)| Pending {
            image: Image::new(input, &self.last.package),
            progress,
        };
        Ok((inputs.into_iter().zip(progress).map(pending).collect(), end))
    }

    /// The last step that a batch, or else the files, suffice for. Refuses what the proof does not cover.
    fn reach(&self, batch: Option<&Batch<'_>>, files: &[Bytes]) -> Result<usize, HttpError> {
        let package = &self.last.package;
        let students = &self.students.nets;
        if let Some(batch) = batch.filter(|_| !package.answer().has_places())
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

    /// Gives a step the images at these places.
    async fn run(
        &self,
        step: usize,
        images: Vec<Pending>,
        places: Vec<usize>,
        deadline: Option<Deadline>,
    ) -> Result<Vec<Pending>, HttpError> {
        if places.is_empty() {
            return Ok(images);
        }
        let cascade = &self.students.cascade;
        let net = self.net(step);
        let ticket = net.admission.admit(places.len(), deadline).await?;
        let is_small = step < cascade.last()
            && places.len() * net.package.shape().values() <= VALUES_AT_ONCE_MAX
            && !places
                .iter()
                .any(|&at| matches!(images[at].image.contents(), Ok(Contents::Original(_))));
        let package = Arc::clone(&net.package);
        let prepare = move || {
            let each = places.iter().map(|&at| {
                images[at]
                    .image
                    .prepare(&package)
                    .map_err(|why| bad_image(at, &why))
            });
            let inputs = each.collect::<Result<Vec<_>, _>>()?;
            Ok((inputs, images, places, ticket))
        };
        let (inputs, mut images, places, ticket) = prepared(is_small, prepare).await?;
        for (at, prediction) in places.into_iter().zip(net.predict(inputs, ticket).await?) {
            let recorded = cascade.record(&mut images[at].progress, step, prediction);
            if let Some((sample, difference)) =
                recorded.map_err(|why| ServingError::Failed(why.to_string()))?
            {
                sample.settle(difference);
            }
        }
        Ok(images)
    }

    /// Counts the final answers, and keeps the other images for the next request.
    fn finish(self, images: Vec<Pending>, request: &Request, is_whole: bool) -> Answer {
        let mut predictions = Vec::with_capacity(images.len());
        let mut left = Remainder::default();
        for Pending { image, progress } in images {
            let (step, prediction) = progress.latest().expect("some step has seen each image");
            let is_final = self.students.cascade.next(&progress).is_none();
            let mut prediction = prediction.clone();
            if let Some(size) = image.size() {
                prediction.restore(&self.last.package, size);
            }
            predictions.push(prediction);
            left.sure.push(is_final);
            if is_final {
                self.net(*step).counts.answers.fetch_add(1, Relaxed);
            } else if let Ok(Contents::Values(values)) = image.contents() {
                left.values.extend(values);
                left.progress.push(progress);
            }
        }
        let is_awaited = !left.progress.is_empty() || request.step.is_some();
        Answer {
            predictions,
            sure: (!is_whole).then(|| left.sure.clone()),
            doubts: is_awaited.then(|| self.last.doubts.keep(request.step.clone(), left, Instant::now())),
            net: Arc::clone(self.last),
        }
    }
}
