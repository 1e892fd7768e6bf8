//! Continues a table of version 0.4: its notes become files of answers, and its rounds a history. Its own files stay as they are.

mod layout;
mod levels;
mod models;
mod rows;
#[cfg(test)]
mod tests;

pub(super) use layout::ReleasedTable;
pub use models::{keep_released_facts, released_identity};

use super::files::Files;
use super::history::{EndedRound, History};
use super::round::{RoundPlan, Unit, Wanted};
use super::row_file::{self, Header, UnitNote};
use super::{Nets, Place, Request};
use crate::pass::listing::{Item, WITNESSES};
use anyhow::bail;
use imgcalc_codec::sealed::checksum;
use imgcalc_data::Base;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::predict::{Findings, Round, Stage};
use layout::Plan;
use models::{Models, Relation};
use rows::RowWriter;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The folder for the lists of a round that goes on.
const LISTS: &str = "runs/released";

/// What version 0.4 would have stored for the same command.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Earlier {
    /// See [`released_identity`]; `None` for a package.
    pub identity: Option<Digest>,
    /// See [`ModelFacts::is_corrected`](imgcalc_shared::model::ModelFacts::is_corrected).
    pub is_corrected: bool,
    /// The digest of an ONNX file without the settings beside it, which that version may have ignored.
    pub bare_file: Option<Digest>,
    /// Its digests for all spellings of the limits of `--faster`.
    pub limits: Vec<Digest>,
}

/// Fails if the base holds a released table of another model.
pub(super) fn check(base: &Base, request: &Request) -> anyhow::Result<()> {
    let Some(table) = ReleasedTable::open(base)? else {
        return Ok(());
    };
    let problem = match Models::new(&table, request)?.of_table()? {
        Some(Relation::Same(_) | Relation::Corrected(_)) => return Ok(()),
        Some(Relation::Other) => "has the answers of another model, or of other preprocessing",
        None => "has lost every record of the model that gave its answers",
    };
    let place = Place::of(&request.out)?;
    bail!(
        "{place} {problem}; choose another --out, or delete it with {}",
        place.state_in_words()
    )
}

/// Writes the same files each time. `None` if the base holds no released table.
pub(super) fn migrate(
    base: &Base,
    request: &Request,
    place: &Place,
    files: &Files,
) -> anyhow::Result<Option<History>> {
    let table = ReleasedTable::open(base)?;
    table
        .map(|table| table.migrate_to(base, request, place, files))
        .transpose()
}

/// What [`Round::listing`] was in version 0.4, for these images in the order of their names.
pub(super) fn listing_digest(items: impl Iterator<Item = Item>) -> Digest {
    let mut stamps = items
        .map(|item| [checksum(item.name.as_bytes()), item.bytes, item.changed as u64])
        .fuse();
    let parts = std::iter::from_fn(|| {
        let bytes = Vec::from_iter(stamps.by_ref().take(4096).flatten().flat_map(u64::to_le_bytes));
        (!bytes.is_empty()).then(|| checksum(&bytes))
    });
    Digest::of_value(&Vec::from_iter(parts))
}

impl ReleasedTable {
    pub(super) fn has_model_of(&self, request: &Request) -> anyhow::Result<bool> {
        Ok(matches!(
            Models::new(self, request)?.of_table()?,
            Some(Relation::Same(_))
        ))
    }

