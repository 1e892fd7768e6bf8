//! `method`: the name of a search among formats.

use serde::{Deserialize, Serialize};

/// How the formats to train are found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Method {
    /// The chain samples buckets of inference time.
    #[default]
    Chain,
    /// One shared net scores all formats, and tables are learned with it.
    Design,
    /// A single unsupervised training gives every format a vector. A walk over the vectors chooses the formats.
    Embedding,
    /// A balanced design shows how much each primitive of the format matters.
    Sensitivity,
    /// The embedding and the chain run beside each other, and share one answer.
    EmbeddingAndChain,
}

impl Method {
    /// Its name in a spec.
    pub fn name(self) -> &'static str {
        match self {
            Method::Chain => "chain",
            Method::Design => "design",
            Method::Embedding => "embedding",
            Method::Sensitivity => "sensitivity",
            Method::EmbeddingAndChain => "embedding_and_chain",
        }
    }
}
