//! The build of a search: a spec resolved against its dataset and hardware. Nothing else influences the outcome.

mod amendment;
mod classes;
mod conversions;
mod identity;
mod width;

pub use amendment::Amendment;
pub(crate) use amendment::ONLY_MAP;
pub use classes::{class_threads, is_served, plain_class};
pub(crate) use classes::{is_class, profile_batch};
pub use identity::TimedOn;
pub use width::Width;

use crate::bucket::{Choice, Strategy};
use crate::confirm::Confirm;
use crate::confirm::curve::spans;
use crate::detours::{Detours, PlanStep};
use crate::limit::Grant;
use crate::parts::{Part, Parts};
use crate::performance::PerformanceModel;
use crate::search::Budget;
use crate::time_budget::TimeBudget;
use crate::versions::BuildVersions;
use imgcalc_shared::dataset::{Subset, Truth};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::net::check_shape;
use imgcalc_shared::serving::Serving;
use imgcalc_shared::space::Space;
use imgcalc_shared::task::{Codec, Encoding, Files, Input, Start, Storage};
use imgcalc_shared::training::{Hyper, InputShape, Measure, Net, Representation};
use serde::{Deserialize, Serialize};

/// Identifies a build: the name from its spec, then the first 8 digits of its content hash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct BuildId(pub String);

/// The settings of a build's methods, each under its own type.
pub type Settings = Parts;

/// Everything that determines a build. Created by [`crate::spec::Spec::resolve`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Build {
    pub name: String,
    /// URL of the object store. Not part of the identity, because data may move.
    pub base: String,
    pub dataset: Digest,
    /// The name under which the spec found the dataset. Not part of the identity.
    pub dataset_name: String,
    /// Size of the images in pixels.
    pub size: Size,
    /// 1 or 3.
    pub channels: u16,
    pub classes: u32,
    /// The images that are used. Where they start in their splits is not part of the identity.
    pub images: Subset,
    pub space: Space,
    pub net: Net,
    /// Hyper-parameters for trainings from scratch.
    pub scratch: Hyper,
    /// Hyper-parameters for trainings that start from another format's weights.
    pub transfer: Hyper,
    pub strategy: Strategy,
    /// Other strategies that train the same formats, for comparison in the report.
    pub compared: Vec<Strategy>,
    /// The weights from which trainings "from scratch" start.
    pub start: Start,
    /// Number of independent segments in each round of the chain: see [`crate::methods::chain`].
    pub segments: u16,
    /// Number of buckets that the formats are cut into.
    pub buckets: u16,
    /// Number of buckets that are sampled.
    pub buckets_sampled: u16,
    /// Number of formats trained in each sampled bucket.
    pub formats_per_bucket: u16,
    pub choice: Choice,
    /// Seed for that choice, if it is random.
    pub choice_seed: u64,
    #[serde(flatten)]
    pub settings: Settings,
    /// Number of images in a batch when profiling.
    pub batch: u32,
    /// Hardware class on which times are measured, until the build [moves](Build::class).
    pub hardware: String,
    /// Whether the user has named that class, so that the build waits for it and never moves. Not part of the identity.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_pinned: bool,
    /// The files to compare formats with: the reference, then the others with the largest images first.
    pub baselines: Vec<Files>,
    /// Whether the net is trained separately on lossy files of full size. Otherwise one training on the dataset's pixels
    /// stands for them all.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub baselines_own_training: bool,
    /// Number of CPU threads per training, fixed when the build is first submitted.
    pub threads: u16,
    /// Time budgets for the answer. If empty, they default to those that 1/16, 1/8, 1/4, 1/2 and all of the formats meet.
    pub times: Vec<TimeBudget>,
    /// Space budgets for the answer, in bytes. If empty, they are chosen in the same way.
    pub spaces: Vec<f64>,
    /// The confirmation that the spec asks for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirm: Option<Confirm>,
    /// Set only by version 0.4, in the builds that ran the tasks of `imgcalc predict`: where their table is kept. The fields above
    /// then mean nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub table: Option<String>,
    /// The budget with which it was first submitted; see [`Build::limit`]. Not part of the identity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub budget: Option<Grant>,
    /// Requests made after the build was submitted, in order. Not part of the identity: they add to the build's
    /// findings but never change them.
    pub amendments: Vec<Amendment>,
    /// The versions of its tasks. Not part of the identity: the same spec means the same build in every release.
    #[serde(default, skip_serializing_if = "BuildVersions::is_unstated")]
    pub versions: BuildVersions,
    /// The number of workers that it is planned for, fixed when it is first submitted. Not part of the identity.
    /// `None` in builds from before version 0.3.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub width: Option<Width>,
    #[serde(skip)]
    pub detours: Detours,
}

