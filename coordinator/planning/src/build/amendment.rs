//! Requests that are made after a build was submitted.

use super::{Build, is_class};
use crate::confirm::Confirm;
use crate::limit::{CutScope, Cutoff, Grant, other_unit};
use crate::search::Budget;
use imgcalc_shared::dataset::{Splits, Subset};
use imgcalc_shared::field::{FieldError, ensure};
use imgcalc_shared::format::Format;
use imgcalc_shared::net::check_shape;
use imgcalc_shared::task::{ConvertStep, Files, Input, Storage, TaskId};
use imgcalc_shared::training::Net;
use serde::{Deserialize, Serialize};
use std::num::{NonZeroU8, NonZeroU64};

/// Maximum number of nets in one [`Amendment::Repeat`].
const REPEATS_MAX: usize = 64;

/// Why a detector has no other measure.
pub(crate) const ONLY_MAP: &str = "a detector is always measured by its mAP";

/// A request that goes beyond the spec of a build.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
#[expect(clippy::large_enum_variant, reason = "a build has few")]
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
    /// Raises the budget of the whole build, or gives it one.
    Grant(Grant),
    /// Ends work that this budget cannot pay for.
    Cutoff(Cutoff),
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
        /// Number of training images, if not the build's.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        train: Option<u32>,
    },
    /// Repeats one of the build's trainings on other inputs, each with the seed raised by a number.
    Repeat {
        training: TaskId,
        nets: Vec<(Storage, u8)>,
    },
    /// Confirms a format, instead of any earlier confirmation.
    Confirm(Confirm),
    /// Stores all images of the dataset in a format, which need not be one of the build's.
    Columns {
        format: Format,
        images: Splits,
        row_groups: u32,
    },
    /// Runs one step of a conversion in this many tasks; see [`imgcalc_shared::task::ConvertTask`].
    Convert {
        out: String,
        request: String,
        step: ConvertStep,
        tasks: NonZeroU8,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        run: Option<NonZeroU64>,
    },
    /// Takes the tasks of an [`Amendment::Convert`] out of the plan.
    Withdraw {
        /// Its position among the build's amendments.
        conversion: usize,
        /// Worded to follow "because".
        why: String,
    },
    /// Measures the times that are still missing on another hardware class, together with those that they are compared with. What
    /// the earlier times have decided stays. See also [`Amendment::retiming`].
    Hardware {
        class: String,
        /// Whether no earlier time counts any more, because the user has asked for this class.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        anew: bool,
    },
}

impl Build {
    /// Returns why this build cannot accept an amendment, or `None` if it can.
    pub fn unfit(&self, amendment: &Amendment) -> Option<String> {
        let is_of_table = self.without_answer().filter(|_| !amendment.is_obsolete());
        if let Some(why) = is_of_table.or_else(|| self.method().requests().unfit(self, amendment)) {
            return Some(why);
        }
        match amendment {
            Amendment::Grant(grant) => other_unit(&self.id(), self.limit()?, grant.limit),
            Amendment::Cutoff(_) => self
                .limit()
                .is_none()
                .then(|| format!("build {} has no budget", self.id())),
            Amendment::Refine { .. } | Amendment::Budget(_) if self.cutoff().is_some() => Some(format!(
                "the budget of build {0} pays for no more searching; raise it with `imgcalc extend {0} --budget …`",
                self.id()
            )),
            Amendment::Refine { bucket, .. } if *bucket >= self.buckets => Some(format!(
                "there is no bucket {bucket}: build {} has {}, counted from 0",
                self.id(),
                self.buckets
            )),
            Amendment::Refine { formats: Some(0), .. } => {
                Some("a refinement needs at least one format".into())
            }
            Amendment::Refine { .. }
            | Amendment::Convert { .. }
            | Amendment::Withdraw { .. }
            | Amendment::Columns { .. } => None,
            Amendment::Hardware { class, .. } => {
                (!is_class(class)).then(|| format!("{class:?} is not a hardware class"))
            }
            Amendment::Repeat { nets, .. } if nets.len() > REPEATS_MAX => Some(format!(
                "{} nets are requested, but at most {REPEATS_MAX} are allowed",
                nets.len()
            )),
            Amendment::Repeat { nets, .. } => nets
                .iter()
                .find(|(storage, _)| !self.can_train(*storage))
                .map(|(storage, _)| format!("the net of build {} cannot be trained on {storage}", self.id())),
            Amendment::Deploy { train: Some(0), .. } => {
                Some("a final training needs at least one image".into())
            }
            Amendment::Deploy { format, .. } => {
                let is_missing = !self.can_deploy(*format);
                is_missing.then(|| format!("{format} is not a feasible format of build {}", self.id()))
            }
            Amendment::Confirm(request) => self
                .check_confirmation(request)
                .err()
                .map(|error| error.to_string()),
            Amendment::Budget(_) | Amendment::Slots { .. } => self.unfit_for_followers(amendment),
        }
    }

