//! Decides whether a stored row counts in this run, given that it is of the right content.

use super::corrections::{CAPTURES_FROM, Correction, VERSION, WHOLE_SHARDS_FROM, may_be_readable};
use super::history::History;
use super::row::{Row, RowKind};
use super::{Nets, Run};
use imgcalc_shared::digest::Digest;
use imgcalc_shared::predict::{Round, Stage};
use imgcalc_shared::task::Trust;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::num::NonZeroU16;

#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Rules {
    pub(super) white: Option<NonZeroU16>,
    /// Whether the nets are a package whose students have passed their audit so far.
    trusts_package: bool,
    /// The ids of the rounds in which a student has answered under this run's limits and threshold.
    proved_rounds: BTreeSet<u64>,
    /// The ids of the rounds whose proof was wrong.
    refuted_rounds: BTreeSet<u64>,
}

impl Run {
    pub(super) fn rules(&self, history: &History, trust: &Trust) -> Rules {
        let ended = || {
            history
                .rounds_for(self.request.decision)
                .map(|ended| (ended.id, &ended.round))
        };
        let pending = history
            .pending
            .iter()
            .filter(|plan| plan.decision == self.request.decision);
        let pending = pending.filter_map(|plan| Some((plan.id, plan.round.as_ref()?)));
        let is_proved =
            |round: &Round| round.limits == self.request.limits && matches!(round.stage, Stage::Cascade(_));
        Rules {
            white: history.white,
            trusts_package: matches!(self.request.nets, Nets::Package(_)) && !trust.is_alarmed,
            proved_rounds: ended()
                .chain(pending)
                .filter_map(|(id, round)| is_proved(round).then_some(id))
                .collect(),
            refuted_rounds: trust
                .refuted_rounds
                .iter()
                .filter_map(|&position| Some(ended().nth(position)?.0))
                .collect(),
        }
    }

    /// Differs whenever [`Run::judge`] may decide otherwise about a row of these rounds.
    pub(super) fn digest_of(&self, rules: &Rules, rounds: &BTreeSet<u64>) -> Digest {
        let proofs = (&rules.proved_rounds & rounds, &rules.refuted_rounds & rounds);
        Digest::of_value(&(
            VERSION,
            self.view.digest(),
            rules.white,
            rules.trusts_package,
            proofs,
        ))
    }

    /// The error is the correction that the summary names, if any.
    pub(super) fn judge(&self, row: &Row, rules: &Rules) -> Result<(), Option<Correction>> {
        let lacks_capture =
            self.request.extras.exif && (row.version < CAPTURES_FROM || row.content.is_none());
        let may_end_early = row.kind == RowKind::ShardEnd && row.version < WHOLE_SHARDS_FROM;
        if row.kind == RowKind::Waiting || (row.is_passing || may_end_early) && row.run != self.number() {
            Err(None)
        } else if row.correction.is_some() {
            Err(row.correction)
        } else if row
            .levels
            .is_some_and(|(_, white)| NonZeroU16::new(white) != rules.white)
        {
            Err(Some(Correction::White))
        } else if row.is_by_student && rules.refuted_rounds.contains(&row.round) {
            Err(Some(Correction::Proof))
        } else if row.is_by_student && !rules.trusts_package && !rules.proved_rounds.contains(&row.round) {
            Err(None)
        } else if row.kind == RowKind::Error && may_be_readable(&row.payload.json, row.version) {
            Err(Some(Correction::Unread))
        } else if row.kind == RowKind::Answer && (lacks_capture || !self.view.reaches(&row.payload)) {
            Err(Some(Correction::Reach))
        } else {
            Ok(())
        }
    }
}