    /// Writes its answers into `base`, which may be that of another table.
    pub(super) fn migrate_to(
        &self,
        base: &Base,
        request: &Request,
        place: &Place,
        files: &Files,
    ) -> anyhow::Result<History> {
        let mut history = History {
            white: self.settings.white,
            is_white_fixed: self.settings.is_white_fixed,
            has_released_listings: true,
            ..History::new(request.identity, self.source().unwrap_or(&request.source))
        };
        let mut models = Models::new(self, request)?;
        let mut writer = RowWriter::new(self, base, request, place, files)?;
        for (&number, stored) in &self.rounds {
            let relation = models.of_round(number)?;
            let findings = writer.add_round(number, &relation)?;
            let Relation::Same(package) = relation else {
                continue;
            };
            let decision = match (&request.nets, &package.model) {
                (Nets::Model(_), Some(model)) => model.decision_digest(),
                _ => request.decision,
            };
            let id = round_id(number);
            let updated = |mut round: Round| {
                if round
                    .limits
                    .is_some_and(|limits| request.earlier.limits.contains(&limits))
                {
                    round.limits = request.limits;
                }
                round.with_counted_audits()
            };
            if let Some(round) = self.ended_round(number)? {
                history.rounds.push(EndedRound {
                    id,
                    decision,
                    round: updated(round),
                });
                continue;
            }
            // Without both records, only the model's rows of this round count.
            let Some(plan) = self.plan(number)? else { continue };
            let mut round = plan.round.clone();
            let is_whole = findings.len() == plan.units.len();
            let has_ended = stored.has_ended || self.rounds.keys().next_back() != Some(&number);
            let bears_gaps = match round.stage {
                Stage::Package | Stage::Model { .. } => true,
                Stage::Learn(_) => has_ended,
                Stage::Teach { .. }
                | Stage::TeachUnsure(..)
                | Stage::See(_)
                | Stage::Ask { .. }
                | Stage::Compare(_)
                | Stage::Prove(_)
                | Stage::Cascade(_) => false,
            };
            if is_whole || bears_gaps {
                findings.into_values().for_each(|more| round.findings.add(more));
                history.rounds.push(EndedRound {
                    id,
                    decision,
                    round: updated(round),
                });
            } else if !has_ended {
                let pending = RoundPlan {
                    id,
                    decision,
                    source: history.source.clone(),
                    selection: None,
                    white: history.white,
                    round: Some(updated(round)),
                    units: Vec::new(),
                    shards: 0,
                };
                history.pending = self.with_units(pending, &plan, findings, base, request, files)?;
            }
        }
        writer.flush()?;
        Ok(history)
    }

    /// Completes a round that goes on. `findings` are those of the units that are done. `None` if a list of the others is damaged.
    fn with_units(
        &self,
        mut pending: RoundPlan,
        plan: &Plan,
        findings: BTreeMap<usize, Findings>,
        base: &Base,
        request: &Request,
        files: &Files,
    ) -> anyhow::Result<Option<RoundPlan>> {
        if matches!(plan.round.stage, Stage::Learn(_)) {
            for (course, findings) in findings {
                let note = UnitNote {
                    images: 0,
                    is_last: true,
                    findings,
                };
                let header = Header::of(request.identity, None, &[], Some(note));
                base.put(&pending.key(course, 0), row_file::encode(&header, &[])?)?;
            }
            pending.source.clone_from(&request.source);
            return Ok(Some(pending));
        }
        let mut witnesses = Vec::new();
        for unit in (0..plan.units.len()).filter(|unit| !findings.contains_key(unit)) {
            let Some(list) = self.list(plan, unit)? else {
                return Ok(None);
            };
            let items = list.items.iter().take(WITNESSES - witnesses.len());
            witnesses.extend(items.cloned());
            let images = list.items.into_iter().map(|item| Wanted::Image(item, None));
            let group = list.group.filter(|_| request.columns.is_some());
            pending
                .units
                .push(Unit::of(base, LISTS, images.collect(), group)?);
        }
        if let Some(round) = &mut pending.round {
            findings.into_values().for_each(|more| round.findings.add(more));
        }
        // A source that has only moved has the same files under the same names.
        let has_same_length = |item: &Item| {
            let file = files.read(item, None);
            file.is_ok_and(|file| file.is_ok_and(|file| file.len() as u64 == item.bytes))
        };
        if pending.source != request.source && witnesses.iter().all(has_same_length) {
            pending.source.clone_from(&request.source);
        }
        Ok(Some(pending))
    }
}

fn round_id(number: u32) -> u64 {
    u64::from(number) + 1
}
