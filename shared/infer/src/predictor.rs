//! Takes images through the steps of a package, in a loop. Those that a step leaves wait for a full batch of the next, or for the end
//! of the job.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use imgcalc_shared::model::{AUDIT_SHARE, is_audited_in_timing};
use imgcalc_shared::package::Package;
use rayon::prelude::*;
use rayon::{ThreadPool, ThreadPoolBuilder};

use crate::audit::{Audit, Sample};
use crate::cascade::{Cascade, Progress};
use crate::net::Net;
use crate::steps::{self, Step, Steps};
use crate::{Device, Error, Image, Input, Prediction, Runtime};

/// Several threads may share one. They decode side by side, and take turns at each net.
#[derive(Debug)]
pub struct Predictor {
    /// In the order in which they run.
    nets: Vec<SharedNet>,
    cascade: Cascade,
    audit: Option<Arc<Audit>>,
    /// Without them, the caller's thread decodes.
    decoders: Option<ThreadPool>,
}

#[derive(Debug)]
struct SharedNet {
    package: Arc<Package>,
    /// The images in a full batch.
    batch: usize,
    net: Mutex<Net>,
}

/// Images whose answers are needed together. They may be added in parts.
#[derive(Debug)]
pub struct Job<'a> {
    predictor: &'a Predictor,
    /// For each step.
    waiting: Vec<Vec<Pending>>,
    results: Vec<Option<Result<Answered, Error>>>,
    timing: Option<Timing<'a>>,
}

#[derive(Debug)]
struct Timing<'a> {
    clock: fn() -> Duration,
    /// The number of images in earlier jobs.
    before: usize,
    log: &'a mut Vec<Work>,
}

/// What a step has done for some images of a timed job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Work {
    pub step: Step,
    pub images: usize,
    pub decoding: Duration,
    pub net: Duration,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Answered {
    /// Positions are shares of the image that was given.
    pub prediction: Prediction,
    pub step: Step,
    /// Whether the audit drew the image. The model has then answered it.
    pub is_audited: bool,
}

/// An image that has not left the predictor yet.
#[derive(Debug)]
struct Pending {
    /// Its place in the job.
    place: usize,
    image: Image,
    is_audited: bool,
    progress: Result<Progress<Sample>, Error>,
}

impl Predictor {
    /// The number of images that are read together. Besides them, a job holds less than a batch for each step.
    pub const AT_ONCE: usize = 64;

    /// Opens a package with the usual audit, on one thread. [`Runtime::load`] says where ONNX Runtime is looked for.
    pub fn open(path: impl AsRef<Path>, device: Device) -> Result<Predictor, Error> {
        let (last, early) = steps::read(path.as_ref())?;
        let runtime = Runtime::load(None, device, 1)?;
        Predictor::new(
            Steps::open(&runtime, &last, AUDIT_SHARE)?.after(&runtime, &early)?,
            1,
        )
    }

    /// So many threads decode images.
    pub fn new(steps: Steps, threads: usize) -> Result<Predictor, Error> {
        let decoders = (threads > 1).then(|| ThreadPoolBuilder::new().num_threads(threads).build());
        let nets = steps.early.into_iter().chain([steps.last]);
        Ok(Predictor {
            nets: nets
                .map(|net| SharedNet {
                    package: Arc::new(net.package.clone()),
                    batch: net.batches.largest(),
                    net: Mutex::new(net),
                })
                .collect(),
            cascade: steps.cascade,
            audit: steps.audit,
            decoders: decoders.transpose().map_err(Error::Threads)?,
        })
    }

    pub fn package(&self) -> &Arc<Package> {
        &self.nets[self.cascade.last()].package
    }

    /// `None` unless the package has students.
    pub fn audit(&self) -> Option<&Audit> {
        self.audit.as_deref()
    }

    /// One result for each input, in order. A bad image fails alone.
    pub fn predict(&self, inputs: impl IntoIterator<Item = Input>) -> Vec<Result<Answered, Error>> {
        let mut job = self.job();
        job.add(inputs);
        job.finish()
    }

