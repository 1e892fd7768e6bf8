//! `[confirm]`, which is also what `imgcalc confirm` and the page ask for.

use super::{ClassList, DatasetFacts};
use crate::build::Build;
use crate::confirm::recall::Classes;
use crate::confirm::{Confirm, Goal, Reference, USUAL_SIDE};
use crate::time_budget::number_and_unit;
use imgcalc_shared::dataset::{Subset, UNLABELLED};
use imgcalc_shared::field::{FieldError, ensure, within};
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::task::{Codec, Encoding, EvaluateTask, Files};
use imgcalc_shared::training::Measure;
use serde::{Deserialize, Serialize};

/// The default budget of each search.
const TRAININGS: u16 = 6;
/// The same for a model, whose candidates are cheap enough for every search to end.
const MODEL_RUNS: u16 = 9;

/// Maximum number of validation images of the searches. Differences are then known to about a quarter of a point.
const SEARCH_IMAGES_MAX: u32 = 10_000;

/// Named groups, such as patients, count once only if one image in this many is a near-duplicate.
const IMAGES_PER_COPY: u32 = 10;

/// The fields are those of [`Confirm`]. Omitted ones keep their values from the build's last confirmation, or get defaults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct ConfirmSpec {
    pub lose: Option<Share>,
    pub protect: Option<ClassList>,
    pub recall: Option<Share>,
    #[serde(rename = "for")]
    pub goal: Option<Goal>,
    pub measure: Option<Measure>,
    pub seeds: Option<u16>,
    pub trainings: Option<u16>,
    /// They are not kept from an earlier confirmation.
    pub formats: Vec<Format>,
    /// Maximum number of unseen images. Default: all, up to [`EvaluateTask::IMAGES_MAX`].
    pub images: Option<u32>,
    pub cores: Option<u16>,
    pub link_gbit: Option<f64>,
    /// Default: if this installation has libavif.
    pub avif: Option<bool>,
    /// Maximum number of validation images of the searches.
    pub search_images: Option<u32>,
}

/// A share as a user writes it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged, expecting = "expected a share such as 0.01 or \"1%\"")]
pub enum Share {
    Number(f64),
    Text(String),
}

impl Share {
    fn value(&self, field: &str) -> Result<f64, FieldError> {
        match self {
            Share::Number(share) => Ok(*share),
            Share::Text(text) => match number_and_unit(text) {
                Some((percent, "%")) => Ok(percent / 100.0),
                Some((share, "")) => Ok(share),
                _ => Err(FieldError::new(
                    field,
                    format!("{text:?}"),
                    "write a share such as 0.01 or \"1%\"",
                )),
            },
        }
    }
}

impl ConfirmSpec {
    /// Checks the fields, as far as possible without a build.
    pub(super) fn check(&self) -> Result<(), FieldError> {
        within(
            "search_images",
            self.search_images.unwrap_or(1),
            1..=EvaluateTask::IMAGES_MAX,
        )?;
        let any = Subset::first(0, 0, self.images.unwrap_or(1));
        self.over(&defaults([Subset::first(0, 1, 0), any], Measure::default(), ""))?
            .check()
    }

    /// The confirmation of a build on this dataset.
    pub fn resolve(&self, build: &Build, dataset: &DatasetFacts) -> Result<Confirm, FieldError> {
        self.resolve_after(build, dataset, false)
    }

