//! The decisions of a search and their reasons.

use super::{Point, TrialId};
use serde::{Deserialize, Serialize};

/// One decision of a search. Epoch numbers refer to the trial's own training, not to that of any copied weights.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Decision {
    /// Starts a new trial.
    Start {
        /// Trials are numbered in the order in which they start.
        trial: TrialId,
        /// Its hyper-parameters.
        point: Point,
        /// The epoch at which it pauses.
        until: u32,
    },
    /// Continues a paused trial from its checkpoint.
    Promote {
        trial: TrialId,
        /// The epoch of its next pause.
        until: u32,
    },
    /// Ends a trial permanently. Its checkpoint can be deleted.
    Stop { trial: TrialId },
    /// Continues a paused trial with the weights of another trial and new hyper-parameters.
    Copy {
        /// The trial whose weights are copied.
        from: TrialId,
        /// The epoch at which that trial saved them.
        at: u32,
        /// The trial that continues.
        to: TrialId,
        /// Its new hyper-parameters.
        point: Point,
        /// The epoch of its next pause.
        until: u32,
    },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Decided {
    pub decision: Decision,
    pub why: Why,
}

/// The reason for a decision, with the numbers behind it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Why {
    /// There was room for a new trial.
    Room {
        /// How its point was chosen.
        origin: Origin,
        /// Number of its bracket, from 0; `None` if the algorithm has no brackets.
        bracket: Option<u32>,
    },
    /// The trial is among the best of its rung.
    AmongBest(Ranking),
    /// The trial is not among the best of a complete rung.
    NotAmongBest(Ranking),
    /// The trial is keeping up with the population.
    KeepsUp(Ranking),
    /// The trial is among the worst in the population, but there are no better weights to copy yet.
    NothingToCopy(Ranking),
    /// The trial is among the worst in the population, so it copies the weights of a better trial.
    Outdone {
        /// Its ranking in the population.
        ranking: Ranking,
        /// Score of the trial whose weights are copied.
        score_from: f64,
        /// Rank of that trial; 1 is the best.
        rank_from: u32,
    },
}

/// The ranking of a trial among the trials it is compared with.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ranking {
    /// The epoch at which the trials are compared.
    pub at: u32,
    /// Its score at that epoch; `None` if it failed earlier.
    pub score: Option<f64>,
    /// 1 is the best.
    pub rank: u32,
    /// Number of trials compared.
    pub of: u32,
    /// Number of top-ranked trials that continue.
    pub kept: u32,
}

/// How a point was chosen.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Origin {
    Drawn,
    /// Drawn at random, because a fixed share of the points is chosen without the model.
    DrawnBesideModel {
        /// That share, 0 to 1.
        share: f64,
    },
    /// Drawn at random, because there are too few results at any single epoch to fit a model.
    TooFewResults {
        /// The largest number of results at a single epoch.
        results: u32,
        /// The number of results that a model needs.
        needed: u32,
    },
    /// The next point of the grid.
    Grid {
        /// Index of the point, from 0.
        index: u64,
        /// Number of points in the grid.
        count: u64,
    },
    /// Chosen by a model of the results so far: the candidate that most likely belongs to the good points.
    Modelled {
        /// The model uses the scores at this epoch.
        at: u32,
        /// Number of trials in the model.
        results: u32,
        /// Number of those trials that count as good.
        good: u32,
        /// Natural logarithm of the ratio between the point's density among the good points and among the
        /// others.
        log_ratio: f64,
    },
    /// Chosen by a Gaussian process: the candidate with the highest upper confidence bound.
    Promising {
        /// Number of trials in the model.
        results: u32,
    },
}

impl Decision {
    /// The trial that the decision is about.
    pub fn trial(&self) -> TrialId {
        match self {
            Decision::Start { trial, .. } | Decision::Promote { trial, .. } | Decision::Stop { trial } => {
                *trial
            }
            Decision::Copy { to, .. } => *to,
        }
    }

    /// The epoch at which the trial pauses next; `None` if the decision ends it.
    pub fn until(&self) -> Option<u32> {
        match self {
            Decision::Start { until, .. }
            | Decision::Promote { until, .. }
            | Decision::Copy { until, .. } => Some(*until),
            Decision::Stop { .. } => None,
        }
    }
}

impl std::fmt::Display for Decision {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Decision::Start { trial, point, until } => {
                write!(f, "start {trial} until epoch {until} with {point}")
            }
            Decision::Promote { trial, until } => write!(f, "promote {trial} until epoch {until}"),
            Decision::Stop { trial } => write!(f, "stop {trial}"),
            Decision::Copy {
                from,
                at,
                to,
                point,
                until,
            } => write!(
                f,
                "copy {from} as of epoch {at} to {to}, which continues until epoch {until} with {point}"
            ),
        }
    }
}

impl std::fmt::Display for Why {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Why::Room { origin, bracket } => {
                let bracket = bracket.map_or(String::new(), |bracket| format!(" in bracket {bracket}"));
                write!(f, "room for a trial{bracket}: {origin}")
            }
            Why::AmongBest(ranking) => write!(f, "{ranking}, so it continues"),
            Why::NotAmongBest(ranking) => write!(f, "{ranking}, so it is stopped"),
            Why::KeepsUp(ranking) => write!(f, "{ranking}, so it continues"),
            Why::NothingToCopy(ranking) => write!(
                f,
                "{ranking}; there are no better weights to copy yet, so it continues anyway"
            ),
            Why::Outdone {
                ranking,
                score_from,
                rank_from,
            } => write!(
                f,
                "{ranking}: it takes over the weights of rank {rank_from} (score {score_from:.4})"
            ),
        }
    }
}

