//! Gives a batch of images to a predictor, and turns its results into replies and findings. A bad image fails alone.

use super::kept;
use super::predictors::Predictors;
use super::students::{self, Lessons, Student};
use crate::runner::guarded;
use bytes::Bytes;
use imgcalc_data::Base;
use imgcalc_data::predict::{Fetch, Lane, Loaded, Reply, RoundFacts};
use imgcalc_infer::steps::Step;
use imgcalc_infer::{Answered, Caller, Details, Error, Input, InputError, Prediction, Predictor, Route};
use imgcalc_shared::model::AUDIT_SHARE;
use imgcalc_shared::predict::{Findings, Spent, Stage, Usage};
use imgcalc_shared::task::Failure;
use std::num::NonZeroU16;
use std::sync::Arc;

/// The number of failures in one batch at which a GPU counts as broken.
const FAILURES_MAX: usize = 8;

type Replies = (Vec<Option<Reply>>, Findings);

#[derive(Clone)]
struct RoundLane {
    predictors: Arc<Predictors>,
    stage: Stage,
    white: Option<NonZeroU16>,
    has_full_masks: bool,
    student: Option<Student>,
    lessons: Option<Lessons>,
}

/// A batch while the predictor works on it.
struct Batch<'a> {
    lane: &'a RoundLane,
    images: &'a mut [Loaded],
    fetch: Fetch<'a>,
    replies: Vec<Option<Reply>>,
    findings: Findings,
    /// The files for a lesson, with the model's predictions.
    taught: Vec<(Bytes, Prediction)>,
    runtime_errors: usize,
    /// Why the whole batch fails.
    failure: Option<anyhow::Error>,
}

pub(super) fn open_all(
    predictors: &Arc<Predictors>,
    base: &Base,
    facts: &RoundFacts,
) -> anyhow::Result<Vec<Box<dyn Lane>>> {
    let lane = RoundLane {
        predictors: predictors.clone(),
        stage: facts.stage.clone(),
        white: facts.white,
        has_full_masks: facts.has_full_masks,
        student: Student::of(&facts.stage, base)?,
        lessons: Lessons::of(facts, base, predictors)?,
    };
    Ok((0..predictors.pace.lanes)
        .map(|_| Box::new(lane.clone()) as Box<dyn Lane>)
        .collect())
}

impl Lane for RoundLane {
    fn image_seconds(&self) -> f64 {
        self.predictors.image_seconds
    }

    fn gpu_batch(&self) -> Option<usize> {
        self.predictors.gpu_batch()
    }

    fn usage(&self) -> Usage {
        self.predictors.usage()
    }

    fn answer(&mut self, images: &mut [Loaded], is_first: bool, fetch: Fetch) -> anyhow::Result<Replies> {
        self.predictors.lend(self.student.as_ref(), |predictor| {
            self.answer_guarded(predictor, images, is_first, fetch)
        })
    }
}

impl RoundLane {
    /// After a panic, the images run one by one, so that only its cause gets an error.
    fn answer_guarded(
        &self,
        predictor: &Predictor,
        images: &mut [Loaded],
        is_first: bool,
        fetch: Fetch,
    ) -> anyhow::Result<Replies> {
        let panic = match guarded(|| self.answer_all(predictor, images, is_first, fetch)) {
            Ok(result) => return result,
            Err(panic) => panic,
        };
        let mut findings = Findings::default();
        if images.len() == 1 {
            return Ok((
                vec![Some(passing_error(format!("imgcalc has failed on it: {panic}")))],
                findings,
            ));
        }
        let mut replies = Vec::new();
        for image in images.chunks_mut(1) {
            let (reply, more) = self.answer_guarded(predictor, image, false, fetch)?;
            replies.extend(reply);
            findings.add(more);
        }
        Ok((replies, findings))
    }