impl Build {
    /// The same build with these settings of a method.
    pub fn with(mut self, settings: impl Part) -> Build {
        self.settings.set(settings);
        self
    }

    pub fn without<T: Part>(mut self) -> Build {
        self.settings.put(None::<T>);
        self
    }

    /// What predicts the formats that it has not trained: see [`PerformanceModel::fit`].
    pub fn performance_model(&self, observed: &[(Format, f64)], images: u32) -> Option<PerformanceModel> {
        if self.detours.keeps(PlanStep::Trend) {
            PerformanceModel::fit_with_trend(observed, images)
        } else {
            PerformanceModel::fit(observed, images)
        }
    }

    /// The training images of each training in a confirmation.
    pub fn confirm_images(&self) -> u32 {
        let most = self.facts().tuning_images;
        most.unwrap_or(u32::MAX).min(self.images.train)
    }

    /// The epochs of each training in a confirmation. After a design, they start from the shared net.
    pub fn confirm_epochs(&self) -> u32 {
        self.hyper(self.facts().fine_tunes, None).epochs
    }

    /// Whether a format fits the images and is in the space or between its factors, or is one that its method can find.
    pub fn can_have(&self, format: Format) -> bool {
        let fits = self.channels == 3 || !format.quant().is_by_channel();
        match self.method().candidates().can_have(self, format) {
            Some(has) => fits && has,
            None => !format.has_table() && spans(&self.space.split(self.size).0, format),
        }
    }

    /// Whether a net can be deployed on a format. A net that answers first needs only a prefix of one of the build's.
    pub fn can_deploy(&self, format: Format) -> bool {
        if self.can_have(format) {
            return true;
        }
        let is_prefix = if format.has_table() {
            let mut larger = (format.keep()..=format.family().rings())
                .filter_map(|keep| format.family().format(keep, format.quant()).ok());
            larger.any(|larger| self.can_have(larger))
        } else {
            let (feasible, _) = self.space.split(self.size);
            spans(
                &Vec::from_iter(feasible.iter().filter_map(|larger| larger.prefix(format.keep()))),
                format,
            )
        };
        is_prefix && self.net_takes(format)
    }

    /// Whether the net and its augmentation take the pictures of a format.
    pub(crate) fn net_takes(&self, format: Format) -> bool {
        self.space.takes(format.plane(self.size))
            && (matches!(self.net, Net::Torchscript { .. })
                || check_shape(&self.net, self.shape(format)).is_ok())
            && self
                .scratch
                .augment
                .check(format, self.size, self.channels)
                .is_ok()
    }

    /// The files to compare with: those of the confirmation, or else the first baseline if that is JPEG of full size.
    pub fn reference(&self) -> Files {
        if let Some(terms) = self.confirmation().and_then(|request| request.terms) {
            return terms.reference;
        }
        let first = self
            .baselines
            .first()
            .copied()
            .filter(|files| files.is_whole_jpeg());
        first.unwrap_or(Files::Encoded(Encoding::divided(Codec::Jpeg(75), 1)))
    }

