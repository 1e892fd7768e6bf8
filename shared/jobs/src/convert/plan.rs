//! Compares the source with the result, and plans a round for whatever is missing.

use super::Conversion;
use super::inventory::{Member, Role, placeholder};
use super::receipt::{Loss, Receipt};
use super::state::Plan;
use super::target::checksum;
use anyhow::ensure;
use rayon::prelude::*;
use std::collections::{BTreeSet, HashSet};

/// Number of files in a unit, unless they are shards.
pub(super) const FILES: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Done,
    /// It has no result yet.
    New,
    /// Its result is that of other contents.
    Changed,
    /// Its result is damaged, or no longer fits the other files.
    Unfit,
}

impl Conversion {
    /// Reads a file only if its time has changed.
    pub(super) fn standing(&self, member: &Member) -> anyhow::Result<Standing> {
        let is_sample = matches!(member.role, Role::Sample(..));
        if self.moves().relabelled.contains(&member.name) {
            return Ok(Standing::Changed);
        }
        if is_sample && !self.history.is_stored(&self.state, &member.name)? {
            return Ok(Standing::New);
        }
        let Some(receipt) = self
            .history
            .receipts
            .get(&member.name)
            .filter(|old| !old.is_void())
        else {
            return Ok(Standing::New);
        };
        let maker = self.maker();
        let file = &member.entry;
        let old = &receipt.source;
        let is_same =
            |sum: u64| old.changed == file.changed as i64 || checksum(&file.blob).is_ok_and(|now| now == sum);
        // The result of a shard depends on no other file.
        let has_context = member.role == Role::Shard || receipt.context == maker.context(member);
        if old.bytes != file.blob.bytes
            || !old
                .checksum
                .is_none_or(|sum| is_same(sum) && (has_context || !is_sample))
        {
            return Ok(Standing::Changed);
        }
        if self.request.keeps_places && receipt.losses.contains_key(&Loss::Place) {
            return Ok(if is_sample { Standing::New } else { Standing::Unfit });
        }
        let is_in_place = match member.role {
            Role::Sample(..) => return Ok(Standing::Done),
            Role::Shard => !self.history.removed.contains(&member.name),
            _ => receipt
                .results
                .iter()
                .any(|result| result.name == maker.result_name(member)),
        };
        let fits = is_in_place && has_context && receipt.results.iter().all(|result| self.target.has(result));
        Ok(if fits { Standing::Done } else { Standing::Unfit })
    }

    pub(super) fn standings(&self) -> anyhow::Result<Vec<(&Member, Standing)>> {
        let members = self.input.inventory.members.par_iter();
        let all = self.threads.install(|| {
            members
                .map(|member| Ok((member, self.standing(member)?)))
                .collect()
        });
        self.check_stores()?;
        all
    }

    /// The receipts of files that have left the source. Their results may be the only copies.
    pub(super) fn departed(&self) -> impl Iterator<Item = &Receipt> {
        self.history
            .receipts
            .values()
            .filter(|old| !old.results.is_empty() && self.input.member(&old.source.name).is_none())
    }

    /// Fails if a result would be damaged.
    pub(super) fn next_plan(&self) -> anyhow::Result<Plan> {
        let maker = self.maker();
        let mut due = self.standings()?;
        self.reopen_partly_read_shards(&mut due)?;
        // Columns cannot replace an image.
        due.retain(|(member, standing)| {
            !matches!(
                (member.role, standing),
                (_, Standing::Done) | (Role::Sample(..), Standing::Changed)
            )
        });
        // A round for files that fail again would keep the parts of a conversion from ever agreeing that it has ended.
        let has_failed =
            |member: &Member| member.role != Role::Shard && self.history.failures.contains_key(&member.name);
        let fails_again = |member: &Member| matches!(maker.make(member, &mut None), Ok(Err(_)));
        if due.iter().all(|(member, _)| has_failed(member))
            && self
                .threads
                .install(|| due.par_iter().all(|(member, _)| fails_again(member)))
        {
            due.clear();
        }
        let refusal = self.threads.install(|| {
            due.par_iter()
                .find_map_first(|(member, _)| maker.check(member).err())
        });
        self.check_stores()?;
        refusal.map_or(Ok(()), Err)?;
        self.check_boxes(due.iter().map(|(member, _)| member.role))?;

        let links = &self.input.inventory.links;
        let new = HashSet::<&str>::from_iter(
            due.iter()
                .filter(|(_, standing)| *standing != Standing::Unfit)
                .map(|(member, _)| &*member.name),
        );
        let is_obsolete = |old: &&Receipt| {
            // It would pass for the label of a new image with the same name.
            let images = || links.images_of(&placeholder(&old.source.name, 0, 0)).iter();
            let is_mistakable =
                old.context > 1 && images().any(|&image| new.contains(links.images[image].path()));
            let result = &old.results[0].name;
            let is_taken =
                self.input.owners.get(result).is_some_and(|&owner| {
                    !has_failed(&self.input.inventory.members[owner]) || !due.is_empty()
                });
            is_mistakable
                || is_taken
                || self.moves().from.contains(&old.source.name)
                || !self.target.listed.contains_key(result)
        };
        let retired = BTreeSet::from_iter(
            self.departed()
                .filter(is_obsolete)
                .map(|old| old.source.name.clone()),
        );
        let items = due
            .iter()
            .map(|(member, _)| (member.name.clone(), member.entry.blob.bytes));
        Ok(Plan {
            items: items
                .chain(retired.iter().map(|name| (name.clone(), 0)))
                .collect(),
            each: if self.input.has_shards { 1 } else { FILES },
            retired,
        })
    }

    fn check_boxes(&self, mut roles: impl Iterator<Item = Role>) -> anyhow::Result<()> {
        let sample = roles.find(|role| matches!(role, Role::Sample(..)));
        if let (Some(Role::Sample(part, index)), Some(source), Some(first)) =
            (sample, &self.input.inventory.source, self.history.parts.first())
        {
            ensure!(
                source
                    .pixels
                    .instances(part, index, first.size, first.fit)
                    .is_some()
                    == first.annotations.is_some(),
                "only one of the source and the dataset {} has boxes; give the options of the first run, or choose another --name",
                first.name
            );
        }
        Ok(())
    }
}