    /// For a caller that has to do something between parts of its images.
    pub fn job(&self) -> Job<'_> {
        Job {
            predictor: self,
            waiting: self.nets.iter().map(|_| Vec::new()).collect(),
            results: Vec::new(),
            timing: None,
        }
    }

    /// A job that logs its work, and audits the images of [`is_audited_in_timing`]. Earlier jobs have had `before` images.
    pub fn timed_job<'a>(
        &'a self,
        clock: fn() -> Duration,
        before: usize,
        log: &'a mut Vec<Work>,
    ) -> Job<'a> {
        Job {
            timing: Some(Timing { clock, before, log }),
            ..self.job()
        }
    }

    fn step(&self, step: usize) -> Step {
        if step == self.cascade.last() {
            Step::Last
        } else {
            Step::Early(self.nets[step].package.format.keep())
        }
    }

    fn answer(&self, pending: Pending) -> Result<Answered, Error> {
        let (step, mut prediction) = pending
            .progress?
            .into_latest()
            .expect("the last step answers all that is left");
        if let Some(size) = pending.image.size() {
            prediction.restore(self.package(), size);
        }
        Ok(Answered {
            prediction,
            step: self.step(step),
            is_audited: pending.is_audited,
        })
    }
}

impl Job<'_> {
    /// Runs the full batches that these images complete.
    pub fn add(&mut self, inputs: impl IntoIterator<Item = Input>) {
        for input in inputs {
            let pending = self.begin(input);
            self.results.push(None);
            self.pass_on(pending);
            if self.results.len().is_multiple_of(Predictor::AT_ONCE) {
                self.run_full_batches();
            }
        }
        self.run_full_batches();
    }

    fn run_full_batches(&mut self) {
        for (step, net) in self.predictor.nets.iter().enumerate() {
            self.run(step, self.waiting[step].len() / net.batch * net.batch);
        }
    }

    /// One result for each input, in order.
    pub fn finish(mut self) -> Vec<Result<Answered, Error>> {
        for step in 0..self.waiting.len() {
            self.run(step, self.waiting[step].len());
        }
        self.results.into_iter().flatten().collect()
    }

    fn begin(&self, input: Input) -> Pending {
        let place = self.results.len();
        let image = Image::new(input, self.predictor.package());
        let audit = self.predictor.audit.as_ref();
        let sample = audit.and_then(|audit| match &self.timing {
            Some(timing) => is_audited_in_timing(timing.before + place).then(|| audit.sample()),
            None => audit.draw(1).pop()?,
        });
        let is_audited = sample.is_some();
        let mut progress = Progress::new(sample);
        if audit.is_some_and(|audit| audit.tally().is_alarmed) {
            progress.distrust_students();
        }
        Pending {
            place,
            progress: image.check_values().map(|()| progress).map_err(Error::from),
            image,
            is_audited,
        }
    }

    /// To its next step, or else to the results.
    fn pass_on(&mut self, pending: Pending) {
        let place = pending.place;
        let progress = pending.progress.as_ref().ok();
        match progress.and_then(|progress| self.predictor.cascade.next(progress)) {
            Some(step) => self.waiting[step].push(pending),
            None => self.results[place] = Some(self.predictor.answer(pending)),
        }
    }

    /// Gives a step the first so many of its images.
    fn run(&mut self, step: usize, images: usize) {
        if images == 0 {
            return;
        }
        let predictor = self.predictor;
        let SharedNet { package, net, .. } = &predictor.nets[step];
        let clock = self.timing.as_ref().map(|timing| timing.clock);
        let now = || clock.map_or(Duration::ZERO, |clock| clock());
        let mut due: Vec<Pending> = self.waiting[step].drain(..images).collect();
        let prepare = |own: &mut Pending| {
            own.image
                .prepare(package)
                .map_err(|why| own.progress = Err(why.into()))
                .ok()
        };
        let start = now();
        let inputs: Vec<_> = match predictor.decoders.as_ref().filter(|_| images > 1) {
            Some(decoders) => decoders.install(|| due.par_iter_mut().filter_map(prepare).collect()),
            None => due.iter_mut().filter_map(prepare).collect(),
        };
        let decoding = now() - start;
        let mut net = net.lock().unwrap_or_else(PoisonError::into_inner);
        let start = now();
        let mut predictions = net.predict_each(&inputs).into_iter();
        let work = Work {
            step: predictor.step(step),
            images,
            decoding,
            net: now() - start,
        };
        drop(net);
        if let Some(timing) = &mut self.timing {
            timing.log.push(work);
        }
        for mut own in due {
            if let Ok(progress) = &mut own.progress {
                let prediction = predictions.next().expect("each input has a result");
                match prediction.and_then(|prediction| predictor.cascade.record(progress, step, prediction)) {
                    Ok(Some((sample, difference))) => sample.settle(difference),
                    Ok(None) => {}
                    Err(why) => {
                        if let Some((sample, difference)) = predictor.cascade.record_error(progress, &why) {
                            sample.settle(difference);
                        }
                        own.progress = Err(why);
                    }
                }
            }
            self.pass_on(own);
        }
    }
}
