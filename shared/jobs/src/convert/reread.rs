//! Finds the shards of which a release up to 0.5 has converted only a part. Each is listed once, and the others keep their results.

use super::Conversion;
use super::inventory::{Member, Role};
use super::plan::Standing;
use super::receipt::WHOLE_SHARD;
use super::shard::Shard;
use crate::pass;
use rayon::prelude::*;
use std::collections::BTreeMap;

/// Number of shards that are in `TMPDIR` at a time, as in a round.
const AT_ONCE: usize = 2;
/// The progress is saved after this many shards.
const SAVED_EVERY: usize = 256;

/// The names of the shards whose receipts have proved to be complete, with the checksums in those.
type Covered = BTreeMap<String, Option<u64>>;

impl Conversion {
    /// Makes such shards [`Standing::Unfit`].
    pub(super) fn reopen_partly_read_shards(
        &self,
        standings: &mut [(&Member, Standing)],
    ) -> anyhow::Result<()> {
        let receipt = |member: &Member| &self.history.receipts[&member.name];
        let mut doubtful = Vec::from_iter(standings.iter_mut().filter(|(member, standing)| {
            member.role == Role::Shard
                && *standing == Standing::Done
                && receipt(member).context != WHOLE_SHARD
        }));
        if doubtful.is_empty() {
            return Ok(());
        }
        let out = &self.state.out;
        let key = format!("{}.covered", self.state.prefix);
        let mut covered: Covered = pass::load(out, &key)?.unwrap_or_default();
        doubtful.retain(|(member, _)| covered.get(&member.name) != Some(&receipt(member).source.checksum));
        for batch in doubtful.chunks_mut(SAVED_EVERY) {
            for shards in batch.chunks_mut(AT_ONCE) {
                shards.par_iter_mut().for_each(|(member, standing)| {
                    // The round reports why a shard cannot be opened.
                    if !Shard::open(self, member).is_ok_and(|shard| shard.is_covered_by(receipt(member))) {
                        *standing = Standing::Unfit;
                    }
                });
                self.check_stores()?;
            }
            let done = batch.iter().filter(|(_, standing)| *standing == Standing::Done);
            covered.extend(done.map(|(member, _)| (member.name.clone(), receipt(member).source.checksum)));
            out.put(&key, pass::pack(&covered)?)?;
        }
        Ok(())
    }
}
