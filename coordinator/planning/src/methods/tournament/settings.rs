//! What a build needs for a tournament, and which specs get one.

use super::chain::effort::CHOOSING_IMAGES;
use crate::build::Build;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::net::WeightsFacts;
use imgcalc_shared::serving::Serving;
use imgcalc_shared::task::Unlabelled;
use imgcalc_shared::training::{Normalisation, WholeNet};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The model on the Hugging Face Hub that teaches, and its name in sentences.
pub const DINO: &str = "facebook/dinov2-small";
pub(super) const DINO_TITLE: &str = "DINOv2-Small";
/// The largest side of its pictures.
pub const DINO_SIDE: u32 = 224;

/// Only `named`, `unlabelled` and `previous` are part of the build's identity. The same command therefore continues a build, whatever the Hub offers by then.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Tournament {
    /// `search.shelf`, sorted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub named: Option<Vec<WholeNet>>,
    /// The nets of the shelf whose weights were in the base when the build was submitted.
    pub shelf: Vec<ShelfWeights>,
    /// Those whose weights were not.
    pub missing: Vec<WholeNet>,
    /// Whether the spec's net starts from weights that have learned something.
    pub is_net_pretrained: bool,
    /// The validation images that the winner is trained on, or that its chain is scored on. It leaves out those that stand in for test images.
    pub validation_images: u32,
    /// The images in a row group of the dataset; 0 if it is not known.
    #[serde(default)]
    pub row_group: u32,
    #[serde(default)]
    pub node: Node,
    /// [`DINO`], if the base had it when the build was submitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub teacher: Option<TeacherScript>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unlabelled: Option<Unlabelled>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previous: Option<Previous<WeightsFacts>>,
    /// How its nets are timed if they will be served on a GPU.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gpu_serving: Option<Serving>,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TeacherScript {
    pub digest: Digest,
    pub normalisation: Normalisation,
}

/// `[search.previous]`: the winner of an earlier search. A spec has the name of its weights, and a build has their facts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Previous<Weights> {
    /// The id of that search.
    pub build: String,
    pub weights: Weights,
    /// The shorter side of its pictures. It gets no larger ones.
    pub side: u16,
    /// Whether it was trained gently.
    pub keeps_statistics: bool,
    /// On the validation images of that search.
    pub accuracy: f64,
    /// The worker seconds that have gone into finding it.
    pub seconds: f64,
    /// Whether that was the same search on a smaller sample. `imgcalc find` then takes its cost off `--budget`.
    #[serde(default)]
    pub shares_budget: bool,
}

impl<Weights> Previous<Weights> {
    pub fn with_weights<Other>(&self, weights: Other) -> Previous<Other> {
        Previous {
            build: self.build.clone(),
            weights,
            side: self.side,
            keeps_statistics: self.keeps_statistics,
            accuracy: self.accuracy,
            seconds: self.seconds,
            shares_budget: self.shares_budget,
        }
    }
}

/// How the workers of a build are grouped. For both numbers, 0 means 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Node {
    /// The GPUs that the workers of one machine can lend to each other.
    pub gpus: u16,
    /// The workers that are billed together.
    pub billed_workers: u16,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ShelfWeights {
    pub net: WholeNet,
    pub digest: Digest,
    pub normalisation: Normalisation,
}

impl Tournament {
    /// The part that tells builds apart.
    pub(crate) fn identity(&self) -> Option<Tournament> {
        let identity = Tournament {
            named: self.named.clone(),
            unlabelled: self.unlabelled,
            previous: self.previous.clone(),
            ..Tournament::default()
        };
        (identity != Tournament::default()).then_some(identity)
    }

    /// The digests of the weights, the script and the further dataset that it needs in the base.
    pub fn uses(&self) -> impl Iterator<Item = Digest> {
        let others = [
            self.teacher.map(|script| script.digest),
            self.unlabelled.map(|unlabelled| unlabelled.dataset),
            self.previous.as_ref().map(|previous| previous.weights.digest),
        ];
        let shelf = self.shelf.iter().map(|weights| weights.digest);
        shelf.chain(others.into_iter().flatten())
    }
}

impl Build {
    /// Its dataset, and that of its unlabelled images.
    pub fn datasets(&self) -> impl Iterator<Item = Digest> + use<> {
        let unlabelled = self.tournament().and_then(|tournament| tournament.unlabelled);
        std::iter::once(self.dataset).chain(unlabelled.map(|unlabelled| unlabelled.dataset))
    }

    /// The places in the validation split of the images that its winner may be trained on.
    pub fn learned_validation_images(&self) -> Range<u32> {
        let joinable = self
            .tournament()
            .map_or(0, |tournament| tournament.validation_images);
        let first = self.images.validation_from;
        first..first + joinable.saturating_sub(CHOOSING_IMAGES[0])
    }

    /// The same build, planned for such machines.
    pub fn on_nodes(mut self, node: Node) -> Build {
        if let Some(tournament) = self.settings.get_mut::<Tournament>() {
            tournament.node = node;
        }
        self
    }
}