    /// The same, given whether the build's latest confirmation has a wrong reference. It is then replaced even by an equal request.
    pub fn resolve_after(
        &self,
        build: &Build,
        dataset: &DatasetFacts,
        is_wrong: bool,
    ) -> Result<Confirm, FieldError> {
        self.check()?;
        ensure(
            build.model().is_some() || dataset.source.class_names != [UNLABELLED],
            "dataset",
            format!("{:?}", build.dataset_name),
            "it has no labels, so no net can be trained on it; import it with labels, or test a model with `imgcalc find --model`",
        )?;
        let most = self.images.unwrap_or(EvaluateTask::IMAGES_MAX);
        let searched_max = self.search_images.unwrap_or(SEARCH_IMAGES_MAX);
        let [searched, unseen] = if build.model().is_some() {
            let is_learned = build.faster().is_some() && dataset.splits.test > 0;
            let validation = if is_learned {
                0
            } else {
                dataset.splits.validation.min(most)
            };
            [
                Subset::first(build.images.train.min(searched_max), 0, 0),
                Subset::first(0, validation, dataset.splits.test.min(most - validation)),
            ]
        } else {
            [
                searched(build.images, dataset, searched_max),
                unseen(build.images, dataset, most),
            ]
        };
        let before = build.confirmation().cloned();
        let before =
            before.unwrap_or_else(|| defaults([searched, unseen], build.scratch.measure, &build.hardware));
        let mut request = self.over(&before)?;
        self.protect(build, &mut request)?;
        if build.model().is_some() && self.trainings.is_none() && build.confirmation().is_none() {
            request.trainings = MODEL_RUNS;
        }
        if build.faster().is_some() || build.joint().is_some() && build.confirmation().is_none() {
            request.goal = self.goal.unwrap_or(Goal::Time);
        }
        if self.images.is_some() {
            request.images = unseen;
        }
        if self.search_images.is_some() {
            request.search_images = searched;
        }
        // The same request keeps its answer, also one from an earlier release.
        if is_wrong || build.confirmation() != Some(&request) {
            let mut terms = terms(dataset, request.avif);
            if terms.groups_count_once && build.net.detector().is_some() {
                let images = dataset.splits.total();
                let groups = images.saturating_sub(dataset.source.near_duplicates).max(1);
                terms.group_size = Some(f64::from(images) / f64::from(groups));
            }
            request.terms = Some(build.model().map_or(terms, |setup| Reference {
                reference: Files::Source,
                is_scaled: false,
                counts_changes: setup.outputs.is_empty()
                    && build.faster().is_none_or(|faster| faster.labels.is_empty()),
                has_details: true,
                protects_classes: setup.model.answer().has_classes() && request.recall != Some(0.0),
                are_frames: dataset.source.are_frames,
                ..terms
            }));
            request.groups = dataset
                .source
                .groups
                .clone()
                .filter(|_| build.net.detector().is_none());
        }
        build.check_confirmation(&request)?;
        Ok(request)
    }

    /// Sets the classes that are named.
    fn protect(&self, build: &Build, request: &mut Confirm) -> Result<(), FieldError> {
        let setup = build.model().filter(|setup| setup.model.answer().has_classes());
        let Some(setup) = setup else {
            let allowed =
                "only the classes of a model can be protected, and this build has none; leave it out";
            let is_off = self
                .protect
                .as_ref()
                .is_none_or(|list| matches!(list.among(&[]), Ok(None)));
            ensure(is_off, "protect", "[…]", allowed)?;
            let recall = request.recall.take().unwrap_or(0.0);
            return ensure(recall == 0.0, "recall", recall, allowed);
        };
        let Some(list) = &self.protect else {
            if request.recall == Some(0.0) {
                request.protect.clear();
            }
            return Ok(());
        };
        let are_known = setup.width > 0 || !setup.names.is_empty();
        let names: Vec<String> = (0..=setup.last_class())
            .filter(|_| are_known)
            .map(|class| setup.counted_class(class))
            .collect();
        if let Some(classes) = list.among(&names)? {
            request.protect = classes;
            request
                .recall
                .take_if(|recall| *recall == 0.0 && self.recall.is_none());
        } else {
            ensure(
                self.recall.is_none(),
                "protect",
                "\"none\"",
                "contradicts the recall; leave one out",
            )?;
            request.protect.clear();
            request.recall = Some(0.0);
        }
        Ok(())
    }

    fn over(&self, before: &Confirm) -> Result<Confirm, FieldError> {
        Ok(Confirm {
            lose: self
                .lose
                .as_ref()
                .map_or(Ok(before.lose), |share| share.value("lose"))?,
            recall: self
                .recall
                .as_ref()
                .map(|share| share.value("recall"))
                .transpose()?
                .or(before.recall),
            goal: self.goal.unwrap_or(before.goal),
            measure: self.measure.unwrap_or(before.measure),
            seeds: self.seeds.unwrap_or(before.seeds),
            trainings: self
                .trainings
                .or(Some(before.trainings).filter(|&budget| budget > 0))
                .unwrap_or(TRAININGS),
            formats: self.formats.clone(),
            search_images: before.search_images,
            images: before.images,
            cores: self.cores.unwrap_or(before.cores),
            link_gbit: self.link_gbit.unwrap_or(before.link_gbit),
            avif: self.avif.or(before.avif),
            ..before.clone()
        })
    }
}

