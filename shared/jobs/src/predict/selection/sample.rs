//! The files of `--limit`. Only the hashes of their names decide, so the same command draws the same, and a larger limit adds to them.

use super::Selection;
use crate::predict::files::Files;
use crate::predict::source::{Listed, NameRange, Source, Unordered};
use imgcalc_shared::model::composed;
use imgcalc_store::observer::{Observer, Step};
use std::collections::BinaryHeap;
use twox_hash::XxHash3_64;

/// Only so many archives are opened, unless they have too few images.
const SHARDS: usize = 8;
/// The audit of a package draws by another hash.
const SEED: u64 = 1;

/// The lowest ranks so far.
struct Lowest {
    count: usize,
    names: BinaryHeap<(u64, String)>,
}

fn rank(name: &str) -> u64 {
    XxHash3_64::oneshot_with_seed(SEED, name.as_bytes())
}

impl Lowest {
    fn offer(&mut self, rank: u64, name: &str) {
        if self.names.len() < self.count || self.names.peek().is_some_and(|(highest, _)| rank < *highest) {
            self.names.push((rank, name.into()));
        }
        if self.names.len() > self.count {
            self.names.pop();
        }
    }
}

impl Selection {
    /// A random sample of its files. The whole source is listed for that.
    pub fn sample(
        self,
        source: &mut Source,
        count: usize,
        observer: &dyn Observer,
    ) -> anyhow::Result<Selection> {
        let empty = || Lowest {
            count,
            names: BinaryHeap::new(),
        };
        let list = |source: &Source| {
            let mut loose = empty();
            let mut shards = Vec::new();
            let mut files = 0;
            let mut progress = Step::start(observer, "listing the source", 0, 0);
            source.list(&NameRange::default(), &mut |listed| {
                files += 1;
                if files % 1024 == 0 {
                    progress.reach(files, files);
                    progress.check()?;
                }
                match listed {
                    _ if !self.takes(&listed, source) => {}
                    Listed::Shard(shard) => shards.push(shard),
                    Listed::Image(_) | Listed::Unusable(_) => loose.offer(rank(&listed.key()), &listed.key()),
                    Listed::Other(_) | Listed::Bin(_) => {}
                }
                Ok(true)
            })?;
            anyhow::Ok((loose, shards))
        };
        let (mut lowest, mut shards) = list(source).or_else(|error| {
            error.downcast::<Unordered>()?;
            source.never_stream();
            list(source)
        })?;
        shards.sort_by_key(|shard| rank(&shard.name));
        let files = Files::new(source.root.clone(), source.is_file, Vec::new());
        let mut members = empty();
        let mut opened = 0;
        let mut progress = Step::start(observer, "listing archives", shards.len().min(SHARDS) as u64, 0);
        while opened < shards.len() && (opened < SHARDS || members.names.len() < count) {
            let end = files.stream(&shards[opened], &|_| false, &mut |member| {
                if self.has(&member.item.name) {
                    members.offer(rank(&member.item.name), &member.item.name);
                }
                Ok(progress.check()?)
            })?;
            for file in end.unusable.iter().filter(|file| self.has(&file.name)) {
                // The name of a broken archive would choose all its images.
                if file.name != shards[opened].name || members.names.is_empty() {
                    members.offer(rank(&file.name), &file.name);
                }
            }
            opened += 1;
            progress.add(1);
        }
        // The opened archives stand for all, so that loose files are no likelier to be drawn.
        for (rank, name) in members.names {
            lowest.offer(rank / shards.len() as u64 * opened as u64, &name);
        }
        let mut paths = Vec::from_iter(lowest.names.iter().map(|(_, name)| composed(name).into_owned()));
        paths.sort_unstable();
        paths.dedup();
        Ok(Selection {
            paths: Some(paths),
            excluded: Vec::new(),
        })
    }
}
