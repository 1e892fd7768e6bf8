//! Gives a batch of images to a predictor, and turns its results into replies and findings. A bad image fails alone.

use super::kept;
use super::predictors::Predictors;
use super::rivals::{self, Heard, Rivals};
use super::students::{self, Lessons, Student};
use crate::runner::guarded;
use crate::stages::recorded::Times;
use bytes::Bytes;
use imgcalc_data::Base;
use imgcalc_infer::steps::Step;
use imgcalc_infer::{Answered, Caller, Details, Error, Input, InputError, Prediction, Predictor, Route};
use imgcalc_jobs::predict::{Dissent, Fetch, Lane, Loaded, Reply, RoundFacts};
use imgcalc_shared::model::{AUDIT_SHARE, Answer};
use imgcalc_shared::predict::{Crew, Findings, Spent, Stage, Usage};
use imgcalc_shared::task::Failure;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

/// The number of failures in one batch at which a GPU counts as broken.
const FAILURES_MAX: usize = 8;

type Replies = (Vec<Option<Reply>>, Findings);

#[derive(Clone)]
struct RoundLane {
    predictors: Arc<Predictors>,
    base: Base,
    facts: RoundFacts,
    student: Option<Student>,
    rivals: Option<Rivals>,
    lessons: Option<Lessons>,
    /// This process, until a batch has reported it.
    crew: Arc<Mutex<Crew>>,
}

/// A batch while the predictor works on it.
struct Batch<'a> {
    lane: &'a RoundLane,
    images: &'a mut [Loaded],
    fetch: Fetch<'a>,
    heard: &'a Heard,
    replies: Vec<Option<Reply>>,
    findings: Findings,
    /// The files for a lesson, with the model's predictions.
    taught: Vec<(Bytes, Prediction)>,
    runtime_errors: usize,
    /// Why the whole batch fails.
    failure: Option<anyhow::Error>,
}

/// With `joins`, this process counts among the round's crew.
pub(super) fn open_all(
    predictors: &Arc<Predictors>,
    rivals: Option<Rivals>,
    base: &Base,
    facts: &RoundFacts,
    joins: bool,
) -> anyhow::Result<Vec<Box<dyn Lane>>> {
    let crew = joins.then(|| Crew {
        workers: 1,
        width: predictors.pace.width() as u32,
        gpus: predictors.pace.gpus as u32,
    });
    let lane = RoundLane {
        predictors: predictors.clone(),
        base: base.clone(),
        facts: facts.clone(),
        rivals,
        crew: Arc::new(Mutex::new(crew.unwrap_or_default())),
        student: Student::of(&facts.stage, base)?,
        lessons: Lessons::of(facts, base, predictors)?,
    };
    Ok((0..predictors.pace.lanes)
        .map(|_| Box::new(lane.clone()) as Box<dyn Lane>)
        .collect())
}

impl Lane for RoundLane {
    fn image_seconds(&self) -> f64 {
        match &self.rivals {
            Some(Rivals::Head { net, .. }) if matches!(self.facts.stage, Stage::See(_)) => net.image_seconds,
            Some(_) | None => self.predictors.image_seconds,
        }
    }

    fn gpu_batch(&self) -> Option<usize> {
        self.predictors.gpu_batch()
    }

    fn usage(&self) -> Usage {
        self.predictors.usage()
    }

    fn answer(&mut self, images: &mut [Loaded], is_first: bool, fetch: Fetch) -> anyhow::Result<Replies> {
        let (replies, mut findings) = self.answer_guarded(images, is_first, fetch)?;
        if let Some(times) = Times::recorded()? {
            times.replace_in_batch(&self.facts.stage, &mut findings);
        }
        findings.crew = std::mem::take(&mut self.crew.lock().unwrap_or_else(PoisonError::into_inner));
        Ok((replies, findings))
    }
}

impl RoundLane {
    /// After a panic, the images run one by one, so that only its cause gets an error.
    fn answer_guarded(&self, images: &mut [Loaded], is_first: bool, fetch: Fetch) -> anyhow::Result<Replies> {
        let panic = match guarded(|| self.answer_all(images, is_first, fetch)) {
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
            let (reply, more) = self.answer_guarded(image, false, fetch)?;
            replies.extend(reply);
            findings.add(more);
        }
        Ok((replies, findings))
    }

    /// A head or a variant comes first. The predictor gets the images that it leaves.
    fn answer_all(&self, images: &mut [Loaded], is_first: bool, fetch: Fetch) -> anyhow::Result<Replies> {
        let mut findings = Findings::default();
        let mut replies = Vec::from_iter(images.iter().map(unread));
        let hear = |rivals: &Rivals| rivals.hear(&self.facts, &self.base, images, &mut findings);
        let mut heard = self.rivals.as_ref().map(hear).transpose()?.unwrap_or_default();
        let package = &*self.predictors.package;
        if let Stage::Cascade(gate) = &self.facts.stage {
            let model = students::model_of(package)?;
            for (place, reply) in replies.iter_mut().enumerate() {
                if let Some((opinion, step)) = heard.take_if_sure(place, gate, model) {
                    let levels = opinion
                        .details
                        .levels
                        .map(|levels| (levels.brightest, levels.white));
                    let answer = kept::of_step(
                        opinion.prediction,
                        step,
                        opinion.details,
                        package,
                        self.facts.has_full_masks,
                    );
                    findings.answered += u64::from(answer.is_ok());
                    // Any error must be the model's own.
                    *reply = answer.is_ok().then_some(Reply {
                        answer,
                        is_by_student: true,
                        is_passing: false,
                        levels,
                    });
                }
            }
        }
        if matches!(self.facts.stage, Stage::See(_)) || replies.iter().all(Option::is_some) {
            return Ok((replies, findings));
        }
        self.predictors.lend(self.student.as_ref(), |predictor| {
            let batch = Batch {
                lane: self,
                images,
                fetch,
                heard: &heard,
                replies: replies.clone(),
                findings: findings.clone(),
                taught: Vec::new(),
                runtime_errors: 0,
                failure: None,
            };
            self.predict(predictor, batch, is_first)
        })
    }

