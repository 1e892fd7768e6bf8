//! The state and results of a search over nets.

use crate::findings::Findings;
use crate::methods::nets::settings::{NetAlgorithm, Reason};
use crate::search::{Budget, Point};
use crate::time_budget::TimeBudget;
use imgcalc_shared::format::Format;
use imgcalc_shared::task::{EpochPoint, Proxies, TaskId};
use imgcalc_shared::training::Net;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NetSearchFacts {
    /// The format on which nets are trained; in a joint search, that of the best net.
    pub format: Format,
    pub algorithm: NetAlgorithm,
    /// Maximum inference time as given in the spec.
    pub time: Option<TimeBudget>,
    /// The same in µs per image.
    pub time_us: Option<f64>,
    pub budget: Budget,
    /// Seconds during which at least one training in the search was running.
    pub wall_seconds: f64,
    /// Seconds of training, summed over all devices.
    pub device_seconds: f64,
    /// Epochs per training from random weights.
    pub epochs: u32,
    /// Number of candidates with a measured time.
    pub measured: usize,
    /// Number of candidates that are fast enough.
    pub fit: usize,
    /// All candidates, in the order in which they were drawn.
    pub candidates: Vec<NetCandidate>,
    /// Index of the most accurate trained candidate; `None` if none is better than guessing.
    pub best: Option<usize>,
    /// Whether the search is complete.
    pub is_over: bool,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NetCandidate {
    /// Its point in the search space; empty for a truncated net.
    pub point: Point,
    pub net: Net,
    /// Its own format, in a joint search.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<Format>,
    /// Number of trainable parameters.
    pub parameters: u64,
    /// Operations in a forward pass on the format.
    pub flops: u64,
    /// Inference time of format and net together in µs per image, once measured.
    pub time_us: Option<f64>,
    /// Whether other work probably interfered with the measurement and inflated the time.
    pub doubtful: bool,
    /// Scores of the untrained net.
    pub proxies: Option<Proxies>,
    /// Accuracy with shared weights from a supernet, 0 to 1.
    pub supernet: Option<f64>,
    /// Why it was chosen for training; `None` if it was not.
    pub reason: Option<Reason>,
    /// Its training, if it has one.
    pub task: Option<TaskId>,
    /// Validation accuracy after training, 0 to 1.
    pub accuracy: Option<f64>,
    /// Test accuracy, 0 to 1; `None` if the build uses no test images.
    pub test_accuracy: Option<f64>,
    /// One point per epoch.
    pub curve: Vec<EpochPoint>,
    /// Key of its weights in the base.
    pub weights: Option<String>,
    /// Whether its measurement or its training failed permanently.
    pub failed: bool,
}

/// The state of a candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NetStatus {
    Trained,
    /// Its training is waiting or running.
    Training,
    /// Measured and fast enough, but not chosen for training (yet).
    NotChosen,
    /// Its time has not been measured yet.
    Unmeasured,
    TooSlow,
    /// Its measurement or its training failed.
    Failed,
}

impl NetSearchFacts {
    /// The most accurate trained net, if it is better than guessing; on a tie the faster one.
    pub fn best(&self) -> Option<&NetCandidate> {
        self.candidates.get(self.best?)
    }

    fn is_joint(&self) -> bool {
        self.candidates.iter().any(|candidate| candidate.format.is_some())
    }

    /// How the nets are chosen. In a joint search, their order is not random.
    pub fn algorithm_words(&self) -> String {
        match self.algorithm {
            NetAlgorithm::Random {} if self.is_joint() => "shortlisted".into(),
            algorithm => algorithm.to_string(),
        }
    }

