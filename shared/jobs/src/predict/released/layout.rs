//! Reads the hidden folder of a released table. Any of its files may be missing or damaged.
//!
//! ```text
//! round.claim            the source, and the identity of the model
//! round.3.plan           a round, and where the list of each unit ends in round.3.lists-…
//! round.3/request-…      the nets and the source, for workers
//! round.3/predict/17     the note of a unit, with its rows; learn/17 for a training
//! round.3.done           the round with the findings of all notes
//! ```

use crate::pass;
use crate::pass::listing::Item;
use crate::predict::columns::Group;
use crate::predict::{Correction, Nets, stored};
use imgcalc_data::Base;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::predict::{Findings, Round};
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::num::NonZeroU16;

/// By the names of images: the brightest level and the level that became white, or `None` for 8 bits.
pub(super) type LevelsByName = BTreeMap<String, Option<(u16, u16)>>;

pub(in crate::predict) struct ReleasedTable {
    pub(super) base: Base,
    /// The source, and the identity of the nets.
    pub(super) claim: Option<(String, Digest)>,
    pub(super) settings: Settings,
    /// By their numbers; never empty.
    pub(super) rounds: BTreeMap<u32, RoundFiles>,
}

#[derive(Default)]
pub(super) struct RoundFiles {
    /// Whether it has a record of its end, even a damaged one.
    pub(super) has_ended: bool,
    pub(super) requests: Vec<WorkerRequest>,
    /// The keys of the notes, by the numbers of their units.
    pub(super) notes: BTreeMap<usize, String>,
    has_levels: bool,
}

/// Only versions between 0.4.0 and 0.5.0 stored these.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Settings {
    /// The version of the rows with which the table was begun.
    pub(super) first_version: u32,
    pub(super) replacement: Option<Replacement>,
    pub(super) white: Option<NonZeroU16>,
    pub(super) is_white_fixed: bool,
}

/// A corrected model that has taken the place of the one in the claim.
#[derive(Clone, Copy, Deserialize)]
pub(super) struct Replacement {
    pub(super) identity: Digest,
    /// Neither the rows nor the students of earlier rounds count.
    pub(super) first_round: u32,
    pub(super) correction: Correction,
}

#[derive(Deserialize)]
pub(super) struct WorkerRequest {
    pub(super) nets: Nets,
    /// The source, or its folder if it is one file.
    root: String,
    is_file: bool,
}

#[derive(Deserialize)]
pub(super) struct Plan {
    pub(super) round: Round,
    /// The key of the units' lists, which follow each other.
    lists: String,
    /// For each unit, where its list ends, and the number of its files.
    pub(super) units: Vec<(u64, u32)>,
}

#[derive(Deserialize)]
pub(super) struct UnitList {
    pub(super) items: Vec<Item>,
    pub(super) group: Option<Group>,
}

#[derive(Deserialize)]
pub(super) struct Note {
    /// The version of its rows.
    #[serde(default)]
    pub(super) version: u32,
    pub(super) rows: Vec<NoteRow>,
    pub(super) findings: Findings,
}

#[derive(Deserialize)]
pub(super) struct NoteRow {
    pub(super) name: String,
    pub(super) bytes: u64,
    pub(super) changed: i64,
    /// `None` if the file was not read.
    pub(super) checksum: Option<u64>,
    #[serde(default)]
    pub(super) is_by_student: bool,
    #[serde(default)]
    pub(super) is_passing: bool,
    pub(super) levels: Option<(u16, u16)>,
    pub(super) cells: Box<RawValue>,
}

/// The number of the round that a key belongs to, and the rest of the key.
fn round_of(key: &str) -> Option<(u32, &str)> {
    let (number, rest) = key.strip_prefix("round.")?.split_once(['.', '/'])?;
    Some((number.parse().ok()?, rest))
}

impl ReleasedTable {
    /// `None` if the base has no rounds.
    pub(in crate::predict) fn open(base: &Base) -> anyhow::Result<Option<ReleasedTable>> {
        let mut rounds = BTreeMap::<u32, RoundFiles>::new();
        for (key, _) in base.list("")? {
            let Some((number, rest)) = round_of(&key) else {
                continue;
            };
            let round = rounds.entry(number).or_default();
            round.has_ended |= rest == "done";
            round.has_levels |= rest.starts_with("levels/");
            if rest.starts_with("request-") {
                round.requests.extend(stored::load::<WorkerRequest>(base, &key)?);
            } else if let Some(("predict" | "learn", unit)) = rest.split_once('/')
                && let Ok(unit) = unit.parse()
            {
                round.notes.insert(unit, key);
            }
        }
        if rounds.is_empty() {
            return Ok(None);
        }
        Ok(Some(ReleasedTable {
            base: base.clone(),
            claim: stored::load(base, "round.claim")?,
            settings: stored::load(base, "settings")?.unwrap_or_default(),
            rounds,
        }))
    }

    /// Where its images were, if any record still says so.
    pub(in crate::predict) fn source(&self) -> Option<&str> {
        let claimed = self.claim.as_ref().map(|(source, _)| source.as_str());
        claimed.or_else(|| Some(self.requests().rfind(|request| !request.is_file)?.root.as_str()))
    }

    /// In the order of their rounds.
    pub(super) fn requests(&self) -> impl DoubleEndedIterator<Item = &WorkerRequest> {
        self.rounds.values().flat_map(|round| &round.requests)
    }

    pub(super) fn ended_round(&self, number: u32) -> anyhow::Result<Option<Round>> {
        stored::load(&self.base, &format!("round.{number}.done"))
    }

    pub(super) fn plan(&self, number: u32) -> anyhow::Result<Option<Plan>> {
        stored::load(&self.base, &format!("round.{number}.plan"))
    }

    pub(super) fn list(&self, plan: &Plan, unit: usize) -> anyhow::Result<Option<UnitList>> {
        let start = unit.checked_sub(1).map_or(0, |before| plan.units[before].0);
        let read = || {
            let bytes = self.base.get_range(&plan.lists, start..plan.units[unit].0)?;
            pass::open(&self.base, &plan.lists, &bytes)
        };
        stored::unless_damaged(read())
    }

    /// The levels that have been measured for the images of a note that lacks them.
    pub(super) fn levels(&self, number: u32, unit: usize) -> anyhow::Result<LevelsByName> {
        if !self.rounds[&number].has_levels {
            return Ok(LevelsByName::new());
        }
        Ok(stored::load(&self.base, &format!("round.{number}/levels/{unit}"))?.unwrap_or_default())
    }
}
