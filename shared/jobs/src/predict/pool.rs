//! The pool of a head: the images that a round has computed features for. The model answers those that the head is least sure of.
//!
//! ```text
//! pools/ROUND/DIGEST   some images of that round, with their checksums
//! pools/DIGEST         a ranking
//! ```
//!
//! Both are deleted when the table is finished.

use super::round::Wanted;
use super::row::RowKind;
use super::view::Finding;
use super::{Loaded, Run, row_file, stored};
use crate::pass;
use crate::pass::listing::Item;
use anyhow::Context;
use imgcalc_data::Base;
use imgcalc_shared::dataset::ObjectRef;
use imgcalc_shared::digest::Digest;
use imgcalc_shared::predict::{FittedHead, FrozenNet, Stage};
use rayon::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashSet};
use std::num::NonZeroU16;

pub(super) const POOLS: &str = "pools";
/// The most rows that are searched for the answers of earlier runs, which compaction has spread over all files.
const EARLIER_ROWS_MAX: u64 = 1_000_000;

/// What the fit of a head needs.
pub struct Pool {
    pub frozen: FrozenNet,
    /// See [`super::RoundFacts::white`].
    pub white: Option<NonZeroU16>,
    /// The head that has chosen the round's images.
    pub earlier: Option<FittedHead>,
    /// The model's answers by the checksums of their images.
    pub answers: BTreeMap<u64, Finding>,
    /// The images without a row, by name.
    pub open: Vec<PoolImage>,
}

#[derive(Serialize, Deserialize)]
pub struct PoolImage {
    wanted: Wanted,
    pub checksum: u64,
}

fn folder(round: u64) -> String {
    format!("{POOLS}/{round:016x}")
}

impl PoolImage {
    fn name(&self) -> &str {
        let (Wanted::Image(item, _) | Wanted::Shard(item, _)) = &self.wanted;
        &item.name
    }
}

impl Pool {
    /// Adds images to the pool of the round with this id.
    pub fn add<'a>(base: &Base, round: u64, images: impl Iterator<Item = &'a Loaded>) -> anyhow::Result<()> {
        let images = images.filter_map(|image| {
            Some(PoolImage {
                wanted: image.wanted(),
                checksum: image.checksum()?,
            })
        });
        let bytes = pass::pack(&Vec::from_iter(images))?;
        base.put(&format!("{}/{}", folder(round), Digest::of(&bytes)), bytes)?;
        Ok(())
    }

    /// Stores a [`FittedHead::ranking`].
    pub fn store_ranking(base: &Base, images: &[&PoolImage]) -> anyhow::Result<ObjectRef> {
        let ranking = Vec::from_iter(images.iter().map(|image| &image.wanted));
        Ok(base.put_content(POOLS, pass::pack(&ranking)?)?)
    }
}

impl Run {
    /// For the fit that ends this turn's round; `None` if that is done.
    pub fn pool(&self, turn: u32) -> anyhow::Result<Option<Pool>> {
        let drawn = self.drawn(turn)?;
        let plan = &drawn.plan;
        let stage = plan.stage().context("a census has no head")?;
        let frozen = stage.fits_head().context("the round has no head")?;
        if plan.progress(&self.base, plan.units.len())?.is_done {
            return Ok(None);
        }
        let counted = self.counted(turn)?;
        let ended = counted.snapshot.history.rounds_for(self.request.decision);
        let rounds = Vec::from_iter(
            ended
                .map(|ended| (ended.id, &ended.round.stage))
                .chain([(plan.id, stage)]),
        );
        let seen = rounds.iter().rfind(|(_, stage)| matches!(stage, Stage::See(_)));
        let mut open = self.pool_images(seen.context("no round has computed features")?.0)?;

        let has_features =
            |stage: &Stage| matches!(stage, Stage::See(_) | Stage::Ask { .. } | Stage::Prove(_));
        let ids = HashSet::<u64>::from_iter(
            rounds
                .iter()
                .filter(|(_, stage)| has_features(stage))
                .map(|(id, _)| *id),
        );
        let prefixes = Vec::from_iter(ids.iter().map(|id| format!("{}/{id:016x}-", row_file::ANSWERS)));
        let is_of_round = |key: &String| prefixes.iter().any(|prefix| key.starts_with(prefix));
        let listed = row_file::list(&self.base)?.into_iter().map(|(key, _)| key);
        let mut keys = Vec::from_iter(listed.filter(is_of_round));
        let mut earlier_rows = 0;
        for file in &counted.snapshot.catalog.files {
            if earlier_rows < EARLIER_ROWS_MAX
                && !is_of_round(&file.key)
                && file.contents.sums.keys().any(|id| ids.contains(id))
            {
                earlier_rows += file.contents.rows;
                keys.push(file.key.clone());
            }
        }
        let in_pool = HashSet::<u64>::from_iter(open.iter().map(|image| image.checksum));
        let read = |key: &String| {
            let mut rows = row_file::read(&self.base, key)?.unwrap_or_default();
            rows.retain(|row| {
                let is_useful = ids.contains(&row.round)
                    || row
                        .content
                        .is_some_and(|content| in_pool.contains(&content.checksum));
                is_useful && !row.is_by_student && self.judge(row, &drawn.rules).is_ok()
            });
            anyhow::Ok(rows)
        };
        let files = self
            .threads
            .install(|| keys.par_iter().map(read).collect::<anyhow::Result<Vec<_>>>())?;
        let mut answers = BTreeMap::new();
        let mut done = HashSet::new();
        for row in files.into_iter().flatten() {
            let Some(content) = row.content else { continue };
            if row.kind == RowKind::Answer {
                answers.insert(content.checksum, row.payload.decode()?.1);
            }
            done.insert((row.name, content.checksum));
        }
        open.retain(|image| !done.contains(&(image.name().into(), image.checksum)));
        Ok(Some(Pool {
            frozen,
            white: plan.white,
            earlier: if let Stage::Ask { head, .. } = stage {
                head.clone()
            } else {
                None
            },
            answers,
            open,
        }))
    }

    fn pool_images(&self, round: u64) -> anyhow::Result<Vec<PoolImage>> {
        let keys = self.base.list(&folder(round))?;
        let read = |(key, _): &(String, u64)| stored::load::<Vec<PoolImage>>(&self.base, key);
        let parts = self
            .threads
            .install(|| keys.par_iter().map(read).collect::<anyhow::Result<Vec<_>>>())?;
        let mut images = Vec::from_iter(parts.into_iter().flatten().flatten());
        // A repeated attempt has added some twice.
        images.sort_unstable_by(|one, other| one.name().cmp(other.name()));
        images.dedup_by(|one, other| one.name() == other.name());
        Ok(images)
    }

    /// The first images of a ranking, by name. A lost ranking has none.
    pub(super) fn first_ranked(
        &self,
        ranking: &ObjectRef,
        count: u64,
    ) -> anyhow::Result<Vec<(Item, Option<u64>)>> {
        let ranked = stored::load::<Vec<Wanted>>(&self.base, &ranking.key)?.unwrap_or_default();
        let mut images = Vec::from_iter(
            ranked
                .into_iter()
                .take(count as usize)
                .filter_map(Wanted::into_image),
        );
        images.sort_unstable_by(|(one, _), (other, _)| one.name.cmp(&other.name));
        Ok(images)
    }
}