    /// Whether the net and its augmentation take images that are stored in this way.
    pub fn can_train(&self, storage: Storage) -> bool {
        match storage.input() {
            Input::Pixels => true,
            Input::Format(format) => self.can_deploy(format),
            Input::Encoded(encoding) => encoding.scaled(self.size).is_some_and(|size| {
                encoding.coefficients().is_none()
                    && self.space.takes(size)
                    && self.scratch.augment.check_pixels(size, self.channels).is_ok()
                    && (matches!(self.net, Net::Torchscript { .. })
                        || check_shape(&self.net, self.files_shape(Files::Encoded(encoding))).is_ok())
            }),
        }
    }

    /// The formats to deploy, each with the images of its final training.
    pub fn deployments(&self) -> impl Iterator<Item = (Format, Subset)> {
        self.amendments.iter().filter_map(|amendment| match amendment {
            Amendment::Deploy { format, test, train } => {
                let images = Subset {
                    train: train.unwrap_or(self.images.train),
                    test: *test,
                    test_from: 0,
                    ..self.images
                };
                Some((*format, images))
            }
            Amendment::Refine { .. }
            | Amendment::Budget(_)
            | Amendment::Grant(_)
            | Amendment::Cutoff(_)
            | Amendment::Slots { .. }
            | Amendment::Columns { .. }
            | Amendment::Convert { .. }
            | Amendment::Repeat { .. }
            | Amendment::Withdraw { .. }
            | Amendment::Hardware { .. }
            | Amendment::Confirm(_) => None,
        })
    }

    /// The latest confirmation that was requested. It replaces the earlier ones.
    pub fn confirmation(&self) -> Option<&Confirm> {
        let latest = self
            .amendments
            .iter()
            .rev()
            .find_map(|amendment| match amendment {
                Amendment::Confirm(request) => Some(request),
                _ => None,
            });
        latest.or(self.confirm.as_ref())
    }

    /// The confirmation to request when its spec is submitted again and gives `fresh`; `None` if the latest one stays.
    pub fn confirmation_again(&self, fresh: &Build) -> Option<Confirm> {
        let asked = self.confirm.as_ref().filter(|own| !own.is_implied)?;
        let latest = self.confirmation()?;
        let limits = |own: &Confirm| (own.lose, own.goal, own.measure, own.protect.clone(), own.recall);
        // Only the finalists of the latest confirmation can be deployed, so formats that the user has named stay.
        let stays = !latest.formats.is_empty() && limits(latest) == limits(asked);
        let wanted = if stays { latest } else { asked }.renewed(fresh.confirm.as_ref()?);
        (!wanted.is_same_look(latest)).then_some(wanted)
    }

    /// The number of different confirmations that were requested. One that is repeated after a refinement may have other finalists,
    /// and a larger budget repeats the latest one with what the search then finds.
    pub fn looks(&self) -> usize {
        let mut latest = self.confirm.as_ref();
        let mut known = Vec::from_iter(latest);
        let mut before = 0;
        for amendment in &self.amendments {
            match amendment {
                Amendment::Refine { .. } => before += std::mem::take(&mut known).len(),
                Amendment::Budget(_) if self.compares_recipes() => {
                    before += known.len();
                    known = Vec::from_iter(latest);
                }
                Amendment::Grant(grant) if grant.is_new_look => {
                    before += known.len();
                    known = Vec::from_iter(latest);
                }
                Amendment::Confirm(request) => {
                    latest = Some(request);
                    if !known.iter().any(|other| other.is_same_look(request)) {
                        known.push(request);
                    }
                }
                _ => {}
            }
        }
        before + known.len()
    }