    /// Answers the images of the batch that have no reply yet.
    fn predict(&self, predictor: &Predictor, mut batch: Batch, is_first: bool) -> anyhow::Result<Replies> {
        let pace = self.predictors.pace;
        let findings = &mut batch.findings;
        let mut inputs = Vec::with_capacity(batch.images.len());
        let open = batch.images.iter().enumerate();
        for (place, image) in open.filter(|(place, _)| batch.replies[*place].is_none()) {
            findings.from_columns += u64::from(image.values.is_some());
            let input = match &image.file {
                Some(file) => file.clone().ok().map(Input::File),
                None => image.values.clone().map(Input::Column),
            };
            inputs.extend(input.map(|input| (place, input, self.route(image))));
        }
        let start = Instant::now();
        let mut log = Vec::new();
        let mut job = predictor.job_for(batch, self.facts.white, pace.clock(), &mut log);
        for (place, input, route) in inputs {
            job.add_routed(place, input, route);
        }
        let mut batch = job.end();
        if let Some(failure) = batch.failure {
            return Err(failure);
        }
        let clocked: f64 = log
            .iter()
            .map(|work| (work.decoding + work.net).as_secs_f64())
            .sum();
        let stretch = start.elapsed().as_secs_f64() / clocked.max(1e-9);
        for work in log {
            let spent = if work.step == Step::Last {
                batch.findings.model_decoding += pace.seconds(work.decoding);
                &mut batch.findings.model
            } else {
                &mut batch.findings.student
            };
            spent.add(Spent {
                images: work.decoded as u64,
                seconds: pace.seconds(work.decoding + work.net),
            });
        }
        self.predictors.correct(&mut batch.findings.model);
        batch.findings.model_elapsed = stretch * batch.findings.model.seconds;
        rivals::note_model_time(&mut batch.findings);
        if let Some(lessons) = &self.lessons {
            lessons.store(predictor, &batch.taught, is_first, &mut batch.findings)?;
        }
        Ok((batch.replies, batch.findings))
    }

    fn route(&self, image: &Loaded) -> Route {
        match self.facts.stage {
            Stage::Package if self.predictors.package.students.is_some() && image.is_drawn(AUDIT_SHARE) => {
                Route::Audit
            }
            Stage::Package | Stage::TeachUnsure(..) | Stage::Cascade(_) => Route::Cascade,
            Stage::Prove(_) => Route::Compare,
            Stage::Model { .. }
            | Stage::Teach { .. }
            | Stage::Learn(_)
            | Stage::See(_)
            | Stage::Ask { .. }
            | Stage::Compare(_) => Route::Last,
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
        let guesses_before = self.findings.guesses.len();
        if let Some(rivals) = &lane.rivals {
            let answered = (&self.images[place], prediction);
            rivals.note(
                &lane.facts.stage,
                &self.heard.about(place),
                answered,
                package,
                &mut self.findings,
            )?;
        } else if let Stage::Prove(_) = lane.facts.stage {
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
                let advice = "check it with `nvidia-smi`, or use --device cpu";
                return Err(
                    Failure::machine(format!("the GPU fails on many images; {advice}: {why}")).into(),
                );
            }
        }
        let dissent = self.dissent(guesses_before, &details);
        let mut reply = Reply {
            is_by_student,
            is_passing: matches!(answer, Err(Error::Runtime(_))),
            levels: details.levels.map(|levels| (levels.brightest, levels.white)),
            answer: answer
                .map_err(|why| why.to_string())
                .and_then(|answer| kept::of(answer, details, package, lane.facts.has_full_masks)),
        };
        if let Some((answer, dissent)) = reply.answer.as_mut().ok().zip(dissent) {
            answer.note_dissent(&dissent);
        }
        self.findings.answered += u64::from(reply.answer.is_ok());
        Ok(Some(reply))
    }

    /// What a student has said of the latest image in a proof or an audit, if that differs from the model's answer.
    fn dissent(&self, guesses_before: usize, details: &Details) -> Option<Dissent> {
        if let Some(difference) = details.audit.as_ref().filter(|difference| difference.is_changed) {
            return Some(Dissent {
                classes: difference.classes[1].clone(),
                confidence: None,
            });
        }
        let guess = self.findings.guesses.get(guesses_before)?;
        let is_proof = matches!(self.lane.facts.stage, Stage::Prove(_));
        // The classes of a detector's variant only mark that its answer has changed.
        let is_marked = matches!(self.lane.rivals, Some(Rivals::Variants(_)))
            && self.lane.predictors.package.answer() == Answer::Objects;
        (is_proof && guess.classes != *self.findings.classes.last()?).then(|| Dissent {
            classes: if is_marked { vec![0] } else { guess.classes.clone() },
            confidence: Some(guess.confidence),
        })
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