    /// What follows the epochs of a training, if some nets have others.
    pub fn pretrained_words(&self) -> &'static str {
        if self.candidates.iter().any(NetCandidate::is_pretrained) {
            ", or for as much time if pretrained"
        } else {
            ""
        }
    }

    /// What the nets are trained on, to follow "on".
    pub fn input_words(&self) -> String {
        if self.is_joint() {
            "their own formats".into()
        } else {
            self.format.to_string()
        }
    }

    /// The state of a candidate of this search.
    pub fn status(&self, candidate: &NetCandidate) -> NetStatus {
        let too_slow = |time: f64| self.time_us.is_some_and(|budget| time > budget);
        match (candidate.time_us, candidate.accuracy, &candidate.reason) {
            (_, Some(_), _) => NetStatus::Trained,
            _ if candidate.failed => NetStatus::Failed,
            (None, ..) => NetStatus::Unmeasured,
            (Some(time), ..) if too_slow(time) => NetStatus::TooSlow,
            (_, None, Some(_)) => NetStatus::Training,
            (_, None, None) => NetStatus::NotChosen,
        }
    }

    /// Number of candidates in the given state.
    pub fn count(&self, status: NetStatus) -> usize {
        let has_status = |candidate: &&NetCandidate| self.status(candidate) == status;
        self.candidates.iter().filter(has_status).count()
    }

    /// Number of trainings that may still be added.
    pub fn trainings_unknown(&self) -> usize {
        let all_measured = self.count(NetStatus::Unmeasured) == 0;
        let most = if all_measured {
            self.fit
        } else {
            self.candidates.len()
        };
        let known = self
            .candidates
            .iter()
            .filter(|candidate| candidate.reason.is_some());
        match self.is_over {
            true => 0,
            false => most
                .min(self.budget.trainings.unwrap_or(0) as usize)
                .saturating_sub(known.count()),
        }
    }

    /// Candidates chosen for training with their indices, in the order in which they were chosen.
    pub fn chosen(&self) -> Vec<(usize, &NetCandidate)> {
        let has_supernets = self
            .candidates
            .iter()
            .any(|candidate| candidate.supernet.is_some());
        let turn = |candidate: &NetCandidate| match candidate.reason.as_ref()? {
            // If a supernet has failed, its nets come after those with scores.
            Reason::Drawn | Reason::Shortlisted => Some(if has_supernets { u32::MAX } else { 0 }),
            Reason::Promises { rank, .. } | Reason::Shares { rank, .. } => Some(*rank),
            Reason::Predicted { round, .. } => Some(*round),
        };
        let chosen = self.candidates.iter().enumerate();
        let mut chosen: Vec<_> = chosen
            .filter(|(_, candidate)| candidate.reason.is_some())
            .collect();
        // The sort is stable: candidates with equal keys stay in the order in which they were drawn.
        chosen.sort_by_key(|(_, candidate)| turn(candidate));
        chosen
    }

    /// Trained candidates with their index and accuracy, the most accurate first; on a tie the faster one.
    pub fn ranked(&self) -> Vec<(usize, &NetCandidate, f64)> {
        let trained = self.candidates.iter().enumerate();
        let trained = trained.filter_map(|(at, candidate)| Some((at, candidate, candidate.accuracy?)));
        let mut ranked: Vec<_> = trained.collect();
        let slow = |candidate: &NetCandidate| candidate.time_us.unwrap_or(f64::INFINITY);
        ranked.sort_by(|(_, a, high), (_, b, low)| low.total_cmp(high).then(slow(a).total_cmp(&slow(b))));
        ranked
    }

    /// The Pareto front of time and accuracy, fastest first: the ranked candidates, excluding those that are no
    /// more accurate than a faster one.
    pub fn front(&self) -> Vec<(usize, &NetCandidate, f64)> {
        let mut front: Vec<(usize, &NetCandidate, f64)> = Vec::new();
        for (at, candidate, accuracy) in self.ranked() {
            let Some(time) = candidate.time_us else { continue };
            let faster =
                |(_, last, _): &(usize, &NetCandidate, f64)| last.time_us.is_none_or(|last| time < last);
            if front.last().is_none_or(faster) {
                front.push((at, candidate, accuracy));
            }
        }
        front.reverse();
        front
    }
}

impl NetCandidate {
    /// Whether it starts from the weights of the spec's net.
    pub fn is_pretrained(&self) -> bool {
        matches!(self.net, Net::Truncated { .. })
    }

    /// A short description, such as `resnet_like w16-d2-k3 w24-d1-k5`.
    pub fn words(&self) -> String {
        net_words(&self.net)
    }
}

fn net_words(net: &Net) -> String {
    let details: Vec<String> = match net {
        Net::ResnetLike { stages, .. } => stages.iter().map(ToString::to_string).collect(),
        Net::MobileLike { stages, .. } => stages.iter().map(ToString::to_string).collect(),
        Net::SmallResnet { width, blocks } => vec![format!("of width {width} with blocks {blocks:?}")],
        Net::Plain { width } => vec![format!("of width {width}")],
        Net::Truncated { whole, stride } => vec![format!("{} with stride {stride}", whole.net().name())],
        Net::FasterRcnn(detector) | Net::MaskRcnn(detector) => {
            vec![format!("on {}", net_words(&detector.backbone.net()))]
        }
        other => return other.name().into(),
    };
    format!("{} {}", net.name(), details.join(" "))
}

