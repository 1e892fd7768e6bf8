//! The loop that takes images through the steps. Those that a step leaves wait for a full batch of the next, or for the end of the job.

use std::num::NonZeroU16;
use std::time::Duration;

use bytes::Bytes;
use imgcalc_codec::image_file::Levels;
use imgcalc_shared::format::Size;
use imgcalc_shared::model::is_audited_in_timing;
use rayon::prelude::*;

use super::{Answered, Predictor, Work};
use crate::audit::Sample;
use crate::cascade::Progress;
use crate::loss::Difference;
use crate::net::NetAnswer;
use crate::planes::Prepared;
use crate::prediction::Shortlist;
use crate::{Error, Image, Input, InputError, Prediction};

/// Images whose answers are needed together. They may be added in parts.
#[derive(Debug)]
pub struct Job<'a, C = Answers> {
    predictor: &'a Predictor,
    /// For each step.
    waiting: Vec<Vec<Pending>>,
    caller: C,
    /// See [`Image::with_white`].
    white: Option<NonZeroU16>,
    timing: Option<Timing<'a>>,
}

/// Takes each image as soon as it leaves a job, and has the originals.
pub trait Caller {
    /// The file of each of these images, which were given as values and now need the model.
    fn originals(&mut self, places: &[usize]) -> Vec<Result<Bytes, InputError>>;
    fn take(&mut self, place: usize, answer: Result<Answered, Error>, details: Details);
}

/// Collects only the answers, in order.
#[derive(Debug, Default)]
pub struct Answers(Vec<Option<Result<Answered, Error>>>);

/// The steps that a [`Caller`] wants for an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// The first step that is sure answers.
    Cascade,
    /// The last step answers, and [`Details::audit`] says what the cascade would have changed.
    Audit,
    /// The first step and the last both run; see [`Details::guess`].
    Compare,
    /// Only the last step runs.
    Last,
}

/// What a job has learned about an image besides its answer.
#[derive(Debug, Default)]
pub struct Details {
    /// See [`Image::size`].
    pub size: Option<Size>,
    /// See [`Image::levels`].
    pub levels: Option<Levels>,
    pub audit: Option<Difference>,
    /// The prediction of the first step, without calibration.
    pub guess: Option<Prediction>,
    /// See [`crate::net::Net::for_tables`].
    pub shortlist: Option<Shortlist>,
}

#[derive(Debug)]
pub(super) struct Timing<'a> {
    pub(super) clock: fn() -> Duration,
    /// The number of images in earlier jobs.
    pub(super) before: usize,
    pub(super) log: &'a mut Vec<Work>,
}

/// Who has drawn an image for the audit, and gets the result.
#[derive(Debug)]
enum Auditor {
    Predictor(Sample),
    Caller,
}

/// An image that has not left the predictor yet.
#[derive(Debug)]
struct Pending {
    /// Its place in the job.
    place: usize,
    image: Image,
    route: Route,
    /// Whether the caller must give its file before the last step.
    needs_original: bool,
    progress: Result<Progress<Auditor>, Error>,
    details: Details,
}

impl Caller for Answers {
    fn originals(&mut self, places: &[usize]) -> Vec<Result<Bytes, InputError>> {
        places.iter().map(|_| Err(InputError::NeedsOriginal)).collect()
    }

    fn take(&mut self, place: usize, answer: Result<Answered, Error>, _: Details) {
        self.0[place] = Some(answer);
    }
}

impl Job<'_> {
    /// Runs the full batches that these images complete.
    pub fn add(&mut self, inputs: impl IntoIterator<Item = Input>) {
        for input in inputs {
            let pending = self.begin(input);
            self.caller.0.push(None);
            self.enter(pending);
        }
        self.run_full_batches();
    }

    /// One result for each input, in order.
    pub fn finish(self) -> Vec<Result<Answered, Error>> {
        self.end().0.into_iter().flatten().collect()
    }

    /// With the predictor's own audit.
    fn begin(&self, input: Input) -> Pending {
        let place = self.caller.0.len();
        let image = Image::new(input, self.predictor.pictures());
        let audit = self.predictor.audit.as_ref();
        let sample = audit.and_then(|audit| match &self.timing {
            Some(timing) => is_audited_in_timing(timing.before + place).then(|| audit.sample()),
            None => audit.draw(1).pop()?,
        });
        let route = if sample.is_some() {
            Route::Audit
        } else {
            Route::Cascade
        };
        let mut progress = Progress::new(sample.map(Auditor::Predictor));
        if audit.is_some_and(|audit| audit.tally().is_alarmed) {
            progress.distrust_students();
        }
        Pending {
            place,
            progress: image.check_values().map(|()| progress).map_err(Error::from),
            image,
            route,
            needs_original: false,
            details: Details::default(),
        }
    }
}

