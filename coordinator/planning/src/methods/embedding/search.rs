//! The settings and the results of a search by embedding.

use super::Step;
use crate::findings::Findings;
use imgcalc_shared::format::Format;
use imgcalc_shared::training::Embedding;
use serde::{Deserialize, Serialize};

/// Finds formats using a single training that needs no labels.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EmbeddingSearch {
    /// How the vectors are computed.
    pub settings: Embedding,
    /// Whether the recommended formats are also trained.
    pub verify: bool,
    /// Whether the chain samples its buckets too, beside the embedding.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub with_chain: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct EmbeddingFacts {
    /// The recommended formats, slowest first.
    pub steps: Vec<Step>,
    /// Every format with its coordinates on the map.
    pub map: Vec<(Format, [f64; 2])>,
    /// Every format with its cosine similarity to the densest one.
    #[serde(default)]
    pub to_densest: Vec<(Format, f64)>,
    /// Cost of the search in epochs on pixels.
    pub cost_epochs: f64,
    /// Fraction of images that were matched with their counterpart in another format at the end of the
    /// training, 0 to 1.
    pub found: Option<f64>,
    /// Duration of the training in seconds.
    pub seconds: f64,
}

impl Findings {
    /// Results of the search by embedding.
    pub fn embedding(&self) -> Option<&EmbeddingFacts> {
        self.own.get()
    }
}