/// Gives a search over nets or hyper-parameters a confirmation that its spec does not ask for, if the unseen images can decide one.
pub(super) fn imply(build: &mut Build, dataset: &DatasetFacts) {
    if build.confirm.is_some() || !build.compares_recipes() {
        return;
    }
    let asked = ConfirmSpec {
        goal: build.time_budgets().next().map(|_| Goal::Time),
        ..ConfirmSpec::default()
    };
    if let Ok(request) = asked.resolve(build, dataset)
        && request.is_unseen(build.images)
        && u64::from(request.images.total()) >= request.images_wanted()
    {
        build.confirm = Some(Confirm {
            is_implied: true,
            ..request
        });
    }
}

/// The source's files are the reference only if the net gets all that the user's own would get of them.
fn terms(dataset: &DatasetFacts, avif: Option<bool>) -> Reference {
    let source = &dataset.source;
    let is_smaller = |source: Size| {
        dataset.size.height < source.height.min(USUAL_SIDE)
            || dataset.size.width < source.width.min(USUAL_SIDE)
    };
    let is_scaled = is_smaller(source.size.unwrap_or(Size::square(USUAL_SIDE)));
    Reference {
        reference: if dataset.has_jpeg_files && !is_scaled {
            Files::Source
        } else {
            Files::Encoded(Encoding::divided(Codec::Png, 1))
        },
        source_size: source.size,
        is_scaled,
        source_bytes: (!is_scaled && source.bytes > 0)
            .then(|| source.bytes as f64 / f64::from(dataset.splits.total())),
        has_avif: avif.unwrap_or(dataset.has_avif),
        counts_changes: false,
        has_details: false,
        are_frames: false,
        protects_classes: false,
        group_size: None,
        rules: Some(crate::versions::Rules::V0_5),
        groups_count_once: source.near_duplicates > 0
            && (!source.has_named_groups
                || source.near_duplicates >= dataset.splits.total() / IMAGES_PER_COPY),
    }
}

fn defaults([search_images, images]: [Subset; 2], measure: Measure, hardware: &str) -> Confirm {
    Confirm {
        lose: 0.01,
        goal: Goal::default(),
        measure,
        seeds: 1,
        trainings: TRAININGS,
        formats: Vec::new(),
        search_images,
        images,
        cores: 8,
        link_gbit: 10.0,
        hardware: hardware.into(),
        avif: None,
        groups: None,
        protect: Vec::new(),
        recall: None,
        terms: None,
        is_implied: false,
        detours: Default::default(),
    }
}

/// The validation images of the searches. A build often takes only a few, because it scores them after every epoch. The
/// searches score them once, so they take more, unless the others have to stay unseen.
fn searched(used: Subset, dataset: &DatasetFacts, most: u32) -> Subset {
    let splits = dataset.splits;
    let (from, available) = if splits.test > 0 {
        (0, splits.validation)
    } else {
        (used.validation_from, used.validation)
    };
    let (validation, start) = (available.min(most), splits.train + from);
    Subset {
        validation_from: from + dataset.sample_start(start..start + available, validation),
        ..Subset::first(0, validation, 0)
    }
}

/// At most `most` images for the comparison: test images, or else validation images that are not among those `used` by
/// the build. If there are none of either, it has to be the used ones.
fn unseen(used: Subset, dataset: &DatasetFacts, most: u32) -> Subset {
    let splits = dataset.splits;
    if splits.test > 0 {
        let test = splits.test.min(most);
        let start = splits.train + splits.validation;
        return Subset {
            test_from: dataset.sample_start(start..start + splits.test, test),
            ..Subset::first(0, 0, test)
        };
    }
    let used = used.validation_from..used.validation_from + used.validation;
    let rests = [0..used.start, used.end..splits.validation].into_iter();
    let rest = rests
        .filter(|rest| !rest.is_empty())
        .max_by_key(ExactSizeIterator::len);
    let rest = rest.unwrap_or(used);
    let validation = most.min(rest.end - rest.start);
    let within = dataset.sample_start(splits.train + rest.start..splits.train + rest.end, validation);
    Subset {
        validation_from: rest.start + within,
        ..Subset::first(0, validation, 0)
    }
}

/// The number of validation images of a build that is to be confirmed without test images. The others stay unseen.
pub(super) fn held_back(requested: Option<u32>, available: u32) -> Result<u32, FieldError> {
    let used = requested.unwrap_or(available.div_ceil(2));
    let allowed = format!(
        "the dataset has no test images, so [confirm] needs some of its {available} validation images for itself; use \
         fewer, or import the dataset with test images, for example --split 70/15/15"
    );
    ensure(used < available, "training.validation_images", used, allowed)?;
    Ok(used)
}