impl<'a, C: Caller> Job<'a, C> {
    pub(super) fn new(
        predictor: &'a Predictor,
        caller: C,
        white: Option<NonZeroU16>,
        timing: Option<Timing<'a>>,
    ) -> Self {
        Job {
            predictor,
            waiting: predictor.nets.iter().map(|_| Vec::new()).collect(),
            caller,
            white,
            timing,
        }
    }

    /// Adds an image to a job of [`Predictor::job_for`]. Places count up from 0. Values need only reach as far as the students read.
    pub fn add_routed(&mut self, place: usize, input: Input, route: Route) {
        let pictures = self.predictor.pictures();
        let mut progress = Progress::new((route == Route::Audit).then_some(Auditor::Caller));
        if route == Route::Last {
            progress.distrust_students();
        }
        self.enter(Pending {
            place,
            needs_original: matches!(input, Input::Values(_) | Input::Column(_))
                && (pictures.students.is_some() || pictures.reads_pixels()),
            image: Image::new(input, pictures).with_white(self.white),
            route,
            progress: Ok(progress),
            details: Details::default(),
        });
    }

    /// Answers all images that still wait.
    pub fn end(mut self) -> C {
        for step in 0..self.waiting.len() {
            self.run(step, self.waiting[step].len());
        }
        self.caller
    }

    fn enter(&mut self, pending: Pending) {
        let count = pending.place + 1;
        self.pass_on(pending);
        if count.is_multiple_of(Predictor::AT_ONCE) {
            self.run_full_batches();
        }
    }

    fn run_full_batches(&mut self) {
        for (step, net) in self.predictor.nets.iter().enumerate() {
            self.run(step, self.waiting[step].len() / net.batch * net.batch);
        }
    }

    /// To its next step, or else to the caller.
    fn pass_on(&mut self, pending: Pending) {
        let predictor = self.predictor;
        let progress = pending.progress.as_ref().ok();
        if let Some(step) = progress.and_then(|progress| predictor.cascade.next(progress)) {
            self.waiting[step].push(pending);
            return;
        }
        let mut details = Details {
            size: pending.image.size(),
            levels: pending.image.levels(),
            ..pending.details
        };
        let answer = pending.progress.map(|progress| {
            let (step, mut prediction) = progress
                .into_latest()
                .expect("the last step answers all that is left");
            if let Some(size) = details.size {
                prediction.restore(predictor.package(), size);
                if let Some(shortlist) = &mut details.shortlist {
                    shortlist.objects.restore(predictor.package(), size);
                }
            }
            Answered {
                prediction,
                step: predictor.step(step),
                is_audited: pending.route == Route::Audit,
                is_deep: details.levels.is_some(),
            }
        });
        self.caller.take(pending.place, answer, details);
    }

    /// Gives a step the first `count` of its images.
    fn run(&mut self, step: usize, count: usize) {
        let predictor = self.predictor;
        let clock = self.timing.as_ref().map(|timing| timing.clock);
        let now = || clock.map_or(Duration::ZERO, |clock| clock());
        let mut due: Vec<Pending> = self.waiting[step].drain(..count).collect();
        if step == predictor.cascade.last() {
            self.fetch_originals(&mut due);
        }
        while !due.is_empty() {
            let start = now();
            let (inputs, errors) = predictor.prepare_first(step, &mut due);
            let decoding = now() - start;
            let mut net = predictor.nets[step].lock();
            let start = now();
            let mut answers = net.answer_each(&inputs).into_iter();
            let work = Work {
                step: predictor.step(step),
                images: errors.len(),
                decoded: inputs.len(),
                decoding,
                net: now() - start,
            };
            drop(net);
            if let Some(timing) = &mut self.timing {
                timing.log.push(work);
            }
            for (mut pending, error) in due.drain(..errors.len()).zip(errors) {
                let answer = match error {
                    Some(why) => Err(why.into()),
                    None => answers.next().expect("each input has a result"),
                };
                pending.record(predictor, step, answer);
                self.pass_on(pending);
            }
        }
    }

