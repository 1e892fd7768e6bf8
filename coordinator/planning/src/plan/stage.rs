use serde::{Deserialize, Serialize};

/// Part of a build. Plans list tasks in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stage {
    /// Measures inference times and sizes.
    Profile,
    /// Computes the vectors of formats for the search by embedding.
    Embedding,
    /// Trains a shared net, learns tables and scores formats with it.
    Design,
    /// Makes the columns that trainings read.
    Columns,
    Chain,
    /// Measures and trains the candidates of a search over nets.
    Nets,
    /// Trains the trials of a search over hyper-parameters.
    Trials,
    /// Trains the formats of the chain with other strategies, for comparison.
    Compared,
    /// Trains on pixels and on the files of the baselines.
    Baseline,
    /// Trains and compares formats, ordinary files and the reference on equal terms.
    Confirm,
    /// Trains nets in full, for deployment.
    Final,
    /// The present step of a prediction or of a conversion. No search has it.
    Job,
}

impl Stage {
    /// Whether any individual result in this stage can change the plan. In the other stages, only the last
    /// result of a round can.
    pub fn decides(self) -> bool {
        match self {
            Stage::Design | Stage::Nets | Stage::Trials | Stage::Confirm => true,
            Stage::Profile
            | Stage::Embedding
            | Stage::Columns
            | Stage::Chain
            | Stage::Compared
            | Stage::Baseline
            | Stage::Final
            | Stage::Job => false,
        }
    }
}
