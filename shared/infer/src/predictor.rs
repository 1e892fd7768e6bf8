//! The nets of a package, ready to answer images.

mod job;

pub use job::{Answers, Caller, Details, Job, Route};

use std::num::NonZeroU16;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use imgcalc_shared::model::AUDIT_SHARE;
use imgcalc_shared::package::Package;
use rayon::{ThreadPool, ThreadPoolBuilder};

use crate::audit::Audit;
use crate::cascade::Cascade;
use crate::net::Net;
use crate::steps::{self, Step, Steps};
use crate::{Device, Error, Input, Prediction, Runtime};
use job::Timing;

/// Several threads may share one. They decode side by side, and take turns at each net.
///
/// A clone shares the weights, the audit and the threads that decode, but does not wait for the nets of the original.
#[derive(Clone, Debug)]
pub struct Predictor {
    /// In the order in which they run.
    nets: Vec<SharedNet>,
    cascade: Cascade,
    /// The package of [`Predictor::add_student`].
    student_pictures: Option<Arc<Package>>,
    audit: Option<Arc<Audit>>,
    /// Without them, the caller's thread decodes.
    decoders: Option<Arc<ThreadPool>>,
}

#[derive(Debug)]
struct SharedNet {
    package: Arc<Package>,
    /// See [`Net::images_at_once`].
    batch: usize,
    net: Mutex<Net>,
}

/// What a step has done for some images of a timed job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Work {
    pub step: Step,
    pub images: usize,
    /// The images among them that could be decoded.
    pub decoded: usize,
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
    /// Whether the image has 16 bits, so that the answer depends on the white.
    pub is_deep: bool,
}

impl Predictor {
    /// The number of images that are read together. Besides them, a job holds less than a batch for each step.
    pub const AT_ONCE: usize = 64;
    /// The number of values in decoded inputs at which a net runs before more images are decoded.
    pub const VALUES_AT_ONCE: usize = 16 << 20;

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
        let decoders = decoders.transpose().map_err(Error::Threads)?.map(Arc::new);
        let nets = steps.early.into_iter().chain([steps.last]).map(|mut net| {
            net.decoders = decoders.clone();
            net
        });
        Ok(Predictor {
            nets: nets.map(SharedNet::new).collect(),
            student_pictures: None,
            cascade: steps.cascade,
            audit: steps.audit,
            decoders,
        })
    }

    pub fn package(&self) -> &Arc<Package> {
        &self.nets[self.cascade.last()].package
    }

    /// A clone whose last net has another description. That may differ in how files become its input, but not in that input.
    pub fn with_package(&self, package: Package) -> Predictor {
        let mut other = self.clone();
        other.nets[self.cascade.last()] = SharedNet::new(self.last_net().clone().with_package(package));
        other
    }

    /// See [`Net::warm_up`].
    pub fn warm_up(&self) {
        self.nets.iter().for_each(|net| net.lock().warm_up());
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
        Job::new(self, Answers::default(), None, None)
    }

    /// A job that logs its work, and audits the images of [`imgcalc_shared::model::is_audited_in_timing`]. Earlier jobs have had `before` images.
    pub fn timed_job<'a>(
        &'a self,
        clock: fn() -> Duration,
        before: usize,
        log: &'a mut Vec<Work>,
    ) -> Job<'a> {
        Job::new(
            self,
            Answers::default(),
            None,
            Some(Timing { clock, before, log }),
        )
    }

    /// A job that logs its work, for a caller that draws the audit itself. `white` is as for [`crate::Image::with_white`].
    pub fn job_for<'a, C: Caller>(
        &'a self,
        caller: C,
        white: Option<NonZeroU16>,
        clock: fn() -> Duration,
        log: &'a mut Vec<Work>,
    ) -> Job<'a, C> {
        Job::new(
            self,
            caller,
            white,
            Some(Timing {
                clock,
                before: 0,
                log,
            }),
        )
    }

    /// Puts a student before a plain model. `package` describes the two together.
    pub fn add_student(&mut self, student: Net, package: Package) -> Result<(), Error> {
        match (&package.model, &package.students) {
            (Some(model), Some(students))
                if self.nets.len() == 1 && students.keeps == [student.package.format.keep()] =>
            {
                self.cascade = Cascade::of_students(model, students);
            }
            _ => return Err(Error::OtherStudent),
        }
        self.nets.insert(0, SharedNet::new(student));
        self.student_pictures = Some(package.into());
        Ok(())
    }

    /// For inputs that are prepared already.
    pub fn last_net(&self) -> MutexGuard<'_, Net> {
        self.nets[self.cascade.last()].lock()
    }

    /// The package that says how images become the values of early steps.
    fn pictures(&self) -> &Arc<Package> {
        self.student_pictures.as_ref().unwrap_or(self.package())
    }

    fn step(&self, step: usize) -> Step {
        if step == self.cascade.last() {
            Step::Last
        } else {
            Step::Early(self.nets[step].package.format.keep())
        }
    }
}

impl Clone for SharedNet {
    fn clone(&self) -> SharedNet {
        SharedNet {
            package: self.package.clone(),
            batch: self.batch,
            net: Mutex::new(self.lock().clone()),
        }
    }
}

impl SharedNet {
    fn new(net: Net) -> SharedNet {
        SharedNet {
            package: Arc::new(net.package.clone()),
            batch: net.images_at_once(),
            net: Mutex::new(net),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Net> {
        self.net.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The number of values in an input; `None` if that depends on the image.
    fn input_values(&self) -> Option<usize> {
        let Some(model) = &self.package.model else {
            return Some(self.package.shape().values());
        };
        let pixels = model.size.height as usize * model.size.width as usize;
        model
            .resize
            .frame
            .is_fixed()
            .then_some(pixels * usize::from(model.channels))
    }
}
