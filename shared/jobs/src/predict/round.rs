//! A round as it is stored: its units, and the chain of files that each of them has given.
//!
//! A unit's images have a fixed order. The key of each file says at which of them it starts, and the first writer wins. So an
//! interrupted unit goes on after its last file, and no finding counts twice.

use super::columns::Group;
use super::plain_items::Entry;
use super::row_file::{ANSWERS, Header};
use super::stored::StoredList;
use crate::pass::listing::Item;
use imgcalc_data::Base;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::predict::{Course, Findings, Round, Stage, draw};
use serde::{Deserialize, Serialize};
use std::num::NonZeroU16;
use std::ops::Range;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RoundPlan {
    pub(super) id: u64,
    /// A later run continues the round only with the same decision, source, selection, white and limits.
    pub(super) decision: Digest,
    pub(super) source: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) selection: Option<Digest>,
    pub(super) white: Option<NonZeroU16>,
    /// `None` for a census. The findings of the units are added to its own.
    pub(super) round: Option<Round>,
    /// Each course, and the fit of a head, counts as a further unit after these.
    pub(super) units: Vec<Unit>,
    /// The number of units that are a shard with an unknown number of images.
    pub(super) shards: u64,
}

/// Something without an answer.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Wanted {
    /// With its offset in its shard, if that is known.
    Image(Item, Option<u64>),
    /// All images of a shard, except those with these names.
    Shard(Item, Vec<String>),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Unit {
    pub(super) list: StoredList<Wanted>,
    /// The entries of the list from which a sample is drawn, its size and its seed.
    pub(super) population: Range<usize>,
    pub(super) sample: (usize, u64),
    /// The unit's share of that sample.
    pub(super) share: Range<usize>,
    /// The row group whose columns hold the images.
    pub(super) group: Option<Group>,
}

/// What the files of a unit add up to.
#[derive(Default)]
pub(super) struct UnitProgress {
    pub(super) images: u64,
    pub(super) results: u64,
    pub(super) errors: u64,
    pub(super) is_done: bool,
    pub(super) findings: Findings,
}

impl Wanted {
    pub(super) fn into_image(self) -> Option<(Item, Option<u64>)> {
        match self {
            Wanted::Image(item, offset) => Some((item, offset)),
            Wanted::Shard(..) => None,
        }
    }
}

impl Entry for Wanted {
    fn image(&self) -> Option<&Item> {
        if let Wanted::Image(item, None) = self {
            Some(item)
        } else {
            None
        }
    }

    fn of_image(item: Item) -> Wanted {
        Wanted::Image(item, None)
    }
}

impl Unit {
    /// For all of these images. Their list goes into this folder, which must be below `runs`.
    pub(super) fn of(
        base: &Base,
        folder: &str,
        images: Vec<Wanted>,
        group: Option<Group>,
    ) -> anyhow::Result<Unit> {
        Ok(Unit {
            population: 0..images.len(),
            sample: (images.len(), 0),
            share: 0..images.len(),
            list: StoredList::new(base, folder, images)?,
            group,
        })
    }

    /// Its entries of its list, in order.
    pub(super) fn select(&self, list: &[Wanted]) -> Vec<Wanted> {
        if self.sample.0 == self.population.len() {
            return list[self.population.clone()][self.share.clone()].to_vec();
        }
        let mut positions = Vec::from_iter(self.population.clone());
        let drawn = draw(&mut positions, self.sample.0, self.sample.1);
        drawn.sort_unstable();
        drawn[self.share.clone()]
            .iter()
            .map(|&at| list[at].clone())
            .collect()
    }
}

impl RoundPlan {
    pub(super) fn stage(&self) -> Option<&Stage> {
        self.round.as_ref().map(|round| &round.stage)
    }

    pub(super) fn courses(&self) -> &[Course] {
        if let Some(Stage::Learn(courses)) = self.stage() {
            courses
        } else {
            &[]
        }
    }

    pub(super) fn unit_count(&self) -> usize {
        let fits = self.stage().and_then(Stage::fits_head).is_some();
        self.units.len() + self.courses().len() + usize::from(fits)
    }

    pub(super) fn key(&self, unit: usize, position: u64) -> String {
        format!("{ANSWERS}/{:016x}-{unit:06}-{position:08}.parquet", self.id)
    }

    /// Follows a unit's files to the first one that is missing. A damaged one is deleted.
    pub(super) fn progress(&self, base: &Base, unit: usize) -> anyhow::Result<UnitProgress> {
        self.follow(unit, |key| {
            let Some(bytes) = base.head(key)? else {
                return Ok(None);
            };
            let header = Header::read(base, key, bytes)?;
            if header.is_none() {
                base.delete(key)?;
            }
            Ok(header)
        })
    }

    /// The same with headers that are at hand.
    pub(super) fn follow(
        &self,
        unit: usize,
        mut header: impl FnMut(&str) -> anyhow::Result<Option<Header>>,
    ) -> anyhow::Result<UnitProgress> {
        let mut progress = UnitProgress::default();
        while !progress.is_done
            && let Some(header) = header(&self.key(unit, progress.images))?
            && let Some(note) = header.note.filter(|note| note.is_last || note.images > 0)
        {
            progress.images += note.images;
            progress.results += header.contents.results;
            progress.errors += header.contents.errors;
            progress.is_done = note.is_last;
            progress.findings.add(note.findings);
        }
        Ok(progress)
    }
}
