//! Takes images through the steps of a package, in a loop.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use imgcalc_shared::model::AUDIT_SHARE;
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
    /// In the order in which they run, each with its description.
    nets: Vec<(Arc<Package>, Mutex<Net>)>,
    cascade: Cascade,
    audit: Option<Arc<Audit>>,
    /// Without them, the caller's thread decodes.
    decoders: Option<ThreadPool>,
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
struct Pending {
    image: Image,
    is_audited: bool,
    progress: Result<Progress<Sample>, Error>,
}

impl Predictor {
    /// The number of images that are in memory together.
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
                .map(|net| (Arc::new(net.package.clone()), Mutex::new(net)))
                .collect(),
            cascade: steps.cascade,
            audit: steps.audit,
            decoders: decoders.transpose().map_err(Error::Threads)?,
        })
    }

    pub fn package(&self) -> &Arc<Package> {
        &self.nets[self.cascade.last()].0
    }

    /// `None` unless the package has students.
    pub fn audit(&self) -> Option<&Audit> {
        self.audit.as_deref()
    }

    /// One result for each input, in order. A bad image fails alone.
    pub fn predict(&self, inputs: impl IntoIterator<Item = Input>) -> Vec<Result<Answered, Error>> {
        let mut inputs = inputs.into_iter().peekable();
        let mut results = Vec::new();
        while inputs.peek().is_some() {
            let mut batch: Vec<Pending> = inputs
                .by_ref()
                .take(Predictor::AT_ONCE)
                .map(|input| self.begin(input))
                .collect();
            for step in 0..self.nets.len() {
                self.run(step, &mut batch);
            }
            results.extend(batch.into_iter().map(|pending| self.finish(pending)));
        }
        results
    }

    fn begin(&self, input: Input) -> Pending {
        let image = Image::new(input, self.package());
        let sample = self.audit.as_ref().and_then(|audit| audit.draw(1).pop()?);
        let is_audited = sample.is_some();
        let mut progress = Progress::new(sample);
        if self.audit().is_some_and(|audit| audit.tally().is_alarmed) {
            progress.distrust_students();
        }
        Pending {
            progress: image.check_values().map(|()| progress).map_err(Error::from),
            image,
            is_audited,
        }
    }

    /// Gives a step the images that need it.
    fn run(&self, step: usize, batch: &mut [Pending]) {
        let (package, net) = &self.nets[step];
        let is_due = |progress: &Progress<Sample>| self.cascade.next(progress) == Some(step);
        let mut due: Vec<&mut Pending> = batch
            .iter_mut()
            .filter(|own| own.progress.as_ref().is_ok_and(is_due))
            .collect();
        let prepare = |own: &mut &mut Pending| {
            own.image
                .prepare(package)
                .map_err(|why| own.progress = Err(why.into()))
                .ok()
        };
        let inputs: Vec<_> = match self.decoders.as_ref().filter(|_| due.len() > 1) {
            Some(decoders) => decoders.install(|| due.par_iter_mut().filter_map(prepare).collect()),
            None => due.iter_mut().filter_map(prepare).collect(),
        };
        if inputs.is_empty() {
            return;
        }
        due.retain(|own| own.progress.is_ok());
        let predictions = net
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .predict_each(&inputs);
        for (own, prediction) in due.into_iter().zip(predictions) {
            let Ok(progress) = &mut own.progress else { continue };
            match prediction.and_then(|prediction| self.cascade.record(progress, step, prediction)) {
                Ok(Some((sample, difference))) => sample.settle(difference),
                Ok(None) => {}
                Err(why) => own.progress = Err(why),
            }
        }
    }

    fn finish(&self, pending: Pending) -> Result<Answered, Error> {
        let (step, mut prediction) = pending
            .progress?
            .into_latest()
            .expect("the last step answers all that is left");
        if let Some(size) = pending.image.size() {
            prediction.restore(self.package(), size);
        }
        Ok(Answered {
            prediction,
            step: if step == self.cascade.last() {
                Step::Last
            } else {
                Step::Early(self.nets[step].0.format.keep())
            },
            is_audited: pending.is_audited,
        })
    }
}
