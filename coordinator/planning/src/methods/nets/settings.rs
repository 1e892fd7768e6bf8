//! A search over nets: draws candidates, keeps those that are fast enough, and trains the most promising
//! ones.
//!
//! ```text
//! space ─▶ candidates ─▶ measured time ─▶ scored untrained ───▶ trained, several at once ─▶ the best
//!          drawn once    too slow: out    (proxies, predictor)
//!                                         or trained with shared weights (supernet)
//! ```
//!
//! The choice of the next training depends only on the seed and on what is known about the candidates, not on
//! the order of the results: the predictor chooses a round when the previous round has finished.

mod words;

use crate::search::predictor::Judged;
use crate::search::{Budget, NetSpace, Point};
use crate::time_budget::TimeBudget;
use imgcalc_shared::field::{FieldError, ensure, within};
use imgcalc_shared::format::Format;
use imgcalc_shared::net::SHARING_MAX;
use imgcalc_shared::task::Proxies;
use serde::{Deserialize, Serialize};

const TRAININGS_MAX: u32 = 10_000;
const CANDIDATES_MAX: u32 = SHARING_MAX as u32;
const EPOCHS_MAX: u32 = 100_000;

/// A build's search over nets.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NetSearch {
    pub space: NetSpace,
    pub algorithm: NetAlgorithm,
    /// The format on which nets are trained. If absent, the best format found within `time`.
    pub format: Option<Format>,
    /// Maximum inference time of the format and the net together.
    pub time: Option<TimeBudget>,
    /// Epochs per training.
    pub epochs: u32,
    /// Limits on the number of trained nets and on the hours of training.
    pub budget: Budget,
    /// Number of nets that are drawn and measured. Some of them are trained.
    pub candidates: u32,
    /// Number of trainings that run at the same time.
    pub parallel: u16,
    /// Seed for all random choices.
    pub seed: u64,
}

/// How the candidates to train are chosen.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "name", rename_all = "snake_case", deny_unknown_fields)]
pub enum NetAlgorithm {
    // The empty braces matter: without them, serde would accept unknown keys.
    /// In the order in which they were drawn.
    Random {},
    /// By a score of the untrained nets.
    Proxies { by: NetScore },
    /// By a model fitted to the nets trained so far, round by round.
    Predictor {},
    /// By the accuracy after training all nets together with shared weights.
    Supernet {
        /// Epochs of the training with shared weights. If absent, the same as for a single net.
        epochs: Option<u32>,
    },
}

/// A score for untrained nets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NetScore {
    /// [`Proxies::synflow`].
    Synflow,
    /// [`Proxies::grad_norm`].
    GradNorm,
    /// [`Proxies::jacobian_covariance`].
    JacobianCovariance,
    /// [`Proxies::naswot`].
    Naswot,
    /// Number of trainable parameters, a baseline that is hard to beat.
    Parameters,
    /// Number of operations in a forward pass.
    Flops,
    /// Mean rank over the four proxies.
    Ranks,
}

/// What is known about a candidate.
#[derive(Clone, Debug, PartialEq)]
pub struct CandidateFacts {
    /// Its point in the search space.
    pub point: Point,
    /// Number of trainable parameters.
    pub parameters: u64,
    /// Operations in a forward pass on the format.
    pub flops: u64,
    /// Scores of the untrained net, if they were computed.
    pub proxies: Option<Proxies>,
    /// Accuracy with shared weights from a supernet, if there was one; 0 to 1.
    pub supernet: Option<f64>,
    /// Result of its training, if finished: an accuracy, or `None` if it failed permanently.
    pub result: Option<Option<f64>>,
}

/// A candidate chosen for training.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Chosen {
    /// Its index among the given candidates.
    pub at: usize,
    pub why: Reason,
}

/// Why a net is trained.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Reason {
    /// It is the next in the order in which candidates were drawn.
    Drawn,
    /// It is the next on the shortlist of a joint search.
    Shortlisted,
    /// It has one of the best scores among the untrained nets.
    Promises {
        by: NetScore,
        /// Its score; higher is better.
        score: f64,
        /// 1 is the best.
        rank: u32,
        /// Number of candidates that are fast enough.
        of: u32,
    },
    /// It is among the best with shared weights.
    Shares {
        /// Its accuracy with shared weights, 0 to 1.
        accuracy: f64,
        /// 1 is the best.
        rank: u32,
        /// Number of candidates that are fast enough.
        of: u32,
    },
    /// A model fitted to the trained nets expects a high accuracy.
    Predicted {
        /// Round number, starting at 1.
        round: u32,
        /// Number of results that the model was fitted to. 0 means that no model could be fitted yet, so the net is
        /// simply the next one in the random order.
        results: u32,
        /// Expected accuracy, 0 to 1.
        accuracy: Option<f64>,
        /// Standard deviation of this prediction across the model's networks.
        deviation: Option<f64>,
    },
}