impl std::fmt::Display for Ranking {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Ranking {
            at, rank, of, kept, ..
        } = self;
        match self.score {
            Some(score) => write!(f, "rank {rank} of {of} at epoch {at} (score {score:.4})")?,
            None => write!(f, "failed before epoch {at}, rank {rank} of {of}")?,
        }
        write!(f, "; {kept} can continue")
    }
}

impl std::fmt::Display for Origin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Origin::Drawn => f.pad("drawn at random"),
            Origin::DrawnBesideModel { share } => write!(
                f,
                "drawn at random: a fixed share of the points ({share:.2}) is chosen without the model"
            ),
            Origin::TooFewResults { results, needed } => write!(
                f,
                "drawn at random: a model needs {needed} results at one epoch, and the most so far is {results}"
            ),
            Origin::Grid { index, count } => write!(f, "point {} of {count} in the grid", index + 1),
            Origin::Modelled {
                at,
                results,
                good,
                log_ratio,
            } => write!(
                f,
                "a model fitted to {results} results at epoch {at} rates this point {:.3} times as likely among the best \
                 {good} as among the others",
                log_ratio.exp()
            ),
            Origin::Promising { results } => write!(
                f,
                "a model fitted to {results} results rates this point as the most promising"
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RANKING: Ranking = Ranking {
        at: 3,
        score: Some(0.75),
        rank: 4,
        of: 9,
        kept: 3,
    };

    fn point() -> Point {
        serde_json::from_str(r#"{"rate":0.1}"#).unwrap()
    }

    #[test]
    fn decisions_have_a_fixed_form_as_json_and_as_text() {
        // `imgcalc explain` prints both.
        let start = Decision::Start {
            trial: TrialId(7),
            point: point(),
            until: 3,
        };
        let promote = Decision::Promote {
            trial: TrialId(7),
            until: 9,
        };
        let copy = Decision::Copy {
            from: TrialId(1),
            at: 3,
            to: TrialId(7),
            point: point(),
            until: 6,
        };
        for (decision, json, words) in [
            (
                start,
                r#"{"start":{"trial":7,"point":{"rate":0.1},"until":3}}"#,
                "start trial 7 until epoch 3 with rate = 0.1",
            ),
            (
                promote,
                r#"{"promote":{"trial":7,"until":9}}"#,
                "promote trial 7 until epoch 9",
            ),
            (
                Decision::Stop { trial: TrialId(7) },
                r#"{"stop":{"trial":7}}"#,
                "stop trial 7",
            ),
            (
                copy,
                r#"{"copy":{"from":1,"at":3,"to":7,"point":{"rate":0.1},"until":6}}"#,
                "copy trial 1 as of epoch 3 to trial 7, which continues until epoch 6 with rate = 0.1",
            ),
        ] {
            assert_eq!(serde_json::to_string(&decision).unwrap(), json);
            assert_eq!(serde_json::from_str::<Decision>(json).unwrap(), decision);
            assert_eq!(decision.to_string(), words);
        }
    }

    #[test]
    fn reasons_name_the_numbers_behind_them() {
        let why = |origin: Origin, bracket: Option<u32>| Why::Room { origin, bracket }.to_string();
        assert_eq!(why(Origin::Drawn, None), "room for a trial: drawn at random");
        let room = |origin: Origin| why(origin, Some(2));
        let modelled = Origin::Modelled {
            at: 9,
            results: 12,
            good: 5,
            log_ratio: 0.0,
        };
        assert_eq!(
            room(modelled),
            "room for a trial in bracket 2: a model fitted to 12 results at epoch 9 rates this point 1.000 times as likely \
             among the best 5 as among the others"
        );
        let few = Origin::TooFewResults {
            results: 4,
            needed: 7,
        };
        assert!(room(few).ends_with("a model needs 7 results at one epoch, and the most so far is 4"));
        assert!(room(Origin::Grid { index: 4, count: 9 }).ends_with("point 5 of 9 in the grid"));
        assert_eq!(
            Why::NotAmongBest(RANKING).to_string(),
            "rank 4 of 9 at epoch 3 (score 0.7500); 3 can continue, so it is stopped"
        );
        assert_eq!(
            Why::NothingToCopy(RANKING).to_string(),
            "rank 4 of 9 at epoch 3 (score 0.7500); 3 can continue; there are no better weights to copy yet, so it \
             continues anyway"
        );
        let outdone = Why::Outdone {
            ranking: RANKING,
            score_from: 0.9,
            rank_from: 1,
        };
        assert!(
            outdone
                .to_string()
                .ends_with("takes over the weights of rank 1 (score 0.9000)")
        );
        let failed = Ranking {
            score: None,
            ..RANKING
        };
        assert!(
            Why::NotAmongBest(failed)
                .to_string()
                .starts_with("failed before epoch 3")
        );
        let json = serde_json::to_string(&outdone).unwrap();
        assert_eq!(
            json,
            r#"{"outdone":{"ranking":{"at":3,"score":0.75,"rank":4,"of":9,"kept":3},"score_from":0.9,"rank_from":1}}"#
        );
        assert_eq!(serde_json::from_str::<Why>(&json).unwrap(), outdone);
    }
}