    /// Returns an error if this build cannot be confirmed in this way.
    pub fn check_confirmation(&self, request: &Confirm) -> Result<(), FieldError> {
        request.check()?;
        self.method().requests().check_confirmation(self, request)?;
        let is_measurable = request.measure.is_plain() || self.net.detector().is_none();
        ensure(is_measurable, "measure", "balanced_accuracy", ONLY_MAP)?;
        let allowed = "is not a format of the build's space that fits its images";
        let mut named = request.formats.iter();
        named.try_for_each(|format| ensure(self.can_have(*format), "formats", format, allowed))
    }

    /// Whether earlier requests already cover an amendment.
    pub fn covers(&self, amendment: &Amendment) -> bool {
        match amendment {
            Amendment::Refine { .. } => self.amendments.iter().any(|earlier| earlier.covers(amendment)),
            Amendment::Grant(grant) => self.limit().is_some_and(|now| now.amount >= grant.limit.amount),
            Amendment::Cutoff(cutoff) => self.cutoff_of(cutoff.scope).is_some(),
            Amendment::Budget(more) => self
                .search_budget()
                .is_none_or(|budget| budget.raised(*more) == budget),
            Amendment::Repeat { .. }
            | Amendment::Deploy { .. }
            | Amendment::Convert { .. }
            | Amendment::Columns { .. } => self.amendments.contains(amendment),
            Amendment::Hardware { class, .. } => self.class() == class && self.confirming_class() == class,
            Amendment::Withdraw { conversion, .. } => self.withdrawal(*conversion).is_some(),
            Amendment::Confirm(request) => {
                // A refinement may lead to other finalists.
                let latest_first = self.amendments.iter().rev();
                let mut since = latest_first.take_while(|one| !matches!(one, Amendment::Confirm(_)));
                self.confirmation() == Some(request)
                    && !since.any(|one| matches!(one, Amendment::Refine { .. }))
            }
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
}

impl Amendment {
    /// Whether only stored builds have it.
    pub fn is_obsolete(&self) -> bool {
        matches!(self, Amendment::Convert { .. } | Amendment::Withdraw { .. })
    }

    /// Whether it only asks for nets or columns that follow from the build's answer, and leaves that as it is.
    pub fn only_delivers(&self) -> bool {
        matches!(
            self,
            Amendment::Deploy { .. } | Amendment::Repeat { .. } | Amendment::Columns { .. }
        )
    }

    /// Whether it asks for work that the build's budget pays for: searching and confirming.
    pub fn draws_on_budget(&self) -> bool {
        matches!(
            self,
            Amendment::Refine { .. } | Amendment::Budget(_) | Amendment::Grant(_) | Amendment::Confirm(_)
        )
    }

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
            Amendment::Grant(grant) => write!(f, "a budget of {}", grant.limit),
            Amendment::Cutoff(cutoff) => f.write_str(match cutoff.scope {
                CutScope::Searches => "the end of the searches, to stay within the budget",
                CutScope::Choices => "the test of the best candidates so far, to stay within the budget",
                CutScope::Everything => "the end of the build, to stay within the budget",
            }),
            Amendment::Slots { slots, .. } => write!(f, "{slots} trials at once"),
            Amendment::Deploy { format, .. } => write!(f, "the final training of {format}"),
            Amendment::Columns { format, .. } => write!(f, "the columns of {format} for all images"),
            Amendment::Repeat { nets, .. } => {
                write!(f, "the equal training of further nets ({})", nets.len())
            }
            Amendment::Convert { step, .. } => write!(f, "the step “{step}” of a {}", step.pass()),
            Amendment::Withdraw { why, .. } => write!(f, "the withdrawal of a conversion, because {why}"),
            Amendment::Hardware { class, .. } => write!(f, "times on {}", super::plain_class(class)),
            Amendment::Confirm(request) => write!(f, "a confirmation for {}", request.goal.name()),
        }
    }
}