    /// What the accuracies of its net mean, for headings. `measure` applies only to a classifier.
    pub fn measure_words(&self, measure: Measure) -> &'static str {
        match self.net.truth() {
            _ if self.confirmation().is_some_and(Confirm::counts_changes) => "same answers",
            Truth::Classes => measure.words(),
            Truth::Boxes => "box mAP@50",
            Truth::Masks => "mask mAP@50",
        }
    }

    pub(crate) fn raised(&self, budget: Budget) -> Budget {
        let raise = |budget: Budget, amendment: &Amendment| match amendment {
            Amendment::Budget(more) => budget.raised(*more),
            _ => budget,
        };
        self.amendments.iter().fold(budget, raise)
    }

    /// The shape of the net's input for images that are stored in this way.
    pub fn stored_shape(&self, storage: Storage) -> InputShape {
        match storage {
            Storage::Format(format) => self.shape(format),
            Storage::Files(files) => self.files_shape(files),
        }
    }

    pub fn shape(&self, format: Format) -> InputShape {
        self.shape_of(format.plane(self.size))
    }

    pub fn pixel_shape(&self) -> InputShape {
        self.shape_of(self.size)
    }

    /// The shape of the net's input for images from these files.
    pub fn files_shape(&self, files: Files) -> InputShape {
        let Input::Encoded(encoding) = files.input() else {
            return self.pixel_shape();
        };
        match encoding.coefficients() {
            Some(format) => {
                let all = Representation::Channels.shape(self.pixel_shape(), format.side());
                InputShape {
                    channels: encoding.selected().unwrap_or(all.channels),
                    ..all
                }
            }
            None => self.shape_of(encoding.scaled(self.size).unwrap_or(self.size)),
        }
    }

    /// What the net is trained on for these files.
    pub fn baseline_input(&self, files: Files) -> Input {
        match self.baselines_own_training || self.files_shape(files) != self.pixel_shape() {
            true => files.input(),
            false => Input::Pixels,
        }
    }

    /// What the net is trained on for the baselines, without duplicates.
    pub fn baseline_inputs(&self) -> Vec<Input> {
        let mut inputs = Vec::new();
        for input in self.baselines.iter().map(|&files| self.baseline_input(files)) {
            if !inputs.contains(&input) {
                inputs.push(input);
            }
        }
        inputs
    }

    fn shape_of(&self, size: Size) -> InputShape {
        InputShape {
            channels: self.channels,
            height: size.height as u16,
            width: size.width as u16,
        }
    }

    /// Cost of a training epoch on inputs of this shape, relative to one on pixels. The cost of a convolution
    /// is proportional to the area of its input. Used for estimates and for comparing costs, never for
    /// profiles.
    pub fn epoch_cost(&self, shape: InputShape) -> f64 {
        shape.values() as f64 / self.pixel_shape().values() as f64
    }

    /// Where its answer must keep its time, if its method times nets there.
    pub fn serving(&self) -> Option<Serving> {
        self.method().facts(self).serving
    }

    /// The number of images in a batch when its nets are timed.
    pub fn timed_batch(&self) -> u32 {
        self.serving().map_or(self.batch, |serving| serving.batch)
    }

    /// The same for its profile.
    pub(crate) fn profiled_batch(&self) -> u32 {
        self.batch.min(self.method().facts(self).profiled_batch_max)
    }

    /// Hyper-parameters for a training. `from_parent` says whether it starts from another format's weights.
    /// `batch` is the measured batch size, if it was measured.
    pub fn hyper(&self, from_parent: bool, batch: Option<u32>) -> Hyper {
        let hyper = if from_parent {
            &self.transfer
        } else {
            &self.scratch
        };
        Hyper {
            batch_size: batch.unwrap_or(hyper.batch_size),
            ..hyper.clone()
        }
    }
}

impl BuildId {
    /// The name from the spec.
    pub fn name(&self) -> &str {
        self.0.rsplit_once('-').map_or(&self.0, |(name, _)| name)
    }
}

impl std::fmt::Display for BuildId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(&self.0)
    }
}