impl NetAlgorithm {
    /// Whether the algorithm needs the scores of untrained nets.
    pub fn needs_proxies(self) -> bool {
        match self {
            NetAlgorithm::Random {} | NetAlgorithm::Supernet { .. } => false,
            NetAlgorithm::Proxies { by } => !matches!(by, NetScore::Parameters | NetScore::Flops),
            NetAlgorithm::Predictor {} => true,
        }
    }

    /// Epochs of the training with shared weights; `None` if the algorithm has none. `epochs` is the default.
    pub fn supernet_epochs(self, epochs: u32) -> Option<u32> {
        match self {
            NetAlgorithm::Supernet { epochs: own } => Some(own.unwrap_or(epochs)),
            _ => None,
        }
    }
}

impl NetSearch {
    /// Checks the search. An error names the field and says what to do.
    pub fn check(&self) -> Result<(), FieldError> {
        self.space.check().map_err(|error| error.of("space"))?;
        let counts = [
            ("epochs", self.epochs, EPOCHS_MAX),
            ("budget.trainings", self.trainings(), TRAININGS_MAX),
            ("candidates", self.candidates, CANDIDATES_MAX),
        ];
        for (field, count, most) in counts {
            within(field, count, 1..=most)?;
        }
        if let Some(epochs) = self.algorithm.supernet_epochs(self.epochs) {
            let allowed =
                format!("must be from 1 to {EPOCHS_MAX}; leave it out to use as many as for a single net");
            ensure(
                (1..=EPOCHS_MAX).contains(&epochs),
                "algorithm.epochs",
                epochs,
                allowed,
            )?;
            let allowed = "a single net has no other net to share weights with; add more widths, depths or kernels to \
                           the space, or use `random`";
            ensure(self.space.count() != Some(1), "algorithm", "supernet", allowed)?;
            let allowed = "only resnet_like and mobile_like can share weights; use another algorithm";
            ensure(self.space.can_share_weights(), "algorithm", "supernet", allowed)?;
        }
        let (candidates, trainings) = (self.candidates, self.trainings());
        let allowed = format!("must be at least {trainings} (budget.trainings)");
        ensure(candidates >= trainings, "candidates", candidates, allowed)?;
        let epochs = self.budget.epochs;
        let allowed = "every net is trained for the same number of epochs; limit `trainings` instead";
        ensure(epochs.is_none(), "budget.epochs", epochs.unwrap_or(0), allowed)
    }

    /// Number of nets to train.
    pub fn trainings(&self) -> u32 {
        self.budget.trainings.unwrap_or(0)
    }

    /// Why the budget cannot be raised to `more`; `None` if it can.
    pub fn unfit(&self, more: &Budget) -> Option<String> {
        let beyond = more.trainings.filter(|trainings| *trainings > self.candidates);
        let too_many = beyond.map(|trainings| {
            format!(
                "cannot run {trainings} trainings: that is more than the {} nets the search draws and measures",
                self.candidates
            )
        });
        self.budget.unfit(more).or(too_many)
    }

    /// Draws the candidates. The same search always draws the same ones. A small space can have fewer than
    /// `candidates`.
    pub fn draw_candidates(&self) -> Vec<Point> {
        self.space.candidates(self.candidates, self.seed)
    }

    /// Chooses which of the candidates in `seen` to train, in order, as far ahead as the results so far allow. All of
    /// them must be fast enough. Candidates without proxies come last if the algorithm ranks by them.
    pub fn choose(&self, seen: &[CandidateFacts]) -> Vec<Chosen> {
        let most = (self.trainings() as usize).min(seen.len());
        match self.algorithm {
            NetAlgorithm::Random {} => (0..most)
                .map(|at| Chosen {
                    at,
                    why: Reason::Drawn,
                })
                .collect(),
            NetAlgorithm::Proxies { by } => {
                let scores = scores(by, seen);
                let order = best_first(&scores);
                let promises = |(rank, at): (u32, usize)| Chosen {
                    at,
                    why: Reason::Promises {
                        by,
                        score: scores[at],
                        rank,
                        of: seen.len() as u32,
                    },
                };
                (1..).zip(order).take(most).map(promises).collect()
            }
            NetAlgorithm::Supernet { .. } => {
                let scores = seen.iter().map(|seen| seen.supernet.unwrap_or(-1.0));
                let order = best_first(&scores.collect::<Vec<f64>>());
                let shares = |(rank, at): (u32, usize)| Chosen {
                    at,
                    // Nothing is known about a net whose supernet has no result.
                    why: seen[at]
                        .supernet
                        .map_or(Reason::Drawn, |accuracy| Reason::Shares {
                            accuracy,
                            rank,
                            of: seen.len() as u32,
                        }),
                };
                (1..).zip(order).take(most).map(shares).collect()
            }
            NetAlgorithm::Predictor {} => self.rounds(seen, most),
        }
    }

