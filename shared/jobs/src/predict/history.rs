//! What a table remembers beside its answers. If both copies are lost, only the answers of students go, with their proofs.

use super::round::RoundPlan;
use super::stored;
use crate::pass;
use imgcalc_data::Base;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::predict::{Round, Stage};
use serde::{Deserialize, Serialize};
use std::num::NonZeroU16;

pub(super) const KEYS: [&str; 2] = ["history", "history.spare"];

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct History {
    /// See [`super::Request::identity`].
    pub(super) identity: Digest,
    /// The source of the latest run.
    pub(super) source: String,
    pub(super) rounds: Vec<EndedRound>,
    /// The round that has begun, but not ended.
    pub(super) pending: Option<RoundPlan>,
    /// The level of 16-bit images that becomes white; `None` until there is such an image.
    pub(super) white: Option<NonZeroU16>,
    /// Whether the user or the package has set the white. Otherwise it rises with the brightest image.
    pub(super) is_white_fixed: bool,
    /// Whether the rounds still name their listings as version 0.4 did.
    pub(super) has_released_listings: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct EndedRound {
    /// Its rows have this number.
    pub(super) id: u64,
    /// See [`super::Request::decision`].
    pub(super) decision: Digest,
    pub(super) round: Round,
}

impl History {
    pub(super) fn new(identity: Digest, source: &str) -> History {
        History {
            identity,
            source: source.into(),
            rounds: Vec::new(),
            pending: None,
            white: None,
            is_white_fixed: false,
            has_released_listings: false,
        }
    }

    pub(super) fn load(base: &Base) -> anyhow::Result<Option<History>> {
        KEYS.iter()
            .find_map(|key| stored::load(base, key).transpose())
            .transpose()
    }

    pub(super) fn save(&self, base: &Base) -> anyhow::Result<()> {
        let bytes = pass::pack(self)?;
        for key in KEYS {
            base.put(key, bytes.clone())?;
        }
        Ok(())
    }

    /// The rounds that the planner gets. The classes and students of the others belong to another threshold.
    pub(super) fn rounds_for(&self, decision: Digest) -> impl Iterator<Item = &EndedRound> {
        self.rounds.iter().filter(move |ended| ended.decision == decision)
    }

    /// Joins the rounds of runs without `--faster`, so that daily runs do not pile them up.
    pub(super) fn compact(&mut self) {
        let kind = |ended: &EndedRound| {
            let is_package = ended.round.stage == Stage::Package;
            ended
                .round
                .limits
                .is_none()
                .then_some((ended.decision, is_package))
        };
        self.rounds.dedup_by(|later, earlier| {
            let is_same = kind(later).is_some() && kind(later) == kind(earlier);
            if is_same {
                earlier
                    .round
                    .findings
                    .add(std::mem::take(&mut later.round.findings));
            }
            is_same
        });
    }
}
