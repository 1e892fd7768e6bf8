//! What a build has found so far.

use crate::build::Build;
use crate::confirm::recipe::Recipes;
use crate::confirm::result::Confirmation;
use crate::parts::Parts;
use crate::performance::Prediction;
use crate::time_budget::TimeBudget;
use imgcalc_shared::format::{Format, Size};
use imgcalc_shared::profile::{AccessProfile, ExecuteProfile, InferenceTime};
use imgcalc_shared::serving::Serving;
use imgcalc_shared::task::{Encoding, Files, Storage, TaskId, Trained};
use imgcalc_shared::training::{InputShape, Net};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// All findings of a build so far. The fields are those that methods share; each method adds functions for its own.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Findings {
    /// The hardware class of the profiles; `None` if the build has none.
    pub hardware: Option<String>,
    /// Access profiles by format.
    pub access: BTreeMap<Format, AccessProfile>,
    /// Execution profiles by input shape.
    #[serde(with = "pairs")]
    pub execute: BTreeMap<InputShape, ExecuteProfile>,
    /// Access profiles of the baselines, in the order in which the build lists them.
    pub files: Vec<(Files, AccessProfile)>,
    /// See [`crate::explore::Baseline::unpacked_read_us`].
    #[serde(with = "pairs")]
    pub unpacked_read_us: BTreeMap<Files, f64>,
    /// The measured batch size for trainings. `None` until it is known, or if it is not measured at all.
    pub batch: Option<u32>,
    /// The training on the pixels of the dataset.
    pub pixels: Option<Trained>,
    /// The trainings on the contents of files, for baselines that do not use the training on the dataset's pixels.
    #[serde(with = "pairs")]
    pub files_trained: BTreeMap<Encoding, Trained>,
    /// How the nets and hyper-parameters that searches have found compare with the spec, once that is known.
    pub recipes: Option<Recipes>,
    /// Execution profiles of the found net, if it is used.
    #[serde(with = "pairs")]
    pub execute_found: BTreeMap<InputShape, ExecuteProfile>,
    /// The latest confirmation, once it has ended.
    pub confirmation: Option<Confirmation>,
    /// The answer of a method that keeps one while it runs.
    pub best_so_far: Option<BestSoFar>,
    /// The worker seconds that its test would still take.
    pub test_seconds: f64,
    /// Final trainings, in the order in which they were requested.
    pub deployed: Vec<Deployed>,
    /// The trainings of [`crate::build::Amendment::Repeat`], by the original one, the input and the raise of the seed.
    #[serde(with = "pairs")]
    pub equal_nets: BTreeMap<(TaskId, Storage, u8), TaskId>,
    /// Descriptions of results that are missing, for example because a task failed.
    pub missing: Vec<String>,
    /// Whether the times that the method needs to begin its search are known.
    pub has_first_times: bool,
    /// The formats that the method has learned. They are not in the build's space.
    pub learned_formats: Vec<Format>,
    /// The predicted accuracies of a stored answer. Without them, a model is fitted to the trainings.
    pub(crate) predicted: Option<BTreeMap<Format, Prediction>>,
    #[serde(skip)]
    pub(crate) own: Parts,
}

/// A net that can be deployed, but has not been tested on unseen images. The field names are part of the public interface.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BestSoFar {
    /// What it reads, and the size of its pictures in pixels.
    pub name: Storage,
    pub size: Size,
    pub net: Net,
    /// Its training.
    pub task: TaskId,
    /// On the validation images, 0 to 1. If it was trained further, this is the best accuracy from before.
    pub accuracy: f64,
    pub was_trained_further: bool,
    /// What that measures, in words, and on how many images.
    pub measure: String,
    pub images: u32,
    /// What guessing would score.
    pub guessing: f64,
    pub beats_guessing: bool,
    /// Its inference time per image, and the limit for that: as it was written, and in µs.
    pub time_us: f64,
    pub time: Option<TimeBudget>,
    pub time_us_max: f64,
    /// How that time was measured.
    pub serving: Serving,
}

/// A net that was trained in full on one format.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Deployed {
    pub format: Format,
    pub net: Net,
    pub task: TaskId,
    pub train_images: u32,
    pub trained: Trained,
}

impl Findings {
    /// Median inference time of a format in µs per image, when processed in batches. `None` until its profile
    /// is known.
    pub fn time_us(&self, build: &Build, format: Format) -> Option<f64> {
        let access = self.access.get(&format)?;
        let execute = self.execute.get(&build.shape(format))?;
        Some(InferenceTime::median(&access.batch, &execute.batch).total_us())
    }
}

/// Stores a map as a list of pairs, because the keys of JSON are strings.
mod pairs {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use std::collections::BTreeMap;

    pub(super) fn serialize<S: Serializer>(
        map: &BTreeMap<impl Serialize, impl Serialize>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        to.collect_seq(map)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>, K: Deserialize<'de> + Ord, V: Deserialize<'de>>(
        from: D,
    ) -> Result<BTreeMap<K, V>, D::Error> {
        Vec::deserialize(from).map(BTreeMap::from_iter)
    }
}