    /// Chooses in rounds of `parallel` nets. A round is chosen once all trainings in the previous round have finished.
    fn rounds(&self, seen: &[CandidateFacts], most: usize) -> Vec<Chosen> {
        let mut chosen: Vec<Chosen> = Vec::new();
        let mut is_left = vec![true; seen.len()];
        let mut judged: Vec<Judged> = Vec::new();
        for round in 1.. {
            let left: Vec<usize> = (0..seen.len()).filter(|&at| is_left[at]).collect();
            let count = (most - chosen.len()).min(self.parallel.into());
            let candidates: Vec<(Point, Option<Proxies>)> = left
                .iter()
                .map(|&at| (seen[at].point.clone(), seen[at].proxies))
                .collect();
            let mut of_round: Vec<usize> = Vec::new();
            for (index, expected) in self.space.propose(&judged, &candidates, count, self.seed) {
                let at = left[index];
                is_left[at] = false;
                of_round.push(at);
                let why = Reason::Predicted {
                    round,
                    results: expected.map_or(0, |_| judged.len() as u32),
                    accuracy: expected.map(|expected| expected.accuracy),
                    deviation: expected.map(|expected| expected.deviation),
                };
                chosen.push(Chosen { at, why });
            }
            let ended = of_round.iter().all(|&at| seen[at].result.is_some());
            if of_round.is_empty() || chosen.len() >= most || !ended {
                break;
            }
            for at in of_round {
                let CandidateFacts {
                    point,
                    proxies,
                    result,
                    ..
                } = &seen[at];
                if let Some(Some(accuracy)) = result {
                    judged.push(Judged {
                        point: point.clone(),
                        proxies: *proxies,
                        accuracy: *accuracy,
                    });
                }
            }
        }
        chosen
    }
}

/// Indices of the scores, highest first. Equal scores stay in the order in which the candidates were drawn.
fn best_first(scores: &[f64]) -> Vec<usize> {
    let mut order: Vec<usize> = (0..scores.len()).collect();
    order.sort_by(|&a, &b| scores[b].total_cmp(&scores[a]));
    order
}

/// The rank of each score; 1 is the highest, and equal scores share the best of their ranks.
fn ranks(scores: &[f64]) -> Vec<f64> {
    let mut ranks = vec![1.0; scores.len()];
    let order = best_first(scores);
    for (place, pair) in (2..).zip(order.windows(2)) {
        let is_lower = scores[pair[1]] < scores[pair[0]];
        ranks[pair[1]] = if is_lower {
            f64::from(place)
        } else {
            ranks[pair[0]]
        };
    }
    ranks
}

/// The score of each candidate; higher is better.
fn scores(by: NetScore, seen: &[CandidateFacts]) -> Vec<f64> {
    let proxy = |of: fn(&Proxies) -> f64| -> Vec<f64> {
        let score = |seen: &CandidateFacts| seen.proxies.as_ref().map_or(f64::NEG_INFINITY, of);
        seen.iter().map(score).collect()
    };
    match by {
        NetScore::Synflow => proxy(|proxies| proxies.synflow),
        NetScore::GradNorm => proxy(|proxies| proxies.grad_norm),
        NetScore::JacobianCovariance => proxy(|proxies| proxies.jacobian_covariance),
        NetScore::Naswot => proxy(|proxies| proxies.naswot),
        NetScore::Parameters => seen.iter().map(|seen| seen.parameters as f64).collect(),
        NetScore::Flops => seen.iter().map(|seen| seen.flops as f64).collect(),
        NetScore::Ranks => {
            let each = [
                NetScore::Synflow,
                NetScore::GradNorm,
                NetScore::JacobianCovariance,
                NetScore::Naswot,
            ];
            let each = each.map(|by| ranks(&scores(by, seen)));
            // Use the negative mean rank, so that higher is better.
            let mean = |at: usize| each.iter().map(|ranks| ranks[at]).sum::<f64>() / each.len() as f64;
            let score = |at: usize| seen[at].proxies.map_or(f64::NEG_INFINITY, |_| -mean(at));
            (0..seen.len()).map(score).collect()
        }
    }
}

#[cfg(test)]
mod tests;
