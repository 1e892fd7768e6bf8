//! A build: a spec resolved against its dataset and hardware. Nothing else influences the outcome.

use crate::bucket::Choice;
use crate::chain::{Link, Strategy};
use crate::embedding::EmbeddingSearch;
use crate::search::{Budget, HyperSearch, NetSearch, PARALLEL_MAX, Slots};
use crate::sensitivity::Sensitivity;
use crate::time_budget::TimeBudget;
use crate::versions::BuildVersions;
use imgcalc_shared::dataset::Splits;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::space::Space;
use imgcalc_shared::task::{Files, Input, Start};
use imgcalc_shared::training::{Hyper, InputShape, Net, Representation};
use serde::{Deserialize, Serialize};

/// Identifies a build: the name from its spec, then the first 8 digits of its content hash.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct BuildId(pub String);

/// Everything that determines a build. Created by [`crate::spec::Spec::resolve`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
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
    /// Number of images used from each split.
    pub images: Splits,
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
    /// Number of independent segments in each round of the chain: see [`crate::chain`].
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
    /// The search by embedding that finds the formats to train; `None` if buckets are sampled instead.
    pub embedding: Option<EmbeddingSearch>,
    /// The sensitivity analysis that specifies the formats to train; `None` if buckets are sampled instead.
    pub sensitivity: Option<Sensitivity>,
    /// A search over nets after the chain.
    pub search_nets: Option<NetSearch>,
    /// A search over hyper-parameters after the chain.
    pub search_hyper: Option<HyperSearch>,
    /// Number of images in a batch when profiling.
    pub batch: u32,
    /// Hardware class on which all times are measured.
    pub hardware: String,
    /// The files to compare formats with: the reference, then the others with the largest images first.
    pub baselines: Vec<Files>,
    /// Whether the net is trained separately on lossy files of full size. Otherwise one training on the dataset's pixels
    /// stands for them all.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub baselines_own_training: bool,
    /// Number of CPU threads per training.
    pub threads: u16,
    /// Time budgets for the answer. If empty, they default to those that 1/16, 1/8, 1/4, 1/2 and all of the formats meet.
    pub times: Vec<TimeBudget>,
    /// Space budgets for the answer, in bytes. If empty, they are chosen in the same way.
    pub spaces: Vec<f64>,
    /// Requests made after the build was submitted, in order. Not part of the identity: they add to the build's
    /// findings but never change them.
    pub amendments: Vec<Amendment>,
    /// The versions of its tasks. Not part of the identity: the same spec means the same build in every release.
    #[serde(default, skip_serializing_if = "BuildVersions::is_unstated")]
    pub versions: BuildVersions,
}

/// A request that goes beyond the spec of a build.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum Amendment {
    /// Trains more formats from a bucket, whether or not it was sampled.
    Refine {
        /// Index of the bucket, fastest first.
        bucket: u16,
        /// Total number of formats to train in the bucket, including those already trained; `None` for all of
        /// them.
        formats: Option<u16>,
    },
    /// Raises the total budget of a search; limits that are not specified stay as they are. It applies to the
    /// search over hyper-parameters, or to the search over nets if that is the only one. If there are both, the
    /// hyper-parameter search depends on the best net, so more nets would force it to start again.
    Budget(Budget),
    /// Raises the number of concurrent trials in the hyper-parameter search.
    Slots {
        slots: u16,
        /// Sequence number of the last result before the change. The ledger fills it in.
        after: u64,
    },
    /// Trains the net in full on one format, for deployment.
    Deploy {
        format: Format,
        /// Number of test images on which its accuracy is measured.
        test: u32,
    },
}

impl Build {
    /// The id of this build. Equal builds have equal ids, wherever their data is stored.
    pub fn id(&self) -> BuildId {
        let identity = Build {
            base: String::new(),
            dataset_name: String::new(),
            amendments: Vec::new(),
            versions: BuildVersions::default(),
            ..self.clone()
        };
        let digest = Digest::of_value(&("imgcalc-build", 1, &identity)).to_string();
        BuildId(format!("{}-{}", self.name, &digest[..8]))
    }

    /// Returns why this build cannot accept an amendment, or `None` if it can.
    pub fn unfit(&self, amendment: &Amendment) -> Option<String> {
        match amendment {
            Amendment::Refine { bucket, .. } if *bucket >= self.buckets => Some(format!(
                "there is no bucket {bucket}: build {} has {}, counted from 0",
                self.id(),
                self.buckets
            )),
            Amendment::Refine { formats: Some(0), .. } => {
                Some("a refinement needs at least one format".into())
            }
            Amendment::Refine { .. } => None,
            Amendment::Deploy { .. } if self.net.detector().is_some() => Some(format!(
                "build {0} trains a detector, but only classifiers can be deployed; `imgcalc status {0} --json` names its \
                 weights",
                self.id()
            )),
            Amendment::Deploy { format, .. } => {
                let (feasible, _) = self.space.split(self.size);
                let is_missing = !feasible.contains(format);
                is_missing.then(|| format!("{format} is not a feasible format of build {}", self.id()))
            }
            Amendment::Budget(more) => match (&self.search_hyper, &self.search_nets) {
                (None, None) => Some(format!("build {} has no search", self.id())),
                (None, Some(search)) => search.unfit(more),
                (Some(search), _) => search.search.budget.unfit(more),
            },
            Amendment::Slots { .. } if self.search_hyper.is_none() => Some(format!(
                "build {} has no search over hyper-parameters, so there is no number of trials to raise",
                self.id()
            )),
            Amendment::Slots { slots, .. } => {
                let now = self.search_slots().map_or(0, |slots| slots.now());
                let fits = (now..=PARALLEL_MAX.into()).contains(&usize::from(*slots));
                (!fits).then(|| {
                    format!(
                        "{slots} trials at once: must be from {now}, the current number, to {PARALLEL_MAX}; to run fewer, \
                         give the search fewer workers"
                    )
                })
            }
        }
    }

