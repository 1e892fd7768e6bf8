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

/// How the common planning code treats a stage.
pub(super) struct StageFacts {
    decides: bool,
    is_resumed: bool,
    pub(super) cut: Cut,
    pub(super) position: Position,
    /// What the user loses if the budget cuts it short. For a confirmation, the method says that.
    pub(super) words: Option<&'static str>,
}

/// Which cutoff leaves the tasks of a stage out.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Cut {
    Never,
    /// That of the searches, except for the build's first such task. Without it, nothing is known about any format.
    SearchesAfterFirst,
    Searches,
    /// That of the searches, but a later result still counts. Nothing depends on it, and the confirmation may train the same net.
    SearchesUnlessEnded,
    Choices,
}

/// Where the tasks of a stage stand, relative to the rounds of a search among formats.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Position {
    BeforeRounds,
    InRounds,
    /// They repeat the rounds for comparison, and the answer does not depend on them.
    BesideRounds,
    Elsewhere,
}

impl Stage {
    /// Whether any individual result in this stage can change the plan. In the other stages, only the last
    /// result of a round can.
    pub fn decides(self) -> bool {
        self.facts().decides
    }

    /// Whether its results go to the plan's [`super::Resumable`] search, instead of causing a new plan.
    pub fn is_resumed(self) -> bool {
        self.facts().is_resumed
    }

    pub(super) fn is_in_rounds(self) -> bool {
        self.facts().position == Position::InRounds
    }

    pub(super) fn facts(self) -> StageFacts {
        let plain = |cut, position, words| StageFacts {
            decides: false,
            is_resumed: false,
            cut,
            position,
            words,
        };
        let deciding = |cut, words| StageFacts {
            decides: true,
            ..plain(cut, Position::Elsewhere, words)
        };
        let formats = Some("the search over formats");
        match self {
            Stage::Profile | Stage::Columns => plain(Cut::Never, Position::BeforeRounds, None),
            Stage::Embedding => plain(
                Cut::SearchesAfterFirst,
                Position::BeforeRounds,
                Some("the embedding"),
            ),
            Stage::Design => deciding(Cut::Searches, formats),
            Stage::Chain => plain(Cut::SearchesAfterFirst, Position::InRounds, formats),
            Stage::Nets => deciding(Cut::Searches, Some("the search over nets")),
            Stage::Trials => StageFacts {
                is_resumed: true,
                ..deciding(Cut::Searches, Some("the search over hyper-parameters"))
            },
            Stage::Compared => plain(
                Cut::Searches,
                Position::BesideRounds,
                Some("the compared strategies"),
            ),
            Stage::Baseline => plain(
                Cut::SearchesUnlessEnded,
                Position::Elsewhere,
                Some("the baselines"),
            ),
            Stage::Confirm => deciding(Cut::Choices, None),
            Stage::Final | Stage::Job => plain(Cut::Never, Position::Elsewhere, None),
        }
    }
}