    /// An image whose file cannot be read leaves the job.
    fn fetch_originals(&mut self, due: &mut Vec<Pending>) {
        let lacking: Vec<&mut Pending> = due.iter_mut().filter(|pending| pending.needs_original).collect();
        if lacking.is_empty() {
            return;
        }
        let places: Vec<usize> = lacking.iter().map(|pending| pending.place).collect();
        for (pending, file) in lacking.into_iter().zip(self.caller.originals(&places)) {
            match file {
                Ok(file) => {
                    pending.image =
                        Image::new(Input::File(file), self.predictor.pictures()).with_white(self.white)
                }
                Err(why) => pending.progress = Err(why.into()),
            }
        }
        for pending in due.extract_if(.., |pending| pending.progress.is_err()) {
            self.pass_on(pending);
        }
    }
}

impl Predictor {
    /// Decodes the first images, up to about [`Predictor::VALUES_AT_ONCE`]. Returns the inputs, and any error of each image taken.
    fn prepare_first(&self, step: usize, due: &mut [Pending]) -> (Vec<Prepared>, Vec<Option<InputError>>) {
        let net = &self.nets[step];
        let threads = self
            .decoders
            .as_ref()
            .map_or(1, |decoders| decoders.current_num_threads());
        // If inputs differ in size, only decoding shows how many fit.
        let together = net.input_values().map_or(threads, |values| {
            Predictor::VALUES_AT_ONCE
                .div_ceil(values)
                .max(threads)
                .next_multiple_of(net.batch)
        });
        let prepare = |pending: &mut Pending| pending.image.prepare(&net.package);
        let mut inputs = Vec::with_capacity(due.len());
        let mut errors = Vec::with_capacity(due.len());
        let mut values = 0;
        for group in due.chunks_mut(together) {
            let prepared: Vec<_> = match self.decoders.as_ref().filter(|_| group.len() > 1) {
                Some(decoders) => decoders.install(|| group.par_iter_mut().map(prepare).collect()),
                None => group.iter_mut().map(prepare).collect(),
            };
            for result in prepared {
                values += result.as_ref().map_or(0, Prepared::values);
                errors.push(result.map(|input| inputs.push(input)).err());
            }
            if values >= Predictor::VALUES_AT_ONCE {
                break;
            }
        }
        (inputs, errors)
    }
}

impl Pending {
    fn record(&mut self, predictor: &Predictor, step: usize, answer: Result<NetAnswer, Error>) {
        let Ok(progress) = &mut self.progress else { return };
        let cascade = &predictor.cascade;
        // The proof of an added student has left the images on which it fails to the model.
        let is_model_due =
            self.route == Route::Compare || answer.is_err() && predictor.student_pictures.is_some();
        if step < cascade.last() && is_model_due {
            self.details.guess = answer.ok().map(|(prediction, _)| prediction);
            progress.distrust_students();
            return;
        }
        let recorded = answer.and_then(|(prediction, shortlist)| {
            self.details.shortlist = shortlist;
            cascade.record(progress, step, prediction)
        });
        let audited = match recorded {
            Ok(audited) => audited,
            Err(why) => {
                // A file that cannot be read says nothing about a student.
                let is_unread = matches!(why, Error::Input(InputError::Read(_) | InputError::NotAFile));
                let audited = cascade.record_error(progress, &why).filter(|_| !is_unread);
                self.progress = Err(why);
                audited
            }
        };
        match audited {
            Some((Auditor::Predictor(sample), difference)) => sample.settle(difference),
            Some((Auditor::Caller, difference)) => self.details.audit = Some(difference),
            None => {}
        }
    }
}