impl std::fmt::Display for NetStatus {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            NetStatus::Trained => "trained",
            NetStatus::Training => "training",
            NetStatus::NotChosen => "not chosen",
            NetStatus::Unmeasured => "to measure",
            NetStatus::TooSlow => "too slow",
            NetStatus::Failed => "failed",
        })
    }
}

impl Findings {
    /// The search over nets, once it has started.
    pub fn nets(&self) -> Option<&NetSearchFacts> {
        self.own.get()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::methods::nets::settings::NetScore;
    use imgcalc_shared::training::ResnetStage;

    /// A candidate with an inference time, a rank if it was chosen, and an accuracy if it was trained.
    fn candidate(time_us: Option<f64>, rank: Option<u32>, accuracy: Option<f64>) -> NetCandidate {
        let stage = |width| ResnetStage {
            width,
            depth: 1,
            kernel: 3,
        };
        let reason = rank.map(|rank| Reason::Promises {
            by: NetScore::Naswot,
            score: -f64::from(rank),
            rank,
            of: 5,
        });
        NetCandidate {
            format: None,
            point: Point(Default::default()),
            net: Net::ResnetLike {
                stem: 8,
                stages: vec![stage(8), stage(16)],
            },
            parameters: 1,
            flops: 1,
            time_us,
            doubtful: false,
            proxies: None,
            supernet: None,
            reason,
            task: None,
            accuracy,
            test_accuracy: None,
            curve: Vec::new(),
            weights: None,
            failed: false,
        }
    }

    fn facts(is_over: bool) -> NetSearchFacts {
        let candidates = vec![
            candidate(Some(9.0), Some(3), Some(0.8)),
            candidate(Some(20.0), None, None),
            candidate(Some(5.0), Some(1), Some(0.7)),
            candidate(None, None, None),
            candidate(Some(6.0), Some(2), None),
            candidate(Some(7.0), None, None),
            candidate(Some(9.5), Some(4), Some(0.75)),
        ];
        NetSearchFacts {
            format: "1x1-b8-k4-q20".parse().unwrap(),
            algorithm: NetAlgorithm::Proxies { by: NetScore::Naswot },
            time: Some(TimeBudget::Micros(10.0)),
            time_us: Some(10.0),
            budget: Budget {
                trainings: Some(5),
                ..Budget::default()
            },
            wall_seconds: 0.0,
            device_seconds: 0.0,
            epochs: 3,
            measured: 6,
            fit: 5,
            best: Some(0),
            candidates,
            is_over,
        }
    }

    #[test]
    fn every_candidate_has_a_status() {
        use NetStatus::{Failed, NotChosen, TooSlow, Trained, Training, Unmeasured};
        let statuses = |facts: &NetSearchFacts| -> Vec<NetStatus> {
            let each = facts.candidates.iter();
            each.map(|candidate| facts.status(candidate)).collect()
        };
        let before = facts(false);
        let expected = [
            Trained, TooSlow, Trained, Unmeasured, Training, NotChosen, Trained,
        ];
        assert_eq!(statuses(&before), expected);
        assert_eq!((before.count(Trained), before.trainings_unknown()), (3, 1));
        let mut after = before;
        after.candidates[3].failed = true;
        after.candidates[4].failed = true;
        let expected = [Trained, TooSlow, Trained, Failed, Failed, NotChosen, Trained];
        assert_eq!(statuses(&after), expected);
        // Only the five nets that are fast enough can be trained, and four of them are already chosen.
        after.budget.trainings = Some(7);
        assert_eq!(after.trainings_unknown(), 1);
        after.is_over = true;
        assert_eq!(after.trainings_unknown(), 0);
    }

    #[test]
    fn trained_nets_have_an_order_a_rank_and_a_front() {
        let facts = facts(true);
        let chosen: Vec<usize> = facts.chosen().iter().map(|(at, _)| *at).collect();
        assert_eq!(chosen, [2, 4, 0, 6]);
        let ranked: Vec<usize> = facts.ranked().iter().map(|(at, ..)| *at).collect();
        assert_eq!(ranked, [0, 6, 2]);
        assert_eq!(Some(ranked[0]), facts.best);
        // The second-ranked net is both slower and less accurate than the first.
        let front: Vec<usize> = facts.front().iter().map(|(at, ..)| *at).collect();
        assert_eq!(front, [2, 0]);
        assert_eq!(facts.candidates[0].words(), "resnet_like w8-d1-k3 w16-d1-k3");
    }
}