    fn answer_all(
        &self,
        predictor: &Predictor,
        images: &mut [Loaded],
        is_first: bool,
        fetch: Fetch,
    ) -> anyhow::Result<Replies> {
        let pace = self.predictors.pace;
        let mut findings = Findings::default();
        let mut inputs = Vec::with_capacity(images.len());
        for (place, image) in images.iter().enumerate() {
            findings.from_columns += u64::from(image.values.is_some());
            let input = match &image.file {
                Some(file) => file.clone().ok().map(Input::File),
                None => image.values.clone().map(Input::Values),
            };
            inputs.extend(input.map(|input| (place, input, self.route(image))));
        }
        let batch = Batch {
            lane: self,
            replies: images.iter().map(unread).collect(),
            images,
            fetch,
            findings,
            taught: Vec::new(),
            runtime_errors: 0,
            failure: None,
        };
        let mut log = Vec::new();
        let mut job = predictor.job_for(batch, self.white, pace.clock(), &mut log);
        for (place, input, route) in inputs {
            job.add_routed(place, input, route);
        }
        let mut batch = job.end();
        if let Some(failure) = batch.failure {
            return Err(failure);
        }
        for work in log {
            let spent = if work.step == Step::Last {
                &mut batch.findings.model
            } else {
                &mut batch.findings.student
            };
            spent.add(Spent {
                images: work.decoded as u64,
                seconds: pace.seconds(work.decoding + work.net),
            });
        }
        if let Some(lessons) = &self.lessons {
            lessons.store(predictor, &batch.taught, is_first, &mut batch.findings)?;
        }
        Ok((batch.replies, batch.findings))
    }

    fn route(&self, image: &Loaded) -> Route {
        match self.stage {
            Stage::Package if self.predictors.package.students.is_some() && image.is_drawn(AUDIT_SHARE) => {
                Route::Audit
            }
            Stage::Package | Stage::TeachUnsure(..) | Stage::Cascade(_) => Route::Cascade,
            Stage::Prove(_) => Route::Compare,
            Stage::Model { .. } | Stage::Teach { .. } | Stage::Learn(_) => Route::Last,
        }
    }
}

impl Caller for Batch<'_> {
    fn originals(&mut self, places: &[usize]) -> Vec<Result<Bytes, InputError>> {
        if self.failure.is_none() {
            let wanted = self
                .images
                .iter_mut()
                .enumerate()
                .filter(|(place, _)| places.contains(place));
            self.failure = (self.fetch)(wanted.map(|(_, image)| image).collect()).err();
        }
        // The reply takes the true reason from the image.
        places
            .iter()
            .map(|&place| self.file(place).ok_or(InputError::NotAFile))
            .collect()
    }

    fn take(&mut self, place: usize, answer: Result<Answered, Error>, details: Details) {
        match self.reply(place, answer, details) {
            Ok(reply) => self.replies[place] = reply,
            Err(failure) => self.failure = self.failure.take().or(Some(failure)),
        }
    }
}

impl Batch<'_> {
    fn file(&self, place: usize) -> Option<Bytes> {
        self.images[place].file.clone()?.ok()
    }

    /// `None` if the image stays without an answer.
    fn reply(
        &mut self,
        place: usize,
        answer: Result<Answered, Error>,
        details: Details,
    ) -> anyhow::Result<Option<Reply>> {
        let lane = self.lane;
        let package = &*lane.predictors.package;
        if let Some(reply) = unread(&self.images[place]) {
            return Ok(Some(reply));
        }
        let is_by_student = answer.as_ref().is_ok_and(|answer| answer.step != Step::Last);
        let prediction = answer.as_ref().ok().map(|answer| &answer.prediction);
        if lane.lessons.is_some() {
            if is_by_student {
                return Ok(None);
            }
            self.taught.extend(self.file(place).zip(prediction.cloned()));
        }
        if let Stage::Prove(_) = lane.stage {
            students::note_guess(details.guess.as_ref(), prediction, package, &mut self.findings)?;
        }
        if let Some(difference) = &details.audit {
            self.findings
                .audit
                .record(&difference.classes[0], &difference.classes[1]);
        }
        if let Err(Error::Runtime(why)) = &answer {
            self.runtime_errors += 1;
            if self.runtime_errors == FAILURES_MAX && lane.predictors.pace.gpus > 0 {
                return Err(Failure::machine(format!("the GPU fails on many images: {why}")).into());
            }
        }
        let reply = Reply {
            is_by_student,
            is_passing: matches!(answer, Err(Error::Runtime(_))),
            levels: details.levels.map(|levels| (levels.brightest, levels.white)),
            answer: answer
                .map_err(|why| why.to_string())
                .and_then(|answer| kept::of(answer, details, package, lane.has_full_masks)),
        };
        self.findings.answered += u64::from(reply.answer.is_ok());
        Ok(Some(reply))
    }
}

/// The reply to an image whose file cannot be read.
fn unread(image: &Loaded) -> Option<Reply> {
    image.file.as_ref()?.as_ref().err().cloned().map(passing_error)
}

/// An error after which the next run tries the image again.
fn passing_error(why: String) -> Reply {
    Reply {
        answer: Err(why),
        is_by_student: false,
        is_passing: true,
        levels: None,
    }
}