    /// The formats to deploy, each with its number of test images.
    pub fn deployments(&self) -> impl Iterator<Item = (Format, u32)> {
        self.amendments.iter().filter_map(|amendment| match amendment {
            Amendment::Deploy { format, test } => Some((*format, *test)),
            Amendment::Refine { .. } | Amendment::Budget(_) | Amendment::Slots { .. } => None,
        })
    }

    /// The number of concurrent trials in the hyper-parameter search, and how it has changed over time.
    pub fn search_slots(&self) -> Option<Slots> {
        let mut slots = Slots::new(self.search_hyper.as_ref()?.parallel.into());
        for amendment in &self.amendments {
            if let Amendment::Slots { slots: now, after } = amendment {
                slots.raise(*after, (*now).into());
            }
        }
        Some(slots)
    }

    /// The current budget of the search that [`Amendment::Budget`] raises.
    pub fn search_budget(&self) -> Option<Budget> {
        match self.hyper_search() {
            Some(search) => Some(search.search.budget),
            None => Some(self.net_search()?.budget),
        }
    }

    /// The search over nets with its current budget.
    pub fn net_search(&self) -> Option<NetSearch> {
        let mut search = self.search_nets.clone()?;
        if self.search_hyper.is_none() {
            search.budget = self.raised(search.budget);
        }
        Some(search)
    }

    /// The search over hyper-parameters with its current budget and number of parallel trials.
    pub fn hyper_search(&self) -> Option<HyperSearch> {
        let mut search = self.search_hyper.clone()?;
        search.search.budget = self.raised(search.search.budget);
        let slots = self.search_slots().map_or(0, |slots| slots.now());
        search.parallel = u16::try_from(slots).unwrap_or(u16::MAX);
        Some(search)
    }

    fn raised(&self, budget: Budget) -> Budget {
        let raise = |budget: Budget, amendment: &Amendment| match amendment {
            Amendment::Budget(more) => budget.raised(*more),
            Amendment::Refine { .. } | Amendment::Slots { .. } | Amendment::Deploy { .. } => budget,
        };
        self.amendments.iter().fold(budget, raise)
    }

    /// Whether earlier requests already cover an amendment.
    pub fn covers(&self, amendment: &Amendment) -> bool {
        match amendment {
            Amendment::Refine { .. } => self.amendments.iter().any(|earlier| earlier.covers(amendment)),
            Amendment::Budget(more) => self
                .search_budget()
                .is_none_or(|budget| budget.raised(*more) == budget),
            Amendment::Deploy { .. } => self.amendments.contains(amendment),
            Amendment::Slots { slots, .. } => {
                let now = self.search_slots().map(|slots| slots.now());
                now == Some(usize::from(*slots))
            }
        }
    }

    /// Adds an amendment. Returns false if earlier requests already cover it.
    pub fn amend(&mut self, amendment: &Amendment) -> bool {
        let is_covered = self.covers(amendment);
        if !is_covered {
            self.amendments.push(amendment.clone());
        }
        !is_covered
    }

    /// All budgets for inference time, each with its field in the spec.
    pub fn time_budgets(&self) -> impl Iterator<Item = (&'static str, TimeBudget)> {
        let nets = self.search_nets.iter().filter_map(|search| search.time);
        self.format_time_budgets()
            .chain(nets.map(|time| ("search.nets.time", time)))
    }

    /// The budgets that some format has to meet with the build's own net.
    pub fn format_time_budgets(&self) -> impl Iterator<Item = (&'static str, TimeBudget)> {
        let answer = self.times.iter().map(|&time| ("answer.times", time));
        let hyper = self.search_hyper.iter().filter_map(|search| search.time);
        answer.chain(hyper.map(|time| ("search.hyper.time", time)))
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

    /// Cost of training a link: epochs × [`Build::epoch_cost`].
    pub fn link_cost(&self, link: &Link) -> f64 {
        let epochs = self.hyper(link.parent.is_some(), None).epochs;
        f64::from(epochs) * self.epoch_cost(self.shape(link.format))
    }
}

impl Amendment {
    /// Whether this refinement already includes another one.
    fn covers(&self, other: &Amendment) -> bool {
        match (self, other) {
            (
                Amendment::Refine { bucket, formats },
                Amendment::Refine {
                    bucket: wanted_bucket,
                    formats: wanted,
                },
            ) => {
                let all = |formats: &Option<u16>| formats.unwrap_or(u16::MAX);
                bucket == wanted_bucket && all(formats) >= all(wanted)
            }
            _ => false,
        }
    }
}

impl std::fmt::Display for Amendment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Amendment::Refine {
                bucket,
                formats: None,
            } => write!(f, "all formats of bucket {bucket}"),
            Amendment::Refine {
                bucket,
                formats: Some(count),
            } => write!(f, "{count} of the formats of bucket {bucket}"),
            Amendment::Budget(budget) => write!(f, "a budget of {budget}"),
            Amendment::Slots { slots, .. } => write!(f, "{slots} trials at once"),
            Amendment::Deploy { format, .. } => write!(f, "the final training of {format}"),
        }
    }
}

impl std::fmt::Display for BuildId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(&self.0)
    }
}
